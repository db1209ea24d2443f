"""What the processes of a site have used, and what its gateways report about missing answers."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lines.site import Failure, Site


def peak_memory(site: Site, name: str) -> int | None:
    """Returns the most bytes that a process such as "eu-gateway" has had in memory, if the site has that process."""
    if name not in site.processes:
        return None
    if site.processes[name].poll() is not None:
        raise Failure(f"{name} exited unexpectedly")
    status = Path(f"/proc/{site.processes[name].pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) * 1024


def cpu_time(site: Site, kind: str) -> float | None:
    """Returns the CPU time in seconds of all processes of a kind, "broker" or "gateway", if the site has any."""
    ticks = []
    for name, process in site.processes.items():
        if name.endswith(kind):
            fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
            ticks.append(int(fields[11]) + int(fields[12]))
    return sum(ticks) / os.sysconf("SC_CLK_TCK") if ticks else None


def ask_gateways(site: Site, noun: str, *more: str) -> list[Any]:
    """Returns what a command such as `antiphon drops` prints as JSON, for each gateway."""
    documents = []
    for region in site.regions:
        admin = f"unix:{site.folder}/{region}.sock"
        command = [str(site.programs.antiphon), noun, *more, "-o", "json", "--admin", admin]
        # The exit code is not 0 if the command reports a loss.
        printed = subprocess.run(command, capture_output=True, text=True)
        if not printed.stdout:
            raise Failure(f"antiphon {noun} failed in {region}: {printed.stderr.strip()}")
        documents.append(json.loads(printed.stdout))
    return documents


def drops(site: Site) -> int:
    """Returns the number of messages that the gateways have dropped since their start."""
    return sum(drop["here"] for document in ask_gateways(site, "drops") for drop in document["drops"])


@dataclass(frozen=True)
class Record:
    """What the gateways' records of a request report, besides drops."""

    # The answers that are counted as in doubt, or as still on their way.
    unsettled: int
    # True if a record states that answers may be missing.
    marked: bool


def record(site: Site, identifier: str) -> Record:
    documents = ask_gateways(site, "requests", "--limit", "1000")
    records = [entry for document in documents for entry in document["requests"] if entry["request"] == identifier]
    unsettled = sum(account["in_doubt"] + account["pending"] for entry in records for account in entry["answered"])
    return Record(unsettled, any(entry.get("answers_in_doubt") for entry in records))
