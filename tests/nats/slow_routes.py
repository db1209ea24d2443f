"""Measures who repeats messages while two of three servers stop, and the routes between them are slow:

    PYTHONPATH=tests/network python3 tests/nats/slow_routes.py ANTIPHON NATS_SERVER MILLISECONDS...

A client in eu sends broadcasts to a node on each server of us, whose two gateways use the servers that stop. Relays
count what these gateways publish. Exits with 1 if a gateway has repeated a request or an answer."""

import asyncio
import base64
import contextlib
import functools
import json
import signal
import socket
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

from lines.choria import BROADCAST, Client, Nats, Stream, answer

HOST = "127.0.0.1"
REQUESTS_PER_SECOND = 200
# The time that a server keeps its clients after it has announced its stop.
GRACE_SECONDS = 5
SERVERS = ["us1", "us2", "us3"]
# The gateway of a large region reads answers over further connections.
IDLE_NODES = 32

Copy = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def request_id(payload: bytes) -> str:
    secure = json.loads(base64.b64decode(json.loads(payload)["data"]))
    return str(json.loads(secure["message"])["envelope"]["requestid"])


def repeats(times: Counter[str]) -> int:
    return times.total() - len(times)


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float = 0) -> None:
    later = functools.partial(asyncio.get_running_loop().call_later, delay)
    while data := await reader.read(1 << 16):
        later(write_if_open, writer, data)
    later(writer.close)


def write_if_open(writer: asyncio.StreamWriter, data: bytes) -> None:
    if not writer.is_closing():
        writer.write(data)


class Trial:
    def __init__(self, folder: Path, antiphon: str, nats_server: str) -> None:
        self.folder, self.antiphon, self.nats_server = folder, antiphon, nats_server
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.reserved: dict[str, socket.socket] = {}
        self.relays: list[asyncio.Server] = []
        self.tasks: list[asyncio.Task[None]] = []
        # How often the gateways of us have published each request, and how often each node has received it.
        self.published: Counter[str] = Counter()
        self.received: Counter[str] = Counter()

    def port(self, name: str) -> int:
        """Returns a free port, which stays reserved for this name."""
        if name not in self.reserved:
            self.reserved[name] = socket.socket()
            self.reserved[name].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self.reserved[name].bind((HOST, 0))
        return int(self.reserved[name].getsockname()[1])

    def address(self, name: str) -> str:
        return f"{HOST}:{self.port(name)}"

    def start(self, name: str, config: str, *command: str) -> None:
        (self.folder / name).write_text(config)
        with (self.folder / f"{name}.log").open("w") as log:
            self.processes[name] = subprocess.Popen([*command, name], cwd=self.folder, stdout=log, stderr=log)

    async def connect(self, server: str) -> Stream:
        while True:
            with contextlib.suppress(OSError):
                return await asyncio.open_connection(HOST, self.port(server))
            await asyncio.sleep(0.1)

    async def relay(self, target: str, forth: Copy, back: Copy) -> None:
        async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(asyncio.CancelledError, OSError, EOFError), contextlib.closing(writer):
                far_reader, far_writer = await asyncio.open_connection(HOST, self.port(target))
                await asyncio.gather(forth(reader, far_writer), back(far_reader, writer))

        self.relays.append(await asyncio.start_server(accept, HOST, self.port(f"{target} relay")))

    async def count_publications(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.readline():
            verb, *words = data.decode().split()
            if verb in ("PUB", "HPUB"):
                data += await reader.readexactly(int(words[-1]) + 2)
                if words[0] == BROADCAST:
                    self.published[request_id(data[data.index(b"{") :])] += 1
            writer.write(data)
        writer.close()

    async def start_server(self, name: str, delay: float) -> None:
        slow = functools.partial(copy, delay=delay)
        await self.relay(f"{name} route", slow, slow)
        await self.relay(name, self.count_publications, copy)
        routes = [f"nats://{self.address(f'{other} route relay')}" for other in SERVERS[: SERVERS.index(name)]]
        config = {
            "listen": self.address(name),
            "http": self.address(f"{name} monitor"),
            "lame_duck_grace_period": f"{GRACE_SECONDS}s",
            "cluster": {
                "name": "us",
                "listen": self.address(f"{name} route"),
                "advertise": self.address(f"{name} route relay"),
                "no_advertise": True,
                "routes": routes,
            },
        }
        self.start(name, json.dumps(config, indent=1), self.nats_server, "-c")

    def issue(self, name: str, *options: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", f"{name}-key.pem"]
        command = ["openssl", "req", "-x509", *key, "-out", f"{name}.pem", "-subj", f"/CN={name}", *options]
        subprocess.run(command, cwd=self.folder, check=True, capture_output=True)

    def start_gateway(self, name: str, servers: list[str], monitored: list[str]) -> None:
        region = name.partition("-")[0]
        extensions = ["basicConstraints=CA:FALSE", f"subjectAltName=URI:antiphon://acme/{region}/{name}"]
        self.issue(name, "-CA", "ca.pem", "-CAkey", "ca-key.pem", *(f"-addext={text}" for text in extensions))
        config = f"""
            fabric = "acme"
            region = "{region}"
            gateway = "{name}"
            broker.servers = {[f"nats://{self.address(server)}" for server in servers]}
            broker.monitors = {[f"http://{self.address(f'{server} monitor')}" for server in monitored]}
            export.collectives = ["mcollective"]
            admin.listen = "unix:{name}.sock"
            link.listen = "{self.address(name)}"
            link.advertise = "{self.address(name)}"
            link.seeds = ["{self.address("eu-1")}"]
            link.tls = {{ certificate = "{name}.pem", key = "{name}-key.pem", ca = "ca.pem" }}
        """
        self.start(name, config, "env", f"STATE_DIRECTORY={self.folder}", self.antiphon, "gateway", "run", "--config")

    async def run_node(self, server: str) -> None:
        """Answers each copy of a request, as Choria's nodes do, until the server stops."""
        idle = (f"mcollective.node.n{number}.{server}.example.net" for number in range(IDLE_NODES))
        nats = Nats(await self.connect(server), BROADCAST, *idle)
        with contextlib.suppress(OSError, EOFError):
            async for _, payload in nats.messages():
                self.received[f"{server} {request_id(payload)}"] += 1
                await answer(nats, server, payload)

    async def set_up(self, delay: float) -> Client:
        self.issue("ca", "-addext", "keyUsage=critical,keyCertSign")
        self.start("eu", f"listen: {self.address('eu')}", self.nats_server, "-c")
        for server in SERVERS:
            await self.start_server(server, delay)
            self.tasks.append(asyncio.create_task(self.run_node(server)))
            (await self.connect(server))[1].close()
        client = Client(await self.connect("eu"), "certificate")
        self.tasks.append(asyncio.create_task(client.listen()))
        self.start_gateway("eu-1", ["eu"], [])
        self.start_gateway("us-1", ["us1 relay", "us3 relay"], SERVERS)
        # The second gateway begins with the second server in its list.
        self.start_gateway("us-2", ["us3 relay", "us2 relay"], SERVERS)
        while sum(request.complete.is_set() for request in client.requests.values()) < 10:
            client.ask(BROADCAST).nodes = len(SERVERS)
            await asyncio.sleep(0.5)
        return client

    async def measure(self, delay: float) -> Client:
        client = await asyncio.wait_for(self.set_up(delay), 120)
        clock = asyncio.get_running_loop().time
        for server in SERVERS[:2]:
            self.processes[server].send_signal(signal.SIGUSR2)
            begun = clock()
            for number in range(GRACE_SECONDS * REQUESTS_PER_SECOND):
                await asyncio.sleep(begun + number / REQUESTS_PER_SECOND - clock())
                client.ask(BROADCAST)
        await asyncio.wait_for(client.ask(BROADCAST).complete.wait(), 60)
        for relay in self.relays:
            relay.close()
        # Copies take two slow routes.
        await asyncio.sleep(1 + 2 * delay)
        return client


@contextlib.contextmanager
def new_trial(antiphon: str, nats_server: str) -> Iterator[Trial]:
    with tempfile.TemporaryDirectory() as folder:
        trial = Trial(Path(folder), str(Path(antiphon).resolve()), str(Path(nats_server).resolve()))
        try:
            yield trial
        finally:
            for process in trial.processes.values():
                process.kill()
                process.wait()


def main(antiphon: str, nats_server: str, *delays: str) -> int:
    failed = False
    for milliseconds in delays:
        with new_trial(antiphon, nats_server) as trial:
            client = asyncio.run(trial.measure(float(milliseconds) / 1000))
        by_gateways, at_nodes = repeats(trial.published), repeats(trial.received)
        print(
            f"{milliseconds} ms: of {len(trial.published)} requests, gateways published {by_gateways} twice;"
            f" nodes received {at_nodes} twice, and the client {client.duplicates} answers",
            flush=True,
        )
        failed |= by_gateways > 0 or client.duplicates > at_nodes
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 3 else __doc__)
