"""Clusters with the protections that docs/guide/production.md and the runbook advise: TLS, access rules, rate limits
and quotas.

    with Production({"payments": "payout/", "reports": "report/"}) as production:
        bed = production.start()
        tool("run", "report/1", "--", "true", env=production.environment(bed, "reports"))

The bed's own calls and commands are those of an operator, who has all rights and the same limits."""
import contextlib
import os
import tempfile
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from .access import secret_line
from .bed import Bed
from .certs import Certs
from .files import replace_file
from .paths import DAEMON
from .processes import environment, tool

if TYPE_CHECKING:
    from .calls import Stub

OPTIONS = {"name_acquires": "20", "name_waits": "10000", "lease_max": "1h"}
LIMITS = {"acquires": "1000", "queries": "100", "sessions": "500", "holds": "100000", "waits": "10000"}  # per client
REPORTS_ACQUIRES = "50"  # of the team "reports"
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
        self.rules = ["tester all *", *(f"{team} acquire,read,watch {prefix}" for team, prefix in teams.items())]

    def document(self, reports_acquires: str = REPORTS_ACQUIRES, **limits: str) -> list[str]:
        return [*self.rules, *(secret_line(team, secret) for team, secret in self.secrets.items()),
                *(f"* limit {name}={value}" for name, value in (LIMITS | limits).items()),
                *([f"reports limit acquires={reports_acquires}"] if "reports" in self.teams else [])]

    def options(self, **changed: str) -> list[str]:
        return [*(f"--{name.replace('_', '-')}={value}" for name, value in (OPTIONS | changed).items()),
                *(f"--prefix-holds={prefix}={PREFIX_HOLDS}" for prefix in self.teams.values())]

    def start(self, nodes: int = 3, program: str = DAEMON, **limits: str) -> Bed:
        """A running cluster. `limits` replace those of OPTIONS and LIMITS, and `reports_acquires`."""
        options = {name: limits.pop(name) for name in OPTIONS if name in limits}
        bed = Bed(nodes=nodes, certs=self.certs, options=self.options(**options), access=self.document(**limits))
        if program != DAEMON:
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
