"""Compares Antiphon, NATS gateways and a leaf node on bad lines, and prints a Markdown table.

Each run has its own network namespaces, with one broker and one gateway in each region. The round trip is 80 ms unless
a row states another. Needs root, ip and openssl. Run it with `make bench-wan`."""

import argparse
import asyncio
import os
import statistics
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lines.choria import BROADCAST, Request, answered
from lines.namespace import missing_requirement
from lines.relay import Line
from lines.site import Failure, Programs, Site, run
from lines.systems import System

# The seconds after which a request counts as lost, counted from the last request of a run.
TIMEOUT = 40


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


async def lost(requests: list[Request]) -> str:
    return str(len(requests) - len(await answered(requests, TIMEOUT)))


async def lost_and(summary: Callable[[list[float]], float], requests: list[Request]) -> str:
    """Returns the number of lost requests, and a summary of the times of the others."""
    times = [request.took for request in await answered(requests, TIMEOUT)]
    return f"{len(requests) - len(times)}; {duration(summary(times)) if times else 'none'}"


async def congested(site: Site) -> str:
    client = await site.start()
    site.set_line(Line(bandwidth=2e6, queue=2))
    await site.download(4)
    return await lost_and(statistics.median, await client.ping("us", 120))


async def mtu(site: Site) -> str:
    client = await site.start()
    site.set_line(Line(mtu=1400))
    return await lost(await client.ping("us", 100, size=4000))


async def mtu_probing(site: Site) -> str:
    site.probe_mtu()
    return await mtu(site)


async def satellite(site: Site) -> str:
    client = await site.start()
    site.set_line(Line(round_trip=2.5))
    return await lost_and(statistics.median, await client.ping("us", 60))


async def satellite_start(site: Site) -> str:
    site.set_line(Line(round_trip=2.5))
    client = await site.start()
    return await lost_and(statistics.median, await client.ping("us", 60))


async def far_region(site: Site) -> str:
    for region in ("eu", "us"):
        site.set_line(Line(round_trip=1.1), (region, "ap"))
    client = await site.start()
    return await lost_and(statistics.median, await client.ping("us", 60))


async def outage(site: Site) -> str:
    client = await site.start()
    before = await client.ping("us", 5)
    site.set_line(Line(loss=1))
    during = await client.ping("us", 20)
    site.set_line(Line())
    return await lost(before + during + await client.ping("us", 35))


async def firewall(site: Site) -> str:
    client = await site.start()
    before = await client.ping("us", 5)
    site.restart_firewall()
    return await lost(before + await client.ping("us", 55))


async def large_answers(site: Site) -> str:
    site.set_line(Line(bandwidth=10e6))
    client = await site.start()
    inventory = client.ask(BROADCAST, nodes=100, size=200_000)
    pings = await client.ping("us", 40)
    await answered([inventory, *pings], TIMEOUT)
    times = [ping.took for ping in pings if ping.answers]
    slowest = duration(max(times)) if times else "none"
    return f"{inventory.nodes - len(inventory.answers)}; {len(pings) - len(times)}; {slowest}"


async def burst(site: Site) -> str:
    site.set_line(Line(round_trip=0.25))
    client = await site.start()
    requests = []
    for _ in range(4):
        await asyncio.sleep(8)
        requests.append(client.ask(BROADCAST, nodes=5000))
        await answered(requests[-1:], 10)
    # The first discovery only warms up the connections and the programs.
    return await lost_and(statistics.median, requests[1:])


@dataclass(frozen=True)
class Row:
    script: Callable[[Site], Awaitable[str]]
    condition: str
    result: str
    regions: int = 2
    # True if the result depends on free processors, so that nothing else may run meanwhile.
    alone: bool = False

    @property
    def name(self) -> str:
        return self.script.__name__.replace("_", "-")


ROWS = [
    Row(congested, "4 downloads fill a line of 2 Mbit/s with 2 s of queue", "lost of 120; median"),
    Row(mtu, "packets above 1,400 bytes vanish", "lost of 100"),
    Row(mtu_probing, "the same with `tcp_mtu_probing=1`", "lost of 100"),
    Row(satellite, "the round trip grows to 2.5 s", "lost of 60; median"),
    Row(satellite_start, "the round trip is 2.5 s from the start", "lost of 60; median"),
    Row(far_region, "a third region is 1.1 s away", "between the two others: lost of 60; median", regions=3),
    Row(large_answers, "100 answers of 200 kB at 10 Mbit/s, beside 40 pings", "lost answers; lost pings; slowest ping"),
    Row(outage, "the line is dead for 20 s", "lost of 60"),
    Row(firewall, "a firewall restarts and forgets its connections", "lost of 60"),
    Row(burst, "5,000 answers after a pause of 8 s, round trip of 250 ms", "incomplete of 3; last answer", alone=True),
]


def cell(future: Future[str]) -> str:
    """Returns the result of a run. A system that does not work on a line is a result too."""
    try:
        return future.result()
    except Failure as failure:
        return str(failure)


def measure(rows: list[Row], programs: Programs) -> dict[tuple[Row, System], str]:
    runs = [(row, system) for row in rows for system in System]
    together = [(row, system) for row, system in runs if not row.alone]
    cells: dict[tuple[Row, System], str] = {}
    for group in filter(None, [together, *([one] for one in runs if one not in together)]):
        print("measuring", ", ".join(dict.fromkeys(row.name for row, _ in group)), file=sys.stderr)
        with ProcessPoolExecutor(len(group)) as pool:
            futures = [pool.submit(run, row.script, system, programs, row.regions) for row, system in group]
        cells.update(zip(group, map(cell, futures), strict=True))
    return cells


def main() -> None:
    names = [row.name for row in ROWS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--only", nargs="+", choices=names, default=names, metavar="ROW", help=", ".join(names))
    arguments = parser.parse_args()
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    for program in (programs.antiphon, programs.nats_server):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is not a program")
    if reason := missing_requirement():
        sys.exit(f"cannot build the lines: {reason}")
    rows = [row for row in ROWS if row.name in arguments.only]
    cells = measure(rows, programs)
    print("| condition | result |", " | ".join(system.value for system in System), "|")
    print("|---|---|" + "--:|" * len(System))
    for row in rows:
        print(f"| {row.condition} | {row.result} |", " | ".join(cells[row, system] for system in System), "|")


if __name__ == "__main__":
    main()
