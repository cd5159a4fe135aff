"""A node with Redis, one long-lived player for each package, and the pauses of both.

A player reads lines of JSON. {"id", "client"} creates a program's client, and {"id", "actor", "steps"} starts an actor.
It writes the spans of story.py, with tabs between the fields:

    SECONDS  ID  begin|end  KEY  FIELD=VALUE...
"""
import contextlib
import json
import signal
import subprocess
import sys
import threading
import time

from cluster.torture.life_cycle.play import Play
from cluster.torture.packages.interpreters import JAVA, JAVA_JARS, SEARCH_PATHS
from rig import BUILD, ROOT, Bed, Redis, Server, environment

SOURCES, PLAYERS = f"{ROOT}/tests/cluster/torture/life_cycle/players", f"{BUILD}/tests/cluster/torture/life_cycle"
COMMANDS = {
    "python": [sys.executable, f"{SOURCES}/player.py", "threads"],
    "asyncio": [sys.executable, f"{SOURCES}/player.py", "asyncio"],
    "node": ["node", f"{SOURCES}/player.js"],
    "java": [*JAVA, "-cp", f"{PLAYERS}/java-player:{JAVA_JARS}", "Player"],
    "go": [f"{PLAYERS}/go-player/player"],
    "go_pure": [f"{PLAYERS}/go-pure-player/player"],
}


class Player(Server):
    def __init__(self, package, endpoints, plays):
        # A paused process would not notice the end of its input if the stage died.
        super().__init__("setpriv", "--pdeathsig", "KILL", *COMMANDS[package], endpoints,
                         env=environment() | SEARCH_PATHS, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.package, self.plays, self.sending = package, plays, threading.Lock()
        self.stdout.readline()  # it is ready
        self.require_life()
        threading.Thread(target=self.read_events, daemon=True).start()

    def send(self, prefix, **message):
        with self.sending, contextlib.suppress(BrokenPipeError):  # require_life() reports a crash
            print(json.dumps({"id": prefix, **message}), file=self.stdin, flush=True)

    def read_events(self):
        for line in self.stdout:
            seconds, prefix, edge, key, *fields = line.rstrip("\n").split("\t")
            if play := self.plays.get(prefix):
                getattr(play.story, edge)(key, float(seconds), **dict(field.split("=", 1) for field in fields))

    def require_life(self):
        assert self.poll() is None, f"the player for {self.package} exited with {self.poll()}:\n{self.log()[-4000:]}"


class Stage(contextlib.ExitStack):
    def __init__(self, packages):
        super().__init__()
        self.plays = {}
        with contextlib.ExitStack() as stack:
            redis = stack.enter_context(Redis())
            self.bed = stack.enter_context(Bed(nodes=1, options=["--redis", redis.address]))
            self.players = {package: stack.enter_context(Player(package, self.bed.endpoints(), self.plays))
                            for package in packages}
            # grpcio would fall behind, and so would the operator.
            watch = stack.enter_context(self.bed.start_tool("watch", "--prefix", "", "--json", "--timeout", "10m",
                                                            stdout=subprocess.PIPE))
            assert json.loads(watch.stdout.readline())["kind"] == "caught-up"
            threading.Thread(target=self.follow, args=[watch], daemon=True).start()
            self.enter_context(stack.pop_all())

    def play(self, package, program, number):
        """Returns the story."""
        player, prefix = self.players[package], f"{package}/{program.seed}/{number}"
        play = self.plays[prefix] = Play(prefix, program, player, self.bed.lock(1))
        play.run()
        del self.plays[prefix]
        player.require_life()
        player.send(prefix, actor="", steps=[{"do": "abort"}])
        return play.story

    def follow(self, watch):
        for event in map(json.loads, watch.stdout):
            prefix, _, name = event["name"].rpartition("/")
            if play := self.plays.get(prefix):
                play.on_change(name, event)

    def pause_at_random(self, chance, is_over):
        """Long enough to end the sessions of the fragile programs."""
        while not is_over.wait(chance.uniform(1, 8)):
            victims = chance.choice([[self.bed.nodes[1].process], list(self.players.values())])
            for victim in victims:
                victim.send_signal(signal.SIGSTOP)
            time.sleep(chance.choice([.7, 1.2, 2, 3.2]))
            for victim in victims:
                victim.cont()
