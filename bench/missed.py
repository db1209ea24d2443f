"""Measures what it costs to name the nodes that a search has missed. Prints Markdown tables.

names    searches a large region while a hundredth of its nodes answers, is silent, or is not connected
sites    counts the bytes that a search costs the broker of a hub
end      compares the time of a command with that of the previous release, and of Choria's client
changes  compares the time of a change on remote nodes with that of a query, and of Choria's client
logs     compares the time and memory of `last_run_summary --group` with those of the previous release

Needs root, ip and openssl. Run it with `make bench-missed`."""

import argparse
import asyncio
import base64
import json
import statistics
import sys
import urllib.request
from pathlib import Path
from typing import Any

from changes import measure_changes
from fleet import BROKERS, MONITORS, Layout, connect
from last_answer import measure_end
from lines.choria import BROADCAST, Call, Nats, echoed, transport_end, transport_start
from lines.namespace import missing_requirement
from lines.site import Failure, Programs
from logs import measure_logs
from reach import Ended, User
from sites import SITE, SPOKES, isolate, running

PARTS = ["names", "sites", "end", "changes", "logs"]
# The number of connections among which the nodes are divided. Those of one become absent.
GROUPS = 100
# The searches after a change within which the region's list must have followed it.
SETTLING_SEARCHES = 30


def hub_monitor(page: str) -> Any:
    with urllib.request.urlopen(f"http://127.0.0.1:{MONITORS}/{page}") as response:
        return json.load(response)


class Group:
    """Nodes of the site that share a connection, and answer every discovery."""

    def __init__(self, names: list[str]) -> None:
        self.names = names
        self.is_silent = False

    async def serve(self) -> None:
        nats = Nats(await connect(BROKERS + 1), BROADCAST, *(f"mcollective.node.{name}" for name in self.names))
        try:
            async for _, payload in nats.messages():
                if not self.is_silent:
                    self.answer(nats, json.loads(payload))
        finally:
            nats.writer.close()

    def answer(self, nats: Nats, outer: dict[str, Any]) -> None:
        request = json.loads(json.loads(base64.b64decode(outer["data"]))["message"])
        call = Call("discovery", {}, identifier=request["envelope"]["requestid"])
        # A discovery reads only the headers, so one body saves this program most of its time.
        start = transport_start(call.secure_reply(self.names[0], "pong"))
        for name in self.names:
            end = transport_end({"mc_sender": name, **echoed(outer["headers"])})
            nats.publish(outer["headers"]["reply-to"], start + end)


def shows(ended: Ended, absent: int, state: str) -> bool:
    """Returns true if a search has named exactly the absent nodes, in this state."""
    if not absent:
        return ended.code == 0
    line = next((line for line in ended.output.splitlines() if line.startswith("Missed in s1")), "")
    named = line.count(".example.net")
    return ended.code == 1 and f"({state})" in line and f"and {absent - named} more" in line


async def print_row(user: User, arguments: argparse.Namespace, absent: int, state: str) -> None:
    seconds: list[float] = []
    received: list[int] = []
    for _ in range(SETTLING_SEARCHES + arguments.rounds):
        ended = await user.start(f"find --strict --discovery-timeout {arguments.timeout}")
        if shows(ended, absent, state):
            seconds.append(ended.seconds)
            received.append(hub_monitor("connz?state=closed&sort=stop&limit=1")["connections"][0]["out_bytes"])
        elif seconds:
            break
        if len(seconds) == arguments.rounds:
            cells = f"{statistics.median(received) / 1e6:.2f} | {statistics.median(seconds):.2f}"
            print(f"| {absent} {state} | {cells} |", flush=True)
            return
    raise Failure(f"expected {absent} nodes that are {state}; exit code {ended.code}: {ended.output[-600:]}")


async def measure_names(programs: Programs, arguments: argparse.Namespace) -> None:
    print(f"| of {arguments.nodes} nodes | MB for the client | seconds |\n|---|--:|--:|")
    names = [f"web{number}.s1.example.net" for number in range(arguments.nodes)]
    groups = [Group(names[first::GROUPS]) for first in range(GROUPS)]
    async with running(programs, Layout(2, SPOKES, SITE)) as (fleet, _):
        fleet.tasks.extend(asyncio.create_task(group.serve()) for group in groups)
        user = User(programs.antiphon, fleet.folder, BROKERS)
        # This row is first, because it shows when the list has all nodes.
        groups[-1].is_silent = True
        await print_row(user, arguments, len(groups[-1].names), "silent")
        groups[-1].is_silent = False
        await print_row(user, arguments, 0, "absent")
        fleet.tasks.pop().cancel()
        await print_row(user, arguments, len(groups[-1].names), "not connected")


def broker_bytes() -> int:
    counters = hub_monitor("varz")
    return int(counters["in_bytes"] + counters["out_bytes"])


async def measure_sites(programs: Programs, arguments: argparse.Namespace) -> None:
    print("| sites | kB into and out of the hub's broker, for one `ping` |\n|--:|--:|")
    async with running(programs, Layout(arguments.sites + 1, SPOKES, SITE)) as (fleet, _):
        user = User(programs.antiphon, fleet.folder, BROKERS)
        costs = []
        for _round in range(arguments.rounds):
            before = broker_bytes()
            if (ended := await user.start("ping")).code != 0:
                raise Failure(f"ping: {ended}")
            costs.append(broker_bytes() - before)
        print(f"| {arguments.sites} | {statistics.median(costs) / 1e3:.0f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--previous", type=Path, help="the program of the previous release, for end and logs")
    parser.add_argument("--choria", type=Path, help="the program from tests/choria, for end and changes")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help=", ".join(PARTS))
    parser.add_argument("--row", default="", metavar="TEXT", help="only the rows of end and changes with this text")
    parser.add_argument("--nodes", type=int, default=50_000, help="the nodes of names")
    parser.add_argument("--timeout", type=int, default=5, help="the seconds in which they must have answered")
    parser.add_argument("--sites", type=int, default=50, help="the sites of the hub")
    parser.add_argument("--rounds", type=int, default=5, help="the searches for each median")
    arguments = parser.parse_args()
    if {"end", "logs"} & {*arguments.only} and not arguments.previous:
        parser.error("the parts end and logs need --previous")
    choria = arguments.choria and arguments.choria.resolve()
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    if reason := missing_requirement():
        sys.exit(f"cannot build the networks: {reason}")
    try:
        isolate()
        if "names" in arguments.only:
            asyncio.run(measure_names(programs, arguments))
        if "sites" in arguments.only:
            asyncio.run(measure_sites(programs, arguments))
        if "end" in arguments.only:
            asyncio.run(measure_end(programs, arguments.previous.resolve(), choria, arguments.rounds, arguments.row))
        if "changes" in arguments.only:
            asyncio.run(measure_changes(programs, choria, arguments.rounds, arguments.row))
        if "logs" in arguments.only:
            asyncio.run(measure_logs(programs, arguments.previous.resolve(), arguments.rounds))
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
