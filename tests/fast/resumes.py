"""A stream names its fast locks when it resumes, so it does not need the server of its first lock."""
import socket
import struct
import time
import unittest

from cluster.gateway import floods as h2
from fast.actor import LOCK, Actor
from fast.other_server import names_by_server
from rig import PATIENCE, Bed, Redis
from rig.calls import lock_pb2
from rig.streams import Stream

TTL_S = 20


class TwoServers(unittest.TestCase):
    def start(self, n_names):
        self.failing, self.healthy = self.enterContext(Redis()), self.enterContext(Redis())
        self.bed = Bed(nodes=1, options=["--redis", f"{self.failing.address},{self.healthy.address}"])
        self.enterContext(self.bed).fast_tier(1)
        with Actor("", 60000, endpoints=self.bed.endpoints()) as actor:
            (self.queue, *_), self.jobs = names_by_server(actor, self.failing, n_names)

    def restart_gateway(self):
        self.bed.kill(1)
        self.bed.start(1)
        self.bed.fast_tier(1)

    def expect_jobs_to_survive(self, failure):
        actor = self.enterContext(Actor("gateway", 1000 * TTL_S, endpoints=self.bed.endpoints()))
        for name in self.queue, *self.jobs:
            actor.acquire(name)
        actor.release(self.queue)
        failure()
        self.restart_gateway()
        time.sleep(TTL_S)  # the lease from before the restart has ended
        self.assertEqual([name for name in self.jobs if actor.left_ms(name) == 0], [])
        self.assertEqual({actor.release(name) for name in self.jobs}, {0})
        self.assertEqual(self.healthy("KEYS", LOCK + "*"), [])


class Resuming(Stream):
    """Sends the first page with its resume, and the others when the gateway asks for them."""

    def __init__(self, bed, session_id, *pages):
        self.pages = [dict(holds=page, more=i + 1 < len(pages)) for i, page in enumerate(pages)]
        super().__init__(bed, 1, resume=session_id)

    def say(self, **message):
        super().say(**message, fast_holds=self.pages.pop(0) if "resume" in message or not message else None)

    def hear(self, kind):
        if self.pages:
            super().hear("fast_holds_wanted")
            self.say(keep_alive=dict(seq=1000))
        while self.pages:
            self.say()
        return super().hear(kind)


class Messages(TwoServers):
    def setUp(self):
        self.start(60)
        self.stream = Stream(self.bed, 1)
        self.take(self.stream, self.queue, 1)

    @staticmethod
    def take(stream, name, request_id):
        stream.acquire(name, request_id)
        return dict(name=name, request_id=request_id, fast_token=stream.hear("acquired").response.fast_token)

    def test_only_the_own_keys_with_their_tokens_are_kept(self):
        first, second, third = (self.take(self.stream, self.jobs[i], i + 2) for i in range(3))
        foreign = self.take(Stream(self.bed, 1), self.jobs[3], 5)
        self.restart_gateway()
        self.failing("FLUSHALL")
        resumed = Resuming(self.bed, self.stream.id, [first, foreign], [third | dict(fast_token=120000)],
                           [first, second], [])
        self.assertEqual([hold.name for hold in resumed.opened.holds], self.jobs[:2])
        self.assertEqual(resumed.hear("keep_alive_ack").seq, 1000)

    def test_the_pages_of_a_resume_have_each_lock_of_both_tiers_once(self):
        names = [self.queue]
        for tier, n_pages in (lock_pb2.STRICT, 2), (lock_pb2.FAST, 3):
            for _ in range(21):  # a page has 1,000
                for _ in range(50):
                    names.append(f"many/{len(names)}")
                    self.stream.acquire(names[-1], len(names), tier)
                for _ in range(50):
                    self.assertTrue(self.stream.hear("acquired").response.granted)
            self.stream = Stream(self.bed, 1, resume=self.stream.id)
            holds, pages = self.stream.holds(self.stream.opened)
            self.assertCountEqual([name for name, _ in holds], names)
            self.assertEqual(pages, n_pages)

    def test_a_bad_resume_is_refused_and_costs_no_lock(self):
        hold = self.take(self.stream, self.jobs[0], 2)
        for fault in dict(name=""), dict(name="x" * 513), dict(fast_token=0), dict(fast_token=2 ** 63):
            for pages in [[hold | fault]], [[hold], [hold | fault]]:
                with self.assertRaisesRegex(AssertionError, "(?s)INVALID_ARGUMENT.*fast_holds needs"):
                    Resuming(self.bed, self.stream.id, *pages)
        with self.assertRaisesRegex(AssertionError, "(?s)no fast_holds_wanted.*NOT_FOUND"):
            Resuming(self.bed, "s_" + "1" * 32, [hold], [hold])
        self.assertEqual(len(Resuming(self.bed, self.stream.id, [hold]).opened.holds), 2)

    def test_flow_control_allows_megabytes_of_names_in_one_round_trip(self):
        resume = lock_pb2.OpenSessionRequest(resume=dict(session_id=self.stream.id), fast_holds=dict(more=True))
        peer = self.enterContext(socket.create_connection(self.bed.endpoints().rsplit(":", 1), PATIENCE))
        headers = h2.call_headers(b"/fencelock.v1.LockService/OpenSession")
        peer.sendall(h2.PREFACE + h2.SETTINGS_OF_CLIENT +
                     h2.frame(h2.HEADERS, h2.END_HEADERS, 1, headers) +
                     h2.frame(h2.DATA, 0, 1, struct.pack(">BI", 0, resume.ByteSize()) + resume.SerializeToString()))
        frames, kind, credit = self.enterContext(peer.makefile("rb")), None, 0
        while kind != h2.DATA:
            size, kind, _, stream = struct.unpack(">IBBI", b"\0" + frames.read(9))
            payload = frames.read(size)
            if (kind, stream) == (h2.WINDOW_UPDATE, 1):
                credit += int.from_bytes(payload, "big")
        self.assertGreater(credit, 4_000_000)

    def test_a_stream_continues_after_it_has_used_that_credit(self):
        hold = self.take(self.stream, "x" * 512, 2)
        self.take(Resuming(self.bed, self.stream.id, *[[hold] * 100] * 120), self.jobs[0], 3)


class Library(TwoServers):
    def test_thousands_of_locks_survive_a_dead_server(self):
        self.start(4000)
        self.expect_jobs_to_survive(self.failing.kill)

    def test_locks_survive_an_empty_server(self):
        self.start(500)
        self.expect_jobs_to_survive(lambda: self.failing("FLUSHALL"))

    def test_without_the_list_an_acknowledgement_waits_for_no_further_page(self):
        self.start(60)
        stream = Stream(self.bed, 1)
        Messages.take(stream, self.queue, 1)
        names = [f"many/{i}" for i in range(3000)]
        holds = [Messages.take(stream, name, i + 2) for i, name in enumerate(names)]
        holds = [hold for hold in holds if self.healthy("EXISTS", LOCK + hold["name"])]
        self.restart_gateway()
        self.failing.kill()
        resumed = Resuming(self.bed, stream.id, holds[:1000], holds[1000:])
        self.assertNotEqual(resumed.opened.next_page_token, "")
        self.assertEqual(len(resumed.hear("opened").holds), len(holds))
        self.assertEqual(resumed.hear("keep_alive_ack").seq, 1000)


if __name__ == "__main__":
    unittest.main(verbosity=2)
