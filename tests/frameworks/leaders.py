"""Runs the programs of docs/guide/leaders.md on three nodes with TLS."""
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import unittest

from cluster.torture.packages.interpreters import BUILT, SEARCH_PATHS
from fence.stores import texts
from frameworks.installing import node_modules
from frameworks.java import toolchain
from frameworks.python.environment import LATEST, environment
from frameworks.replicas import replaced
from rig import Bed, Certs, Server, run, wait_for

# Each schedule() prints its token, fails if the file "bug" exists, and lasts for as long as the file "slow" exists.
# The call that finds the file "stubborn" waits for the stop signal, and then continues as if nothing had happened.
GUIDE = "docs/guide/leaders.md"
PYTHON = """
import os, time
def schedule(token, stop):
    print("scheduling", token, flush=True)
    if os.path.exists("stubborn"):
        os.remove("stubborn"), stop.wait(), print("swallowed", flush=True)
    assert not os.path.exists("bug"), "a bug"
    while os.path.exists("slow"):
        print("slow", flush=True), time.sleep(0.1)
"""
ASYNCIO = """
import os
async def schedule(token):
    print("scheduling", token, flush=True)
    if os.path.exists("stubborn"):
        try:
            os.remove("stubborn"), await asyncio.sleep(600)
        except BaseException:
            print("swallowed", flush=True)
    assert not os.path.exists("bug"), "a bug"
    try:
        await slow()
    finally:
        await slow()
async def slow():
    while os.path.exists("slow"):
        print("slow", flush=True), await asyncio.sleep(0.1)
"""
NODE = """
import { existsSync, rmSync } from "node:fs";
async function schedule(token, signal) {
  console.log(`scheduling ${token}`);
  if (existsSync("stubborn")) {
    rmSync("stubborn");
    await sleep(600000, null, { signal }).catch(() => console.log("swallowed"));
  }
  if (existsSync("bug")) throw new Error("a bug");
  for (; existsSync("slow"); await sleep(100)) console.log("slow");
}
"""
GO = """package main
import ("context"; "errors"; "log"; "os"; "os/signal"; "syscall"; "time")
import fencelock "github.com/fencelock/fencelock/clients/go"
func exists(file string) bool { _, err := os.Stat(file); return err == nil }
func schedule(ctx context.Context, token uint64) {
    log.Println("scheduling", token)
    if os.Remove("stubborn") == nil { <-ctx.Done(); log.Println("swallowed") }
    if exists("bug") { panic("a bug") }
    for ; exists("slow"); time.Sleep(100 * time.Millisecond) { log.Println("slow") }
}
func main() {
    client, _ := fencelock.NewClient(fencelock.Options{})
    defer client.Close()
%s}
"""
JAVA = """package shop;
import dev.fencelock.*;
import java.io.File;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.*;
%s
public class Main {
    static void schedule(long token) throws SQLException {
        System.out.println("scheduling " + token);
        try {
            if (new File("stubborn").delete()) Thread.sleep(600000);
        } catch (Exception e) {
            System.out.println("swallowed");
        }
        if (new File("bug").exists()) throw new SQLException("a bug");
        while (new File("slow").exists())
            System.out.println(new CompletableFuture<>().completeOnTimeout("slow", 100, TimeUnit.MILLISECONDS).join());
    }
    public static void main(String[] arguments) throws Exception { %s }
}
"""
SPRING = JAVA % ("""
import static shop.Main.schedule;
import org.slf4j.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.*;
import org.springframework.stereotype.Component;
@Configuration @ComponentScan
class Application { @Bean Client fencelock() { return new Client(new ClientOptions()); } }
""", 'org.springframework.boot.SpringApplication.run(Application.class, "--spring.main.web-application-type=none");')
NAME = "scheduler/leader"


def rounds(replica):
    return replica.log().count("scheduling")


class Replicas:
    """Runs a section of the page. `program` is the replica that leads."""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bed = self.enterContext(Bed(nodes=3, certs=Certs(self.directory / "certs")))

    def write(self, name, code):
        (self.directory / name).write_text(code)
        return self.directory / name

    def launch(self, changes):
        (code,) = texts.examples(*self.section)
        self.arguments = self.command(replaced(code, changes))
        self.program = self.start_replica()

    def start(self, changes=None):
        self.launch(changes or {})
        return self.next_token()

    def start_replica(self):
        return self.enterContext(Server(*self.arguments, cwd=self.directory, env=self.bed.environment() | SEARCH_PATHS))

    def start_standby(self):
        self.standby = self.start_replica().wait_for(self.waiters, "the standby in the queue")

    def start_two(self, changes=None):
        self.start(changes)
        self.start_standby()

    def await_more(self, words, times=1):
        wanted = self.program.log().count(words) + times
        self.program.wait_for(lambda: self.program.log().count(words) >= wanted, words)

    def next_token(self):
        self.await_more("scheduling", 2)
        return int(re.findall(r"scheduling (\d+)\n", self.program.log())[-1])

    def holders(self):
        return [holder["token"] for holder in self.bed.json("describe", NAME, "--timeout", "1m")["holders"]]

    def waiters(self):
        return self.bed.json("describe", NAME, "--timeout", "1m")["waiters"]

    def cause_of_end(self):
        self.program.wait(60)
        wait_for(lambda: not self.holders(), "the end of the hold")
        return self.bed.json("history", NAME, "--timeout", "1m")["holds"][0]["cause"]

    def enter_stubborn_step(self):
        stubborn = self.write("stubborn", "")
        self.program.wait_for(lambda: not stubborn.exists(), "the stubborn step")
        return self.program, rounds(self.program)

    def await_takeover(self):
        self.program, self.standby = self.standby, self.program
        self.next_token()

    def rounds_after_a_loss(self):
        old, before = self.enter_stubborn_step()
        self.bed.tool("force-release", NAME, "--token", str(*self.holders()), "--reason", "a test", "--timeout", "1m")
        old.await_log("swallowed")
        self.await_takeover()
        old.wait_for(lambda: rounds(old) > before or self.waiters(), "a new round, or the end of the term")
        return rounds(old) - before

    def rounds_after_sigterm(self):
        old, before = self.enter_stubborn_step()
        old.terminate()
        wait_for(lambda: rounds(old) > before or old.poll() is not None, "a new round, or the exit")
        self.assertIn("swallowed", old.log())
        return rounds(old) - before

    def survivors_of_a_passing_error(self):
        """The error lasts until each replica has ended, or has led again after it."""
        bug, replicas = self.write("bug", ""), (self.program, self.standby)
        wait_for(lambda: all(each.poll() is not None or re.search("(?s)a bug.*scheduling", each.log())
                             for each in replicas), "the error on both replicas")
        bug.unlink()
        return [each for each in replicas if each.poll() is None]

    def start_two_whose_step_fails(self, changes):
        """`long_pause` makes each pause last longer than any wait of these tests, so no case measures a time."""
        self.write("bug", "")
        self.launch(changes | self.long_pause)
        wait_for(lambda: rounds(self.program), "the first round")
        self.standby = self.start_replica()


class Cases(Replicas):
    """For each section of the page. The changes whose names begin with `without` make its controls."""

    def test_two_replicas_meet_a_loss_sigterm_and_a_passing_error(self):
        self.start_two()
        self.assertEqual(self.rounds_after_a_loss(), 0)
        self.assertEqual(self.rounds_after_sigterm(), 0)
        self.assertEqual(self.program.returncode, self.exit_code)
        self.await_takeover()
        self.start_standby()
        self.assertEqual(len(self.survivors_of_a_passing_error()), self.survivors)
        if self.survivors:
            self.write("slow", "")
            wait_for(lambda: "slow\n" in self.program.log() + self.standby.log(), "a round without the error")

    def test_control_without_its_check_works_beside_its_successor(self):
        self.start_two(self.without_check)
        self.assertGreater(self.rounds_after_a_loss(), 0)

    def test_a_failed_step_keeps_the_lock_for_its_pause_which_sigterm_ends(self):
        self.start_two_whose_step_fails({})
        wait_for(lambda: rounds(self.standby) or self.waiters(), "the standby in the queue")
        self.assertEqual((rounds(self.program), rounds(self.standby)), (1, 0))
        self.assertRegex(self.program.log(), "scheduling %s\n" % tuple(self.holders()))
        self.program.terminate()
        self.program.wait(60)
        wait_for(lambda: rounds(self.standby), "the successor's round")

    def test_control_without_its_pause_repeats_a_failed_step_on_the_next_replica(self):
        self.start_two_whose_step_fails(self.without_pause)
        wait_for(lambda: rounds(self.standby), "the successor's round")

    def test_a_step_that_turns_sigterm_into_an_error_gets_no_pause(self):
        stubborn = self.write("stubborn", "")
        self.write("bug", "")
        self.launch(self.long_pause)
        self.program.wait_for(lambda: not stubborn.exists(), "the stubborn step")
        self.program.terminate()
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertIn("swallowed", self.program.log())

    def test_a_leader_that_was_paused_beyond_its_lease_begins_no_round(self):
        """Its sleep is over when it continues, so the stop signal can come too late."""
        self.start_two()
        self.await_more("scheduling")
        old = self.program
        old.send_signal(signal.SIGSTOP)
        self.await_takeover()
        before = rounds(old)
        old.send_signal(signal.SIGCONT)
        old.wait_for(self.waiters, "the old leader in the queue")
        self.assertEqual(rounds(old), before)

    def test_it_leads_after_a_rolling_restart_and_an_outage(self):
        tokens = [self.start()]
        for node in self.bed.nodes:
            self.bed.terminate(node)
            self.bed.start(node)
            self.bed.converged()
            tokens.append(self.next_token())
        print(f"terms during the rolling restart: {len(set(tokens))}", flush=True)
        self.bed.kill(*self.bed.nodes)
        self.await_more(NAME, 2)  # the end of the term, and an error of the next wait
        for node in self.bed.nodes:
            self.bed.start(node)
        self.assertGreater(self.next_token(), tokens[-1])

    def test_sigterm_releases_the_lock_when_the_work_has_ended(self):
        token, slow = self.start(), self.write("slow", "")
        self.await_more("slow\n")
        self.program.terminate()
        self.await_more("slow\n", 5)
        self.assertEqual(self.holders(), [token])
        slow.unlink()
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertEqual(self.program.returncode, self.exit_code)
        self.assertNotRegex(self.program.log(), "Error|Exception|Traceback")

    def test_control_without_its_shutdown_leaves_the_lock_to_expire(self):
        self.start(self.without_shutdown)
        self.write("slow", "")
        self.await_more("slow\n")
        self.program.terminate()
        self.assertIn("expired", self.cause_of_end())


class StandAlone(Cases):
    survivors = 0

    def test_a_bug_in_the_work_ends_the_process(self):
        self.start()
        self.write("bug", "")
        self.assertEqual(self.cause_of_end(), "released")
        self.assertNotEqual(self.program.returncode, 0)
        self.assertIn("a bug", self.program.log())


class Service(Cases):
    survivors = 2

    def test_control_without_its_flag_works_after_sigterm(self):
        self.start(self.without_flag)
        self.assertGreater(self.rounds_after_sigterm(), 0)

    def test_control_without_its_handler_loses_both_replicas_to_an_error(self):
        self.start_two(self.without_handler)
        self.assertEqual(self.survivors_of_a_passing_error(), [])
        self.assertNotEqual(self.program.returncode, 0)
        self.assertIn("a bug", self.program.log())

    def test_a_lasting_bug_is_logged_in_every_term(self):
        self.start()
        self.write("bug", "")
        self.await_more("competing again", 3)
        failed_terms = re.findall(r"scheduling (\d+)\n.*has failed, and resigns", self.program.log())
        self.assertGreaterEqual(len(set(failed_terms)), 3)


class Python(StandAlone, unittest.TestCase):
    section, without_shutdown, exit_code = ("Python", "python", GUIDE), {"SIGTERM": "SIGUSR2"}, 0
    without_check = {"lock.is_valid() and not stop.is_set()": "True", "stop.wait(1)": "time.sleep(1)"}
    long_pause = {"stop.wait(1)": "stop.wait(600)"}
    without_pause = {"finally:": "except ():\n            pass\n        else:"}

    def test_sigint_releases_the_lock_and_exits_without_a_traceback(self):
        self.start()
        self.program.send_signal(signal.SIGINT)
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertEqual((self.program.returncode, "Traceback" in self.program.log()), (0, False))

    def command(self, code):
        code = replaced(code, {"lock.token": "lock.token, stop"})
        return sys.executable, self.write("main.py", PYTHON + code)


class FastAPI(Service, unittest.TestCase):
    section, exit_code = ("A leader", "python", "examples/python/fastapi.md"), -15  # uvicorn raises the signal again
    without_shutdown = {"async with fencelock.aio.Client() as client": "if client := fencelock.aio.Client()",
                        "await leader": "pass"}
    without_check, without_flag = {"lock.is_valid() and ": ""}, {"shutdown.set()": "pass"}
    without_handler = {"except Exception": "except ()"}
    long_pause, without_pause = {"sleep(1)": "sleep(600)"}, {"if lock.is_valid()": "if False"}

    def test_sigint_releases_the_lock(self):
        self.start()
        self.program.send_signal(signal.SIGINT)
        self.assertIn(self.cause_of_end(), ("released", "session closed"))

    def command(self, code):
        self.write("main.py", ASYNCIO + code)
        return environment(LATEST) / "bin/python", "-m", "uvicorn", "main:app", "--port", 0


class Node(StandAlone, unittest.TestCase):
    section, without_shutdown, exit_code = ("Node.js", "js", GUIDE), {"SIGTERM": "SIGUSR2"}, 0
    without_check = {"lock.isValid() && !lock.signal.aborted": "true", "{ signal: lock.signal }": "{}"}
    long_pause, without_pause = {"sleep(1000": "sleep(600000"}, {"finally {": "finally {} {"}

    def test_sigint_releases_the_lock(self):
        self.start()
        self.program.send_signal(signal.SIGINT)
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertEqual(self.program.returncode, 0)

    def command(self, code):
        code = replaced(code, {"lock.token": "lock.token, lock.signal"})
        (self.directory / "node_modules").symlink_to(SEARCH_PATHS["NODE_PATH"])
        return "node", self.write("main.mjs", NODE + code)


class Pm2(Replicas, unittest.TestCase):
    """PM2 stops a process with SIGINT."""

    section = Node.section

    def command(self, code):
        self.pm2 = ["env", f"PM2_HOME={self.directory}/pm2", "PM2_DISABLE_VERSION_CHECK=true", "PM2_DISCRETE_MODE=true",
                    node_modules(pathlib.Path(__file__).resolve().with_name("pm2")) / ".bin/pm2"]
        return *self.pm2, "start", "--no-daemon", Node.command(self, code)[1]

    def end_of_the_term_at_a_reload(self, changes):
        token = self.start(changes)
        run(*self.pm2, "reload", "main", env=self.bed.environment())
        wait_for(lambda: self.holders() not in ([], [token]), "the next term")
        holds = self.bed.json("history", NAME, "--timeout", "1m")["holds"]
        return next(hold["cause"] for hold in holds if hold["token"] == token)

    def test_a_reload_hands_the_lock_over(self):
        self.assertIn(self.end_of_the_term_at_a_reload({}), ("released", "session closed"))

    def test_control_without_sigint_leaves_the_lock_to_expire(self):
        self.assertIn("expired", self.end_of_the_term_at_a_reload({'"SIGINT"': '"SIGUSR2"'}))


class Go(StandAlone, unittest.TestCase):
    section, without_shutdown, exit_code = ("Go", "go", GUIDE), {"SIGTERM": "SIGUSR2"}, 0
    without_check = {"return err\n": "\n", "<-ctx.Done()": "<-context.Background().Done()"}
    long_pause, without_pause = {"After(time.Second)": "After(time.Hour)"}, {"defer func() {": "defer func() { return"}

    def test_sigint_releases_the_lock(self):
        self.start()
        self.program.send_signal(signal.SIGINT)
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertEqual(self.program.returncode, 0)

    def command(self, code):
        code = replaced(code, {"lock.Token()": "ctx, lock.Token()"})
        shutil.copy(f"{BUILT}/go/go-pure/go.mod", self.directory)
        run("env", "GOPROXY=off", "GOTOOLCHAIN=local", "GOWORK=off", "go", "build", self.write("main.go", GO % code),
            cwd=self.directory, timeout=600)
        return [self.directory / "main"]

    def log_of_sigterm_in_the_pause_after_an_error(self, changes):
        failing_step = 'schedule(lock.Token()); if true { return errors.New("a bug") }'
        self.launch(changes | self.long_pause | {"schedule(lock.Token())": failing_step})
        self.program.await_log("scheduling").terminate()
        self.assertEqual(self.program.wait(60), 0)
        return self.program.log()

    def test_sigterm_in_the_pause_does_not_hide_the_error(self):
        self.assertIn("a bug", self.log_of_sigterm_in_the_pause_after_an_error({}))

    def test_control_without_its_last_line_hides_it(self):
        self.assertNotIn("a bug", self.log_of_sigterm_in_the_pause_after_an_error({"log.Print(err)": ""}))

    def test_work_that_hides_the_error_of_check_stays_a_candidate_in_an_outage(self):
        token = self.start({"return err\n": "return nil\n", "2 * time.Second": "5 * time.Second"})
        self.bed.kill(*self.bed.nodes)
        self.program.await_log(NAME)  # the end of the term
        for node in self.bed.nodes:
            self.bed.start(node)
        self.assertGreater(self.next_token(), token)


FLAGGED_STEP = "try { schedule(lock.token()); } finally { Thread.currentThread().interrupt(); }"


class Java(StandAlone, unittest.TestCase):
    section, without_shutdown, exit_code = ("Java", "java", GUIDE), {"client::close": "() -> {}"}, 143
    without_check = {"lock.isValid()": "true"}
    long_pause, without_pause = {"sleep(1000)": "sleep(600000)"}, {"if (lock.isValid()": "if (false"}

    def command(self, code):
        code = replaced(code, {"ClientOptions()": "ClientOptions().timeout(java.time.Duration.ofSeconds(10))"})
        source = JAVA.removeprefix("package shop;") % ("", code)  # `java` wants a package in a folder of its name
        return "java", *toolchain.FRUGAL, "-cp", toolchain.CORE, self.write("Main.java", source)

    def test_sigint_releases_the_lock(self):
        self.start()
        self.program.send_signal(signal.SIGINT)
        self.assertIn(self.cause_of_end(), ("released", "session closed"))
        self.assertNotRegex(self.program.log(), "Error|Exception")

    def test_the_error_of_a_step_is_reported_before_its_pause(self):
        self.write("bug", "")
        self.launch(self.long_pause)
        self.program.await_log("a bug")

    def test_the_error_of_a_step_that_sets_its_interrupt_flag_is_reported(self):
        self.write("bug", "")
        self.launch({"schedule(lock.token());": FLAGGED_STEP})
        self.assertEqual(self.program.wait(60), 1)
        self.assertIn("a bug", self.program.log())


class Spring(Service, unittest.TestCase):
    section, exit_code = ("A leader", "java", "examples/java/spring.md"), 143
    without_shutdown = {"candidate.join()": "candidate.join(1)", "@Autowired Client client":
                        "Client client = new Client(new ClientOptions())"}
    without_check, without_flag = Java.without_check, {" && isRunning": ""}
    without_handler = {"work(Lock lock)": "work(Lock lock) throws Exception", "(Exception ": "(RuntimeException "}
    long_pause, without_pause = Java.long_pause, Java.without_pause
    test_sigint_releases_the_lock = Java.test_sigint_releases_the_lock

    def command(self, code):
        jars = f"{toolchain.CORE}:{toolchain.libraries('boot4')}"
        run("javac", "-proc:none", "-cp", jars, "-d", self.directory, self.write("Main.java", SPRING + code))
        return "java", *toolchain.FRUGAL, "-cp", f".:{jars}", "shop.Main"

    def test_a_step_that_fails_with_its_interrupt_flag_set_pauses_and_competes_again(self):
        self.write("bug", "")
        self.launch({"schedule(lock.token());": FLAGGED_STEP,
                     "Thread.sleep(1000);  //": '{ Thread.sleep(1000); log.error("paused"); }  //'})
        self.program.wait_for(lambda: rounds(self.program) >= 2, "a second round")
        self.assertIn("paused", self.program.log())


if __name__ == "__main__":
    unittest.main(verbosity=2)
