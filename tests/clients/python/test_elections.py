"""An election is polled. It has no listeners for work, and no fence accepts it."""
import contextlib
import sqlite3
import threading
from unittest import mock

import fencelock.aio
from case import Case
from rig import PATIENCE, wait_for


class Elections(Case):
    def test_a_listener_for_work_is_refused_with_its_replacement(self):
        for client in self.client, self.connect(fencelock.aio.Client):
            for listener in "on_elected", "on_deposed", "on_loss":
                with self.assertRaisesRegex(TypeError, rf"no option {listener}.*client.lead\(name, work\)"):
                    client.election(self.name, **{listener: print})
        self.assertEqual((self.tokens(), self.waiters()), ([], 0))

    def test_no_fence_accepts_a_leading_election(self):
        with self.client.election(self.name) as election, contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.executescript(fencelock.kit("sqlite"))
            wait_for(election.is_leader, "the leadership")
            for lock in election, [election]:
                for fence in (fencelock.fenced(database, lock).__enter__, lambda: fencelock.claim(database, lock),
                              lambda: fencelock.mongodb.claim(mock.Mock(), lock, 1)):
                    self.assertRaisesRegex(fencelock.InvalidArgument, r"use lead\(\)", fence)

    def test_it_leads_again_after_a_loss_and_after_a_resignation(self):
        with self.client.election(self.name) as election:
            for end in lambda: self.node.lose(self.name), election.resign:
                token = wait_for(lambda: election.token, "the leadership")
                end()
                wait_for(lambda: election.token > token, "the next leadership")
        self.assertEqual((election.is_leader(), self.tokens()), (False, []))

    def test_a_blocked_on_error_keeps_no_leadership_unused(self):
        failed, may_return = threading.Event(), threading.Event()
        self.addCleanup(may_return.set)
        with self.client.lock(self.name, permits=2):
            election = self.client.election(self.name, on_error=lambda _: (failed.set(), may_return.wait()))
            self.assertTrue(failed.wait(PATIENCE))
        wait_for(election.is_leader, "the leadership")
