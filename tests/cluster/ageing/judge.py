"""Starts the long-lived clients, and checks them and the cluster after each step. All clients append to one journal, so
its order is the order of events."""
import collections
import json
import sys
from pathlib import Path

from cluster.ageing.fleet import GATEWAYS, poll, say
from rig import BUILD, ROOT, Server

PACKAGE = {"PYTHONPATH": f"{ROOT}/clients/python", "LD_LIBRARY_PATH": f"{BUILD}/src/client"}
WITH_SECRET, AT_GATEWAYS = {"FENCELOCK_CREDENTIAL_FILE": "secret"}, {"FENCELOCK_ENDPOINTS": f"{GATEWAYS}:3362"}
HABITS = {"app-1": {}, "app-2": WITH_SECRET, "app-3": AT_GATEWAYS, "app-4": WITH_SECRET | AT_GATEWAYS}


class Judge:
    def __init__(self, fleet):
        self.fleet, self.journal = fleet, open("journal", "a+")
        self.counts, self.tokens = collections.Counter(), collections.Counter()
        self.holder = self.holds = None
        self.progress, self.losses = set(), []

    def start_clients(self, ttl_s):
        self.check_cluster()
        for name, habits in HABITS.items():
            machine = self.fleet.new_client(name)
            with open("journal", "a") as journal:
                machine.process = Server(sys.executable, Path(__file__).with_name("client.py"), name, ttl_s,
                                         env=machine.env | PACKAGE | habits, stdout=journal, log=f"{name}/log")
        self.holds = poll(self.read_holds, "the locks of all clients")

    def ask(self, *words):
        """None: the command failed, as it may during an election."""
        done = self.fleet.operator.tool(*words, "--json", "--timeout", "30s", code=None)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def read_holds(self):
        """The holder of the gate with its token, and the order of the waiters. None: a client is missing."""
        gate = self.ask("describe", "app/gate")
        queue = gate and [(each["client"], each.get("token")) for each in gate["holders"] + gate["waiters"]]
        return queue if queue and sorted(name for name, _ in queue) == sorted(HABITS) else None

    def note(self, who, event, detail):
        self.counts[event] += 1
        self.progress.add((who, event))
        if event in ("enter", "saw"):
            series = who if event == "saw" else "grants"
            assert int(detail) > self.tokens[series], f"the token did not rise: {who} {event} {detail}"
            self.tokens[series] = int(detail)
        if event == "enter":
            self.holder = who
        elif (event, detail) == ("leave", "True"):
            assert self.holder == who, f"two holders: {who} and {self.holder}"
        elif event in ("leave", "lost"):
            self.losses.append(f"{who} {event} {detail}")
        elif event == "failed":
            say("   ", who, event, detail)

    def read_journal(self):
        for line in self.journal.readlines():
            self.note(*line.rstrip().split(" ", 2))
        return self.progress

    def await_turns(self):
        """Each client then has a working session, so a later loss is the fault of a later step."""
        self.read_journal().clear()
        wanted = {(name, event) for name in HABITS for event in ("enter", "saw")}
        poll(lambda: wanted <= self.read_journal(), "each client to take a turn, and to see one")

    def check_cluster(self):
        fleet = self.fleet
        for host in fleet.running():
            host.await_ready()
        if fleet.away not in fleet.members:
            poll(lambda: self.ask("status", "--check"), "a healthy status")
        listed = poll(lambda: self.ask("node", "ls"), "the list of members")["members"]
        assert (sorted((member["node_id"], member["role"] == "voter") for member in listed) ==
                sorted((node.id, node.votes) for node in fleet.members)), f"other members than ordered: {listed}"

    def check_step(self, is_disturbed):
        self.check_cluster()
        self.await_turns()
        before, self.holds = self.holds, poll(self.read_holds, "the locks of all clients")
        if self.holds != before:
            self.losses.append(f"the gate's queue was {before}, and is {self.holds}")
        assert is_disturbed or not self.losses, f"an undisturbed step had a cost: {self.losses}"
        self.counts["disturbed steps"] += is_disturbed
        self.counts["losses in disturbed steps"] += len(self.losses)
        self.losses.clear()
