"""The resources that gateways use while no client asks anything, and the lines that they log."""

import asyncio
import collections
import os
from dataclasses import dataclass
from pathlib import Path

from .layout import ALL
from .report import say
from .site import Site

SECONDS = 8
# The limits within these seconds.
MESSAGES_MAX, CPU_SECONDS_MAX, LINES_MAX = 6, 0.8, 16
# The limits on the growth since the first rest.
MORE_THREADS, MORE_FILES, MORE_MEBIBYTES = 8, 16, 40
LINES_PER_MINUTE_MAX = 300


@dataclass(frozen=True)
class Usage:
    cpu_seconds: float
    threads: int
    mebibytes: int
    files: int
    lines: int
    messages: int


class Rest:
    def __init__(self, site: Site) -> None:
        self.site, self.report = site, site.report
        self.first: dict[str, Usage] = {}

    async def usage(self, gateway: str) -> Usage:
        messages = (await self.site.document(gateway, "status")).get("messages", {}).get("created", 0)
        process = Path(f"/proc/{self.site.processes[gateway].pid}")
        fields = (process / "stat").read_text().rsplit(")", 1)[1].split()
        return Usage(
            cpu_seconds=(int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"),
            threads=int(fields[17]),
            mebibytes=int(fields[21]) * os.sysconf("SC_PAGE_SIZE") >> 20,
            files=len(list((process / "fd").iterdir())),
            lines=len(self.site.log(gateway)),
            messages=messages,
        )

    async def watch(self) -> None:
        earlier = {gateway: await self.usage(gateway) for gateway in ALL if self.site.is_alive(gateway)}
        await asyncio.sleep(SECONDS)
        shown = []
        for gateway, before in earlier.items():
            after = await self.usage(gateway)
            first = self.first.setdefault(gateway, after)
            cpu_seconds = after.cpu_seconds - before.cpu_seconds
            for kind, is_exceeded in (
                ("chatter", after.messages - before.messages > MESSAGES_MAX),
                ("spins", cpu_seconds > CPU_SECONDS_MAX),
                ("log", after.lines - before.lines > LINES_MAX),
            ):
                if is_exceeded:
                    self.report.fail(kind, f"{gateway} within {SECONDS} s at rest: {before}, then {after}")
            if (
                after.threads > first.threads + MORE_THREADS
                or after.files > first.files + MORE_FILES
                or after.mebibytes > first.mebibytes + MORE_MEBIBYTES
            ):
                self.report.fail("grows", f"{gateway}: {first}, then {after}")
            shown.append(f"{gateway} {cpu_seconds / SECONDS:.0%} {after.mebibytes} MiB")
        say(f"at rest: {', '.join(shown)}")


def read_logs(site: Site) -> None:
    for gateway in ALL:
        lines = site.log(gateway)
        if panic := next((line for line in lines if "panicked" in line), None):
            site.report.fail("panic", f"{gateway}: {panic}")
        for minute, count in collections.Counter(line[:16] for line in lines).most_common(1):
            site.report.note_maximum("log lines a minute at most", count)
            if count > LINES_PER_MINUTE_MAX:
                site.report.fail("log", f"{gateway} wrote {count} lines in {minute}")
