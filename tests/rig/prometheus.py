"""Debian's Prometheus, for a test.

    with Prometheus(directory, ["127.0.0.1:3364"]) as prometheus:
        prometheus.ask("sum(up)")
"""
import json
import os
import urllib.parse

from .ports import free_address
from .processes import Server
from .web import ask_http


class Prometheus(Server):
    """Scrapes the targets every second until the block ends."""

    def __init__(self, directory, targets, rules=(), **scrape):
        """`rules` are files; `scrape` has more settings of the scrape."""
        self.address = free_address()
        job = {"job_name": "fencelock", "static_configs": [{"targets": targets}], **scrape}
        config = os.path.join(directory, "prometheus.json")  # JSON is YAML
        with open(config, "w") as file:
            json.dump({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": list(rules),
                       "scrape_configs": [job]}, file)
        super().__init__("prometheus", "--config.file", config, "--storage.tsdb.path", directory + "/data",
                         "--web.listen-address", self.address)

    def get(self, path, **parameters):
        """`data` of the answer of its API; None while it does not answer."""
        try:
            status, _, body = ask_http(self.address, f"/api/v1/{path}?" + urllib.parse.urlencode(parameters))
        except OSError:
            return None
        assert status in (200, 503), f"{parameters}: {body}"  # 503: it starts
        return body["data"] if status == 200 else None

    def ask(self, query):
        """The first value; None if there is none."""
        found = self.get("query", query=query)
        return float(found["result"][0]["value"][1]) if found and found["result"] else None
