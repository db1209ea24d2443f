"""Measures what idle fabrics of real gateways cost, and how a hub with many sites restarts. Prints Markdown tables.

Each region has a broker with a monitoring port, a gateway and a node, all on loopback in a network namespace of this
program. Needs root, ip, ss and openssl. Run it with `make bench-sites`."""

import argparse
import asyncio
import contextlib
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

from fleet import HUB, REGIONS_MAX, Fleet, Layout, Traffic, traffic
from lines.choria import BROADCAST, Client
from lines.namespace import CLONE_NEWNET, LIBC, check, missing_requirement
from lines.site import Failure, Programs

ROWS = ["few", "many", "few-slow", "many-slow", "mesh"]
FEW = 10
SITE = f'peers = ["{HUB}"]\nreach = "siblings"\n'
SLOW = 'ping = "15s"\ntimeout = "45s"\n'
SPOKES = '[spokes]\nregions = ["s*"]\n'
# The seconds in which all regions must answer, and those that then pass before the measurement.
ANSWER_TIMEOUT = 180
SETTLE = 30
DAY = 86_400


@dataclass(frozen=True)
class Idle:
    """What a fabric used while no client asked anything."""

    seconds: float
    traffic: Traffic
    hub_cpu_seconds: float
    hub_memory_bytes: int

    def cells(self, parts: int) -> list[str]:
        """Returns the cells of a row. The traffic is shared by this number of sites or links."""
        amounts = [self.traffic.payload, self.traffic.with_headers]
        return [
            *(f"{amount / parts / self.seconds * DAY / 1e6:.1f}" for amount in amounts),
            f"{self.traffic.payload / self.seconds / 1e3:.1f}",
            f"{self.hub_cpu_seconds / self.seconds * 1e3:.1f}",
            f"{self.hub_memory_bytes / 2**20:.0f}",
        ]


async def until_all_answer(fleet: Fleet, client: Client) -> float:
    """Pings all nodes once a second, and returns the seconds until all have answered one ping."""
    began, requests = time.monotonic(), []
    while time.monotonic() - began < ANSWER_TIMEOUT:
        fleet.assert_running()
        requests.append(client.ask(BROADCAST))
        await asyncio.sleep(1)
        if client.duplicates:
            raise Failure(f"{client.duplicates} answers arrived twice")
        if complete := [request for request in requests if len(request.answers) == len(fleet.regions)]:
            return min(request.sent + request.took for request in complete) - began
    most = max(len(request.answers) for request in requests)
    raise Failure(f"only {most} of {len(fleet.regions)} regions answered within {ANSWER_TIMEOUT} s")


@contextlib.asynccontextmanager
async def running(programs: Programs, layout: Layout) -> AsyncIterator[tuple[Fleet, Client]]:
    """Runs a fabric, from the moment when all regions answer."""
    with tempfile.TemporaryDirectory(prefix="antiphon-sites-") as folder:
        fleet = Fleet(programs, Path(folder), layout)
        try:
            client = await fleet.start()
            await until_all_answer(fleet, client)
            yield fleet, client
        finally:
            fleet.stop()


async def idle(fleet: Fleet, seconds: float, links: int) -> Idle:
    # Connections that lost against a dial from the other end may stay open for a while.
    deadline = time.monotonic() + ANSWER_TIMEOUT
    while len((before := traffic()).connections) != 2 * links:
        if time.monotonic() > deadline:
            raise Failure(f"{links} links need {2 * links} connections, but there are {len(before.connections)}")
        await asyncio.sleep(1)
    cpu, began = fleet.cpu_seconds(HUB), time.monotonic()
    await asyncio.sleep(seconds)
    fleet.assert_running()
    used = traffic().since(before)
    return Idle(time.monotonic() - began, used, fleet.cpu_seconds(HUB) - cpu, fleet.memory_bytes(HUB))


async def restart(fleet: Fleet, client: Client) -> list[str]:
    """Kills the hub, starts it again and runs antiphon check. Returns the results."""
    fleet.kill_gateway(HUB)
    fleet.start_gateway(HUB)
    back = await until_all_answer(fleet, client)
    began = time.monotonic()
    checked = await fleet.command("check")
    took = time.monotonic() - began
    print(checked.stdout + checked.stderr, file=sys.stderr)
    lines = len(checked.stdout.splitlines())
    return [
        f"| the hub is killed and started: all {len(fleet.regions) - 1} sites answer after | {back:.1f} s |",
        f"| `antiphon check` then | {took:.1f} s, {lines} lines of 80 columns, exit code {checked.returncode} |",
    ]


async def measure(programs: Programs, arguments: argparse.Namespace) -> None:
    print(
        "| idle fabric | MB a day for each link | with headers | kB/s on all links | CPU of the hub, ms/s "
        "| memory of the hub, MiB |\n|---|--:|--:|--:|--:|--:|"
    )
    more: list[str] = []
    for row in (row for row in ROWS if row in arguments.only):
        if row == "mesh":
            size = arguments.mesh
            name, layout, links = f"full mesh of {size} gateways", Layout(size), size * (size - 1) // 2
        else:
            links, is_slow = FEW if row.startswith("few") else arguments.sites, row.endswith("slow")
            name = f"hub and {links} sites" + (", slow pace" if is_slow else "")
            layout = Layout(links + 1, "" if arguments.no_spokes else SPOKES, SITE + (SLOW if is_slow else ""))
        async with running(programs, layout) as (fleet, client):
            await asyncio.sleep(arguments.settle)
            cells = (await idle(fleet, arguments.seconds, links)).cells(links)
            print(f"| {name} | {' | '.join(cells)} |", flush=True)
            if row == "many":
                more = await restart(fleet, client)
    if more:
        print("\n| measured | result |\n|---|---|", *more, sep="\n")


def isolate() -> None:
    """Moves this process into a new network namespace, whose packets have the size of Ethernet's."""
    check(LIBC.unshare(CLONE_NEWNET), "unshare")
    subprocess.run(["ip", "link", "set", "lo", "mtu", "1500", "up"], check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--only", nargs="+", choices=ROWS, default=ROWS, metavar="ROW", help=", ".join(ROWS))
    parser.add_argument("--sites", type=int, default=100, help="the sites of the rows many and many-slow")
    parser.add_argument("--mesh", type=int, default=32, help="the gateways of the row mesh")
    parser.add_argument("--seconds", type=float, default=120, help="the duration of each measurement")
    parser.add_argument("--no-spokes", action="store_true", help="leave out [spokes]: the sites only set peers")
    parser.add_argument("--settle", type=float, default=SETTLE, help="the seconds before each measurement")
    arguments = parser.parse_args()
    if not all(1 < size < REGIONS_MAX for size in (arguments.sites, arguments.mesh)) or not arguments.seconds > 0:
        parser.error(f"--sites and --mesh must be between 2 and {REGIONS_MAX - 1}, and --seconds above 0")
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    for program in (programs.antiphon, programs.nats_server):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is not a program")
    if reason := missing_requirement():
        sys.exit(f"cannot run the sites: {reason}")
    isolate()
    try:
        asyncio.run(measure(programs, arguments))
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
