"""The rows in which all nodes of us send their facts, while another user sends pings to us."""

import asyncio
import functools
import socket
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lines.choria import Call, Client, Request, compact, transport_start
from lines.relay import Line
from lines.site import Site
from lines.systems import BROKER, HOME, System

from . import probes
from .facts import facts
from .load import Connection, Counter, Nodes, node_name
from .rows import TIMEOUT, Figures, Result, Row, duration, megabytes

SUBJECT = "mcollective.broadcast.agent.rpcutil"
# The id is fixed, because the prepared answers contain it.
CALL = Call(
    "rpcutil",
    {"agent": "rpcutil", "action": "inventory", "data": {}},
    caller="choria=bob.mcollective",
    identifier="5f0c1b0c9d3e4b7f8a21c46d1f2e3a4b",
)
# The connections that the nodes share. A broker briefly stalls each connection that sends to a slow reader. With only
# a few connections, that would slow all nodes down, which it cannot do when each node has its own.
CONNECTIONS = 50
# The connections on which Choria's client receives answers.
RECEIVERS = 3
PINGS = 40
PING_INTERVAL = 0.2
# The seconds without an answer after which no more are expected, if a new ping gets through.
QUIET = 2

RESULTS = [
    Result("answers that arrived"),
    Result("the last one after", duration),
    Result("missing, and counted"),
    Result("runs in which the request was marked", summary=sum),
    Result("missing, and neither counted nor marked, worst run", summary=max),
    Result(f"pings lost of {PINGS}"),
    Result("slowest ping", duration),
    Result("bytes on the line", megabytes),
    Result("peak memory of the nodes' gateway", megabytes),
    Result("peak memory of the client's gateway", megabytes),
    Result("peak memory of the nodes' broker", megabytes),
    Result("CPU time of the gateways", duration),
    Result("CPU time of the brokers", duration),
    Result("the nodes had sent all after", duration),
]


@dataclass(frozen=True)
class Inventory:
    name: str
    nodes: int
    fact_bytes: int
    # The seconds over which the nodes spread their answers.
    spread: float
    megabits: int

    def row(self, folder: Path) -> Row:
        """Returns the row. Its script needs the answers that `prepare` writes into the folder."""
        load = f"{self.nodes:,} nodes send {self.fact_bytes // 1000} kB of facts each within {self.spread} s"
        script = functools.partial(self.measure, folder / self.name)
        return Row(self.name, script, f"{load}, at {self.megabits:,} Mbit/s", RESULTS, alone=True)

    def prepare(self, folder: Path) -> None:
        sizes = []
        with ProcessPoolExecutor() as pool, (folder / self.name).open("wb") as file:
            for answer in pool.map(self.answer, range(self.nodes), chunksize=20):
                sizes.append(file.write(answer + b"\n"))
        (folder / self.name).with_suffix(".sizes").write_text(" ".join(map(str, sizes)))

    def answer(self, number: int) -> bytes:
        """Returns a node's answer up to its headers."""
        name = node_name(number)
        data = {
            "agents": ["choria_util", "discovery", "package", "puppet", "rpcutil", "service"],
            "collectives": ["mcollective"],
            "facts": facts(number, name, self.fact_bytes),
            "main_collective": "mcollective",
            "version": "0.30.2",
        }
        message = compact({"action": "inventory", "statuscode": 0, "statusmsg": "OK", "data": data})
        return transport_start(CALL.secure_reply(name, message))

    async def measure(self, answers: Path, site: Site) -> Figures:
        site.tune_for_speed()
        site.set_line(Line(bandwidth=self.megabits * 1e6))
        other_user = await site.start()
        nodes = connect_nodes(site, answers)
        counter = Counter([connect(site, HOME) for _ in range(RECEIVERS)], CALL)
        # The subscriptions cross the line ahead of this ping.
        await other_user.reaches("us", TIMEOUT)
        earlier_drops = probes.drops(site) if site.system is System.ANTIPHON else 0
        earlier_bytes = site.relay.carried.value

        nodes.start(self.spread)
        counter.ask(SUBJECT, other_user.certificate)
        pings = await other_user.ping("us", PINGS, every=PING_INTERVAL)
        await self.wait_for_end(counter, other_user, pings)

        arrived = counter.arrived()
        ping_times = [ping.took for ping in pings if ping.answers]
        return [
            arrived,
            counter.latest - counter.asked if arrived else None,
            *accounting(site, self.nodes - arrived, earlier_drops),
            PINGS - len(ping_times),
            max(ping_times, default=None),
            site.relay.carried.value - earlier_bytes,
            probes.peak_memory(site, "us-gateway"),
            probes.peak_memory(site, f"{HOME}-gateway"),
            probes.peak_memory(site, f"{site.host_of_nodes('us')}-broker"),
            probes.cpu_time(site, "gateway"),
            probes.cpu_time(site, "broker"),
            nodes.took,
        ]

    async def wait_for_end(self, counter: Counter, other_user: Client, pings: list[Request]) -> None:
        """Returns when everything has arrived, when nothing more can arrive, or when the client gives up."""
        while (left := counter.asked + TIMEOUT - time.monotonic()) > 0:
            if len(counter.senders) == self.nodes and all(ping.answers for ping in pings):
                return
            latest = counter.latest
            # Silence alone proves nothing, because TCP may be waiting to send again, or a system to connect again.
            if time.monotonic() - latest > QUIET and await other_user.reaches("us", left) and counter.latest == latest:
                return
            await asyncio.sleep(0.1)


def connect(site: Site, region: str) -> socket.socket:
    with site.hosts[region].entered():
        connection = socket.create_connection(BROKER)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
    return connection


def connect_nodes(site: Site, answers: Path) -> Nodes:
    region = site.host_of_nodes("us")
    senders = [Connection(connect(site, region)) for _ in range(CONNECTIONS)]
    sizes = [int(size) for size in answers.with_suffix(".sizes").read_text().split()]
    return Nodes(Connection(connect(site, region), SUBJECT), senders, answers, sizes)


def accounting(site: Site, missing: int, earlier_drops: int) -> Figures:
    """Returns how many missing answers were counted, 1 if the request was marked, and how many went unreported."""
    if site.system is not System.ANTIPHON:
        return [None, None, missing]
    record = probes.record(site, CALL.identifier)
    counted = min(missing, probes.drops(site) - earlier_drops + record.unsettled)
    return [counted, int(record.marked), 0 if record.marked else missing - counted]


INVENTORIES = [
    Inventory("inventory-20", nodes=5000, fact_bytes=50_000, spread=5, megabits=20),
    Inventory("inventory-100", nodes=10_000, fact_bytes=20_000, spread=2, megabits=100),
    Inventory("inventory-1000", nodes=2000, fact_bytes=200_000, spread=2, megabits=1000),
]
