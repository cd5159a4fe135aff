"""On a Debian that boots a real systemd, scripts/install-deps leaves no service running or enabled, for any target.
The machine's disk is in memory, and grows to about 7 GB."""
import shutil
import unittest

from rig import ROOT, output, run, wait_for
from machines import Machine, Site, main

# With this machine's network, for apt. systemd would start a service in the private network of the machine.
NAMESPACES = "--mount", "--pid", "--uts", "--ipc", "--cgroup"
ENABLED = """systemctl list-unit-files --no-legend --state=enabled | cut -d' ' -f1
    systemctl --global list-unit-files --no-legend --state=enabled | cut -d' ' -f1
    find /etc/rc?.d -name 'S*' -executable -printf '%f\\n'"""
RUNNING = "systemctl list-units --no-legend --plain --type=service --state=running,activating,failed | cut -d' ' -f1"


class NoServices(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.machine = self.enterContext(Machine(self.enterContext(Site()), "newcomer"))
        shutil.copytree(f"{ROOT}/scripts", self.machine.root / "srv/scripts")
        for script in "toolchains", "python-env":  # the toolchains are the user's, and bring no service
            (self.machine.root / "srv/scripts" / script).write_text('#!/bin/sh\n[ "$1" != cc ] || echo cc\n')
        self.machine.boot()

    def call(self, *command, code=0):
        return run("nsenter", f"--target={self.machine.init}", *NAMESPACES, "env", "-i",
                   "DEBIAN_FRONTEND=noninteractive", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", *command,
                   code=code, timeout=None)

    def install(self, package):
        self.call("apt-get", "install", "-qy", "--no-install-recommends", package)

    def services(self):
        # A package's script may use su(1). systemd ends that user's manager 10 s after the user's last process.
        wait_for(lambda: "user@" not in self.machine.sh(RUNNING), "the end of the sessions of su")
        return {"enabled": set(self.machine.sh(ENABLED).split()), "running": set(self.machine.sh(RUNNING).split())}

    def test_the_services_of_the_machine_stay_the_same(self):
        bare = self.services()
        self.call("apt-get", "update", "-q")
        self.install("redis-server")
        self.call("apt-get", "remove", "-qy", "redis-server")  # leaves its links
        self.install("memcached")  # the control, and a service of the machine's owner
        before = self.services()
        for kind in before:
            self.assertIn("memcached.service", before[kind] - bare[kind])

        for target in output(f"{ROOT}/scripts/try-targets", "--list").split():
            done = self.call("/srv/scripts/install-deps", target, code=None)
            if "unknown target" not in done.stderr:  # such as `make clean`
                self.assertEqual(done.returncode, 0, done.stdout[-2000:] + done.stderr[-2000:])
                self.assertEqual(self.services(), before, target)
        self.machine.sh("command -v redis-server")

        self.machine.shut_down()
        self.machine.boot()
        self.assertEqual(self.services(), before)


if __name__ == "__main__":
    main()
