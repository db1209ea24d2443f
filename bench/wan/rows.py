"""What a row of the benchmark consists of, and how its figures are written."""

import statistics
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from lines.site import Site

# The seconds after which a request counts as lost, counted from the last request of a run.
TIMEOUT = 40

# The figures of one run, in the order of the row's results. None means that there is nothing to measure.
Figures = list[float | None]


def count(number: float) -> str:
    return f"{number:,.0f}"


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


def megabytes(size: float) -> str:
    return f"{size / 1e6:,.1f} MB" if size < 1e8 else f"{size / 1e6:,.0f} MB"


@dataclass(frozen=True)
class Result:
    """One thing that a row measures."""

    label: str
    show: Callable[[float], str] = count
    # The function that makes one figure of those of several runs.
    summary: Callable[[list[float]], float] = statistics.median


@dataclass(frozen=True)
class Row:
    name: str
    script: Callable[[Site], Awaitable[Figures]]
    condition: str
    results: list[Result]
    regions: int = 2
    # True if the result depends on free processors, so that nothing else may run meanwhile.
    alone: bool = False
