"""Ports of the loopback address."""
import socket

reserved = []  # sockets


def free_port():
    """A port that stays ours until this process ends. A bound socket keeps the kernel from giving it to anybody else,
    also while our server restarts; SO_REUSEADDR lets that server listen there."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    reserved.append(holder)
    return holder.getsockname()[1]


def free_ports(n):
    return [free_port() for _ in range(n)]


def free_address():
    return f"127.0.0.1:{free_port()}"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
