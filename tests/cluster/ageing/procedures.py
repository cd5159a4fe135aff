"""The procedures of the manual, and a few accidents. One that yields takes weeks in real life, so that others happen
between its parts."""
import collections
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

from cluster.ageing.fleet import poll, say
from rig import PATIENCE, ROOT, TOOL, Process, replace_file, run, tool

REVOKE = re.search(r"### Revoking.*?```sh\n(.*?)```", Path(ROOT, "docs/operations/security.md").read_text(), re.S)[1]
DENIED = 77  # an exit code


class Operator:
    def __init__(self, fleet, judge):
        self.fleet, self.judge, self.dice = fleet, judge, fleet.dice
        self.unfinished = {}  # by procedure
        self.counts = collections.Counter()
        self.is_disturbed = False  # a process has crashed in this step

    def choices(self):
        """Each procedure, its weight, and whether it is possible now."""
        fleet = self.fleet
        return [(self.rolling_restart, 2, fleet.can_spare_one()),
                (self.transfer_leader, 2, True),
                (self.add_node, 3, len(fleet.members) < 5),
                (self.promote, 3, not all(node.votes for node in fleet.running_nodes())),
                (self.remove_node, 3, len(fleet.members) > 3),
                (self.replace_node, 5, True),
                (self.lose_a_disk, 2, fleet.can_spare_one()),
                (self.renew_certificates, 1, True),
                (self.replace_ca, 4, True),
                (self.swap_ca, 1, self.replace_ca not in self.unfinished and fleet.can_spare_one()),
                (self.revoke_client, 2, True),
                (self.rotate_credential, 3, True),
                (self.change_rules, 1, True),
                (self.back_up, 1, True),
                (self.power_cut, 1, True),
                (self.absence, 3, True)]

    def choose(self):
        procedures, weights, are_possible = zip(*self.choices())
        return self.dice.choices(procedures, [weight * is_possible
                                              for weight, is_possible in zip(weights, are_possible)])[0]

    def advance(self, procedure):
        self.is_disturbed = False
        self.counts[procedure.__name__] += 1
        parts = self.unfinished.pop(procedure, None) or procedure()
        if parts and next(parts, "finished") != "finished":
            self.unfinished[procedure] = parts

    # --- Parts ---

    def crash(self, host):
        self.is_disturbed = True
        host.stop(signal.SIGKILL)

    def order(self, *words):
        """The command may be interrupted, and must succeed when it is repeated."""
        mishap = self.dice.choice(["", "", "Ctrl-C", "crash"])
        say("   ", *words, mishap and f"({mishap})")
        words += ("--timeout", "30s", *(["--wait", "90s"] if words[0] == "node" else []))
        with Process(TOOL, *words, env=self.fleet.operator.env, stdout=subprocess.DEVNULL,
                     stderr=subprocess.PIPE) as command:
            time.sleep(0.02 * 30 ** self.dice.random())
            self.counts["interrupted commands"] += bool(mishap) and command.poll() is None
            if mishap == "Ctrl-C":
                command.send_signal(signal.SIGINT)
            elif mishap == "crash":
                victim = self.dice.choice(self.fleet.running_nodes())
                self.crash(victim)
                time.sleep(self.dice.uniform(0, 3))
                victim.start()
            errors = command.communicate(timeout=2 * PATIENCE)[1]
        assert mishap or command.returncode == 0, errors
        if words[0] == "node":  # it waits by itself
            self.fleet.operator.tool(*words)
        elif mishap:
            poll(lambda: self.fleet.operator.tool(*words, code=None).returncode == 0, f"the repetition of {words}")

    def revoke(self, machine):
        run("sh", "-ec", REVOKE.replace("payments", machine.name))
        self.fleet.distribute()

    def start_new_node(self, votes):
        node = self.fleet.new_node()
        node.votes = votes
        self.fleet.members.append(node)
        node.configure(self.fleet.members, self.fleet.cluster_id)
        node.start()
        return node

    def retire(self, node):
        self.fleet.members.remove(node)
        self.fleet.former.append(node)
        self.fleet.update_lists()
        if self.dice.random() < 0.3:
            self.revoke(node)
        time.sleep(self.dice.choice([0, 0, 4]))  # until after it has closed its client port
        node.stop()

    def sign_all(self):
        for machine in self.fleet.machines():
            tool("cert", machine.name, "--renew")

    def answers(self, env):
        """The exit codes of a query at each server."""
        return {tool("describe", "app/any", "--timeout", "2s", "--endpoints", f"{host.address}:3362", env=env,
                     code=None).returncode for host in self.fleet.running()}

    # --- Members ---

    def rolling_restart(self):
        hosts = self.fleet.running()
        for host in self.dice.sample(hosts, len(hosts)):
            host.stop()
            host.start()
            host.await_ready()

    def transfer_leader(self):
        voters = [node for node in self.fleet.running_nodes() if node.votes]
        self.order("transfer-leader", "--to", self.dice.choice(voters).id)

    def add_node(self):
        node = self.start_new_node(votes=self.dice.random() < 0.6)
        self.order("node", "add", node.peer, *([] if node.votes else ["--standby"]))
        self.fleet.update_lists()

    def promote(self):
        node = next(node for node in self.fleet.running_nodes() if not node.votes)
        self.order("node", "promote", node.id)
        node.votes = True

    def remove_node(self):
        n_voters = sum(node.votes for node in self.fleet.members)
        node = self.dice.choice([node for node in self.fleet.members if n_voters - node.votes >= 3])
        self.order("node", "remove", node.id, "--if-member")
        self.retire(node)

    def replace_node(self):
        old = self.dice.choice(self.fleet.members)
        self.order("node", "replace", old.id, self.start_new_node(old.votes).peer)
        self.retire(old)

    def back_up(self):
        Path("backups").mkdir(exist_ok=True)
        self.order("backup", "backups", "--keep", 3)

    # --- Access ---

    def renew_certificates(self):
        self.sign_all()
        self.fleet.distribute()

    def replace_ca(self):
        tool("cert", "ca", "--renew")
        self.fleet.distribute()
        yield
        self.renew_certificates()
        yield
        tool("cert", "ca", "--drop-old")
        self.fleet.distribute()

    def swap_ca(self):
        """Only open connections bridge a swap. An earlier change of the CA would close them in these seconds, where
        real life has months in between. So a restart ends them first."""
        self.rolling_restart()
        self.judge.await_turns()
        tool("cert", "ca", "--renew")
        self.sign_all()
        tool("cert", "ca", "--drop-old")
        self.fleet.distribute(gap_s=1)

    def revoke_client(self):
        guest = self.fleet.new_client(f"app-guest-{next(self.fleet.numbers)}")
        guest.tool("describe", "app/any", "--timeout", "30s")
        yield
        self.fleet.clients.remove(guest)
        self.revoke(guest)
        assert 0 not in self.answers(guest.env), "a revoked client is admitted"

    def rotate_credential(self):
        shutil.copy("secret", "old-secret")
        secret = self.fleet.new_secret()
        self.apply_document()
        yield
        replace_file("secret", secret.strip())
        yield
        replace_file("credentials", Path("credentials").read_text().splitlines()[-1])
        self.apply_document()
        outdated = self.fleet.operator.env | {"FENCELOCK_CREDENTIAL_FILE": "old-secret"}
        poll(lambda: self.answers(outdated) == {DENIED}, "each server to refuse the old secret")

    def change_rules(self):
        self.fleet.write_rules()
        self.apply_document()

    def apply_document(self):
        replace_file("document", self.fleet.document())
        self.order("access", "apply", "document", "--replaces=any")

    # --- Accidents ---

    def lose_a_disk(self):
        node = self.dice.choice(self.fleet.running_nodes())
        self.crash(node)
        shutil.rmtree(f"{node.name}/data")
        node.start()
        self.order("node", "replace", node.id)

    def power_cut(self):
        hosts = self.fleet.running()
        for host in hosts:
            self.crash(host)
        for host in self.dice.sample(hosts, len(hosts)):
            time.sleep(self.dice.uniform(0, 0.5))
            host.start()

    def absence(self):
        """The host first returns with its old files, even if it was removed meanwhile."""
        fleet = self.fleet
        host = fleet.away = self.dice.choice(fleet.running())
        say("    away:", host.name)
        host.stop()
        yield
        say("    back:", host.name)
        host.start()
        time.sleep(2)
        host.stop()
        fleet.away = None
        if host not in fleet.former:
            host.receive()
            fleet.update_lists()
            host.start()
