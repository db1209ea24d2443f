"""The part `changes` of `make bench-missed`: the time of `puppet disable` on remote nodes, from start to exit.

Our commands and Choria's client run in turn. Choria's also runs over NATS gateways, which have the same delay."""

import asyncio
import itertools
import resource
import statistics
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from fleet import BROKERS, LINKS
from last_answer import PONG, SETTLING, Fabric, Nodes, Request, Setup, ask_with_choria, running, success
from lines.site import Failure, Programs
from reach import Ended, User

FLEETS = [200, 2_000, 50_000]
# The milliseconds each way.
DELAYS = [0, 40, 150]
# The index of the first port of the NATS servers that have no gateway of ours.
RIVAL = 50
# The largest fleet that answers a discovery within the default timeout.
SMALL = 2_000
# The seconds that our change may take beside two round trips, before it is compared with our query.
ALLOWANCE = 0.2
STATE = {"status": "stopped", "enabled": True, "applying": False, "idling": False, "daemon_present": False}
LAST_RUN = {"lastrun": 1798871558, "since_lastrun": 60}
STATUS = success("status", {**STATE, **LAST_RUN, "disable_message": "", "message": "stopped"})
DISABLED = success("disable", {"status": "Succesfully locked the Puppet agent: freeze", "enabled": False})
PLAYBOOK = """playbook: 1
name: freeze
nodes:
  fleet: {%s}
steps:
  - {name: disable, on: fleet, action: puppet.disable, inputs: {message: freeze}}
"""
DISABLE = "req puppet disable message=freeze --senders"


class Agents:
    """Answers for the Puppet agents of all nodes, and notes the nodes that have run an action."""

    def __init__(self) -> None:
        self.acted: list[str] = []

    def reply(self, request: Request) -> str:
        if request.agent != "puppet":
            return PONG
        self.acted.append(request.node)
        return DISABLED if '"disable"' in request.message else STATUS


def start_nats_gateways(fabric: Fabric) -> list[Nodes]:
    """Starts two more servers, which NATS gateways join, and returns nodes like the fabric's on the second."""
    for own, other in itertools.permutations((RIVAL, RIVAL + 1)):
        dialled = fabric.delay_link(f"nats-{own}", own)
        (fabric.folder / f"nats-{own}.conf").write_text(f"""listen: 127.0.0.1:{BROKERS + own}
tls {{ cert_file: choria.pem, key_file: key.pem }}
allow_non_tls: true
gateway {{
  name: nats-{own}
  listen: 127.0.0.1:{LINKS + own}
  advertise: 127.0.0.1:{dialled + own}
  tls {{ cert_file: choria.pem, key_file: key.pem, ca_file: ca.pem }}
  gateways: [{{ name: nats-{other}, url: "nats://127.0.0.1:{dialled + other}" }}]
}}
""")
        fabric.brokers.append(fabric.spawn(f"nats-{own}", fabric.programs.nats_server, "--config", f"nats-{own}.conf"))
    nodes = [Nodes(own.names, own.agents) for own in fabric.nodes]
    fabric.tasks += [asyncio.create_task(group.serve(BROKERS + RIVAL + 1)) for group in nodes]
    return nodes


@dataclass
class Column:
    """A command, and its times."""

    start: Callable[[], Awaitable[Ended]]
    # False if the command does not print the names of the nodes that have replied.
    prints_names: bool = True

    def __post_init__(self) -> None:
        self.seconds: list[float] = []
        self.runs = 0

    async def run(self, agents: Agents, nodes: int) -> None:
        """Runs the command. Its time counts only if each node has acted once, and has replied."""
        agents.acted.clear()
        ended = await self.start()
        self.runs += 1
        has_replies = not self.prints_names or ended.output.count(".example.net") >= nodes
        if ended.code == 0 and has_replies and len(agents.acted) == len(set(agents.acted)) == nodes:
            self.seconds.append(ended.seconds)
        else:
            print(f"{len(agents.acted)} nodes acted; exit code {ended.code}: {ended.output[-300:]}", file=sys.stderr)

    def median(self) -> float:
        return statistics.median(self.seconds or [float("inf")])

    def cell(self) -> str:
        counted = "" if len(self.seconds) == self.runs else f" ({len(self.seconds)} of {self.runs} runs)"
        return (f"{self.median():.2f}" if self.seconds else "-") + counted


def discovery_timeout(setup: Setup) -> int:
    return 2 if sum(setup.nodes) <= SMALL else 5


def columns_of(fabric: Fabric, user: User, choria: Path | None, is_listed: bool) -> list[Column]:
    """Returns the commands in the order of the table."""
    names = [name for nodes in fabric.nodes for name in nodes.names]
    (fabric.folder / "list").write_text("\n".join(names))
    (fabric.folder / "freeze.yaml").write_text(PLAYBOOK % ("list: list" if is_listed else ""))
    options = "--nodes list" if is_listed else f"--discovery-timeout {discovery_timeout(fabric.setup)}"
    jobs = (f"freeze-{is_listed}-{number}".lower() for number in itertools.count())
    columns = [
        Column(partial(user.start, f"req puppet status --senders {options}")),
        Column(partial(user.start, f"{DISABLE} {options}")),
        Column(lambda: user.start(f"{DISABLE} {options} --job {next(jobs)}")),
        Column(partial(user.start, "playbook run freeze.yaml"), prints_names=False),
    ]
    if choria:
        ports = (BROKERS, BROKERS + RIVAL)
        columns += [Column(partial(ask_with_choria, choria, fabric, port, f"{DISABLE} {options}")) for port in ports]
    return columns


def missed_goals(columns: list[Column], setup: Setup, is_listed: bool) -> list[str]:
    query, change, job, step, *of_choria = (column.median() for column in columns)
    allowance = 2 * setup.round_trip + ALLOWANCE
    goals = {
        "change against query": change - allowance <= 1.2 * query,
        "job against query": job - allowance <= 1.5 * query,
        "step against query": step - allowance <= 1.5 * query,
    }
    if of_choria:
        is_near = sum(setup.nodes) <= SMALL and setup.round_trip < 0.1
        limit = of_choria[-1] + setup.round_trip if is_listed else of_choria[-1] / (2 if is_near else 1)
        goals["change against Choria"] = change <= limit
    return [goal for goal, is_met in goals.items() if not is_met]


async def until_reached(column: Column) -> None:
    """Waits until a command succeeds, because the gateways of NATS have connected."""
    try:
        async with asyncio.timeout(SETTLING):
            while (await column.start()).code != 0:
                await asyncio.sleep(0.5)
    except TimeoutError:
        raise Failure("the gateways of NATS have not connected") from None


async def measure_rows(programs: Programs, choria: Path | None, setup: Setup, rounds: int) -> None:
    agents = Agents()
    async with running(programs, setup, 0) as (fabric, user):
        # A playbook has no option for it.
        with (fabric.folder / "bob.toml").open("a") as config:
            config.write(f'discovery.timeout = "{discovery_timeout(setup)}s"\n')
        for nodes in fabric.nodes + (start_nats_gateways(fabric) if choria else []):
            nodes.reply = agents.reply
        for is_listed in (False, True):
            columns = columns_of(fabric, user, choria, is_listed)
            if not is_listed:
                await until_reached(columns[-1])
            for _, column in itertools.product(range(rounds), columns):
                await column.run(agents, sum(setup.nodes))
            cells = " | ".join(column.cell() for column in columns) + ("" if choria else " | - | -")
            missed = ", ".join(missed_goals(columns, setup, is_listed))
            print(f"| {setup.title}, {'list' if is_listed else 'discovery'} | {cells} | {missed} |", flush=True)


async def measure_changes(programs: Programs, choria: Path | None, rounds: int, title: str) -> None:
    """Prints the rows whose titles contain this text."""
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print("| seconds | query | change | `--job` | step | Choria's client | over NATS gateways | missed goals |")
    print("|---|--:|--:|--:|--:|--:|--:|---|")
    for nodes, delay in itertools.product(FLEETS, DELAYS):
        name = f"{nodes:,} nodes, {delay} ms"
        if title in name:
            # A discovery ends early only if each node has its own connection, and a broker has few enough.
            shared = 1 if nodes <= SMALL else 500
            setup = Setup(name, (1, 1), (0, nodes), shared=shared, round_trip=delay / 500)
            await measure_rows(programs, choria, setup, rounds)
