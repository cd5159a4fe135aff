"""Clusters with the protections that docs/guide/production.md and the runbook advise: TLS, access rules, rate limits
and quotas.

    with Production({"payments": "payout/", "reports": "report/"}) as production:
        bed = production.start()
        tool("run", "report/1", "--", "true", env=production.environment(bed, "reports"))

The bed's own calls and commands are those of an operator, who has all rights and the same limits."""
from __future__ import annotations  # the package's tests import the rig on Python 3.9

import contextlib
import os
import tempfile
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from .bed import Bed
from .certs import Certs
from .files import replace_file
from .paths import DAEMON
from .processes import environment, tool

if TYPE_CHECKING:
    from .calls import Stub

LIMITS = {
    "client_acquires": "1000",
    "identity_acquires": "reports=50",
    "name_acquires": "20",
    "client_queries": "100",
    "client_sessions": "500",
    "client_holds": "100000",
    "client_waits": "10000",
    "name_waits": "10000",
    "lease_max": "1h",
}
PREFIX_HOLDS = 50000


class SharedCerts(Certs):
    """All clusters need the same CA, and their nodes have the same names."""

    def make(self, name: str, hosts: Sequence[str] = (), valid: str | None = None,
             renew: bool = False) -> tuple[str, str]:
        if renew or not os.path.exists(self.path(name, ".crt")):
            super().make(name, hosts, valid, renew)
        return self.path(name, ".crt"), self.path(name, ".key")


class Production(contextlib.ExitStack):
    def __init__(self, teams: Mapping[str, str]) -> None:
        """Each team has a credential, and may acquire, read and watch the names with its prefix."""
        super().__init__()
        self.teams = teams
        self.dir = self.enter_context(tempfile.TemporaryDirectory(prefix="fl-production-"))
        self.certs = SharedCerts(f"{self.dir}/certs")
        self.secrets = {team: tool("credential", team, "--add", f"{self.dir}/credentials").stdout.strip()
                        for team in teams}
        for team, secret in self.secrets.items():
            replace_file(f"{self.dir}/{team}.secret", secret)
            os.chmod(f"{self.dir}/{team}.secret", 0o600)
        replace_file(f"{self.dir}/rules", "serial 1", "tester all *",
                     *(f"{team} acquire,read,watch {prefix}" for team, prefix in teams.items()))

    def start(self, nodes: int = 3, program: str = DAEMON, **limits: str) -> Bed:
        """A running cluster. `limits` replace those of LIMITS."""
        options = [f"--{name.replace('_', '-')}={value}" for name, value in (LIMITS | limits).items()]
        options += [f"--prefix-holds={prefix}={PREFIX_HOLDS}" for prefix in self.teams.values()]
        options += [f"--{name}={self.dir}/{name}" for name in ("credentials", "rules")]
        bed = Bed(nodes=nodes, certs=self.certs, options=options)
        bed.programs = dict.fromkeys(bed.nodes, program)
        return self.enter_context(bed)

    def environment(self, bed: Bed, team: str) -> dict[str, str]:
        """For a team's libraries and commands."""
        return environment(ENDPOINTS=bed.endpoints(), CA=self.certs.ca, CREDENTIAL_FILE=f"{self.dir}/{team}.secret")

    def stub(self, bed: Bed, team: str, node: int = 1) -> Stub:
        """A team's calls to the gateway of one node."""
        from .calls import Stub  # only now: not every user of the rig has grpcio
        stub = Stub(bed.endpoints([node]), self.secrets[team], self.certs.credentials())
        self.callback(stub.close)
        return stub
