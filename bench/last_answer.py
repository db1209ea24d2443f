"""The part `end` of `make bench-missed`: the time of a command from its start to its exit.

Each program has a fabric of its own, and their commands run in turn."""

import asyncio
import base64
import contextlib
import functools
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from fleet import BROKERS, HUB, LINKS, MONITORS, Fleet, Layout, connect
from lines.choria import BROADCAST, Call, Nats, compact, echoed, transport_end, transport_start
from lines.site import Failure, Programs
from reach import Ended, User
from sites import SITE, SPOKES

# The first port of the routes between servers, and of the relays that delay links.
ROUTES, RELAYS = 22_000, 26_000
# The difference between the ports of two fabrics.
PORTS_PER_FABRIC = 100
# The seconds in which a fabric must have started, and its lists must have followed a change.
SETTLING = 180
# The seconds for which a search still waits for a site that has left.
HOLD = 5
DELAY = Path(__file__).resolve().with_name("delay.py")
CHORIA_USER = "bob.mcollective"


def success(action: str, data: Mapping[str, object]) -> str:
    return compact({"action": action, "statuscode": 0, "statusmsg": "OK", "data": data})


PONG = success("ping", {"pong": 0})


@dataclass(frozen=True)
class Setup:
    """A row of the table. The client is in the first region."""

    title: str
    # The number of servers in each region. Each has a gateway, which has only the monitor of that server.
    servers: tuple[int, ...] = (1, 1, 1)
    # The number of nodes in each region.
    nodes: tuple[int, ...] = (10, 10, 10)
    # The number of nodes that share a connection.
    shared: int = 1
    agents: tuple[str, ...] = ("rpcutil", "puppet")
    round_trip: float = 0
    options: str = ""
    # The fate of the last node: "off", "silent", or none.
    fault: str = ""
    # The number of the last regions that are away. If there are any, the first is a hub, and the others its sites.
    away: int = 0


SETUPS = [
    Setup("three regions of 10 nodes, one node off", fault="off"),
    Setup("two regions of 200 nodes, 80 ms apart; one has three servers", (1, 3), (200, 200), round_trip=0.08),
    Setup("a hub and 20 sites of 2 nodes, 5 sites away", (1,) * 21, (2,) * 21, away=5),
    Setup("three regions, a filter", options="-F kernel=Linux"),
    Setup("three regions, one node silent", fault="silent"),
    Setup("50,000 nodes on one server", (1, 1), (0, 50_000), shared=500, options="--discovery-timeout 5 --timeout 60"),
]


@dataclass(frozen=True)
class Request:
    node: str
    agent: str
    # The action and its inputs, as JSON.
    message: str


@functools.lru_cache(maxsize=1024)
def read_request(data: str) -> tuple[Call, str]:
    """Returns the call and the message of a request. Many nodes get the same one."""
    request = json.loads(json.loads(base64.b64decode(data))["message"])
    return Call(request["envelope"]["agent"], {}, identifier=request["envelope"]["requestid"]), request["message"]


class Nodes:
    """Nodes that share a connection. They match every filter, and answer every action like a ping."""

    def __init__(self, names: list[str], agents: tuple[str, ...]) -> None:
        self.names, self.agents = names, agents
        self.is_silent = False
        # Returns a node's own reply to a request, instead of the one to a ping.
        self.reply: Callable[[Request], str] | None = None
        # The seconds that an action takes.
        self.delay = 0.0

    async def serve(self, port: int) -> None:
        agents = [f"mcollective.broadcast.agent.{agent}" for agent in self.agents]
        subjects = [subject for name in self.names for subject in (f"mcollective.node.{name}", *agents)]
        nats = Nats(await connect(port), BROADCAST, *subjects)
        try:
            async for subject, payload in nats.messages():
                if self.is_silent:
                    continue
                if self.delay and subject != BROADCAST:
                    asyncio.get_running_loop().call_later(self.delay, self.answer, nats, subject, json.loads(payload))
                else:
                    self.answer(nats, subject, json.loads(payload))
        finally:
            nats.writer.close()

    def answer(self, nats: Nats, subject: str, outer: dict[str, dict[str, object]]) -> None:
        call, message = read_request(str(outer["data"]))
        names = self.names if subject == BROADCAST else [subject.removeprefix("mcollective.node.")]
        # A discovery reads only the headers, so one body is enough.
        body = "pong" if subject == BROADCAST else PONG
        if self.reply and subject != BROADCAST:
            body = self.reply(Request(names[0], call.agent, message))
        start = transport_start(call.secure_reply(names[0], body))
        for name in names:
            end = transport_end({"mc_sender": name, **echoed(outer["headers"])})
            nats.publish(str(outer["headers"]["reply-to"]), start + end)


class Fabric(Fleet):
    """The processes of one setup. `first` is added to all ports."""

    def __init__(self, programs: Programs, folder: Path, setup: Setup, first: int) -> None:
        super().__init__(programs, folder, Layout(len(setup.servers)))
        self.setup, self.first = setup, first
        self.nodes: list[Nodes] = []
        self.relays: list[subprocess.Popen[bytes]] = []

    def start_all(self) -> None:
        self.openssl("req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=CA -keyout ca-key.pem -out ca.pem")
        self.openssl("genrsa -out key.pem 2048")
        # Choria's client insists on TLS. One certificate serves it and the brokers.
        self.openssl(
            f"req -x509 -key key.pem -CA ca.pem -CAkey ca-key.pem -subj /CN={CHORIA_USER} -out choria.pem"
            " -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=IP:127.0.0.1"
        )
        index = self.first
        places: list[int] = []
        for region, servers, nodes in zip(self.regions, self.setup.servers, self.setup.nodes, strict=True):
            cluster = range(index, index + servers)
            index += servers
            for machine in cluster:
                self.start_machine(region, machine, cluster)
            names = [f"web{number}.{region}.example.net" for number in range(nodes)]
            for start in range(0, nodes, self.setup.shared):
                self.nodes.append(Nodes(names[start : start + self.setup.shared], self.setup.agents))
                places.append(BROKERS + cluster[len(places) % servers])
        self.tasks += [asyncio.create_task(nodes.serve(port)) for nodes, port in zip(self.nodes, places, strict=True)]

    def start_machine(self, region: str, index: int, cluster: range) -> None:
        name = f"{region}-{index}"
        routes = ", ".join(f"nats://127.0.0.1:{ROUTES + other}" for other in cluster)
        joined = f"cluster {{ name: {region}, listen: 127.0.0.1:{ROUTES + index}, routes: [{routes}] }}"
        (self.folder / f"{name}.conf").write_text(f"""server_name: {name}
listen: 127.0.0.1:{BROKERS + index}
http: 127.0.0.1:{MONITORS + index}
tls {{ cert_file: choria.pem, key_file: key.pem }}
allow_non_tls: true
{joined if len(cluster) > 1 else ""}
""")
        self.brokers.append(self.spawn(f"{name}-broker", self.programs.nats_server, "--config", f"{name}.conf"))
        dialled = self.delay_link(name, index)
        self.certify(region, name, f"{name}.pem")
        (self.folder / f"{name}.toml").write_text(f"""fabric = "acme"
region = "{region}"
gateway = "{name}"
[broker]
servers = ["nats://127.0.0.1:{BROKERS + index}"]
monitors = ["http://127.0.0.1:{MONITORS + index}"]
[export]
collectives = ["mcollective"]
[admin]
listen = "unix:{self.folder}/{name}.sock"
[link]
listen = "127.0.0.1:{LINKS + index}"
advertise = "127.0.0.1:{dialled + index}"
seeds = ["127.0.0.1:{dialled + self.first}"]
tls = {{ certificate = "{name}.pem", key = "key.pem", ca = "ca.pem" }}
{self.role_of(region)}
""")
        self.start_gateway(name)

    def delay_link(self, name: str, index: int) -> int:
        """Puts the setup's delay in front of a link port. Returns the first of the ports that others must dial."""
        if not self.setup.round_trip:
            return LINKS
        arguments = map(str, (RELAYS + index, LINKS + index, self.setup.round_trip / 2))
        self.relays.append(self.spawn(f"{name}-relay", sys.executable, DELAY, *arguments))
        return RELAYS

    def role_of(self, region: str) -> str:
        """Returns the last lines of a gateway's file."""
        if not self.setup.away:
            return ""
        return f'{SPOKES}away = "3d"' if region == HUB else SITE

    async def settle(self, user: User) -> None:
        """Waits until the lists have all nodes, and then brings about the fault."""
        names = [name for nodes in self.nodes for name in nodes.names]
        await until(user, lambda ended: ended.code == 0 and len(ended.output.split()) == len(names))
        # A node can only be missed once a list has it.
        self.nodes[-1].is_silent = True
        await until(user, lambda ended: ended.code == 1 and "(silent)" in ended.output)
        self.nodes[-1].is_silent = self.setup.fault == "silent"
        if self.setup.fault == "off":
            self.tasks.pop().cancel()
            await until(user, lambda ended: "(not connected)" in ended.output)
        if self.setup.away:
            await self.close_sites(user)

    async def close_sites(self, user: User) -> None:
        for name in list(self.gateways)[-self.setup.away :]:
            self.kill_gateway(name)
        await until(user, lambda ended: f"{self.setup.away} sites away" in ended.output)
        await asyncio.sleep(HOLD)

    def stop(self) -> None:
        super().stop()
        for relay in self.relays:
            relay.kill()
            relay.wait()

    def answering(self) -> int:
        reached = self.setup.nodes[: len(self.setup.nodes) - self.setup.away]
        return sum(reached) - bool(self.setup.fault)


async def until(user: User, holds: Callable[[Ended], bool]) -> None:
    deadline = time.monotonic() + SETTLING
    while not holds(ended := await user.start("find --strict --discovery-timeout 4")):
        if time.monotonic() > deadline:
            raise Failure(f"the fabric has not settled; exit code {ended.code}: {ended.output[-600:]}")
        await asyncio.sleep(0.5)


@contextlib.asynccontextmanager
async def running(programs: Programs, setup: Setup, first: int) -> AsyncIterator[tuple[Fabric, User]]:
    with tempfile.TemporaryDirectory(prefix="antiphon-end-") as folder:
        fabric = Fabric(programs, Path(folder), setup, first)
        try:
            fabric.start_all()
            user = User(programs.antiphon, fabric.folder, BROKERS + first)
            await fabric.settle(user)
            yield fabric, user
        finally:
            fabric.stop()


def ask_with_choria(choria: Path, fabric: Fabric, port: int, line: str) -> Awaitable[Ended]:
    """Runs a command with Choria's client, on the broker at this port, which has the fabric's certificate."""
    (fabric.folder / "choria.conf").write_text(f"""collectives = mcollective
loglevel = fatal
plugin.choria.use_srv = false
plugin.choria.middleware_hosts = nats://127.0.0.1:{port}
plugin.security.provider = file
plugin.security.file.certificate = choria.pem
plugin.security.file.key = key.pem
plugin.security.file.ca = ca.pem
""")
    environment = {**fabric.environment, "MCOLLECTIVE_CERTNAME": CHORIA_USER}

    def run() -> Ended:
        began = time.monotonic()
        words = [str(choria), *line.split(), "--config", "choria.conf"]
        done = subprocess.run(
            words, cwd=fabric.folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        return Ended(done.returncode, done.stdout + done.stderr, time.monotonic() - began)

    return asyncio.to_thread(run)


async def seconds_of(command: Awaitable[Ended], fabric: Fabric) -> float:
    ended = await command
    if ended.code != 0 or ended.output.count(".example.net") < fabric.answering():
        raise Failure(f"{fabric.setup.title}: exit code {ended.code}: {ended.output[-600:]}")
    return ended.seconds


async def measure_row(setup: Setup, programs: list[Programs], choria: Path | None, rounds: int) -> str:
    async with contextlib.AsyncExitStack() as stack:
        fabrics = [
            await stack.enter_async_context(running(own, setup, number * PORTS_PER_FABRIC))
            for number, own in enumerate(programs)
        ]
        times: list[list[float]] = [[] for _ in fabrics]
        of_choria = []
        for _ in range(rounds):
            for seconds, (fabric, user) in zip(times, fabrics, strict=True):
                seconds.append(await seconds_of(user.start(f"req rpcutil ping --senders {setup.options}"), fabric))
            if choria and not setup.options:
                fabric = fabrics[0][0]
                of_choria.append(await seconds_of(ask_with_choria(choria, fabric, BROKERS, "req rpcutil ping"), fabric))
    ours, previous = (statistics.median(seconds) for seconds in times)
    theirs = f"{statistics.median(of_choria):.2f}" if of_choria else "-"
    return f"| {setup.title} | {ours:.3f} | {previous:.3f} | {ours / previous:.2f} | {theirs} |"


async def measure_end(programs: Programs, previous: Path, choria: Path | None, rounds: int, title: str) -> None:
    """Prints the rows whose titles contain this text."""
    print("| `req rpcutil ping`, seconds | this program | the previous one | ratio | Choria's client |")
    print("|---|--:|--:|--:|--:|")
    for setup in (setup for setup in SETUPS if title in setup.title):
        print(await measure_row(setup, [programs, replace(programs, antiphon=previous)], choria, rounds), flush=True)
