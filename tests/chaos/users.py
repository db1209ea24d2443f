"""A user in each region runs the real client. Its exit code is compared with what the nodes received."""

import asyncio
import collections
import functools
import random
import subprocess
import time
from dataclasses import dataclass, field

from .fleet import Fleet, read
from .layout import BROKER_PORT, GATEWAYS
from .nats import Message
from .report import now
from .site import Site

# Only the nodes of the user's region match the filter, so only receipts show where that discovery has arrived.
COMMANDS = ["ping --timeout 1", "find -C {region} --discovery-timeout 1", "req rpcutil ping --timeout 3"]
COMMAND_TIMEOUT = 90
# The seconds between two commands of a user. The dates of their requests must differ.
PAUSE = 1.5


@dataclass
class Command:
    origin: str
    words: str
    # The regions that have been members ever since the command began.
    members: set[str]
    began: float = field(default_factory=now)
    date: int = field(default_factory=lambda: int(time.time()))
    # The regions in which a node has received one of its requests, by agent.
    received: dict[str, set[str]] = field(default_factory=lambda: collections.defaultdict(set))


class Users:
    """The users have a client's configuration, and no access to the admin API."""

    def __init__(self, site: Site, fleet: Fleet) -> None:
        self.site, self.fleet, self.report = site, fleet, site.report
        self.running: dict[str, Command] = {}
        self.turns = {region: asyncio.Lock() for region in GATEWAYS}
        # The regions that all gateways expect, as of the last verification.
        self.members = set(GATEWAYS)
        for region in GATEWAYS:
            self.prepare(region)
            fleet.watchers[f"n1.{region}.example.net"] = functools.partial(self.on_request, region)

    def prepare(self, region: str) -> None:
        name = f"user-{region}"
        self.site.openssl(
            f"req -x509 -newkey rsa:2048 -nodes -CA {region}-ca.pem -CAkey {region}-ca-key.pem -days 300"
            f" -subj /CN={name}.mcollective -keyout {name}-key.pem -out {name}.pem"
            " -addext basicConstraints=critical,CA:FALSE"
        )
        self.site.write(
            f"{name}.toml",
            f"""collectives = ["mcollective"]
[broker]
servers = ["nats://{self.site.layout.ip(region)}:{BROKER_PORT}"]
insecure = true
[security.v1]
certificate = "{name}.pem"
key = "{name}-key.pem"
ca = "{region}-ca.pem"
""",
        )

    def on_request(self, region: str, message: Message) -> None:
        envelope = read(message)[1]
        command = self.running.get(envelope["callerid"])
        if command and envelope["time"] >= command.date:
            command.received[envelope["agent"]].add(region)

    def remove_member(self, region: str) -> None:
        """Stops expecting a region. Commands that are running need not reach it, even if it returns before they end."""
        self.members.discard(region)
        for command in self.running.values():
            command.members.discard(region)

    def start(self, seed: int) -> None:
        for region in GATEWAYS:
            self.report.spawn(self.keep_busy(region, random.Random(f"{seed} {region}")))

    async def keep_busy(self, region: str, dice: random.Random) -> None:
        while True:
            await asyncio.sleep(dice.uniform(0, 2))
            if not self.fleet.is_resting:
                await self.run(region, dice.choice(COMMANDS))

    async def alarms(self) -> str:
        """Runs each command in each region. Returns the output of those that report a problem."""
        runs = (self.run(region, words) for region in sorted(self.members) for words in COMMANDS)
        return "; ".join(filter(None, await asyncio.gather(*runs)))[:900]

    async def run(self, origin: str, words: str) -> str:
        """Runs a command, and checks its verdict. Returns its output if it reports a problem."""
        async with self.turns[origin]:
            command = Command(origin, words.format(region=origin), set(self.members))
            self.running[f"choria=user-{origin}.mcollective"] = command
            code, output = await self.call(command)
            await asyncio.sleep(PAUSE)
        summary = f"{command.words} in {origin} at {command.began:.1f} ended with {code}: {output[-400:]}"
        self.report.counts[f"commands with exit code {code}"] += 1
        if code != 0:
            return summary
        if missed := self.missed(command):
            self.report.fail("false-success", f"{sorted(missed)} got nothing, but {summary}")
        return ""

    async def call(self, command: Command) -> tuple[int, str]:
        process = await asyncio.create_subprocess_exec(
            *(str(self.site.programs.antiphon), *command.words.split(), "--config", f"user-{command.origin}.toml"),
            cwd=self.site.folder,
            env=self.site.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        output = b""
        try:
            output, _ = await asyncio.wait_for(process.communicate(), COMMAND_TIMEOUT)
        except TimeoutError:
            self.report.fail("client-hangs", str(command))
        finally:
            if process.returncode is None:
                process.kill()
            code = await process.wait()
        return code, " ".join(output.decode().split())

    def missed(self, command: Command) -> set[str]:
        """Returns the expected regions whose node has not received the command's last request."""
        if command.origin not in command.members:
            return set()
        is_spoke = self.site.layout.is_spoke
        expected = {region for region in command.members if not (is_spoke(region) and is_spoke(command.origin))}
        missed = expected - command.received["rpcutil" if command.words.startswith("req") else "discovery"]
        # A broker that has just started confirms requests before its nodes have returned.
        return {region for region in missed if self.fleet.nodes[f"n1.{region}.example.net"].since < command.began}
