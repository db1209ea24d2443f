"""Runs steps in their order, and the lanes side by side."""

import asyncio

from . import results
from .run import run
from .steps import BUILD, LANES, OPENING, PLATFORMS, SEARCHES, Step


def run_all(selected: list[Step]) -> None:
    """Runs the selected steps, and the build if they need it."""
    wanted = set(selected)
    if any(step.needs_program for step in selected) and not results.has_passed(BUILD):
        wanted.add(BUILD)
    asyncio.run(run_stages(wanted))


async def run_stages(wanted: set[Step]) -> None:
    await run_in_order(OPENING, wanted)
    await asyncio.gather(*(run_in_order(lane, wanted) for lane in LANES))
    await run_in_order(PLATFORMS + SEARCHES, wanted)


async def run_in_order(steps: list[Step], wanted: set[Step]) -> None:
    for step in steps:
        if step not in wanted:
            continue
        if step.needs_program and not results.has_passed(BUILD):
            results.forget(step)
        else:
            await run(step)
