"""The client of a region, which pings all nodes every two seconds."""

import asyncio
import contextlib
import socket
import subprocess
import time
from dataclasses import dataclass, field

from lines.choria import BROADCAST, CALLER, Call, Nats, encoded, replies, sender

from .fabric import Fabric
from .layout import ADDRESSES, BROKER_PORT, HUB, REGIONS, USER, nodes_of

INTERVAL = 2
# The seconds for which a client waits for the replies to a broadcast.
TIMEOUT = 2


def pings_at_once(region: str) -> int:
    """Returns the number of pings that a region sends in each interval.

    The hub's broker gives each ping to one of its two gateways at random. If one of them has failed, single pings would
    often succeed several times in a row, and so show the start and the end of the fault too vaguely."""
    return 4 if region == HUB else 1


@dataclass
class Ping:
    sent: float = field(default_factory=time.monotonic)
    # The nodes that have replied in time.
    replied: set[str] = field(default_factory=set)

    def misses(self, region: str) -> bool:
        return not self.replied.issuperset(nodes_of(region))


class Client:
    def __init__(self, fabric: Fabric, region: str) -> None:
        self.fabric, self.region = fabric, region
        # All pings in their order, by the subject of their replies.
        self.pings: dict[str, Ping] = {}
        self.nats: Nats | None = None

    async def run(self) -> None:
        """Sends pings until it is cancelled. While the broker is down, they miss every node."""
        certificate = (self.fabric.folder / f"{USER}.pem").read_text()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.stay_connected())
            # The regions take turns, so that the machine does not get all pings at once.
            due = time.monotonic() + REGIONS.index(self.region) * INTERVAL / len(REGIONS)
            while True:
                calls = [Call("discovery", encoded(b"ping")) for _ in range(pings_at_once(self.region))]
                payloads = [await asyncio.to_thread(call.payload, certificate, self.sign) for call in calls]
                due += INTERVAL
                await asyncio.sleep(due - time.monotonic())
                for call, payload in zip(calls, payloads, strict=True):
                    self.pings[call.reply_to] = Ping()
                    if self.nats:
                        self.nats.publish(BROADCAST, payload)

    def finished(self) -> list[Ping]:
        """Returns the pings whose timeout has expired."""
        return [ping for ping in self.pings.values() if ping.sent + TIMEOUT < time.monotonic()]

    def sign(self, message: bytes) -> bytes:
        command = ["openssl", "dgst", "-sha256", "-sign", f"{USER}-key.pem"]
        return subprocess.run(command, input=message, cwd=self.fabric.folder, capture_output=True, check=True).stdout

    async def stay_connected(self) -> None:
        """Reconnects without a backoff, because each command of a user opens a new connection."""
        while True:
            with self.fabric.hosts[self.region].entered():
                connection = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, proto=socket.IPPROTO_TCP)
            with contextlib.closing(connection), contextlib.suppress(ConnectionError):
                await asyncio.get_running_loop().sock_connect(connection, (ADDRESSES[self.region], BROKER_PORT))
                self.nats = Nats(await asyncio.open_connection(sock=connection), f"{replies(CALLER)}.*")
                with contextlib.closing(self.nats.writer):
                    await self.listen(self.nats)
            self.nats = None
            await asyncio.sleep(0.2)

    async def listen(self, nats: Nats) -> None:
        async for subject, payload in nats.messages():
            ping = self.pings[subject]
            if time.monotonic() <= ping.sent + TIMEOUT:
                ping.replied.add(sender(payload).decode())
