"""A TCP proxy that simulates a bad network."""
import contextlib
import socket
import threading
import time


class Proxy:
    """Forwards connections from `endpoint` to `target`. A test may set these at any time:

    target      for new connections; with None they are closed
    is_closed   new connections are closed
    is_cut      all data is held back, and arrives later; `holds_requests` and `holds_answers` cut one direction
    delay_s     by so much each answer is late
    """

    def __init__(self, target, delay_s=0):
        self.target, self.delay_s = target, delay_s
        self.is_closed = self.is_cut = self.holds_requests = self.holds_answers = False
        self.connections = 0  # since the start
        self.pairs, self.frozen = [], set()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)  # close() alone does not end accept()
        self.listener.close()
        self.disconnect()
        self.is_cut = self.holds_requests = self.holds_answers = False

    def is_in_use(self):
        return any(client.fileno() >= 0 for client, _ in self.pairs)

    def freeze(self):
        """The current connections stay open, and lose all their data."""
        self.frozen.update(self.pairs)

    def disconnect(self):
        """Ends the current connections."""
        pairs, self.pairs = self.pairs, []
        for pair in pairs:
            end(pair)

    def accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            self.connections += 1
            pairs = self.pairs
            try:
                pair = client, self.connect()
            except OSError:
                client.close()
                continue
            pairs.append(pair)
            if pairs is not self.pairs:  # disconnect() came in between, and the target may be an old one
                end(pair)
            for source, sink in pair, reversed(pair):
                threading.Thread(target=self.pump, args=(pair, source, sink), daemon=True).start()

    def connect(self):
        if self.is_closed or self.target is None:
            raise ConnectionRefusedError
        return socket.create_connection(self.target.rsplit(":", 1))

    def hold_back(self, data, is_answer):
        if data and is_answer:
            time.sleep(self.delay_s)
        while self.is_cut or (self.holds_answers if is_answer else self.holds_requests):
            time.sleep(0.01)

    def pump(self, pair, source, sink):
        data = None
        with contextlib.suppress(OSError):
            while data != b"":  # the end is held back like data
                data = source.recv(65536)
                self.hold_back(data, is_answer=source is pair[1])
                if pair not in self.frozen:
                    sink.sendall(data)
        end(pair)
        source.close()


def end(pair):
    for side in pair:
        with contextlib.suppress(OSError):
            side.shutdown(socket.SHUT_RDWR)
