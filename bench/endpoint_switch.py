"""Measures how long a client stays with an endpoint that hangs, for each thing that it may be doing.

    make && PYTHONPATH=clients/python LD_LIBRARY_PATH=build/src/client tests/python bench/endpoint_switch.py

The client has two endpoints, which are proxies to one node. The one in use stops forwarding.
"""
# mypy: allow-untyped-calls
import threading
import time
from collections.abc import Callable
from contextlib import suppress

import fencelock
import rig

TTL_S = 10
SETTLE_S = 1.5  # for the first request to be answered or queued, and for its probe
PATIENCE_S = 60

Step = Callable[[fencelock.Client], object]


class Endpoint(rig.Proxy):  # type: ignore[misc]
    def __init__(self, target: str) -> None:
        self.request_times: list[float] = []
        super().__init__(target)

    def hold_back(self, data: bytes, is_answer: bool) -> None:
        if data and not is_answer:
            self.request_times.append(time.monotonic())
        super().hold_back(data, is_answer)

    def first_request_after(self, moment: float) -> float:
        return float(rig.wait_for(lambda: next((at for at in self.request_times if at > moment), None), "a request"))


def hold(client: fencelock.Client) -> object:
    return client.lock("free", shared=True).acquire()


def take_lease(client: fencelock.Client) -> object:
    return client.lock("leased", shared=True, lease=TTL_S).acquire()


# What the client begins before the hang, and after it.
ACTIVITIES: dict[str, tuple[Step, Step | None]] = {
    "acquiring in a session": (hold, lambda client: client.lock("second", shared=True).acquire()),
    "already waiting in a queue": (lambda client: client.lock("busy", wait=PATIENCE_S).acquire(), None),
    "only holding locks": (hold, None),
    "requesting a lease": (take_lease, take_lease),
    "waiting for a lease": (lambda client: client.lock("busy", lease=TTL_S, wait=PATIENCE_S).acquire(), None),
    "watching": (lambda client: list(client.watch("busy")), None),
}


def begin(step: Step, client: fencelock.Client) -> None:
    def run() -> None:
        with suppress(fencelock.Error):  # closing the client ends the step
            step(client)

    threading.Thread(target=run, daemon=True).start()


def measure(node: str, before: Step, after: Step | None) -> str:
    with (Endpoint(node) as one, Endpoint(node) as two,
          fencelock.Client([one.endpoint, two.endpoint], ttl=TTL_S) as client):
        begin(before, client)
        hung = rig.wait_for(lambda: next((proxy for proxy in (one, two) if proxy.request_times), None), "a connection")
        time.sleep(SETTLE_S)
        hung.is_cut = True
        hung_at = time.monotonic()
        if after:
            begin(after, client)
        switched_at = (two if hung is one else one).first_request_after(hung_at)
        return f"{switched_at - hung_at:.2f} s | {switched_at - hung.first_request_after(hung_at):.2f} s"


def main() -> None:
    print("| client activity | from the hang | from the first unanswered message |\n| --- | --- | --- |")
    with rig.Bed(nodes=1) as bed, fencelock.Client(bed.endpoints()) as holder, holder.lock("busy"):
        for title, steps in ACTIVITIES.items():
            print(f"| {title} | {measure(bed.endpoints(), *steps)} |", flush=True)


if __name__ == "__main__":
    main()
