"""Shared tests for the fences of SQL servers, and a persistent connection."""
import os
import re
import subprocess
import time

from rig import FENCES, at_once

PATIENCE_S = 120


class Session:
    """A persistent connection, to keep a transaction open while another one waits. It continues after an error."""

    def __init__(self, command, mark):
        """`mark` makes the client print its argument."""
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        text=True, bufsize=1)
        self.mark = mark
        self.marks = 0

    def send(self, text):
        """Starts statements. wait() returns their output."""
        self.marks += 1
        self.process.stdin.write(f"{text}\n{self.mark.format(f'mark-{self.marks}')}\n")
        self.process.stdin.flush()

    def wait(self):
        lines = []
        for line in self.process.stdout:
            if line.strip() == f"mark-{self.marks}":
                return "".join(lines)
            lines.append(line)
        raise AssertionError("the client ended: " + "".join(lines))

    def run(self, text):
        self.send(text)
        return self.wait()

    def close(self):
        self.process.stdin.close()
        self.process.wait()
        self.process.stdout.close()


class SqlFence:
    """F1, F2 and the zombie writer of C84. A subclass sets `server`, `file`, `call`, `waiting` and the codes of errors."""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.make_server()
        cls.addClassCleanup(cls.server.__exit__)
        cls.server.__enter__()
        cls.server.load(os.path.join(FENCES, cls.file))
        cls.server.load(os.path.join(FENCES, cls.file))  # loading again is harmless

    def call(self, how, token, resource="inv"):
        """The statement for a claim or check."""
        return self.statement.format(how=how, resource=resource, token=token)

    def commit(self, call, **options):
        return self.server.sql(f"BEGIN; {call}; COMMIT;", **options)

    def try_call(self, how, token, resource="inv"):
        return self.commit(self.call(how, token, resource), check=False)

    def pay(self, token, how="claim"):
        return self.server.sql(f"""BEGIN; {self.call(how, token)};
            UPDATE ledger SET paid = paid + 1, by_token = {token} WHERE id = 1; COMMIT;""", check=False)

    def paid(self):
        """The number of payments, and the last token."""
        return [int(n) for n in re.findall(r"\d+", self.server.sql("SELECT paid, by_token FROM ledger").stdout)]

    def await_one_waiter(self):
        end = time.monotonic() + PATIENCE_S
        while self.server.sql(self.waiting).stdout.strip() != "1":
            self.assertLess(time.monotonic(), end, "no transaction waits")
            time.sleep(0.15)  # MariaDB caches this table, and does not update it if it is read more than ten times per second

    def test_a_stale_writer_is_refused_and_changes_nothing(self):
        self.assertEqual(self.pay(2).returncode, 0)
        late = self.pay(1)
        self.assertNotEqual(late.returncode, 0)
        self.assertIn(self.stale, late.stderr)
        self.assertRegex(late.stderr, "token 1 .*is stale: 2 has been seen")
        self.assertEqual(self.paid(), [1, 2])

    def test_a_claim_rejects_a_stale_writer_before_the_new_holder_writes(self):
        self.assertEqual(self.pay(1).returncode, 0)
        self.commit(self.call("claim", 2))  # the new holder has not written yet
        for how in ("check", "claim"):
            self.assertIn(self.stale, self.pay(1, how).stderr)
        self.assertEqual(self.paid(), [1, 1])

    def test_an_equal_token_passes_so_one_holder_may_write_twice(self):
        for how in ("claim", "check", "claim"):
            self.assertEqual(self.pay(7, how).returncode, 0)
        self.assertEqual(self.paid(), [3, 7])

    def test_an_unclaimed_token_is_reported(self):
        self.assertIn(self.unclaimed, self.pay(3, "check").stderr)
        self.pay(3)
        self.assertIn(self.unclaimed, self.pay(4, "check").stderr)

    def test_invalid_arguments_are_refused(self):
        for how, resource, token in (("claim", "'inv'", 0), ("claim", "'inv'", -1), ("claim", "'inv'", "NULL"), ("claim", "NULL", 1),
                                     ("check", "'inv'", "NULL"), ("check_shared", "'inv'", "NULL")):
            call = self.call(how, token).replace("'inv'", resource)
            self.assertNotEqual(self.commit(call, check=False).returncode, 0, call)

    def test_resources_are_compared_byte_by_byte(self):
        for other in ("other", "INV", "ínv", "inv "):
            self.commit(self.call("claim", 100, other))
        self.assertEqual(self.pay(1).returncode, 0)

    def test_a_newer_claim_waits_for_a_checked_write_and_not_the_reverse(self):
        self.commit(self.call("claim", 1))
        old, new = self.server.session(), self.server.session()
        old.run(f"BEGIN; {self.call('check', 1)};")
        new.send(f"BEGIN; {self.call('claim', 2)}; UPDATE ledger SET paid = paid + 10; COMMIT;")
        self.await_one_waiter()
        old.run("UPDATE ledger SET paid = paid + 1; COMMIT;")  # checked before the claim, so it commits first
        new.wait()
        self.assertIn(self.stale, old.run(f"BEGIN; {self.call('check', 1)};"))
        self.assertEqual(self.server.sql("SELECT paid FROM ledger").stdout.strip(), "11")
        old.close()
        new.close()

    def test_a_check_that_waited_for_a_newer_claim_is_refused(self):
        self.commit(self.call("claim", 1))
        old, new = self.server.session(), self.server.session()
        new.run(f"BEGIN; {self.call('claim', 2)};")
        old.send(f"BEGIN; {self.call('check', 1)};")
        self.await_one_waiter()
        new.run("COMMIT;")
        self.assertIn(self.stale, old.wait())
        old.close()
        new.close()

    def test_each_slot_has_its_own_token_until_an_exclusive_claim(self):
        for slot_and_token in "1, 5", "0, 4", "0, 6", "1, 5":
            self.commit(self.call("claim_slot", slot_and_token))
        self.assertIn(self.stale, self.try_call("claim_slot", "0, 4").stderr)
        self.assertIn(self.stale, self.commit(self.call("claim", 5).replace("',", "\x1f0',"), check=False).stderr)
        for slot in "-1", "NULL":
            self.assertIn("a slot from 0", self.try_call("claim_slot", f"{slot}, 9").stderr)
        self.commit(self.call("claim", 7))
        self.assertIn(self.stale, self.try_call("claim_slot", "0, 6").stderr)

    def test_shared_holders_do_not_reject_each_other(self):
        for token in (5, 4, 6):
            self.commit(self.call("check_shared", token))
        self.commit(self.call("claim", 7))
        self.assertIn(self.stale, self.try_call("check_shared", 6).stderr)
        self.commit(self.call("check_shared", 8))
        self.assertEqual(self.pay(7, "check").returncode, 0)

        reader, writer = self.server.session(), self.server.session()
        reader.run(f"BEGIN; {self.call('check_shared', 8)};")
        writer.send(f"BEGIN; {self.call('claim', 9)}; COMMIT;")
        self.await_one_waiter()
        reader.run("COMMIT;")
        writer.wait()
        reader.close()
        writer.close()

    def test_with_concurrent_writers_accepted_tokens_never_decrease(self):
        self.server.sql(f"DROP TABLE IF EXISTS seen; CREATE TABLE seen (n {self.serial}, token BIGINT)")
        writers, rounds = 6, 40

        def write(first):
            session = self.server.session()
            for token in range(first, writers * rounds + 1, writers):
                session.run(f"""BEGIN; {self.call('claim', token, 'race')};
                    INSERT INTO seen (token) SELECT {token} WHERE {token} =
                        (SELECT token FROM {self.table} WHERE resource = 'race'); COMMIT;""")
            session.close()

        at_once(write, range(1, writers + 1))
        tokens = [int(t) for t in self.server.sql("SELECT token FROM seen ORDER BY n").stdout.split()]
        self.assertEqual(tokens, sorted(tokens))
        self.assertIn(writers * rounds, tokens)
