"""The rows with slow, congested and failing lines."""

import asyncio
import statistics
from collections.abc import Callable

from lines.choria import BROADCAST, Request, answered
from lines.relay import Line
from lines.site import Site

from .rows import TIMEOUT, Figures, Result, Row, duration


async def lost(requests: list[Request]) -> Figures:
    return [len(requests) - len(await answered(requests, TIMEOUT))]


async def lost_and(summary: Callable[[list[float]], float], requests: list[Request]) -> Figures:
    """Returns the number of lost requests, and a summary of the times of the others."""
    times = [request.took for request in await answered(requests, TIMEOUT)]
    return [len(requests) - len(times), summary(times) if times else None]


async def congested(site: Site) -> Figures:
    client = await site.start()
    site.set_line(Line(bandwidth=2e6, queue=2))
    await site.download(4)
    return await lost_and(statistics.median, await client.ping("us", 120))


async def mtu(site: Site) -> Figures:
    client = await site.start()
    site.set_line(Line(mtu=1400))
    return await lost(await client.ping("us", 100, size=4000))


async def mtu_probing(site: Site) -> Figures:
    site.probe_mtu()
    return await mtu(site)


async def satellite(site: Site) -> Figures:
    client = await site.start()
    site.set_line(Line(round_trip=2.5))
    return await lost_and(statistics.median, await client.ping("us", 60))


async def satellite_start(site: Site) -> Figures:
    site.set_line(Line(round_trip=2.5))
    client = await site.start()
    return await lost_and(statistics.median, await client.ping("us", 60))


async def far_region(site: Site) -> Figures:
    for region in ("eu", "us"):
        site.set_line(Line(round_trip=1.1), (region, "ap"))
    client = await site.start()
    return await lost_and(statistics.median, await client.ping("us", 60))


async def outage(site: Site) -> Figures:
    client = await site.start()
    before = await client.ping("us", 5)
    site.set_line(Line(loss=1))
    during = await client.ping("us", 20)
    site.set_line(Line())
    return await lost(before + during + await client.ping("us", 35))


async def firewall(site: Site) -> Figures:
    client = await site.start()
    before = await client.ping("us", 5)
    site.restart_firewall()
    return await lost(before + await client.ping("us", 55))


async def large_answers(site: Site) -> Figures:
    site.set_line(Line(bandwidth=10e6))
    client = await site.start()
    inventory = client.ask(BROADCAST, nodes=100, size=200_000)
    pings = await client.ping("us", 40)
    await answered([inventory, *pings], TIMEOUT)
    times = [ping.took for ping in pings if ping.answers]
    return [inventory.nodes - len(inventory.answers), len(pings) - len(times), max(times, default=None)]


async def burst(site: Site) -> Figures:
    site.set_line(Line(round_trip=0.25))
    client = await site.start()
    requests = []
    for _ in range(4):
        await asyncio.sleep(8)
        requests.append(client.ask(BROADCAST, nodes=5000))
        await answered(requests[-1:], 10)
    # The first discovery only warms up the connections and the programs.
    return await lost_and(statistics.median, requests[1:])


LOST_OF_60 = Result("lost of 60")
LOST_OF_100 = Result("lost of 100")
MEDIAN = Result("median", duration)

ROWS = [
    Row(
        "congested",
        congested,
        "4 downloads fill a line of 2 Mbit/s with 2 s of queue",
        [Result("lost of 120"), MEDIAN],
    ),
    Row("mtu", mtu, "packets above 1,400 bytes vanish", [LOST_OF_100]),
    Row("mtu-probing", mtu_probing, "the same with `tcp_mtu_probing=1`", [LOST_OF_100]),
    Row("satellite", satellite, "the round trip grows to 2.5 s", [LOST_OF_60, MEDIAN]),
    Row("satellite-start", satellite_start, "the round trip is 2.5 s from the start", [LOST_OF_60, MEDIAN]),
    Row(
        "far-region",
        far_region,
        "a third region is 1.1 s away",
        [Result("between the two others: lost of 60"), MEDIAN],
        regions=3,
    ),
    Row(
        "large-answers",
        large_answers,
        "100 answers of 200 kB at 10 Mbit/s, beside 40 pings",
        [Result("lost answers"), Result("lost pings"), Result("slowest ping", duration)],
    ),
    Row("outage", outage, "the line is dead for 20 s", [LOST_OF_60]),
    Row("firewall", firewall, "a firewall restarts and forgets its connections", [LOST_OF_60]),
    Row(
        "burst",
        burst,
        "5,000 answers after a pause of 8 s, round trip of 250 ms",
        [Result("incomplete of 3"), Result("last answer", duration)],
        alone=True,
    ),
]
