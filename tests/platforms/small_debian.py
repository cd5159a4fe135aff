"""A small Debian mirror on loopback, and a Debian 12 in a directory that uses it, with the real apt and dpkg."""
import email.utils
import functools
import hashlib
import http.server
import re
import shutil
import threading

from machine import TOP, output, run, write_script

BACKPORTS = "bookworm-backports"
RAFT = "0.22.1-1~bpo12+1"
# What scripts/arm64-root downloads, apart from libraft.
CROSS = ("libuv1-dev libnghttp2-dev libssl-dev zlib1g-dev libprotobuf-c-dev libhiredis-dev libjansson-dev "
         "libcmocka-dev liblua5.1-0-dev liblz4-dev musl").split()
SUITES = {
    "bookworm": dict.fromkeys([*CROSS, "ca-certificates", "jq", "less", "mawk"], "1") | {"libraft-dev": "0.15.0-1"},
    BACKPORTS: {"libraft-dev": RAFT, "valkey-server": "8"},
}
FIELDS = {
    "mawk": "Provides: curl\n",  # which makes curl a virtual package
    "less": "Pre-Depends: jq\n",  # so that apt needs several runs of dpkg
}


def control(name, version):
    return f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: none\nDescription: none\n"


def build_archive(top):
    """Writes the signed files of a mirror, and its key in `key.gpg`."""
    (top / "pool").mkdir()
    (top / "gnupg").mkdir(0o700)
    gpg = "gpg", "--homedir", top / "gnupg", "--batch", "--passphrase="
    try:
        output(*gpg, "--quick-generate-key", "mirror", "ed25519")
        output(*gpg, "--output", top / "key.gpg", "--export")
        for suite, packages in SUITES.items():
            index = "".join(build_package(top, *package) for package in packages.items())
            folder = top / "dists" / suite
            (folder / "main/binary-all").mkdir(parents=True)
            (folder / "main/binary-all/Packages").write_text(index)
            label = "Debian Backports\nNotAutomatic: yes\nButAutomaticUpgrades: yes" if suite == BACKPORTS else "Debian"
            (folder / "Release").write_text(
                f"Label: {label}\nCodename: {suite}\nDate: {email.utils.formatdate(usegmt=True)}\nComponents: main\n"
                f"Architectures: all\nSHA256:\n {sha256(index.encode())} {len(index)} main/binary-all/Packages\n")
            output(*gpg, "--output", folder / "InRelease", "--clearsign", folder / "Release")
    finally:
        output("gpgconf", "--homedir", top / "gnupg", "--kill", "gpg-agent")


def build_package(top, name, version):
    """Returns its entry in the index."""
    source, file = top / "sources" / f"{name}_{version}", f"pool/{name}_{version}.deb"
    (source / "DEBIAN").mkdir(0o755, parents=True)
    (source / f"{name}.version").write_text(version)
    fields = control(name, version) + FIELDS.get(name, "")
    (source / "DEBIAN/control").write_text(fields)
    output("dpkg-deb", "--root-owner-group", "-Znone", "--build", source, top / file)
    data = (top / file).read_bytes()
    return f"{fields}Filename: {file}\nSize: {len(data)}\nSHA256: {sha256(data)}\n\n"


def sha256(data):
    return hashlib.sha256(data).hexdigest()


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        for part, status in self.server.errors.items():
            if part in self.path:
                if status:
                    self.send_error(status)
                return
        super().do_GET()

    def log_message(self, *_):
        pass


class Mirror(http.server.ThreadingHTTPServer):
    """`errors` maps a part of a path to the HTTP status for it. With None, it closes the connection instead."""

    def __init__(self, archive):
        super().__init__(("127.0.0.1", 0), functools.partial(Handler, directory=archive))
        self.key = archive / "key.gpg"
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.errors = {}
        threading.Thread(target=self.serve_forever, args=[0.01]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Debian:
    """Its user has sudo, and a clone in which Meson has downloaded nothing. Only root's rights are simulated."""

    def __init__(self, root, mirror, path):
        self.root = root
        for folder in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "etc/apt/sources.list.d", "etc/apt/trusted.gpg.d",
                       "var/lib/apt/lists/partial", "var/cache/apt/archives/partial", "var/lib/dpkg/info",
                       "var/log/apt", "mocks"):
            (root / folder).mkdir(parents=True)
        self.sources = root / "etc/apt/sources.list"
        self.sources.write_text(f"deb {mirror.url} bookworm main\n")
        self.our_source = root / "etc/apt/sources.list.d/fencelock-backports.list"
        shutil.copy(mirror.key, root / "etc/apt/trusted.gpg.d")
        (root / "apt.conf").write_text(f"""
            Dir "{root}/"; Dir::State::status "{root}/var/lib/dpkg/status"; Dir::Bin::dpkg "{root}/mocks/dpkg-of-apt";
            APT::Sandbox::User "{output("id", "-un")}"; Acquire::Retries "0"; Acquire::http::Proxy "DIRECT";
            """)
        (root / "etc/os-release").write_text("ID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm\n")
        self.scripts = shutil.copytree(TOP / "scripts", root / "clone/scripts")
        # The tests may run as root, so not even a faulty script may reach this machine's /etc.
        for script in (self.scripts / name for name in ("install-deps", "backports", "arm64-root")):
            script.write_text(script.read_text().replace("/etc/", f"{root}/etc/"))
        for script in "check-deps", "toolchains", "python-env":
            write_script(self.scripts / script, "")
        write_script(self.scripts / "without-services", 'exec "$@"')
        self.env = {"PATH": f"{root}/mocks:{path}", "APT_CONFIG": root / "apt.conf", "HOME": root,
                    "DPKG_ADMINDIR": root / "var/lib/dpkg", "PKG_CONFIG_LIBDIR": root}
        self.before_dpkg("")
        self.mock("id", "echo 1000")
        self.mock("timeout", 'shift 2; exec "$@"')  # on a busy machine, the mirror would seem to be down
        self.mock("sudo", f'touch {root}/used-sudo; exec "$@"')
        self.lacks()

    def mock(self, program, text):
        write_script(self.root / "mocks" / program, text)

    def before_dpkg(self, command):
        self.mock("dpkg-of-apt",
                  f'{command}\nexec /usr/bin/dpkg --root={self.root} --log=/dev/null --force-not-root "$@"')

    def lacks(self, *packages):
        """Every other word of install-deps becomes an installed package."""
        code = re.sub(r"#.*", "", (TOP / "scripts/install-deps").read_text())
        installed = set(re.findall(r"[a-z][a-z0-9.+-]+", code)) - set(packages)
        database = self.root / "var/lib/dpkg"
        for name in installed:
            (database / f"info/{name}.list").touch()
        (database / "status").write_text("".join(
            control(name, RAFT if name == "libraft-dev" else "1") + "Status: install ok installed\n\n"
            for name in installed))

    def run(self, *command, code=0):
        """What it prints."""
        done = run(*command, env=self.env, code=code)
        return done.stdout + done.stderr

    def install_deps(self, *target, code=0):
        (self.root / "used-sudo").unlink(missing_ok=True)
        return self.run(self.scripts / "install-deps", *target, code=code)

    def used_sudo(self):
        return (self.root / "used-sudo").exists()

    def update(self, code=0):
        return self.run("apt-get", "update", "-o", "APT::Update::Error-Mode=any", code=code)

    def unpacked(self, root=None):
        """The version of each package whose files are there."""
        return {file.stem: file.read_text() for file in (root or self.root).glob("*.version")}
