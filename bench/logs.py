"""The part `logs` of `make bench-missed`: `last_run_summary --group`, which fetches the log of each node's run."""

import asyncio
import json
import statistics
from functools import partial
from pathlib import Path

from last_answer import PONG, Request, Setup, running, success
from lines.choria import filler
from lines.site import Failure, Programs
from reach import User

NODES = 2_000
# The seconds that Puppet's agent takes for a summary.
AGENT_SECONDS = 1.5
LOG_BYTES = [10_000, 250_000]
LINE_BYTES = 1_000
RAN_AT = 1798871558
COUNTERS = {"changed_resources": 0, "failed_resources": 0, "out_of_sync_resources": 0, "total_resources": 400}
SUMMARY = {
    "version": {"config": RAN_AT - 5, "puppet": "8.10.0"},
    "resources": {"changed": 0, "failed": 0, "out_of_sync": 0, "total": 400},
    "time": {"total": 5.0, "config_retrieval": 1.0, "catalog_application": 3.0, "last_run": RAN_AT},
    "events": {"failure": 0, "success": 0, "total": 0},
}


def body(lines: int) -> str:
    """Returns the summary of a run without changes, with a log of so many lines."""
    logs = [{"time": RAN_AT, "level": "notice", "source": "Puppet", "msg": filler(LINE_BYTES)}] * lines
    data = {**COUNTERS, "lastrun": RAN_AT, "since_lastrun": 60, "total_time": 5.0, "summary": SUMMARY, "logs": logs}
    return success("last_run_summary", data)


def reply(bodies: tuple[str, str], request: Request) -> str:
    if request.agent != "puppet":
        return PONG
    return bodies[bool(json.loads(request.message)["data"].get("logs"))]


def cost_of(user: User) -> tuple[float, float]:
    """Runs the command, and returns its seconds and the megabytes of its peak memory."""
    cost = user.measure("req puppet last_run_summary --group")
    text = cost.output
    if cost.code != 0 or f"processing {NODES} / {NODES} hosts" not in text or "unconfirmed" in text:
        raise Failure(f"a summary or a log is missing: {text[-600:]}")
    if "unchanged" not in text:
        raise Failure(f"the runs do not count as successful, so their logs may not be fetched: {text[-600:]}")
    return cost.seconds, cost.megabytes


async def measure_logs(programs: Programs, previous: Path, rounds: int) -> None:
    print(f"| logs of {NODES:,} nodes | seconds | MB | seconds of the previous release | MB |\n|---|--:|--:|--:|--:|")
    setup = Setup("logs", (1, 1), (0, NODES), shared=20, round_trip=0.08)
    async with running(programs, setup, 0) as (fabric, user):
        for size in LOG_BYTES:
            for nodes in fabric.nodes:
                nodes.reply, nodes.delay = partial(reply, (body(0), body(size // LINE_BYTES))), AGENT_SECONDS
            cells = []
            for program in (programs.antiphon, previous):
                user.program = program
                costs = [await asyncio.to_thread(cost_of, user) for _ in range(rounds)]
                seconds, megabytes = map(statistics.median, zip(*costs, strict=True))
                cells.append(f"{seconds:.1f} | {megabytes:.0f}")
            print(f"| {size // 1000} kB each | {' | '.join(cells)} |", flush=True)
