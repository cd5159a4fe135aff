"""Debian's Prometheus, for a test.

    with Prometheus(directory, ["127.0.0.1:3364"]) as prometheus:
        prometheus.ask("sum(up)")
"""
import json
import os
import subprocess
import urllib.error
import urllib.parse
import urllib.request

from .ports import free_ports


class Prometheus:
    """Scrapes the targets every second until the block ends. `complaints` then has its warnings."""

    def __init__(self, directory, targets, rules=(), **scrape):
        """`rules` are files; `scrape` has more settings of the scrape."""
        self.port, = free_ports(1)
        config = os.path.join(directory, "prometheus.json")  # JSON is YAML
        with open(config, "w") as file:
            json.dump({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": list(rules),
                       "scrape_configs": [{"job_name": "fencelock", "static_configs": [{"targets": targets}], **scrape}]}, file)
        self.log = open(os.path.join(directory, "log"), "w+")
        self.process = subprocess.Popen(["prometheus", "--config.file", config, "--storage.tsdb.path", directory + "/data",
                                         "--web.listen-address", f"127.0.0.1:{self.port}"], stdout=self.log, stderr=self.log)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.log.seek(0)  # first, because Prometheus also warns when it is stopped
        self.complaints = [line.strip() for line in self.log if "level=warn" in line or "level=error" in line]
        self.process.terminate()
        self.process.wait()
        self.log.close()

    def get(self, path, **parameters):
        """`data` of the answer of its API; None while it does not answer."""
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?" + urllib.parse.urlencode(parameters)
        try:
            with urllib.request.urlopen(url, timeout=30) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            with error:
                if error.code == 503:  # it starts
                    return None
                raise AssertionError(f"{parameters}: {error.read().decode()}") from None
        except OSError:
            return None

    def ask(self, query):
        """The first value; None if there is none."""
        found = self.get("query", query=query)
        return float(found["result"][0]["value"][1]) if found and found["result"] else None
