"""Services under the units of docs/guide/run.md get the signals of a real systemd (guest.py), and their whole shutdown.
One guest plays all stories. Each test's name is the promise."""
import pathlib
import platform
import re
import shutil
import sys
import tempfile
import unittest

from rig import ROOT, TOOL
from guest import run_in_guest

GUIDE = pathlib.Path(ROOT, "docs/guide/run.md").read_text().partition("## systemd\n")[2]
UNIT, NOTIFYING = re.findall(r"```ini\n(.*?)```", GUIDE, re.S)[:2]
# Prints the name of each signal, and needs a second for its shutdown.
SERVICE = """import ctypes, os, signal, sys, time
systemd = ctypes.CDLL("libsystemd.so.0")
signals = [signal.SIGTERM, signal.SIGABRT, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU]
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
if "drop" in sys.argv:
    os.setuid(65534)
if "store" in sys.argv:
    print("fds", systemd.sd_listen_fds(0))
    systemd.sd_pid_notify_with_fds(0, 0, b"FDSTORE=1", (ctypes.c_int * 1)(os.open("/dev/null", os.O_RDONLY)), 1)
    print("barrier", systemd.sd_notify_barrier(0, ctypes.c_uint64(60_000_000)))
if "place" in sys.argv:
    print(os.environ["NOTIFY_SOCKET"].partition("fencelock")[0])
systemd.sd_notify(0, b"READY=1\\nMAINPID=%d" % os.getpid())
while (number := signal.sigwait(signals)) not in signals[:2]:
    print(number.name)
time.sleep(1)
print("finished", number.name)
"""
HAPROXY = """frontend health
    mode http
    timeout client 1m
    bind 127.0.0.1:8080
    http-request return status 200
"""
SCRIPT = """report() {
    echo "$1=$(tr '\\n' ' ' <$1.log)$(systemctl show --value -p Result $1) $(fencelock describe $1 | head -1)"
}
has_lines() { [ $(wc -l <$1.log) -ge $2 ]; }

for unit in stop dropped unprivileged hardened sealed control; do
    systemctl start $unit; systemctl stop $unit; report $unit
done

systemctl start watchdog; await systemctl -q is-failed watchdog; report watchdog

systemctl start orders
lines=0
for signal in TSTP TTIN TTOU; do
    systemctl kill --kill-who=main -s $signal orders; await has_lines orders $((++lines))
done
systemctl reload orders; await has_lines orders 4
systemctl stop orders; report orders

systemctl start store; systemctl kill --kill-who=main store; await has_lines store 5; systemctl stop store; report store

systemctl start haproxy
systemctl reload haproxy; await grep -q 'Former worker' haproxy.log
echo "main=$(cat /proc/$(systemctl show --value -p MainPID haproxy)/comm)"
systemctl stop haproxy
grep -o 'All workers exited' haproxy.log >end; mv end haproxy.log; report haproxy
echo "sockets=$(ls /run /dev/shm | grep -c fencelock-notify)"
"""


def unit(name, command, more="", options=""):
    text = UNIT + re.sub(r"WatchdogSec=.*\n", "", NOTIFYING)
    text = text.replace("/usr/bin/fencelock run db", f"{TOOL} run {name} --timeout 1m")
    text = text.replace("-- /usr/sbin/mydb", f"{options} -- {command}")
    return f"{text}StandardOutput=append:/run/test/{name}.log\n{more}\n"


class Services(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        work = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        work.chmod(0o755)
        (work / "service.py").write_text(SERVICE)
        (work / "haproxy.cfg").write_text(HAPROXY)
        shutil.copy(TOOL, work)  # the build directory may be closed to other users
        service = f"/usr/bin/python3 -u {work}/service.py"
        stories = {
            "stop": (service,),
            "dropped": (f"{service} drop",),
            "unprivileged": (service, "User=nobody"),
            "hardened": (f"{service} place", "ReadOnlyPaths=/run"),
            "sealed": (f"{service} place", "ReadOnlyPaths=/run /dev/shm"),
            "control": (service, "NotifyAccess=all", "--leftovers leave"),  # which relays nothing
            "watchdog": (service, "WatchdogSec=1\nRestart=no"),
            "orders": (service, "ExecReload=/bin/kill -TSTP $MAINPID"),
            "store": (f"{service} store", "FileDescriptorStoreMax=1"),
            "haproxy": (f"/usr/sbin/haproxy -Ws -f {work}/haproxy.cfg",
                        "ExecReload=/bin/kill -USR2 $MAINPID\nSuccessExitStatus=143"),
        }
        units = {f"{name}.service": unit(name, *story).replace(TOOL, f"{work}/fencelock")
                 for name, story in stories.items()}
        cls.seen, cls.output = run_in_guest(units, SCRIPT)

    def expect(self, name, value):
        self.assertEqual(self.seen.get(name), value, self.output)

    def test_a_service_that_reports_its_process_id_finishes_its_shutdown(self):
        self.expect("stop", "finished SIGTERM success free")

    def test_control_systemd_kills_the_service_if_it_learns_that_id(self):
        self.assertRegex(self.seen.get("control", ""), r"^(success|signal) ", self.output)

    def test_the_service_may_have_or_take_another_user(self):
        self.expect("dropped", "finished SIGTERM success free")
        self.expect("unprivileged", "finished SIGTERM success free")

    def test_the_unit_needs_no_writable_directory(self):
        self.expect("hardened", "/dev/shm/ finished SIGTERM success free")
        self.expect("sealed", "@ finished SIGTERM success free")

    def test_the_watchdog_aborts_the_service_and_its_lock_is_released(self):
        self.expect("watchdog", "finished SIGABRT watchdog free")

    def test_the_signals_of_job_control_are_the_services(self):
        self.expect("orders", "SIGTSTP SIGTTIN SIGTTOU SIGTSTP finished SIGTERM success free")

    def test_a_stored_descriptor_comes_back_after_a_restart(self):
        self.expect("store", "fds 0 barrier 1 finished SIGTERM fds 1 barrier 1 finished SIGTERM success free")

    def test_haproxy_reloads_and_shuts_down(self):
        self.expect("main", "fencelock")
        self.expect("haproxy", "All workers exited success free")

    def test_no_socket_is_left_behind(self):
        self.expect("sockets", "0")


if __name__ == "__main__":
    if platform.machine() != "x86_64":
        print("skipped: User-Mode Linux needs x86-64")
        sys.exit(77)
    if not shutil.which("linux.uml"):
        sys.exit("linux.uml not found: run scripts/install-deps test-all")
    unittest.main()
