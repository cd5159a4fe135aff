"""Starts nodes, gateways, Redis and proxies for the tests: see README.md.

Importing these names needs only the standard library. `calls`, `sessions` and `streams` also need grpcio and protoc,
and so does starting a `Bed` on loopback."""
# flake8: noqa: F401
from .balancers import Haproxy, Nginx
from .bed import Bed
from .certs import Certs
from .daemon import Daemon
from .dev import Dev, throw_away_node
from .disks import DiskBed, can_have_disks
from .files import replace_file
from .netbox import TRUSTING, can_part_networks
from .paths import BIN, BUILD, DAEMON, FENCES, MEMORY, ROOT, TOOL
from .ports import free_address, free_port, free_ports, is_listening
from .processes import Process, Server, cpu_seconds, environment, output, run, started_with, stolen_seconds, tool
from .production import Production
from .prometheus import Prometheus
from .proxy import Proxy
from .redis import Dated, Redis, Sentinel
from .redis_deployments import Monitored, RedisCluster
from .sites import Site
from .terminals import shown_on_terminal, start_on_terminal
from .user_settings import remove_user_settings
from .waiting import PATIENCE, at_once, check_daemons, now, wait_for, within
from .web import ask_http, call_http, metrics

remove_user_settings()
