"""A real systemd as process 1 of a User-Mode Linux guest, which needs neither root nor cgroups on this machine.

The guest sees this machine's files read-only, knows only the units that it is given, and has only its own loopback."""
import os
import pathlib
import re
import signal
import subprocess
import tempfile

from rig import DAEMON, PATIENCE, TOOL

ALONE = "[Unit]\nDefaultDependencies=no\n"
PROLOGUE = f"""export PATH={os.path.dirname(TOOL)}:$PATH HOME=/run
mkdir -m 1777 /run/test && cd /run/test
{DAEMON} --node-id 1 --dir data --bootstrap --peer 1=127.0.0.1:3363 --disk-reserve 8MiB 2>/dev/null &
fencelock run first --wait 1m --timeout 1m -- true
await() {{ for _ in $(seq {int(PATIENCE) * 5}); do "$@" && return; sleep 0.2; done; echo "in vain: $*"; }}
"""


def run_in_guest(units, script):
    """Runs the script in /run/test, beside a node. Returns its lines NAME=VALUE as a dict, and all its output."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        work = pathlib.Path(name)
        units = {f"{target}.target": ALONE for target in ("sysinit", "basic", "shutdown", "network-online")} | units
        units["test.service"] = ALONE + f"""[Service]
ExecStart=/bin/bash {work}/script
ExecStopPost=/bin/sh -c 'echo o >/proc/sysrq-trigger'
StandardOutput=append:/dev/console
"""
        for folder in "units", "empty":
            (work / folder).mkdir()
        for unit, text in units.items():
            (work / "units" / unit).write_text(text)
        (work / "script").write_text(PROLOGUE + script)
        (work / "init").write_text(f"""#!/bin/sh
export SYSTEMD_UNIT_PATH={work}/units SYSTEMD_GENERATOR_PATH={work}/empty
export SYSTEMD_ENVIRONMENT_GENERATOR_PATH={work}/empty
exec /lib/systemd/systemd --unit=test.service --log-target=console --show-status=no --log-color=no \\
    --default-standard-output=null
""")
        (work / "init").chmod(0o755)
        with subprocess.Popen(["linux.uml", "mem=512M", f"uml_dir={work}", "root=/dev/root", "rootfstype=hostfs",
                               "rootflags=/", "ro", f"init={work}/init", "con=null", "con0=null,fd:1", "quiet"],
                              env=dict(os.environ, TMPDIR=name), text=True, start_new_session=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as guest:
            try:
                output = guest.communicate(timeout=10 * PATIENCE)[0]
            except subprocess.TimeoutExpired as error:
                raise AssertionError(f"the guest hangs after:\n{(error.output or b'').decode()}") from None
            finally:
                if guest.poll() is None:
                    os.killpg(guest.pid, signal.SIGKILL)
    return dict(re.findall(r"(?m)^(\w+)=(.*)$", output)), output
