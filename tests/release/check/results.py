"""The results of steps, which are kept so that a check can resume."""

import hashlib
import json
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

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


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def inputs_of(step: Step) -> str:
    """Returns a checksum of the committed files, without documents unless the step reads them."""
    entries = git("ls-tree", "-r", "HEAD").splitlines()
    read = [entry for entry in entries if step.reads_documents or not is_document(entry.partition("\t")[2])]
    return hashlib.sha256("\n".join(read).encode()).hexdigest()


def is_document(path: str) -> bool:
    # Tests in most steps compare output with the schemas, so these count as code.
    return path.endswith((".md", ".md.in")) or (path.startswith("docs/") and not path.startswith("docs/schemas/"))


def load(step: Step) -> Result | None:
    """Returns the result of a step, unless its inputs have changed since."""
    try:
        result = Result(**json.loads(file_of(step).read_text()))
    except (FileNotFoundError, ValueError, TypeError):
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
