"""Runs one step."""

import asyncio
import os
import shutil
import subprocess
import sys
import time

from . import results
from .steps import PACKAGE_PROGRAM, PROGRAM, Step

# A copy of the program, because other targets build it again with other profiles.
SHIPPED = results.FOLDER / "antiphon"
# Variables that would make a step check less, or another program. Steps do not inherit them.
SHORTCUTS = {"MAKEFLAGS", "MAKEOVERRIDES", "ANTIPHON", "PREVIOUS", "PROFILE", "RATE", "SITES", "UPDATE"}
# make exports the STEPS of release-check, but test-cluster selects its own steps with that name.
SHORTCUTS |= {"STEPS", "HOLD"}
# These select single scenarios and planted defects, or change the random cases.
SHORTCUTS |= {"SCENARIO", "DEFECT", "LIAR_FROM", "LIAR_SEEDS", "MUTATIONS", "MUTATION_SEED"}
# These would change the platform of the program.
SHORTCUTS |= {"SYSROOT", "ARCH"}
SHORTCUT_PREFIXES = ("TEST_FLAGS", "TEST_PROFILE", "CHAOS_", "SHOP_", "SOAK_", "FUZZ_", "PROPTEST_", "CARGO_PROFILE_")
# The exit codes of .ci/step.
OUTCOMES: dict[int, results.Outcome] = {0: "passed", 77: "skipped"}


def current_commit() -> str:
    """Returns the commit under test. Exits if the files differ from it."""
    changed = results.git("status", "--porcelain")
    if changed:
        sys.exit(f"release-check tests a commit, but these files are not in it:\n{changed}")
    return results.git("rev-parse", "--short=12", "HEAD")


async def run(step: Step) -> None:
    """Runs a step with its output in a log, and stores the result."""
    commit = current_commit()
    results.forget(step)
    begun = time.monotonic()
    outcome = OUTCOMES.get(await make(step), "failed")
    if current_commit() != commit:
        sys.exit(f"the commit changed while {step.name} ran: run release-check again")
    if step is PACKAGE_PROGRAM and outcome == "passed":
        shutil.copy(PROGRAM, SHIPPED)
    results.store(step, results.Result(outcome, round(time.monotonic() - begun), commit, results.inputs_of(step)))
    print(f"{step.name}: {outcome}", file=sys.stderr)


async def make(step: Step) -> int:
    command = ["timeout", "--verbose", "--kill-after=30s", step.limit, ".ci/step", "make", step.name]
    if PACKAGE_PROGRAM in step.builds:
        command.append(f"ANTIPHON={SHIPPED}")
    environment = {name: value for name, value in os.environ.items() if not is_shortcut(name)}
    path = results.FOLDER / f"{step.name}.log"
    print(f"{step.name}: running, with its output in {path}", file=sys.stderr)
    with path.open("w") as log:
        process = await asyncio.create_subprocess_exec(
            *command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
    try:
        return await process.wait()
    except asyncio.CancelledError:
        # `timeout` has its own process group, which Ctrl-C does not reach. It passes this signal on.
        process.terminate()
        await process.wait()
        raise


def is_shortcut(variable: str) -> bool:
    return variable in SHORTCUTS or variable.startswith(SHORTCUT_PREFIXES)
