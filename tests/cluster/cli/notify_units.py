"""A real systemd (guest.py) treats the notifications of a service in the unit of docs/guide/run.md as it does in the
same unit without `fencelock`. One guest plays all stories. Each test's name is the promise."""
import pathlib
import platform
import re
import shutil
import sys
import tempfile
import unittest

from rig import TOOL
from guest import run_in_guest
from services import unit

# A barrier returns when systemd has handled all earlier messages.
SERVICE = """import ctypes, os, signal, sys
systemd = ctypes.CDLL("libsystemd.so.0")
def notify(text):
    systemd.sd_notify(0, text.encode())
    systemd.sd_notify_barrier(0, ctypes.c_uint64(60_000_000))
notify("READY=1\\nSTATUS=service")
turn, pass_turn = os.pipe()
if sys.argv[1] == "alone":
    print("done")
elif (child := os.fork()) == 0:
    os.read(turn, 1)
    notify("STATUS=child" if sys.argv[1] == "successor" else "STOPPING=1\\nSTATUS=child")
    print("done")
else:
    if sys.argv[1] == "successor":
        notify(f"MAINPID={child}")
    os.write(pass_turn, b"x")
signal.pause()
"""
# The name of each story, the service's argument, and more lines for its unit.
STORIES = {
    "child": ("child", ""),
    "trusted_child": ("child", "NotifyAccess=all"),
    "successor": ("successor", ""),
    "standby": ("alone", "User=nobody\nPrivateTmp=yes"),
}
# The cleanup has systemd's own exceptions for private directories, and an age of 1 s instead of 10 days. The control is
# a standby whose socket has lost its sticky bit.
SCRIPT = """report() {
    await grep -qs done $1.log
    echo "$1=$(systemctl show --value -p ActiveState $1) $(systemctl show --value -p StatusText $1)"
}
has_waiter() { fencelock describe $1 --json | grep -q '"waiters":\\[{'; }

for unit in {,bare_}{child,trusted_child,successor}; do systemctl start $unit; report $unit; done

# PrivateTmp needs two writable directories. The second one covers the files of the units, which are mounted again.
guest=$(dirname $0); mkdir guest; mount --bind $guest guest
mount -t tmpfs none /tmp; mount -t tmpfs none /var/tmp
mkdir $guest; mount --bind guest $guest
PATH=/run/test:$PATH
for unit in standby control; do
    fencelock acquire $unit --lease 1h --hold-session $unit.hold
    systemctl start --no-block $unit; await has_waiter $unit
done
systemctl start --no-block bare_standby
chmod -t /tmp/systemd-private-*-control.service-*/tmp/fencelock-notify-*
sleep 2
(echo 'q /tmp 1777 root root 1s'; cat /usr/lib/tmpfiles.d/systemd-tmp.conf) | systemd-tmpfiles --clean -
fencelock release standby.hold; fencelock release control.hold; touch go
for unit in standby bare_standby control; do report $unit; done
"""


class NotifyUnits(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        work = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        (work / "service.py").write_text(SERVICE)
        units = {}
        for name, (argument, more) in (STORIES | {"control": STORIES["standby"]}).items():
            command = f"/usr/bin/python3 -u /run/test/service.py {argument}"
            waiting = f"/bin/sh -c 'until [ -e /run/test/go ]; do sleep 0.2; done; exec {command}'"
            bare_command = waiting if name == "standby" else command
            units[f"{name}.service"] = unit(name, command, more).replace(TOOL, "/run/test/fencelock")
            units[f"bare_{name}.service"] = re.sub(r"ExecStart=.*", f"ExecStart={bare_command}",
                                                   unit(f"bare_{name}", command, more))
        cls.seen, cls.output = run_in_guest(units, f"cp {TOOL} {work}/service.py .\n{SCRIPT}")

    def expect(self, name: str, value: str) -> None:
        self.assertEqual((self.seen.get(name), self.seen.get(f"bare_{name}")), (value, value), self.output)

    def test_a_child_cannot_announce_the_end_of_the_service(self) -> None:
        self.expect("child", "active service")

    def test_it_can_if_the_unit_listens_to_all_processes(self) -> None:
        self.expect("trusted_child", "deactivating child")

    def test_a_child_speaks_for_the_service_once_it_is_named_as_the_main_process(self) -> None:
        self.expect("successor", "active child")

    def test_a_standby_becomes_ready_after_the_cleanup_of_tmp(self) -> None:
        self.expect("standby", "active service")

    def test_control_without_the_sticky_bit_it_never_does(self) -> None:
        self.assertEqual(self.seen.get("control"), "activating ", self.output)


if __name__ == "__main__":
    if platform.machine() != "x86_64":
        print("skipped: User-Mode Linux needs x86-64")
        sys.exit(77)
    if not shutil.which("linux.uml"):
        sys.exit("linux.uml not found: run scripts/install-deps test-all")
    unittest.main()
