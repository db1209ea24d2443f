"""Tests links over congested lines and MTU black holes, with the kernel's TCP. The tests run side by side.

    NATS_SERVER=PATH python3 -B tests/network/bad_lines.py ANTIPHON

Needs root, ip and openssl. Where something is missing, it reports that and exits with 77."""

import os
import sys
from pathlib import Path

from lines.choria import Request, answered
from lines.namespace import child_processes, missing_requirement
from lines.relay import Line
from lines.site import Failure, Programs, Site, run
from lines.systems import System

CONGESTED = Line(bandwidth=2e6, queue=2)
HOLE = Line(mtu=1400)
# The size of an answer that needs full packets, even if it is compressed.
LARGE = 4000


async def expect_answers(requests: list[Request]) -> None:
    lost = len(requests) - len(await answered(requests, 60))
    if lost:
        raise Failure(f"{lost} of {len(requests)} requests got no answer")


async def congested_line_loses_nothing(site: Site) -> None:
    client = await site.start()
    site.set_line(CONGESTED)
    await site.download(4)
    await expect_answers(await client.ping("us", 40))


async def link_comes_up_on_congested_line(site: Site) -> None:
    site.set_line(CONGESTED)
    await site.download(4)
    await site.wait_for_queue(1.5)
    client = await site.start()
    await expect_answers(await client.ping("us", 10))


async def mtu_hole_with_probing_loses_nothing(site: Site) -> None:
    site.probe_mtu()
    client = await site.start()
    site.set_line(HOLE)
    await expect_answers(await client.ping("us", 30, size=LARGE))


async def mtu_hole_without_probing_is_survived(site: Site) -> None:
    client = await site.start()
    site.set_line(HOLE)
    if not await client.reaches("us", 60, size=LARGE):
        raise Failure("no large answer passed within 60 s")
    await expect_answers(await client.ping("us", 5, size=LARGE))


TESTS = [
    congested_line_loses_nothing,
    link_comes_up_on_congested_line,
    mtu_hole_with_probing_loses_nothing,
    mtu_hole_without_probing_is_survived,
]


def main() -> int:
    if len(sys.argv) != 2 or "NATS_SERVER" not in os.environ:
        print(__doc__, file=sys.stderr)
        return 64
    if reason := missing_requirement():
        print(f"bad lines were not tested: {reason}", file=sys.stderr)
        return 77
    programs = Programs(Path(sys.argv[1]).resolve(), Path(os.environ["NATS_SERVER"]).resolve())
    with child_processes(len(TESTS)) as pool:
        runs = {test.__name__: pool.submit(run, test, System.ANTIPHON, programs) for test in TESTS}
    errors = {name: error for name, future in runs.items() if (error := future.exception())}
    for name, error in errors.items():
        print(f"FAILED: {name}: {error!r}", *getattr(error, "__notes__", []), sep="\n", file=sys.stderr)
    print(f"{len(TESTS) - len(errors)} passed, {len(errors)} failed")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
