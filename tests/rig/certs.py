"""Certificates for a test's cluster and clients, as `fencelock cert` makes them."""
import json
import os

from .files import replace_file
from .processes import tool


class Certs:
    """A directory with a CA and what it signed."""

    def __init__(self, directory, valid="1d"):
        self.dir, self.valid = directory, valid
        self.ca = os.path.join(directory, "trusted.crt")  # what everybody trusts: the CA, or more than one

    def make(self, name, hosts=(), valid=None, renew=False):
        """Paths of certificate and key."""
        command = ["cert", name, "--dir", self.dir, "--valid", valid or self.valid, "--json"]
        command += ["--host", ",".join(hosts)] if hosts else []
        command += ["--renew"] if renew else []
        told = json.loads(tool(*command).stdout)
        if not os.path.exists(self.ca):
            self.trust(self.read("ca.crt"))
        return told["cert"], told["key"]

    def read(self, name):
        with open(os.path.join(self.dir, name)) as file:
            return file.read()

    def trust(self, *cas):
        replace_file(self.ca, "".join(cas))

    def begin_new_ca(self):
        """It signs from now on, and the old one is trusted too."""
        self.change_ca("--renew")

    def drop_old_cas(self):
        self.change_ca("--drop-old")

    def change_ca(self, how):
        tool("cert", "ca", how, "--dir", self.dir)
        self.trust(self.read("ca.crt"))

    def path(self, name, suffix):
        return os.path.join(self.dir, name + suffix)

    def node_options(self, i, ids):
        """All listen on one address, so that their certificates are told apart by name."""
        options = ["--tls-cert", self.path(f"node-{i}", ".crt"), "--tls-key", self.path(f"node-{i}", ".key"),
                   "--tls-ca", self.ca]
        for j in ids:
            options += ["--peer-name", f"{j}=node-{j}"]
        return options

    def environment(self, name=None):
        """What the SDK and the tool read."""
        env = {"FENCELOCK_CA": self.ca}
        if name:
            env.update(FENCELOCK_CERT=self.path(name, ".crt"), FENCELOCK_KEY=self.path(name, ".key"))
        return env

    def credentials(self, name=None):
        """For grpcio, which not every user of certificates has."""
        import grpc

        def read(path):
            with open(path, "rb") as file:
                return file.read()
        own = (read(self.path(name, ".key")), read(self.path(name, ".crt"))) if name else (None, None)
        return grpc.ssl_channel_credentials(read(self.ca), *own)
