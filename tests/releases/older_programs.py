"""older_programs.py COMMIT [TEST...]: the programs of a release before the last one work with today's nodes.

scripts/release-check runs this for each such release."""
import sys
import unittest

import released
from mixed_programs import BUILD, Case, build_with_users
from rig import Bed, output

# Each prints a token, with only the interface of 0.1.0.
PYTHON = """
import fencelock, sys
with fencelock.Client(sys.argv[1]) as client, client.lock("python", wait=60) as lock:
    print(lock.token)
"""
NODE = """
const client = new (require("fencelock").Client)(process.argv[1]);
client.withLock("node", { wait: 60000 }, (lock) => console.log(`${lock.token}`)).finally(() => client.close());
"""
JAVA = """
public class First {
    public static void main(String[] args) throws Exception {
        try (var client = new dev.fencelock.Client(args[0]);
             var lock = client.acquire("java", java.time.Duration.ofMinutes(1))) {
            System.out.println(lock.token());
        }
    }
}
"""
GO = """
package main
import ("context"; "fmt"; "os"; "time"; fencelock "github.com/fencelock/fencelock/clients/go")
func main() {
    client, err := fencelock.NewClient(fencelock.Options{Endpoints: os.Args[1]})
    if err != nil { panic(err) }
    defer client.Close()
    lock, err := client.Acquire(context.Background(), "go", fencelock.Wait(time.Minute))
    if err != nil { panic(err) }
    fmt.Println(lock.Token())
}
"""


class Older(Case):
    def setUp(self):
        self.old = build_with_users(commit)

    def clients(self):
        """Their commands, which lack the endpoints."""
        old, sources = self.old, self.scratch()
        (sources / "First.java").write_text(JAVA)
        (sources / "first.go").write_text(GO)
        jars = f"{old}/clients/java/package/fencelock.jar:/usr/share/java/jna.jar"
        go = ["env", "-C", old / "clients/go/package", "go", "run"]
        return {
            "Python": ["env", f"PYTHONPATH={old}/tests/clients/python-installed", sys.executable, "-c", PYTHON],
            "Node.js": ["env", "-C", old / "tests/clients/node/node-installed", "node", "-e", NODE],
            "Java": ["java", "-cp", jars, sources / "First.java"],
            "Go": [*go, sources / "first.go"],
            "pure Go, if the release has it": [*go, "-tags=fencelock_pure", sources / "first.go"],
        }

    def test_each_package_takes_a_lock(self):
        bed, tokens = self.enterContext(Bed(nodes=1)), [0]
        for language, command in self.clients().items():
            with self.subTest(language):
                tokens.append(int(output(*command, bed.endpoints(), timeout=600)))
                self.assertGreater(tokens[-1], tokens[-2])

    def test_its_own_tests_on_new_libraries(self):
        self.run_users_on_new_libraries(self.old, self.new_nodes(self.old))


if __name__ == "__main__":
    if len(sys.argv) < 2 or (commit := sys.argv.pop(1)) not in released.commits(since=released.BINARY_SINCE):
        sys.exit(__doc__)
    unittest.main(verbosity=2)
