"""Meson builds libraft and llhttp where the machine has no suitable ones."""
import json
import os
import socket
import unittest

import offline
from machine import Case, output, run
from rig import Daemon, free_ports, tool


class Subprojects(Case):
    def machine_with_raft(self, version, header="", archive=None):
        """Its environment. `archive` is the source of libraft.a."""
        folder = self.libraries_without("raft")
        (folder / "raft.h").write_text(header)
        (folder / "raft.pc").write_text(f"libdir={folder}\nName: raft\nDescription: another\nVersion: {version}\n"
                                        f"Libs: -L{folder} -lraft\nCflags: -I{folder}\n")
        (folder / "raft.c").write_text(archive or "")
        output("cc", "-c", "-fPIC", "raft.c", cwd=folder)
        output(*["ar", "rcs", "libraft.a"] if archive else ["cc", "-shared", "-o", "libraft.so"], "raft.o", cwd=folder)
        return os.environ | {"PKG_CONFIG_LIBDIR": folder, "CPPFLAGS": f"-I{folder} -DNDEBUG", "LDFLAGS": f"-L{folder}"}

    def configure(self, tree, env, *options):
        build = self.directory()
        output("meson", "setup", "-Dtests=false", "-Dbuildtype=plain", *options, build, tree, env=env)
        return build

    def test_only_a_static_libraft_0_22_1_is_taken_from_the_machine(self):
        tree = offline.clone(self.directory())
        source = "int raft_init;"
        for version, archive, is_taken in ("0.22.1", source, True), ("0.22.2", source, False), ("0.22.1", None, False):
            build = self.configure(tree, self.machine_with_raft(version, archive=archive))
            built = json.loads((build / "meson-info/intro-projectinfo.json").read_text())["subprojects"]
            self.assertEqual([each["version"] for each in built], [] if is_taken else ["0.22.1"], (version, archive))

    def test_an_archive_with_another_checksum_is_refused(self):
        tree = offline.clone(self.directory(), accepts_archives=False)
        for name in offline.SUBPROJECTS:
            done = run("meson", "setup", "-Dtests=false", f"--force-fallback-for={name}", self.directory(), tree,
                       code=1)
            self.assertIn("Incorrect hash", done.stdout)

    def test_a_node_ignores_libraft_0_15_keeps_the_assertions_and_parses_strictly(self):
        env = self.machine_with_raft("0.15.0", "#error the wrong libraft", "int raft_init;")
        build = self.configure(offline.clone(self.directory()), env, "--force-fallback-for=llhttp")
        output("ninja", "-C", build, "bin/fencelockd")
        daemon = build / "bin/fencelockd"
        self.assertNotRegex(output("readelf", "--dynamic", daemon), "libraft|libllhttp")
        self.assertTrue(b"r->state == RAFT_LEADER" in daemon.read_bytes(), "no assertion of libraft")
        ports = free_ports(3)
        listen, peer, http = (f"127.0.0.1:{port}" for port in ports)
        self.enterContext(Daemon(
            "--node-id", "1", "--dir", build / "data", "--bootstrap", "--listen", listen, "--peer-listen", peer,
            "--peer", f"1={peer}", "--http-listen", http, program=daemon)).await_ready()
        tool("run", "L", "--endpoints", listen, "--timeout", "60s", "--", "true")
        for end, status in (b"\r\n\r\n", b"200"), (b"\r\n\rX", b"400"):
            with socket.create_connection(("127.0.0.1", ports[2]), 60) as connection:
                connection.sendall(b"GET /metrics HTTP/1.1\r\nHost: 127.0.0.1" + end)
                self.assertEqual(connection.recv(4096).split()[1], status)


if __name__ == "__main__":
    unittest.main(verbosity=2)
