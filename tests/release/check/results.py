"""The results of steps, which are kept so that a check can resume."""

import fcntl
import hashlib
import json
import os
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from .inputs import area_of
from .steps import Step

FOLDER = Path("target/release-check")

Outcome = Literal["passed", "failed", "skipped"]


@dataclass(frozen=True)
class Result:
    """One run of a step."""

    outcome: Outcome
    seconds: int
    commit: str
    # The checksum of the files that the step depends on.
    inputs: str


def lock() -> None:
    """Creates the folder of results, and locks it until this process ends. Exits if another check has locked it."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(FOLDER, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit("another check is running in this checkout: wait for it, or stop it")


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def inputs_of(step: Step) -> str:
    """Returns a checksum of the committed files that a step depends on."""
    entries = git("ls-tree", "-r", "-z", "HEAD").split("\0")
    read = [entry for entry in entries if (area := area_of(entry.partition("\t")[2])) is None or area in step.inputs]
    return hashlib.sha256("\0".join(read).encode()).hexdigest()


def load(step: Step) -> Result | None:
    """Returns the result of a step, unless its inputs have changed since."""
    try:
        result = Result(**json.loads(file_of(step).read_text()))
    except FileNotFoundError, ValueError, TypeError:
        return None
    return result if result.inputs == inputs_of(step) else None


def has_passed(step: Step) -> bool:
    result = load(step)
    return result is not None and result.outcome == "passed"


def store(step: Step, result: Result) -> None:
    file_of(step).write_text(json.dumps(asdict(result)))


def forget(step: Step) -> None:
    file_of(step).unlink(missing_ok=True)


def file_of(step: Step) -> Path:
    return FOLDER / f"{step.name}.json"
