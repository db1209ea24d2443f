"""Measures what requests to a service in another region cost the client's broker, with one node and with many.

Two regions have two gateways each, on loopback in a network namespace of this program. Prints a Markdown table, and
exits with 1 if the goal is missed. Needs root, ip and openssl. Run it with `make bench-services`."""

import argparse
import asyncio
import contextlib
import multiprocessing
import multiprocessing.synchronize
import resource
import selectors
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from fleet import BROKERS, LINKS, Fleet, Layout, connect
from lines import choria
from lines.namespace import end_with_parent, missing_requirement
from lines.site import Failure, Programs
from sites import isolate

SERVICE = "mcollective.broadcast.service.discovery"
REMOTE = '[services]\nremote = ["discovery"]\n'
# With the node's own subject, these are 26 subscriptions in two collectives.
AGENTS = [f"agent{number}" for number in range(12)]
PER_SECOND = 20
# Idle and busy periods of these seconds take turns. Their medians leave out polls and garbage collections.
PERIOD = 3
READY_TIMEOUT = 180
# The goal: the most by which many nodes multiply the CPU time and the median.
FACTOR_MAX = 1.5


@dataclass(frozen=True)
class Result:
    sent: int
    answered: int
    median_seconds: float
    # The CPU time that one request adds at the client's broker.
    cpu_seconds: float

    def cells(self) -> str:
        return f"{self.answered} of {self.sent} | {self.median_seconds * 1e3:.1f} ms | {self.cpu_seconds * 1e3:.2f} ms"


class Pairs(Fleet):
    """Regions with two gateways each."""

    def configure(self, index: int, region: str) -> None:
        super().configure(index, region)
        # The pings of many idle nodes would hide the cost of the requests.
        broker = self.folder / f"{region}.conf"
        broker.write_text(broker.read_text().replace('"30s"', '"1h"'))
        self.certify(region, f"{region}-2", f"{region}-2.pem")
        first = (self.folder / f"{region}.toml").read_text()
        port, own_port = LINKS + index, LINKS + len(self.regions) + index
        second = first.replace(f'"{region}-1"', f'"{region}-2"').replace(f':{port}"\n', f':{own_port}"\n')
        second = second.replace(f"{region}.pem", f"{region}-2.pem").replace(f"{region}.sock", f"{region}-2.sock")
        (self.folder / f"{region}-2.toml").write_text(second)

    def broker_cpu_seconds(self) -> float:
        return time.clock_gettime((~self.brokers[0].pid << 3) | 2)


def hold_nodes(count: int, ready: multiprocessing.synchronize.Event) -> None:
    """Connects nodes to the client's broker, and answers its pings for ever."""
    end_with_parent()
    waiting = selectors.DefaultSelector()

    def answer_pings(timeout: float | None) -> None:
        for key, _ in waiting.select(timeout):
            if b"PING" in key.data.recv(65536):
                key.data.sendall(b"PONG\r\n")

    for number in range(count):
        names = [f"node.n{number}.example.net", *(f"broadcast.agent.{agent}" for agent in AGENTS)]
        subjects = [f"{collective}.{name}" for collective in ("mcollective", "prod") for name in names]
        commands = "".join(f"SUB {subject} {index}\r\n" for index, subject in enumerate(subjects))
        node = socket.create_connection(("127.0.0.1", BROKERS))
        node.sendall(f'CONNECT {{"verbose":false}}\r\n{commands}PING\r\n'.encode())
        while b"PONG" not in node.recv(65536):
            pass
        waiting.register(node, selectors.EVENT_READ, node)
        answer_pings(0)
    ready.set()
    while True:
        answer_pings(None)


@contextlib.contextmanager
def crowd(count: int) -> Iterator[multiprocessing.synchronize.Event]:
    """Runs nodes in a process of their own, so that they do not delay the client."""
    context = multiprocessing.get_context("spawn")
    ready = context.Event()
    process = context.Process(target=hold_nodes, args=(count, ready))
    process.start()
    try:
        yield ready
    finally:
        process.kill()


async def serve(region: str) -> None:
    host = choria.Nats(await connect(BROKERS + 1), SERVICE)
    async for _, payload in host.messages():
        await choria.answer(host, region, payload)


async def ask(client: choria.Client, seconds: int) -> list[choria.Request]:
    began, requests = time.monotonic(), []
    for number in range(1, seconds * PER_SECOND + 1):
        requests.append(client.ask(SERVICE))
        await asyncio.sleep(began + number / PER_SECOND - time.monotonic())
    return requests


async def load(fleet: Pairs, client: choria.Client, periods: int) -> Result:
    deadline = time.monotonic() + READY_TIMEOUT
    while not await choria.answered(await ask(client, 1), 1):
        fleet.assert_running()
        if time.monotonic() > deadline:
            raise Failure(f"the service did not answer within {READY_TIMEOUT} s")
    await ask(client, 2 * PERIOD)
    idle, busy, requests = [], [], []
    for _ in range(periods):
        before = fleet.broker_cpu_seconds()
        requests += await ask(client, PERIOD)
        await choria.answered(requests[-PER_SECOND:], 1)
        between = fleet.broker_cpu_seconds()
        await asyncio.sleep(PERIOD)
        busy.append(between - before)
        idle.append(fleet.broker_cpu_seconds() - between)
    fleet.assert_running()
    if client.duplicates:
        raise Failure(f"{client.duplicates} answers arrived twice")
    times = [request.took for request in await choria.answered(requests, 3)]
    added = (statistics.median(busy) - statistics.median(idle)) / (PERIOD * PER_SECOND)
    return Result(len(requests), len(times), statistics.median(times or [0]), added)


async def measure(programs: Programs, nodes: int, setting: str, periods: int) -> Result:
    with tempfile.TemporaryDirectory(prefix="antiphon-services-") as folder:
        fleet = Pairs(programs, Path(folder), Layout(2, f'seeds = ["127.0.0.1:{LINKS + 1}"]\n{setting}'))
        try:
            fleet.tasks.append(asyncio.create_task(serve(fleet.regions[1])))
            client = await fleet.start()
            for region in fleet.regions:
                fleet.start_gateway(f"{region}-2")
            with crowd(nodes) as ready:
                if not await asyncio.to_thread(ready.wait, READY_TIMEOUT):
                    raise Failure(f"{nodes} nodes did not connect within {READY_TIMEOUT} s")
                return await load(fleet, client, periods)
        finally:
            fleet.stop()


async def compare(programs: Programs, nodes: int, periods: int) -> None:
    print("| nodes at the client's broker | `[services] remote` | answered | median | broker CPU for each |")
    print("|--:|---|--:|--:|--:|")
    results = []
    for count, setting in ((1, REMOTE), (nodes, REMOTE), (nodes, "")):
        results.append(await measure(programs, count, setting, periods))
        print(f"| {count:,} | {'set' if setting else 'not set'} | {results[-1].cells()} |", flush=True)
    one, many, _ = results
    cpu, median = many.cpu_seconds / one.cpu_seconds, many.median_seconds / one.median_seconds
    print(f"\nWith the setting, {nodes:,} nodes multiply the CPU time by {cpu:.2f}, and the median by {median:.2f}.")
    if many.answered < many.sent or max(cpu, median) > FACTOR_MAX:
        raise Failure(f"the goal is missed: all are answered, and both factors are at most {FACTOR_MAX}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--nodes", type=int, default=15_000, help="the nodes of the large fleet")
    parser.add_argument("--periods", type=int, default=11, help=f"the periods of {PERIOD} s with requests, in each row")
    arguments = parser.parse_args()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if not 0 < arguments.nodes < files_max - 100 or arguments.periods < 1:
        parser.error(f"--nodes must be between 1 and {files_max - 101} (ulimit -Hn), and --periods above 0")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    if reason := missing_requirement():
        sys.exit(f"cannot run the regions: {reason}")
    isolate()
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    try:
        asyncio.run(compare(programs, arguments.nodes, arguments.periods))
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
