"""Backups that nobody watches: the systemd units, retention, the metric, and errors that name their cause."""
import configparser
import os
import pathlib
import re
import shutil
import tempfile
import time
import unittest

from rig import BIN, DAEMON, ROOT, TOOL, Bed, DiskBed, can_have_disks, metrics, run, wait_for

UNITS = pathlib.Path(ROOT, "packaging/systemd")
METRIC = "fencelock_last_backup_timestamp_seconds"


def service(name):
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.read(UNITS / f"{name}.service.in")
    return unit["Service"]


def tool_with_daemon(bed, script):
    """A copy of the CLI that runs this script as its fencelockd."""
    daemon = pathlib.Path(bed.dir, "fencelockd")
    daemon.write_text(script)
    daemon.chmod(0o755)
    return shutil.copy(TOOL, bed.dir)


class Series(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1, http=True))
        self.directory = pathlib.Path(self.bed.dir, "backups")
        self.directory.mkdir()

    def create(self, *names):
        for name in names:
            (self.directory / name).write_text("")
        return set(names)

    def back_up(self, keep, program=TOOL, code=0):
        """As the service does."""
        command = service("fencelock-backup")["ExecStart"].replace("@bindir@/fencelock", str(program))
        return run("sh", "-c", command, code=code,
                   env=self.bed.environment() | {"KEEP": str(keep), "STATE_DIRECTORY": str(self.directory)})

    def last_backup(self):
        return metrics(self.bed.http[1])[METRIC]

    def test_the_newest_are_kept_and_other_files_are_left_alone(self):
        self.create("fencelock-20200101T000000Z.flb", "fencelock-20200103T000000Z.flb.part")
        kept = self.create("fencelock-20200102T000000Z.flb", "fencelock-2020-01-01.flb",
                           "fencelock-20200101T000000Z.flb.gz")
        began = int(time.time())
        self.back_up(keep=2)
        [new] = set(os.listdir(self.directory)) - kept
        self.assertEqual(set(os.listdir(self.directory)), kept | {new})
        self.assertIn("is valid", run(DAEMON, "--check-backup", self.directory / new).stdout)
        self.assertLessEqual(began, wait_for(self.last_backup, "the metric"))

    def test_tokens_may_be_ahead_of_the_clock(self):
        self.bed = self.enterContext(Bed(nodes=1, options=["--min-token", str(2**52)]))
        self.assertGreaterEqual(self.bed.lock(1).Acquire(name="L", lease_ms=1000).token, 2**52)
        self.back_up(keep=1)
        self.assertEqual(len(os.listdir(self.directory)), 1)

    def test_the_backups_of_another_cluster_are_kept(self):
        with Bed(nodes=1) as other:
            other.tool("backup", str(self.directory / "fencelock-20200101T000000Z.flb"))
        self.bed.tool("backup", str(self.directory / "fencelock-20200102T000000Z.flb"))
        self.assertIn("from another cluster", self.back_up(keep=1).stderr)
        foreign, own = sorted(os.listdir(self.directory))
        self.assertEqual(foreign, "fencelock-20200101T000000Z.flb")
        self.assertNotEqual(own, "fencelock-20200102T000000Z.flb")

    def test_runs_at_the_same_time_write_a_file_each(self):
        runs = [self.bed.start_tool("backup", str(self.directory), "--keep", "9") for _ in range(3)]
        for process in runs:
            process.communicate()
        self.assertEqual([process.returncode for process in runs], [0, 0, 0])
        self.assertEqual([path.suffix for path in self.directory.iterdir()], [".flb"] * 3)

    def test_the_new_backup_is_kept_although_the_clock_went_back(self):
        future = self.create("fencelock-29990101T000000Z.flb")
        self.back_up(keep=1)
        [left] = os.listdir(self.directory)
        self.assertNotIn(left, future)

    def test_a_backup_that_fails_its_check_displaces_none_and_does_not_count(self):
        old = self.create("fencelock-20200101T000000Z.flb")
        tool = tool_with_daemon(self.bed, f'#!/bin/sh\ntruncate -s -1 "$2"\nexec {DAEMON} "$@"\n')
        self.assertRegex(self.back_up(1, tool, code=70).stderr, r"(?s)(offset|truncated).*failed its check")
        self.assertEqual(set(os.listdir(self.directory)), old)
        self.bed.tool("run", "later", "--", "true")
        wait_for(lambda: metrics(self.bed.http[1])["fencelock_grants_total"], "newer metrics")
        self.assertEqual(self.last_backup(), 0)

    def test_a_backup_that_could_not_be_checked_is_kept_and_displaces_no_checked_one(self):
        old = self.create("fencelock-20200101T000000Z.flb", "fencelock-20200102T000000Z.flb")
        for script, cause in (("#!/no/such/shell\n", "cannot run fencelockd"), ("#!/bin/sh\nkill -9 $$\n", "signal 9"),
                              (f"#!/bin/sh\nexec {DAEMON} --unknown\n", "unknown option"),
                              (f'#!/bin/sh\nexec {DAEMON} "$1" "$2.missing"\n', "cannot open")):
            said = self.back_up(1, tool_with_daemon(self.bed, script), code=70).stderr
            [new] = set(os.listdir(self.directory)) - old
            self.assertRegex(said, f"(?s){cause}.*could not be checked, and is kept as .*{new}")
            self.assertEqual(set(os.listdir(self.directory)), old | {new})
            run(DAEMON, "--check-backup", self.directory / new)
        self.bed.tool("run", "later", "--", "true")
        wait_for(lambda: metrics(self.bed.http[1])["fencelock_grants_total"], "newer metrics")
        self.assertEqual(self.last_backup(), 0)

    def test_unchecked_backups_do_not_count_in_later_runs_and_go_in_their_turn(self):
        self.create("fencelock-20200101T000000Z.flb", "fencelock-20200103T000000Z.unchecked.flb")
        kept = self.create("fencelock-20200102T000000Z.flb", "fencelock-20200104T000000Z.unchecked.flb")
        self.back_up(keep=2)
        self.assertEqual(set(sorted(os.listdir(self.directory))[:-1]), kept)
        self.back_up(keep=2)
        self.assertEqual(set(os.listdir(self.directory)) & kept, set())

    def test_the_variables_of_a_client_do_not_affect_the_check(self):
        client = self.bed.environment() | {"FENCELOCK_REDIS_PASSWORD": "", "FENCELOCK_REDIS": "gateway",
                                           "FENCELOCK_REDIS_CA": "", "FENCELOCK_CLUSTER_ID": ""}
        run(TOOL, "backup", self.directory, "--keep", "1", env=client | {"FENCELOCK_MIN_TOKEN": "none"})
        [new] = self.directory.iterdir()
        self.assertIn("is valid", run(DAEMON, "--check-backup", new, env=client).stdout)

    def test_a_missing_directory_is_named(self):
        self.directory.rmdir()
        self.assertRegex(self.back_up(1, code=70).stderr, f"cannot write {self.directory}/.*: No such file")


@unittest.skipUnless(run("unshare", "--mount", "true", code=None).returncode == 0, "needs to mount file systems")
class FullVolume(unittest.TestCase):
    """Each backup of this cluster needs one page of a tmpfs."""

    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1))
        self.old = pathlib.Path(self.bed.dir, "old")
        self.old.mkdir()
        (self.old.parent / "volume").mkdir()

    def old_backup(self, day, bed=None):
        path = self.old / f"fencelock-2020010{day}T000000Z.flb"
        (bed or self.bed).tool("backup", str(path))
        return path

    def back_up(self, limit, program=TOOL):
        """Onto a volume with the old backups. Returns what it has said, its exit code, and the days that are left."""
        script = f"""mount -t tmpfs -o {limit} none volume; cp old/* volume
                     {program} backup volume --keep 9 >&2 && echo 0 || echo $?; ls volume"""
        done = run("unshare", "--mount", "sh", "-ec", script, cwd=self.bed.dir, env=self.bed.environment())
        code, *names = done.stdout.split()
        return done.stderr, int(code), [int(name[17]) if name.startswith("fencelock-2020") else "new" for name in names]

    def test_the_oldest_backup_of_this_cluster_makes_room(self):
        with Bed(nodes=1) as other:
            self.old_backup(1, other)
        for day in 2, 3, 4:
            self.old_backup(day)
        for limit in "nr_blocks=4", "nr_inodes=5":
            said, *result = self.back_up(limit)
            self.assertEqual(result, [0, [1, 3, 4, "new"]], said)
            self.assertIn("the volume is full: deleted volume/fencelock-20200102T000000Z.flb", said)

    def test_the_last_good_backup_stays_also_beside_a_newer_one_that_is_damaged(self):
        self.old_backup(1)
        damaged = self.old_backup(2)
        os.truncate(damaged, damaged.stat().st_size - 1)
        self.assertEqual(self.back_up("nr_blocks=2")[1:], (0, [1, "new"]))
        damaged.unlink()
        said, *result = self.back_up("nr_blocks=1")
        self.assertEqual(result, [70, [1]])
        self.assertRegex(said, "(?s)the last good backup.*No space left")

    def test_a_damaged_backup_goes_before_good_ones_but_only_if_there_is_one(self):
        *good, damaged = map(self.old_backup, (1, 2, 3))
        os.truncate(damaged, damaged.stat().st_size - 1)
        self.assertEqual(self.back_up("nr_blocks=3")[1:], (0, [1, 2, "new"]))
        for path in good:
            path.unlink()
        self.assertEqual(self.back_up("nr_blocks=1")[1:], (70, [3]))

    def test_a_backup_that_cannot_be_checked_now_is_not_taken_for_a_damaged_one(self):
        *_, newest = map(self.old_backup, (1, 2, 3))
        tool = tool_with_daemon(self.bed, f'#!/bin/sh\ncase $2 in *20200103*) exit 1; esac\nexec {DAEMON} "$@"\n')
        self.assertEqual(self.back_up("nr_blocks=3", tool)[1:], (0, [2, 3, "new"]))
        newest.rename(newest.with_suffix(".unchecked.flb"))
        self.assertEqual(self.back_up("nr_blocks=3", tool)[1:], (0, [1, 2, "new"]))

    def test_a_backup_that_could_not_be_checked_displaces_only_unchecked_ones(self):
        first, *_ = map(self.old_backup, (1, 2, 3))
        tool = tool_with_daemon(self.bed, f'#!/bin/sh\ncase $2 in *fencelock-2020*) exec {DAEMON} "$@"; esac\nexit 1\n')
        self.assertEqual(self.back_up("nr_blocks=3", tool)[1:], (70, [1, 2, 3]))
        first.rename(first.with_suffix(".unchecked.flb"))
        self.assertEqual(self.back_up("nr_blocks=3", tool)[1:], (70, [2, 3, "new"]))

    def test_nothing_is_deleted_for_a_backup_that_would_not_fit(self):
        for day in 1, 2, 3:
            self.old_backup(day)
        for number in range(20):
            self.bed.tool("acquire", f"large/{number}", "--lease", "1h", "--value", "x" * 1000,
                          "--hold-session", f"{self.bed.dir}/lease-{number}")
        self.assertEqual(self.back_up("nr_blocks=3")[1:], (70, [1, 2, 3]))


class Causes(unittest.TestCase):
    @unittest.skipUnless(can_have_disks(), "needs to make file systems")
    def test_a_leader_without_space_for_a_snapshot_says_so(self):
        with DiskBed(nodes=1) as bed:
            bed.tool("run", "a", "--", "true")
            bed.disks[1].ask(f"full {bed.disks[1].ask('stats')['used']}")
            done = bed.tool("backup", f"{bed.dir}/backup", "--timeout", "30s", check=False)
            self.assertEqual((done.returncode, done.stderr),
                             (70, "fencelock backup: backup failed: node 1 cannot write a snapshot: no space left\n"))

    @unittest.skipUnless(can_have_disks(), "needs to make file systems")
    def test_a_slow_snapshot_is_not_called_an_unreachable_cluster(self):
        with DiskBed(nodes=1) as bed:
            bed.tool("run", "a", "--", "true")
            bed.disks[1].ask("hang")
            done = bed.tool("backup", f"{bed.dir}/backup", "--timeout", "1s", check=False)
            self.assertIn("has not written a snapshot within 1 s: raise --timeout", done.stderr)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_settings_that_the_service_may_not_read_are_named(self):
        script = f"""mount -t tmpfs none /etc; mkdir -m 700 /etc/fencelock; exec 3<{TOOL}
                     exec setpriv --reuid 65534 /proc/self/fd/3 backup /tmp --keep 1 --timeout 100ms"""
        done = run("unshare", "--mount", "--net", "sh", "-ec", script, code=64, env={"PATH": os.environ["PATH"]})
        self.assertIn("cannot read /etc/fencelock/client.conf: Permission denied", done.stderr)

    @unittest.skipUnless(shutil.which("systemd-analyze"), "needs systemd")
    def test_the_errors_of_each_service_reach_the_journal(self):
        with tempfile.TemporaryDirectory() as directory:
            for template in UNITS.glob("*.service.in"):
                unit = pathlib.Path(directory, template.stem)
                unit.write_text(template.read_text().replace("@bindir@", str(BIN)))
                done = run("env", "SYSTEMD_LOG_LEVEL=debug", "systemd-analyze", "verify", "--man=no", unit)
                read = dict(re.findall(r"^\s*Standard(Output|Error): (\S+)", done.stdout + done.stderr, re.MULTILINE))
                self.assertEqual(read["Output" if read["Error"] == "inherit" else "Error"], "journal", template.name)


if __name__ == "__main__":
    unittest.main(verbosity=2)
