"""Compares Antiphon, NATS gateways and a leaf node on bad lines, and prints a Markdown table.

Each run has its own network namespaces, with one broker and one gateway in each region. The round trip is 80 ms unless
a row states another. Needs root, ip and openssl. Run it with `make bench-wan`."""

import argparse
import os
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path

from lines.namespace import child_processes, missing_requirement
from lines.site import Failure, Programs, Site, run
from lines.systems import MAX_PENDING, System

from . import faults, inventory, table
from .rows import Figures, Row
from .table import Run

SYSTEMS = {system.name.lower(): system for system in System}


@dataclass(frozen=True)
class Column:
    """A system to measure, with its programs and the `max_pending` of its brokers in megabytes."""

    name: str
    system: System
    programs: Programs
    max_pending: int


def measure_once(row: Row, column: Column) -> Figures:
    async def script(site: Site) -> Figures:
        site.max_pending = column.max_pending
        return await row.script(site)

    return run(script, column.system, column.programs, row.regions)


def outcome(row: Row, column: Column, future: Future[Figures]) -> Run:
    try:
        figures = future.result()
    except Failure as failure:
        return Run(row.name, column.name, {}, str(failure))
    labels = [result.label for result in row.results]
    return Run(row.name, column.name, dict(zip(labels, figures, strict=True)))


def measure(rows: list[Row], columns: list[Column]) -> Iterator[Run]:
    """Measures each row once in each column: side by side where that does no harm, and otherwise in turn."""
    together = [(row, column) for row in rows for column in columns if not row.alone]
    in_turn = [[(row, column)] for row in rows for column in columns if row.alone]
    for group in filter(None, [together, *in_turn]):
        with child_processes(len(group)) as pool:
            futures = [pool.submit(measure_once, row, column) for row, column in group]
        for (row, column), future in zip(group, futures, strict=True):
            measured = outcome(row, column, future)
            print(measured.describe(row), file=sys.stderr)
            yield measured


def parse_arguments() -> argparse.Namespace:
    names = [row.name for row in faults.ROWS] + [job.name for job in inventory.INVENTORIES]
    parser = argparse.ArgumentParser(prog="bench-wan", description=__doc__)
    add = parser.add_argument
    add("--antiphon", type=Path, required=True, help="the program to measure")
    add("--nats-server", type=Path, required=True, help="the broker's program")
    add("--previous", type=Path, nargs="+", default=[], metavar="PATH", help="more programs to measure, in turn")
    add("--systems", nargs="+", choices=SYSTEMS, default=["antiphon", "gateways", "leaf"], help="flat is one broker")
    add("--only", nargs="+", choices=names, default=names, metavar="ROW", help=", ".join(names))
    add("--runs", type=int, default=1, help="the number of runs for each cell, which shows their median")
    add("--max-pending", type=int, default=MAX_PENDING, metavar="MB", help="what brokers hold for one client")
    add("--record", type=Path, metavar="FILE", help="adds each run to this file; the table includes its earlier runs")
    arguments = parser.parse_args()
    for program in (arguments.antiphon, arguments.nats_server, *arguments.previous):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is not a program")
    return arguments


def chosen_columns(arguments: argparse.Namespace) -> list[Column]:
    def column(name: str, system: System, antiphon: Path) -> Column:
        programs = Programs(antiphon.resolve(), arguments.nats_server.resolve())
        return Column(name, system, programs, arguments.max_pending)

    systems = [system for name, system in SYSTEMS.items() if name in arguments.systems]
    columns = [column(system.value, system, arguments.antiphon) for system in systems]
    previous = [column(str(program), System.ANTIPHON, program) for program in arguments.previous]
    return sorted(columns + previous, key=lambda column: column.system is not System.ANTIPHON)


def main() -> None:
    arguments = parse_arguments()
    if reason := missing_requirement():
        sys.exit(f"cannot build the lines: {reason}")
    columns = chosen_columns(arguments)
    runs = table.read(arguments.record) if arguments.record else []
    with tempfile.TemporaryDirectory(prefix="antiphon-answers-") as folder:
        jobs = [job for job in inventory.INVENTORIES if job.name in arguments.only]
        rows = [row for row in faults.ROWS if row.name in arguments.only] + [job.row(Path(folder)) for job in jobs]
        for job in jobs if arguments.runs else []:
            print(f"preparing the answers of {job.name}", file=sys.stderr)
            job.prepare(Path(folder))
        for number in range(arguments.runs):
            print(f"run {number + 1} of {arguments.runs}", file=sys.stderr)
            for measured in measure(rows, columns):
                runs.append(measured)
                if arguments.record:
                    measured.append_to(arguments.record)
    print(table.markdown(rows, runs))


if __name__ == "__main__":
    main()
