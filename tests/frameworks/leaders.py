"""Runs the programs of docs/guide/leaders.md on three nodes with TLS."""
import pathlib
import re
import shutil
import tempfile
import unittest

from cluster.torture.packages.interpreters import BUILT, SEARCH_PATHS
from fence.stores import texts
from frameworks.java import toolchain
from frameworks.python.environment import LATEST, environment
from frameworks.replicas import replaced
from rig import Bed, Certs, Server, free_port, run, wait_for

# Each schedule() prints its token, fails if the file "bug" exists, and lasts for as long as the file "slow" exists.
PYTHON = """
import os, time
def schedule(token):
    print("scheduling", token, flush=True)
    assert not os.path.exists("bug"), "a bug"
    while os.path.exists("slow"):
        print("slow", flush=True), time.sleep(0.1)
"""
ASYNCIO = """
import os
async def schedule(token):
    print("scheduling", token, flush=True)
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
import { existsSync } from "node:fs";
async function schedule(token) {
  console.log(`scheduling ${token}`);
  if (existsSync("bug")) throw new Error("a bug");
  for (; existsSync("slow"); await sleep(100)) console.log("slow");
}
"""
GO = """package main
import ("context"; "log"; "os"; "os/signal"; "syscall"; "time"; fencelock "github.com/fencelock/fencelock/clients/go")
func exists(file string) bool { _, err := os.Stat(file); return err == nil }
func schedule(token uint64) {
    log.Println("scheduling", token)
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
import java.util.concurrent.*;
%s
public class Main {
    static void schedule(long token) {
        System.out.println("scheduling " + token);
        if (new File("bug").exists()) throw new IllegalStateException("a bug");
        while (new File("slow").exists())
            System.out.println(new CompletableFuture<>().completeOnTimeout("slow", 100, TimeUnit.MILLISECONDS).join());
    }
    public static void main(String[] arguments) throws Exception { %s }
}
"""
SPRING = JAVA % ("""
import static shop.Main.schedule;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.*;
import org.springframework.stereotype.Component;
@Configuration @ComponentScan
class Application { @Bean Client fencelock() { return new Client(new ClientOptions()); } }
""", 'org.springframework.boot.SpringApplication.run(Application.class, "--spring.main.web-application-type=none");')
NAME = "scheduler/leader"


class Cases:
    """For each section of the page. `without_shutdown` makes its control."""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bed = self.enterContext(Bed(nodes=3, certs=Certs(self.directory / "certs")))

    def write(self, name, code):
        (self.directory / name).write_text(code)
        return self.directory / name

    def start(self, changes=None):
        (code,) = texts.examples(*self.section, "docs/guide/leaders.md")
        self.program = self.enterContext(Server(*self.command(replaced(code, changes or {})), cwd=self.directory,
                                                env=self.bed.environment() | SEARCH_PATHS))
        return self.next_token()

    def await_more(self, words, times=1):
        wanted = self.program.log().count(words) + times
        self.program.wait_for(lambda: self.program.log().count(words) >= wanted, words)

    def next_token(self):
        self.await_more("scheduling", 2)
        return int(re.findall(r"scheduling (\d+)\n", self.program.log())[-1])

    def holders(self):
        return [holder["token"] for holder in self.bed.json("describe", NAME, "--timeout", "1m")["holders"]]

    def cause_of_end(self):
        self.program.wait(60)
        wait_for(lambda: not self.holders(), "the end of the hold")
        return self.bed.json("history", NAME, "--timeout", "1m")["holds"][0]["cause"]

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

    def test_a_bug_in_the_work_ends_the_process(self):
        self.start()
        self.write("bug", "")
        self.assertEqual(self.cause_of_end(), "released")
        self.assertNotEqual(self.program.returncode, 0)
        self.assertIn("a bug", self.program.log())


class Python(Cases, unittest.TestCase):
    section, without_shutdown, exit_code = ("Python", "python"), {"SIGTERM": "SIGUSR2"}, 0

    def command(self, code):
        return "/usr/bin/python3", self.write("main.py", PYTHON + code)


class FastAPI(Cases, unittest.TestCase):
    section, exit_code = ("FastAPI", "python"), -15  # uvicorn raises the signal again
    without_shutdown = {"async with fencelock.aio.Client() as client": "if client := fencelock.aio.Client()",
                        "await leader": "pass"}

    def command(self, code):
        self.write("main.py", ASYNCIO + code)
        return environment(LATEST) / "bin/python", "-m", "uvicorn", "main:app", "--port", free_port()


class Node(Cases, unittest.TestCase):
    section, without_shutdown, exit_code = ("Node.js", "js"), {"SIGTERM": "SIGUSR2"}, 0

    def command(self, code):
        (self.directory / "node_modules").symlink_to(SEARCH_PATHS["NODE_PATH"])
        return "node", self.write("main.mjs", NODE + code)


class Go(Cases, unittest.TestCase):
    section, without_shutdown, exit_code = ("Go", "go"), {"SIGTERM": "SIGUSR2"}, 0

    def command(self, code):
        shutil.copy(f"{BUILT}/go/go-pure/go.mod", self.directory)
        run("env", "GOPROXY=off", "GOTOOLCHAIN=local", "GOWORK=off", "go", "build", self.write("main.go", GO % code),
            cwd=self.directory, timeout=600)
        return [self.directory / "main"]

    def test_control_that_hides_the_error_of_check_ends_in_an_outage(self):
        self.start({"return err\n": "return nil\n", "2 * time.Second": "5 * time.Second"})
        self.bed.kill(*self.bed.nodes)
        self.program.wait(60)


class Java(Cases, unittest.TestCase):
    section, without_shutdown, exit_code = ("Java", "java"), {"client::close": "() -> {}"}, 143

    def command(self, code):
        code = replaced(code, {"ClientOptions()": "ClientOptions().timeout(java.time.Duration.ofSeconds(10))"})
        return "java", *toolchain.FRUGAL, "-cp", toolchain.CORE, self.write("Main.java", JAVA % ("", code))


class Spring(Cases, unittest.TestCase):
    section, exit_code = ("Spring", "java"), 143
    without_shutdown = {"candidate.join()": "candidate.join(1)", "@Autowired Client client":
                        "Client client = new Client(new ClientOptions())"}

    def command(self, code):
        jars = f"{toolchain.CORE}:{toolchain.libraries('boot4')}"
        run("javac", "-proc:none", "-cp", jars, "-d", self.directory, self.write("Main.java", SPRING + code))
        return "java", *toolchain.FRUGAL, "-cp", f".:{jars}", "shop.Main"


if __name__ == "__main__":
    unittest.main(verbosity=2)
