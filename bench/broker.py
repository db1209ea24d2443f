"""Measures what a large region costs its nats-server: a reading of its nodes, and memory for stopped gateways.

Plain sockets with TLS stand for the nodes, and for the nine connections of each gateway. These read nothing, while a
publisher sends answers until the server has disconnected them all. Exits with 1 if the server exceeds the limit.
"""

import argparse
import json
import os
import resource
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
AGENTS = [
    "discovery",
    "rpcutil",
    "choria_util",
    "scout",
    "puppet",
    "package",
    "service",
    "filemgr",
    "shell",
    "bolt_tasks",
]
CONNECTIONS_PER_GATEWAY = 9
ANSWER_BYTES = 380_000
PAGE_LEN = 10_000
RUNS = 3


class Server:
    """A nats-server on free ports, with `GOMEMLIMIT` as the chart sets it."""

    def __init__(self, folder: Path, arguments: argparse.Namespace) -> None:
        certificate, key = folder / "tls.pem", folder / "tls.key"
        request = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=bench"]
        request += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        subprocess.run([*request, "-out", certificate, "-keyout", key], check=True, capture_output=True)
        self.tls = ssl.create_default_context(cafile=certificate)
        self.tls.check_hostname = False
        self.tls.load_cert_chain(certificate, key)
        # The long deadline lets all connections fill up, even on a slow machine.
        (folder / "nats.conf").write_text(
            f'listen: "{HOST}:-1"\nhttp: "{HOST}:-1"\nports_file_dir: "{folder}"\nping_interval: "1h"\n'
            f'max_pending: {arguments.max_pending}MB\nwrite_deadline: "10m"\n'
            f'tls {{ cert_file: "{certificate}", key_file: "{key}", ca_file: "{certificate}"\n'
            "verify: true, timeout: 30 }\n"
        )
        variables = {"GOMEMLIMIT": f"{arguments.limit * 9 // 10}MiB"}
        command = [arguments.nats_server, "--config", folder / "nats.conf"]
        self.process = subprocess.Popen(command, env=variables, stderr=subprocess.DEVNULL)
        deadline = time.monotonic() + 30
        while not (texts := [text for file in folder.glob("*.ports") if (text := file.read_text())]):
            if time.monotonic() > deadline:
                self.process.kill()
                sys.exit("nats-server has not started")
            time.sleep(0.1)
        ports = json.loads(texts[0])
        self.port = int(ports["nats"][0].rsplit(":", 1)[1])
        self.monitor: str = ports["monitoring"][0]

    def connect(self, subscriptions: list[str]) -> ssl.SSLSocket:
        plain = socket.create_connection((HOST, self.port))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.recv(1 << 16)
        connection = self.tls.wrap_socket(plain)
        lines = [f"SUB {subscription} {number}\r\n" for number, subscription in enumerate(subscriptions)]
        connection.sendall(f'CONNECT {{"verbose":false}}\r\n{"".join(lines)}PING\r\n'.encode())
        while b"PONG" not in (received := connection.recv(1 << 12)):
            if not received:
                raise ConnectionError("nats-server has closed a new connection")
        return connection

    def get(self, path: str) -> bytes:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.monitor + path) as answer:
            return bytes(answer.read())

    def counters(self) -> Any:
        return json.loads(self.get("/varz"))

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> int:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) >> 10


def read_nodes(server: Server, nodes: int) -> tuple[float, int]:
    """Reads all connections as a gateway does. Returns the server's CPU time, and the bytes."""
    before = server.cpu_seconds()
    pages = (server.get(f"/connz?subs=1&sort=cid&limit={PAGE_LEN}&offset={at}") for at in range(0, nodes, PAGE_LEN))
    size = sum(map(len, pages))
    return server.cpu_seconds() - before, size


def flood(server: Server, gateways: int) -> None:
    """Publishes answers until the server has disconnected all connections of the gateways."""
    expected = server.counters()["slow_consumers"] + gateways * CONNECTIONS_PER_GATEWAY
    readers = [server.connect(["answers gateways"]) for _ in range(gateways * CONNECTIONS_PER_GATEWAY)]
    answer = f"PUB answers {ANSWER_BYTES}\r\n{'x' * ANSWER_BYTES}\r\n".encode()
    with server.connect([]) as publisher:
        while server.counters()["slow_consumers"] < expected:
            for _ in range(100):
                publisher.sendall(answer)
    for reader in readers:
        reader.close()


def measure(server: Server, arguments: argparse.Namespace) -> None:
    shared = [f"mcollective.broadcast.agent.{agent}" for agent in AGENTS]
    nodes = [server.connect([f"mcollective.node.n{number}.example.net", *shared]) for number in range(arguments.nodes)]
    print(f"{len(nodes)} nodes: {server.peak_mib()} MiB at the peak", flush=True)
    seconds, size = statistics.median_low(read_nodes(server, len(nodes)) for _ in range(RUNS))
    print(
        f"a reading: {seconds:.2f} s of CPU time, {size / 1e6:.1f} MB; {server.peak_mib()} MiB at the peak", flush=True
    )
    for _ in range(RUNS):
        flood(server, arguments.gateways)
        print(f"{arguments.gateways} stopped gateways: {server.peak_mib()} MiB at the peak", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nats-server", required=True)
    parser.add_argument("--nodes", type=int, default=10_000)
    parser.add_argument("--gateways", type=int, default=2)
    parser.add_argument("--max-pending", type=int, default=128, metavar="MB")
    parser.add_argument("--limit", type=int, default=4096, metavar="MiB", help="the memory that the server may use")
    arguments = parser.parse_args()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with tempfile.TemporaryDirectory() as folder:
        server = Server(Path(folder), arguments)
        try:
            measure(server, arguments)
            return int(server.peak_mib() > arguments.limit)
        finally:
            server.process.kill()
            server.process.wait()


if __name__ == "__main__":
    sys.exit(main())
