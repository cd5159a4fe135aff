"""libfencelock as a guest in processes that do not belong to it (host_process.c, plugin_host.c)."""
import os
import shutil
import tempfile
import unittest

from rig import BUILD, Dev, run

HOST = f"{BUILD}/tests/cluster/host_process"
PLUGIN_HOST = f"{BUILD}/tests/cluster/plugin_host"
LIBRARY = f"{BUILD}/src/client/libfencelock.so"


class HostProcesses(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Dev(nodes=1, tls=True))
        # By name, so that each connection resolves it.
        cls.env = dict(cls.cluster.env, FENCELOCK_ENDPOINTS=cls.cluster.endpoints.replace("127.0.0.1", "localhost"))

    def tell(self, *command, env=None):
        run(*command, env=env or self.env)

    def test_forked_children_exit_and_open_clients_of_their_own(self):
        self.tell(HOST, "fork_children")

    def test_an_executed_program_inherits_no_descriptor(self):
        self.tell(HOST, "execute_a_program")

    def test_cancelled_threads_leave_no_lock_and_no_mutex_behind(self):
        self.tell(HOST, "cancel_threads")

    def test_signals_reach_the_applications_threads_alone_and_disturb_no_call(self):
        self.tell(HOST, "get_signals")

    def test_a_crash_in_a_callback_reaches_the_applications_handler(self):
        self.tell(HOST, "crash_in_a_callback")

    def test_no_socket_takes_the_place_of_a_closed_standard_descriptor(self):
        self.tell(HOST, "live_without_standard_descriptors")

    def test_a_silent_name_server_delays_neither_calls_nor_the_end(self):
        self.tell(HOST, "ask_a_silent_name_server")

    def test_files_that_hang_cost_no_lock_and_delay_no_end(self):
        with tempfile.TemporaryDirectory() as directory:
            env = dict(self.env, FENCELOCK_CREDENTIAL_FILE=os.path.join(directory, "credential"))
            with open(env["FENCELOCK_CREDENTIAL_FILE"], "w") as file:
                file.write("secret")
            for name in ("FENCELOCK_CA", "FENCELOCK_CERT", "FENCELOCK_KEY"):
                env[name] = shutil.copy(env[name], os.path.join(directory, name))
            self.tell(HOST, "read_files_that_hang", env=env)

    def test_thousands_of_threads_share_a_client(self):
        self.tell(HOST, "use_thousands_of_threads")

    def test_a_setuid_program_ignores_the_environment(self):
        self.tell(HOST, "ignore_the_environment")

    def test_the_process_ends_while_its_threads_use_locks(self):
        self.tell(HOST, "exit_at_work")

    def test_a_call_during_exit_says_that_the_process_is_exiting(self):
        self.tell(HOST, "call_during_exit")

    def test_the_library_can_be_unloaded(self):
        self.tell(PLUGIN_HOST, LIBRARY)


if __name__ == "__main__":
    unittest.main()
