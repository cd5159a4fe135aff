"""nginx and HAProxy, with a configuration in a directory of the test."""
import os
import pathlib
import signal

from .processes import Server, run
from .waiting import PATIENCE, wait_for


class Balancer(Server):
    def __init__(self, file, config, ports):
        """Returns when it listens at `ports`."""
        self.file, self.config = pathlib.Path(file), config
        self.file.write_text(config)
        super().__init__(*self.command(), self.file, env=dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin"))
        self.await_ports(*ports)

    def close(self):
        self.terminate()  # a kill would leave its workers behind
        self.wait(PATIENCE)
        super().close()

    def workers(self):
        return set(run("pgrep", "-P", self.pid, code=None).stdout.split())

    def reload(self, config):
        old = self.workers()
        self.file.write_text(config)
        self.send_signal(self.reload_signal)
        wait_for(lambda: not old & self.workers(), f"the old workers of {self.args[0]} to end")


class Nginx(Balancer):
    reload_signal = signal.SIGHUP

    def __init__(self, file, http, ports):
        """`http` is the content of that block."""
        paths = "".join(f"{kind}_temp_path tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        super().__init__(file, "daemon off; pid nginx.pid; error_log stderr crit; worker_shutdown_timeout 1s; "
                               f"events {{}} http {{ access_log off; {paths} {http} }}", ports)

    def command(self):
        return ["nginx", "-e", "stderr", "-p", self.file.parent, "-c"]


class Haproxy(Balancer):
    reload_signal = signal.SIGUSR2

    def __init__(self, file, sections, ports):
        super().__init__(file, "global\n maxconn 200\n hard-stop-after 1s\n" + sections, ports)

    def command(self):
        return ["haproxy", "-W", "-q", "-f"]
