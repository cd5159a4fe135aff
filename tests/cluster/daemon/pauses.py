"""What stops for a slow reader or a lack of descriptors goes on afterwards, and loses nothing."""
import http.client
import itertools
import json
import os
import resource
import select
import socket
import struct
import subprocess
import unittest

from cluster.security.connection_limits import ACK, DATA, END_STREAM, PING, PREFACE, SETTINGS, frame, head
from rig import PATIENCE, Bed, ask_http, within
from rig.access import OPEN, secret_line
from rig.calls import lock_pb2

SET_SIZE = 32
WINDOW_UPDATE = 8
WINDOW_MAX = 2**30


def hold_many(lock, prefix, n):
    """Takes n locks with long names, and returns the names in the order of their grants."""
    names, session = [f"{prefix}{i:06}".ljust(500, "x") for i in range(n)], lock.create_session()
    for at in range(0, n, SET_SIZE):
        lock.Acquire(PATIENCE, session_id=session, locks=[{"name": name} for name in names[at:at + SET_SIZE]])
    return names


def stream_windows(size):
    return frame(SETTINGS, struct.pack(">HI", 4, size))


class OneNode(unittest.TestCase):
    def setUp(self):
        self.secret = b"tester"
        self.bed = self.enterContext(Bed(1, http=True, options=["--disk-reserve=4MiB", "--bootstrap-wait=0"],
                                         access=[*OPEN, secret_line("tester")]))
        self.lock, self.node = self.bed.lock(1), self.bed.nodes[1].process

    def connect(self, address):
        return self.enterContext(socket.create_connection(address.split(":"), PATIENCE))

    def test_the_watch_of_the_library_goes_on_when_its_output_is_read(self):
        first = hold_many(self.lock, "w/a", SET_SIZE)
        watch = self.enterContext(self.bed.start_tool("watch", "w/", "--prefix", "--json", stdout=subprocess.PIPE))
        seen = filter(None, (json.loads(line).get("name") for line in watch.stdout))
        self.assertEqual(within(lambda: list(itertools.islice(seen, len(first))), "the present holds"), first)
        names = hold_many(self.lock, "w/b", 6400)
        self.assertTrue(within(lambda: list(itertools.islice(seen, len(names))), "the grants") == names)

    def test_a_watch_over_http_outlasts_a_full_buffer(self):
        names = hold_many(self.lock, "w/", 3200)
        link = http.client.HTTPConnection(self.node.http, timeout=PATIENCE)
        self.addCleanup(link.close)
        link.request("GET", "/v1/LockService/Watch?name=w/&is_prefix=true")
        answer = link.getresponse()
        self.lock.List()  # time for the buffers to fill
        self.assertTrue([json.loads(answer.readline())["name"] for _ in names] == names)
        self.assertEqual(json.loads(answer.readline())["kind"], "CAUGHT_UP")

    def test_pipelined_requests_go_on_when_their_answers_are_read(self):
        link, request = self.connect(self.node.http), b"GET / HTTP/1.1\r\nHost: localhost\r\n"
        # The accounting of an anonymous connection would wake it, too.
        link.sendall(request.replace(b"/", b"/metrics", 1) + b"Authorization: Bearer %s\r\n\r\n" % self.secret)
        link.sendall((request + b"\r\n") * 999 + request + b"Connection: close\r\n\r\n")
        page = ask_http(self.node.http, "/").body.encode()
        with link.makefile("rb") as answers:
            self.assertEqual(answers.read().count(page), 1000)

    def test_watches_go_on_after_they_filled_their_connection(self):
        last = hold_many(self.lock, "w/", 640)[-1][:10].encode()  # more than a node sends at once
        request = lock_pb2.WatchRequest(name="w/", is_prefix=True).SerializeToString()
        link, unfinished = self.connect(self.node.grpc), dict.fromkeys(range(1, 96, 2), b"")
        link.sendall(PREFACE + stream_windows(0) + frame(WINDOW_UPDATE, WINDOW_MAX.to_bytes(4)) + b"".join(
            head(stream=stream, path="/fencelock.v1.LockService/Watch") +
            frame(DATA, len(request).to_bytes(5) + request, END_STREAM, stream) for stream in unfinished))

        def read():
            unanswered, is_open = set(unfinished), False
            while unfinished:
                start = file.read(9)
                (kind, _, stream), payload = struct.unpack(">BBI", start[3:]), file.read(int.from_bytes(start[:3]))
                if unanswered == {stream}:  # the connection is full, and this watch empties its own queue
                    link.sendall(frame(WINDOW_UPDATE, (2**20).to_bytes(4), stream=stream))
                if kind == DATA and not is_open:
                    link.sendall(stream_windows(WINDOW_MAX))
                    is_open = True
                unanswered.discard(stream)
                if kind == PING:
                    link.sendall(frame(PING, payload, ACK))
                if kind == DATA and payload:  # shows that we are alive while a ping is queued
                    link.sendall(frame(WINDOW_UPDATE, len(payload).to_bytes(4)))
                if kind == DATA and stream in unfinished:
                    unfinished[stream] = unfinished[stream][-len(last):] + payload
                    if last in unfinished[stream]:
                        del unfinished[stream]
        file = link.makefile("rb")
        within(read, "the last hold on every watch")
        file.close()

    def test_ports_accept_again_after_a_lack_of_descriptors(self):
        limits = resource.prlimit(self.node.pid, resource.RLIMIT_NOFILE)
        highest = max(map(int, os.listdir(f"/proc/{self.node.pid}/fd")))
        resource.prlimit(self.node.pid, resource.RLIMIT_NOFILE, (highest + 1, limits[1]))
        for address in self.node.grpc, self.node.http, self.bed.peer(1):
            links = [self.connect(address) for _ in range(8)]
            select.select(links[-1:], [], [], 2)  # time to drop them all
        resource.prlimit(self.node.pid, resource.RLIMIT_NOFILE, limits)
        self.assertEqual(ask_http(self.node.http, "/healthz").status, 200)
        for endpoint in self.node.grpc, self.enterContext(self.bed.gateway()).grpc:
            self.bed.tool("run", "L", "--endpoints", endpoint, "--timeout=60s", "--", "true")


if __name__ == "__main__":
    unittest.main(verbosity=2)
