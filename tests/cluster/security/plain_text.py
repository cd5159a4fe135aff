"""Text from a client stays text: in a shell, on a terminal, in the audit log and in metrics."""
import os
import pathlib
import shlex
import unittest

from prometheus_client.parser import text_string_to_metric_families

from rig import TOOL, Bed, ask_http, call_http, output, shown_on_terminal, start_on_terminal, wait_for

QUOTES = "a'$(echo b)'`echo c`\\\" d=\"%s\\"
REVERSED = "mark\u202e"  # allowed in names, but a terminal would show the rest of the line backwards
CONTROLS = "mark\x1b]0;title\x07\x9b\nline"


class PlainText(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.bed = cls.enterClassContext(Bed(nodes=1, http=True, options=["--disk-reserve", "4M"]))

    def hold(self, name, client="test", **more):
        session = call_http(self.bed.http[1], "LockService/OpenSession", client=client, ttl_ms=600000)["session_id"]
        request = {"session_id": session, "name": name, **more}
        return ask_http(self.bed.http[1], "/v1/LockService/Acquire", request).body["token"]

    def test_a_shell_reads_the_file_of_a_hold_as_data(self):
        for kind, options in ("lease", ["--lease=1h"]), ("session", []):
            file, name = pathlib.Path(self.bed.dir, kind), kind + QUOTES
            token = self.bed.json("acquire", name, "--hold-session", file, *options)["token"]
            self.bed.tool("force-release", name, "--token", token, "--by", QUOTES, "--reason", QUOTES)
            wait_for(lambda: kind == "lease" or "FENCELOCK_LOST" in file.read_text(), "the note of the loss")
            self.assertEqual(output("sh", "-ec", '. "$0"; printf %s "$FENCELOCK_NAME"', file), name)

    def test_no_command_sends_control_characters_of_a_client_to_the_terminal(self):
        self.bed.tool("force-release", REVERSED, "--token", self.hold(REVERSED), "--by", REVERSED, "--reason", REVERSED)
        self.hold(REVERSED, REVERSED, value=CONTROLS)
        self.enterContext(self.bed.start_tool("run", REVERSED, "--wait=10m", "--quiet", "--", "true"))
        wait_for(lambda: self.bed.json("describe", REVERSED)["waiters"], "a waiter")
        shown = {command: shown_on_terminal(["sh", "-c", f'"$0" {command}', TOOL, REVERSED],
                                            self.bed.environment(), 200, 60)
                 for command in ("ls", "describe $1", "history $1", "sessions", "waits", "top --iterations 1",
                                 "run $1 --wait 0 -- true || true")}
        watch, terminal = start_on_terminal([TOOL, "watch", REVERSED], self.bed.environment())
        with watch, os.fdopen(terminal) as lines:
            shown["watch"] = next(line for line in lines if "mark" in line)
            watch.kill()
        for command, text in (shown | {"the log": self.bed.log(1)}).items():
            with self.subTest(command):
                self.assertIn("mark", text)
                self.assertNotRegex(text, "[\u202e\x07\x9b]|\x1b]|\nline")

    def test_text_adds_no_field_or_line_to_the_audit_log(self):
        path = pathlib.Path(self.bed.dir, "audit")
        path.write_text("an earlier line\n")
        with self.bed.gateway("--audit-log", path, "--http-listen", "127.0.0.1:0") as gateway:
            wait_for(lambda: ask_http(gateway.http, "/readyz").status == 200, "the leader")
            call_http(gateway.http, "AdminService/ForceRelease", name=QUOTES, token=self.hold(QUOTES), reason=REVERSED)
            wait_for(lambda: "outcome" in path.read_text(), "the line")
        earlier, line = path.read_text().splitlines()
        fields = dict(field.split("=", 1) for field in shlex.split(line))
        self.assertEqual((earlier, fields["name"], fields["reason"]), ("an earlier line", QUOTES, r"mark\xe2\x80\xae"))

    def test_a_name_adds_no_label_to_a_metric(self):
        def names():
            self.hold(f"busy/{QUOTES}")
            families = text_string_to_metric_families(ask_http(self.bed.http[1], "/metrics").body)
            return {sample.labels["name"] for family in families for sample in family.samples
                    if "busy/" in str(sample.labels)}
        self.assertEqual(wait_for(names, "the busiest names"), {f"busy/{QUOTES}"})


if __name__ == "__main__":
    unittest.main()
