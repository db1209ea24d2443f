"""Runs steps kind by kind, with as many side by side as the cores allow."""

import asyncio
import sys
import time

from . import results
from .run import run
from .steps import CACHES, PACKAGE_PROGRAM, STEPS, Kind, Step


def run_all(selected: list[Step], cores: int) -> dict[Kind, float]:
    """Runs the selected steps, after the builds that they need. Returns the seconds that each kind took."""
    builds = {build for step in selected for build in step.builds}
    if results.has_passed(PACKAGE_PROGRAM):
        builds.discard(PACKAGE_PROGRAM)
    wanted = [step for step in CACHES + STEPS if step in builds or step in selected]
    seconds = {}
    for kind in Kind:
        begun = time.monotonic()
        asyncio.run(run_side_by_side([step for step in wanted if step.kind is kind], width(kind, cores)))
        seconds[kind] = time.monotonic() - begun
    return seconds


def width(kind: Kind, cores: int) -> int:
    """Returns the number of steps of a kind that may run at a time."""
    match kind:
        case Kind.BUILDS | Kind.NEEDS_QUIET:
            return 1
        case Kind.COMPUTES:
            return max(1, cores // 2)
        case Kind.WAITS:
            return cores


async def run_side_by_side(steps: list[Step], at_a_time: int) -> None:
    # The steps that pack run one after another, and so take longest. They start first.
    lanes = [[step for step in steps if step.packs], *([step] for step in steps if not step.packs)]
    places = asyncio.Semaphore(at_a_time)

    async def run_lane(lane: list[Step]) -> None:
        async with places:
            for step in lane:
                await run_if_built(step)

    await asyncio.gather(*map(run_lane, lanes if at_a_time > 1 else [steps]))


async def run_if_built(step: Step) -> None:
    if failed := [build.name for build in step.builds if not is_usable(build)]:
        results.forget(step)
        print(f"{step.name}: not run, because {failed[0]} did not pass", file=sys.stderr)
    else:
        await run(step)


def is_usable(build: Step) -> bool:
    # If a cache cannot be filled on this machine, the step itself reports what it skips.
    result = results.load(build)
    return result is not None and (result.outcome == "passed" or (result.outcome == "skipped" and build in CACHES))
