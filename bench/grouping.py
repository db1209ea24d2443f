"""Measures what `--group` costs the client beside printing each reply, and shows its table at a terminal.

Three regions have real brokers and gateways, and nodes that are emulated."""

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from last_answer import Fabric, Request, Setup, running, success
from lines.choria import compact
from lines.namespace import missing_requirement
from lines.site import Failure, Programs
from reach import Measured, User
from sites import isolate

OPENSSL = "req package status package=openssl"
PUPPET = "req puppet status"
# The width and height of the terminal.
COLUMNS, LINES = 80, 24


def usual_reply(request: Request) -> str:
    """Returns the reply of a fleet in which one region is behind, one node fails, and Puppet has two locks."""
    host, region = request.node.split(".")[:2]
    number = int(host.removeprefix("web"))
    if (region, number) == ("s1", 9):
        return compact({"action": "status", "statuscode": 1, "statusmsg": "rpmdb open failed", "data": {}})
    if request.agent == "package":
        version = "3.0.7-27.el9" if number % 5 == 0 else "3.0.15-1~deb12u1"
        if region == "s2" and number % 5 > 1:
            version = "3.0.11-1~deb12u2"
        return success("status", package("3.0.9-1" if (region, number) == ("hub", 7) else version))
    lock = ""
    if region == "s1" and 20 <= number < 40:
        lock = "INC-4711 database migration"
    elif (region, number) == ("hub", 3):
        lock = "Disabled via MCollective by choria=alice.mcollective at 2027-01-02 06:33"
    state = {"status": "disabled" if lock else "stopped", "enabled": not lock, "disable_message": lock}
    times = {"lastrun": 1798871558 - number, "since_lastrun": number, "message": f"last run {number} seconds ago"}
    return success("status", {**state, **times, "applying": False, "idling": False, "daemon_present": False})


def own_reply(request: Request) -> str:
    """Returns a reply that no other node has."""
    return success("status", package(f"1.0-{request.node.removesuffix('.example.net')}"))


def package(version: str) -> dict[str, object]:
    unset = dict.fromkeys(["arch", "epoch", "output", "release", "version"])
    return {"ensure": version, "name": "openssl", "provider": "apt", "status": "installed", **unset}


def setup(nodes: int) -> Setup:
    by_region = (nodes - nodes // 3 * 2, nodes // 3, nodes // 3)
    return Setup(f"{nodes} nodes", nodes=by_region, shared=min(500, nodes // 30), agents=("package", "puppet"))


def set_replies(fabric: Fabric, reply: Callable[[Request], str]) -> None:
    for nodes in fabric.nodes:
        nodes.reply = reply


def cost_of(user: User, line: str, nodes: int) -> Measured:
    cost = user.measure(f"{line} --discovery-timeout 4 --timeout 120")
    if f"processing {nodes} / {nodes} hosts" not in cost.output:
        raise Failure(f"{line}: not all nodes have replied: {cost.output[-600:]}")
    return cost


async def measure(programs: Programs, sizes: list[int], rounds: int) -> None:
    print("| replies | nodes | CPU seconds, each reply | `--group` | ratio | MB, each reply | `--group` | ratio |")
    print("|---|--:|--:|--:|--:|--:|--:|--:|")
    for nodes in sizes:
        async with running(programs, setup(nodes), 0) as (fabric, user):
            for title, reply in (("four versions", usual_reply), ("all different", own_reply)):
                set_replies(fabric, reply)
                costs: dict[str, list[Measured]] = {OPENSSL: [], f"{OPENSSL} --group": []}
                for _ in range(rounds):
                    for line, runs in costs.items():
                        runs.append(await asyncio.to_thread(cost_of, user, line, nodes))
                each, grouped = (statistics.median(cost.cpu_seconds for cost in runs) for runs in costs.values())
                seconds = f"{each:.2f} | {grouped:.2f} | {grouped / each:.2f}"
                each, grouped = (statistics.median(cost.megabytes for cost in runs) for runs in costs.values())
                print(f"| {title} | {nodes:,} | {seconds} | {each:.0f} | {grouped:.0f} | {grouped / each:.2f} |")


def screen_of(user: User, line: str) -> list[str]:
    """Runs a command at a terminal, and returns the lines that it has printed."""
    command = f"stty cols {COLUMNS} rows {LINES}; {user.program} {line} --np --config bob.toml"
    environment = {"HOME": str(user.folder), "NO_COLOR": "1", "PATH": os.defpath}
    script = ["script", "--quiet", "--command", command, "/dev/null"]
    done = subprocess.run(script, cwd=user.folder, env=environment, input="", capture_output=True, text=True)
    return done.stdout.splitlines()


async def show_screens(programs: Programs) -> None:
    for nodes in (300, 5000):
        async with running(programs, setup(nodes), 0) as (fabric, user):
            set_replies(fabric, usual_reply)
            for question in (OPENSSL, PUPPET):
                lines = await asyncio.to_thread(screen_of, user, f"{question} --group")
                print(f"$ antiphon {question} --group", *lines, "", sep="\n")
                # The command, the progress bar and the next prompt take a line each.
                if len(lines) + 3 > LINES or max(map(len, lines)) > COLUMNS:
                    raise Failure(f"the replies of {nodes} nodes do not fit the terminal")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--antiphon", type=Path, required=True, help="the program to measure")
    parser.add_argument("--nats-server", type=Path, required=True, help="the broker's program")
    parser.add_argument("--only", nargs="+", choices=["screens", "cost"], default=["screens", "cost"])
    parser.add_argument("--nodes", type=int, nargs="+", default=[12_500, 50_000], help="the fleets for the cost")
    parser.add_argument("--rounds", type=int, default=5, help="the commands for each median")
    arguments = parser.parse_args()
    programs = Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve())
    if reason := missing_requirement():
        sys.exit(f"cannot build the networks: {reason}")
    try:
        isolate()
        if "screens" in arguments.only:
            asyncio.run(show_screens(programs))
        if "cost" in arguments.only:
            asyncio.run(measure(programs, arguments.nodes, arguments.rounds))
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
