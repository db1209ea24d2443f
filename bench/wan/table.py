"""The runs that were measured, and the Markdown table of their medians."""

import dataclasses
import json
from dataclasses import dataclass
from pathlib import Path

from .rows import Result, Row

# The most results that share a line of the table. Rows with more have a line for each.
RESULTS_IN_A_LINE = 3


@dataclass(frozen=True)
class Run:
    row: str
    column: str
    # The figures, by the labels of the row's results. Empty if the run failed.
    figures: dict[str, float | None]
    # The reason why the system did not work on this line, which is a result too.
    failure: str | None = None

    def describe(self, row: Row) -> str:
        figures = "; ".join(f"{result.label}: {summary(result, [self])}" for result in row.results)
        return f"{self.row}, {self.column}: {self.failure or figures}"

    def append_to(self, record: Path) -> None:
        with record.open("a") as file:
            print(json.dumps(dataclasses.asdict(self)), file=file)


def read(record: Path) -> list[Run]:
    """Returns the runs in a file with one JSON object on each line."""
    return [Run(**json.loads(line)) for line in record.read_text().splitlines()] if record.exists() else []


def summary(result: Result, runs: list[Run]) -> str:
    figures = [figure for run in runs if (figure := run.figures.get(result.label)) is not None]
    return result.show(result.summary(figures)) if figures else "\N{EN DASH}"


def cell(results: list[Result], runs: list[Run]) -> str:
    failures = [run.failure for run in runs if run.failure]
    if failures and len(failures) == len(runs):
        return failures[0]
    text = "; ".join(summary(result, runs) for result in results)
    return f"{text} ({len(failures)} of {len(runs)} runs: {failures[0]})" if failures else text


def markdown(rows: list[Row], runs: list[Run]) -> str:
    columns = list(dict.fromkeys(run.column for run in runs))
    lines = [f"| condition | result | {' | '.join(columns)} |", "|---|---|" + "--:|" * len(columns)]
    for row in rows:
        by_column = [[run for run in runs if run.row == row.name and run.column == column] for column in columns]
        groups = [row.results] if len(row.results) <= RESULTS_IN_A_LINE else [[result] for result in row.results]
        for number, results in enumerate(groups):
            condition = "" if number else row.condition
            label = "; ".join(result.label for result in results)
            lines.append(f"| {condition} | {label} | {' | '.join(cell(results, own) for own in by_column)} |")
    return "\n".join(lines)
