"""No renewal revives a lock that has been invalid, wherever the library's thread stalls.

    stalled_renewal.py PROGRAM
"""
import contextlib
import subprocess
import sys

from clients.conformance.runner import ENVIRONMENT, Service

LOOKS = range(1, 25)  # more than one renewal takes

with contextlib.ExitStack() as stack:
    service = Service(stack)
    environment = ENVIRONMENT | service.trust | {"FENCELOCK_ENDPOINTS": service.endpoints,
                                                 "FENCELOCK_CREDENTIAL": service.credential,
                                                 "FENCELOCK_REDIS": service.redis.address}
    ends = {}
    for kind in "strict", "fast", "lease":
        holders = [subprocess.Popen([sys.argv[1], kind, str(look)], env=environment, stdout=subprocess.PIPE, text=True)
                   for look in LOOKS]
        ends[kind] = [holder.communicate()[0].strip() for holder in holders]
        print(kind, *ends[kind])
for kind, found in ends.items():
    assert "lost" in found and set(found) <= {"lost", "idle"}, kind
