"""Measures what the client's question to gateways costs, and whether it raises false alarms. Prints Markdown tables.

lines  runs the real client on the slow lines of `make bench-wan`
count  searches for 2,000 nodes behind a narrow and a lossy line, and fails if a partial result ends with 0
time   compares the duration of commands with that of an earlier release, which also runs the gateways
flood  measures requests while a node floods the hub with questions

Needs root, ip and openssl. Run it with `make bench-reach`."""

import argparse
import asyncio
import collections
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from fleet import BROKERS, Layout, connect
from lines.choria import BROADCAST, CALLER, Client, answered
from lines.namespace import child_processes, end_with_parent, missing_requirement
from lines.relay import Line
from lines.site import Failure, Programs, Site, run
from lines.systems import BROKER, HOME, System
from sites import SITE, SPOKES, isolate, running

PARTS = ["lines", "count", "time", "flood"]
# The emulated nodes match every fact, and no class.
COMMANDS = ["ping", "find -F kernel=Linux", "find -C absent"]
NO_NODE_MATCHES = 3
COUNTED_NODES = 2000
COUNTED_LINES = {"256 kbit/s": Line(bandwidth=256e3), "250 ms, 1 % loss": Line(round_trip=0.25, loss=0.01)}
QUESTIONS_PER_SECOND = 20_000
FLOOD_SECONDS = 10


@dataclass(frozen=True)
class Ended:
    code: int
    output: str
    seconds: float


@dataclass(frozen=True)
class Measured(Ended):
    cpu_seconds: float
    # The peak memory.
    megabytes: float


class User:
    """A user of the real client, without access to an admin API."""

    def __init__(self, program: Path, folder: Path, port: int) -> None:
        self.program, self.folder = program, folder
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=bob.mcollective -keyout bob-key.pem -out bob.pem"
        subprocess.run(["openssl", *request.split()], cwd=folder, check=True, capture_output=True)
        (folder / "bob.toml").write_text(f"""collectives = ["mcollective"]
broker = {{ servers = ["nats://127.0.0.1:{port}"], insecure = true }}
security.v1 = {{ certificate = "bob.pem", key = "bob-key.pem", ca = "bob.pem" }}
""")

    def start(self, line: str) -> Awaitable[Ended]:
        """Starts a command at once, in the current network namespace."""
        began = time.monotonic()
        process = subprocess.Popen(
            [self.program, *line.split(), "--config", "bob.toml"],
            cwd=self.folder,
            env={"HOME": str(self.folder)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            preexec_fn=end_with_parent,
        )

        def wait() -> Ended:
            output, _ = process.communicate()
            return Ended(process.returncode, output, time.monotonic() - began)

        return asyncio.to_thread(wait)

    def measure(self, line: str) -> Measured:
        """Runs a command whose output goes to a file, and returns what it has cost."""
        output = self.folder / "output"
        words = [str(self.program), *line.split(), "--config", "bob.toml"]
        began = time.monotonic()
        with output.open("w") as file:
            environment = {"HOME": str(self.folder)}
            process = subprocess.Popen(
                words, cwd=self.folder, env=environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        seconds, cpu_seconds = time.monotonic() - began, usage.ru_utime + usage.ru_stime
        return Measured(process.returncode, output.read_text(), seconds, cpu_seconds, usage.ru_maxrss / 1000)


def judge(line: str, ended: Ended) -> str:
    """Returns what became of a command in a healthy fabric with a node in us."""
    if ended.code not in (0, NO_NODE_MATCHES):
        print(f"{line}: {ended}", file=sys.stderr)
        return "false alarms"
    return "good" if "absent" in line or ".us." in ended.output else "answers missed"


async def congested(site: Site, _: Client) -> None:
    site.set_line(Line(bandwidth=2e6, queue=2))
    await site.download(4)


async def satellite(site: Site, _: Client) -> None:
    site.set_line(Line(round_trip=2.5))


async def far_region(site: Site, _: Client) -> None:
    for region in ("eu", "us"):
        site.set_line(Line(round_trip=1.1), (region, "ap"))


async def large_answers(site: Site, client: Client) -> None:
    async def ask_again_and_again() -> None:
        while True:
            await answered([client.ask(BROADCAST, nodes=100, size=200_000)], 60)

    site.set_line(Line(bandwidth=10e6))
    site.keep(ask_again_and_again())


Slowing = Callable[[Site, Client], Awaitable[None]]
LINES: dict[Slowing, int] = {congested: 2, satellite: 2, far_region: 3, large_answers: 2}


async def on_line(slow_down: Slowing, seconds: float, site: Site) -> str:
    client = await site.start()
    for region in site.regions[1:]:
        await client.reaches(region, 60)
    user = User(site.programs.antiphon, site.folder, BROKER[1])
    await slow_down(site, client)
    end, times = time.monotonic() + seconds, []
    counts: collections.Counter[str] = collections.Counter()

    async def repeat(line: str) -> None:
        while time.monotonic() < end:
            with site.hosts[HOME].entered():
                command = user.start(line)
            ended = await command
            counts[judge(line, ended)] += 1
            times.append(ended.seconds)

    await asyncio.gather(*map(repeat, COMMANDS))
    cells = f"{len(times)} | {counts['false alarms']} | {counts['answers missed']}"
    return f"| {slow_down.__name__} | {cells} | {statistics.median(times):.1f} s | {max(times):.1f} s |"


def measure_lines(programs: Programs, seconds: float) -> None:
    print("| line | commands | false alarms | answers missed | median | slowest |\n|---|--:|--:|--:|--:|--:|")
    with child_processes(len(LINES)) as pool:
        scripts = ((partial(on_line, line, seconds), regions) for line, regions in LINES.items())
        for row in [pool.submit(run, script, System.ANTIPHON, programs, regions) for script, regions in scripts]:
            print(row.result(), flush=True)


async def search_many(line: Line, searches: int, site: Site) -> list[Ended]:
    for host in site.hosts.values():
        host.forbid_bbr()
    site.set_line(line)
    await site.start()
    user = User(site.programs.antiphon, site.folder, BROKER[1])
    results = []
    for _ in range(searches):
        with site.hosts[HOME].entered():
            command = user.start(f"find -F nodes={COUNTED_NODES}")
        results.append(await command)
    return results


def measure_count(programs: Programs, searches: int) -> None:
    print("| line | whole | exit code 2 | partial without it | median | slowest |\n|---|--:|--:|--:|--:|--:|")
    failed = []
    for name, line in COUNTED_LINES.items():
        with child_processes(1) as pool:
            results = pool.submit(run, partial(search_many, line, searches), System.ANTIPHON, programs).result()
        whole = sum(ended.code == 0 and ended.output.count(".us.") == COUNTED_NODES for ended in results)
        admitted = sum(ended.code == 2 for ended in results)
        hidden = searches - whole - admitted
        times = [ended.seconds for ended in results]
        cells = f"{whole} | {admitted} | {hidden} | {statistics.median(times):.1f} s | {max(times):.1f} s"
        print(f"| {name} | {cells} |", flush=True)
        if hidden or whole < searches * 0.9:
            failed.append(name)
    if failed:
        raise Failure(f"searches hid a partial result, or fewer than 90 % were whole: {'; '.join(failed)}")


async def durations(programs: Programs, sites: int, rounds: int) -> dict[str, float]:
    """Returns the median milliseconds of each command."""
    async with running(programs, Layout(sites + 1, SPOKES, SITE)) as (fleet, _):
        user = User(programs.antiphon, fleet.folder, BROKERS)
        medians = {}
        for line in COMMANDS:
            runs = [await user.start(line) for _ in range(rounds)]
            if alarm := next((ended for ended in runs if ended.code not in (0, NO_NODE_MATCHES)), None):
                raise Failure(f"{line}: {alarm}")
            medians[line] = statistics.median(ended.seconds for ended in runs) * 1e3
        return medians


async def measure_time(programs: Programs, arguments: argparse.Namespace) -> None:
    print("| sites | command | earlier release, ms | this one, ms |\n|--:|---|--:|--:|")
    for sites in arguments.sites:
        before = await durations(replace(programs, antiphon=arguments.previous.resolve()), sites, arguments.rounds)
        after = await durations(programs, sites, arguments.rounds)
        for line in COMMANDS:
            print(f"| {sites} | `{line}` | {before[line]:.0f} | {after[line]:.0f} |", flush=True)


async def flood(request: str) -> None:
    """Asks about a request until it is cancelled."""
    intent = {"caller": CALLER, "agent": "discovery", "action": None}
    question = json.dumps({"sequence": 0, "request": request, "collective": "mcollective", "intent": intent})
    message = (
        f"PUB antiphon.broadcast.service.reach antiphon.reply.{'0' * 32}.{request} {len(question)}\r\n{question}\r\n"
    )
    _, writer = await connect(BROKERS)
    writer.write(b'CONNECT {"verbose":false}\r\n')
    began, sent = time.monotonic(), 0
    try:
        while True:
            due = int((time.monotonic() - began) * QUESTIONS_PER_SECOND)
            writer.write(message.encode() * (due - sent))
            sent = due
            await writer.drain()
            await asyncio.sleep(0.002)
    finally:
        writer.close()


async def measure_flood(programs: Programs, sites: int) -> None:
    print(f"| {sites} sites; questions about | requests | lost | median, ms | 99 %, ms | exit code of `ping` |")
    print("|---|--:|--:|--:|--:|--:|")
    async with running(programs, Layout(sites + 1, SPOKES, SITE)) as (fleet, client):
        user = User(programs.antiphon, fleet.folder, BROKERS)
        known = next(reversed(client.requests)).rpartition(".")[2]
        for name, request in {"nothing": "", "an invented request": "f" * 32, "a real request": known}.items():
            flooding = asyncio.create_task(flood(request) if request else asyncio.sleep(0))
            pings = await client.ping("s1", FLOOD_SECONDS * 50, every=0.02)
            times = sorted(ping.took * 1e3 for ping in await answered(pings, 10))
            ended = await user.start("ping")
            flooding.cancel()
            cells = f"{len(pings) - len(times)} | {statistics.median(times):.1f} | {times[len(times) * 99 // 100]:.1f}"
            print(f"| {name} | {len(pings)} | {cells} | {ended.code} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--previous", type=Path, required=True, help="the program of an earlier release")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help=", ".join(PARTS))
    parser.add_argument("--sites", nargs="+", type=int, default=[1, 100], help="the sites of time and flood")
    parser.add_argument("--rounds", type=int, default=5, help="the runs of each command in time")
    parser.add_argument("--searches", type=int, default=30, help="the searches on each line of count")
    parser.add_argument("--seconds", type=float, default=120, help="the duration of lines")
    arguments = parser.parse_args()
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    for program in (programs.antiphon, programs.nats_server, arguments.previous):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is not a program")
    if reason := missing_requirement():
        sys.exit(f"cannot build the networks: {reason}")
    try:
        if "lines" in arguments.only:
            measure_lines(programs, arguments.seconds)
        if "count" in arguments.only:
            measure_count(programs, arguments.searches)
        isolate()
        if "time" in arguments.only:
            asyncio.run(measure_time(programs, arguments))
        for sites in arguments.sites if "flood" in arguments.only else []:
            asyncio.run(measure_flood(programs, sites))
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
