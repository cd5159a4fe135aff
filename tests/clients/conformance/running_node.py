"""running_node.py COMMAND...: a package's test helper uses a node that already runs, without the tool."""
import sys
import tempfile

from clients.conformance.protocol import Interpreter
from rig import Daemon, environment, free_ports

NAME = 'größe/"🔒"'

endpoints, peer, http = (f"127.0.0.1:{port}" for port in free_ports(3))
with tempfile.TemporaryDirectory() as directory, \
        Daemon("--node-id", "1", "--dir", f"{directory}/data", "--bootstrap", "--listen", endpoints, "--peer-listen",
               peer, "--peer", f"1={peer}", "--http-listen", http) as daemon, \
        Interpreter(sys.argv[1:], environment(BIN=directory, TEST_NODE=endpoints, TEST_HTTP=http)) as interpreter:
    daemon.await_ready()
    node = interpreter("node").ok()
    node.result.has(endpoints=endpoints)
    client = interpreter("client", endpoints=endpoints, ttl=600_000, timeout=60_000).ok()
    node("hold", name=NAME).ok()
    client("acquire", name=NAME, wait=0).fails("LockTimeout", holder="test-node")
    node("free", name=NAME).ok()
    assert "does not hold" in node("free", name=NAME).answer()["message"]
    assert "nobody holds" in node("lose", name=NAME).answer()["message"]
    readers = [client("acquire", name=NAME, wait=0, shared=1).ok() for _ in range(2)]
    node("lose", name=NAME).ok()
    for reader in readers:
        reader.next("lost").has(cause="force_release")
    node("hold", name=NAME).ok()
    node("close").ok()
    client("acquire", name=NAME, wait=0).ok()
    with Interpreter(sys.argv[1:], environment(BIN=directory, TEST_NODE=endpoints, TEST_HTTP=endpoints)) as misled:
        assert "FENCELOCK_TEST_HTTP" in misled("node").ok()("lose", name=NAME).answer()["message"]
    client("close").ok()
