"""One fault, first in a real fabric and then in the simulation of that fabric's export."""

import asyncio
import json
import math
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from lines.namespace import end_with_parent
from lines.site import LOG_LINES, START_TIMEOUT, Failure, Programs

from .fabric import Fabric
from .layout import GATEWAYS, HUB, REGIONS, write_files
from .periods import Period, Prediction, Range, periods
from .pings import INTERVAL, TIMEOUT, Client, pings_at_once

# The age of the fabric when the fault begins, the duration of the fault, and the time for which pings continue after
# its repair. All are in seconds.
BEFORE, FAULT, AFTER = 30, 30, 35
SEEDS = 20


@dataclass(frozen=True)
class Trial:
    # The fault, as for `--what-if`.
    fault: str
    # The brokers' `ping_interval`, unless it is the default.
    broker_ping: str | None = None

    def __str__(self) -> str:
        return f"{self.fault} with broker_ping = {self.broker_ping}" if self.broker_ping else self.fault


def measure(trial: Trial, programs: Programs) -> tuple[str, list[Period]]:
    """Returns the export of a new fabric, and what its clients then miss. Call it in a process of its own."""
    end_with_parent()
    with tempfile.TemporaryDirectory(prefix="antiphon-predictions-") as name:
        folder = Path(name)
        write_files(folder, trial.broker_ping)
        fabric = Fabric(programs, folder)
        try:
            return asyncio.run(observe(fabric, trial.fault))
        except Exception as error:
            cause = error.exceptions[0] if isinstance(error, ExceptionGroup) else error
            for log in sorted(folder.glob("*.log")):
                cause.add_note("\n".join(f"{log.stem}: {line}" for line in log.read_text().splitlines()[-LOG_LINES:]))
            raise cause from None
        finally:
            fabric.stop()


async def observe(fabric: Fabric, fault: str) -> tuple[str, list[Period]]:
    fabric.start()
    clients = [Client(fabric, region) for region in REGIONS]
    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(client.run()) for client in clients]
        await asyncio.gather(until_complete(clients), asyncio.sleep(BEFORE))
        scenario = await asyncio.to_thread(export, fabric)
        began = time.monotonic()
        await fabric.cause(fault, FAULT)
        await asyncio.sleep(AFTER + TIMEOUT)
        for task in running:
            task.cancel()
    found = []
    for client in clients:
        pings = [ping for ping in client.finished() if ping.sent > began - TIMEOUT]
        for region in REGIONS:
            found += periods((client.region, region), [(ping.sent - began, ping.misses(region)) for ping in pings])
    return scenario, found


async def until_complete(clients: list[Client]) -> None:
    """Waits until the last pings of all clients have reached all nodes."""
    deadline = time.monotonic() + START_TIMEOUT
    while True:
        latest = [ping for client in clients for ping in client.finished()[-4:]]
        if len(latest) == 4 * len(clients) and not any(ping.misses(region) for ping in latest for region in REGIONS):
            return
        if time.monotonic() > deadline:
            raise Failure(f"pings were not complete within {START_TIMEOUT} s")
        await asyncio.sleep(1)


def export(fabric: Fabric) -> str:
    command = [str(fabric.programs.antiphon), "sim", "export", "--admin", f"unix:{GATEWAYS[HUB][0]}.sock"]
    exported = subprocess.run(command, cwd=fabric.folder, capture_output=True, text=True, check=False)
    if exported.returncode != 0 or exported.stderr:
        raise Failure(f"sim export exits with {exported.returncode}: {exported.stderr}")
    return exported.stdout


def predict(trial: Trial, exported: str, programs: Programs) -> list[Prediction]:
    """Simulates the fault in an exported fabric, with the same pings as in the real one."""
    scenario = exported.partition("[[expect]]")[0]
    # Simulated clients stop 5 s before the end.
    settings = f"seeds = {list(range(1, SEEDS + 1))}\nrun_for = '{BEFORE + FAULT + AFTER + 5}s'\nsettle = '10s'"
    if trial.broker_ping:
        settings += f"\nbroker_ping = '{trial.broker_ping}'"
    scenario = re.sub(r"(?m)^seeds = .*\nrun_for = .*$", settings, scenario)
    for region in REGIONS:
        scenario += f"\n[[traffic]]\nfrom = '{region}'\nevery = '{INTERVAL}s'\ncount = {pings_at_once(region)}\n"
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.write(scenario)
        file.flush()
        what_if = f"{trial.fault}@{BEFORE}s+{FAULT}s"
        command = [str(programs.antiphon), "sim", "run", file.name, "--what-if", what_if, "--output", "json"]
        simulated = subprocess.run(command, capture_output=True, text=True, check=False)
    if simulated.returncode != 0:
        raise Failure(f"sim run exits with {simulated.returncode}: {simulated.stderr}")
    (forecast,) = json.loads(simulated.stdout)["forecasts"]
    return [
        Prediction(
            (missed["clients"], missed["nodes"]),
            seconds(missed["from_ms"], BEFORE),
            seconds(missed["until_ms"], BEFORE),
            seconds(missed["lasted_ms"], 0),
            missed["seeds"] == SEEDS,
        )
        for missed in forecast["missed"]
    ]


def seconds(millis: dict[str, int | None], origin: float) -> Range:
    least, most = (math.inf if value is None else value / 1000 - origin for value in (millis["min"], millis["max"]))
    return least, most
