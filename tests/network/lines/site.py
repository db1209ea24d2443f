"""Regions with brokers, nodes and a client, and the lines between them."""

import asyncio
import contextlib
import itertools
import socket
import subprocess
import tempfile
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from pathlib import Path

from . import choria
from .namespace import Namespace, end_with_parent
from .relay import Change, FirewallRestart, Line, Relay
from .systems import ADDRESSES, BROKER, HOME, MAX_PENDING, System, broker_config, certify, gateway_config

DOWNLOAD_PORT = 8000
CLOSED_PORT = 8001
# The seconds in which a broker must start, and in which the first answer must arrive.
START_TIMEOUT = 75
LOG_LINES = 15


class Failure(Exception):
    """A result that makes a test fail, or a measurement impossible."""


@dataclass(frozen=True)
class Programs:
    antiphon: Path
    nats_server: Path


class Site:
    """The regions of one run. The lines have a round trip of 80 ms, unless they are changed."""

    def __init__(self, system: System, programs: Programs, folder: Path, regions: list[str]) -> None:
        self.system, self.programs, self.folder, self.regions = system, programs, folder, regions
        self.hosts = {region: Namespace(ADDRESSES[region]) for region in regions}
        self.relay = Relay(self.hosts.values())
        self.max_pending = MAX_PENDING
        # The brokers and gateways, by names such as "eu-broker".
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.tasks = asyncio.TaskGroup()
        self.background: list[asyncio.Task[None]] = []
        self.client: choria.Client | None = None
        for first, second in itertools.combinations(regions, 2):
            self.set_line(Line(), (first, second))

    def set_line(self, line: Line, between: tuple[str, str] = (HOME, "us")) -> None:
        self.relay.order(Change((ADDRESSES[between[0]], ADDRESSES[between[1]]), line))

    def restart_firewall(self) -> None:
        self.relay.order(FirewallRestart())

    def probe_mtu(self) -> None:
        for host in self.hosts.values():
            host.probe_mtu()

    def tune_for_speed(self) -> None:
        for host in self.hosts.values():
            host.tune_for_speed()

    def host_of_nodes(self, region: str) -> str:
        """Returns the region whose broker the nodes of a region connect to."""
        return HOME if self.system is System.FLAT else region

    async def start(self) -> choria.Client:
        """Starts the system, and returns the client as soon as us answers it."""
        certify(self.folder, self.regions)
        for region in self.regions:
            settings = broker_config(self.system, region, self.regions, self.max_pending)
            (self.folder / f"{region}.conf").write_text(settings)
            self.spawn(region, "broker", [self.programs.nats_server, "--config", f"{region}.conf"])
        certificate = (self.folder / f"{HOME}.pem").read_text()
        self.client = choria.Client(await self.connect(HOME, BROKER), certificate)
        self.keep(self.client.listen())
        for region in self.regions[1:]:
            self.keep(choria.serve(await self.connect(self.host_of_nodes(region), BROKER), region))
        for region in self.regions if self.system is System.ANTIPHON else []:
            config = self.folder / f"{region}.toml"
            config.write_text(gateway_config(region, self.regions))
            self.spawn(region, "gateway", [self.programs.antiphon, "gateway", "run", "--config", config])
        if not await self.client.reaches("us", START_TIMEOUT):
            raise Failure(f"no connection within {START_TIMEOUT} s")
        return self.client

    async def download(self, count: int) -> None:
        """Starts endless downloads from us to the client's region."""

        async def send(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self.keep(fill(writer))

        address = (ADDRESSES["us"], DOWNLOAD_PORT)
        with self.hosts["us"].entered():
            listener = socket.create_server(address)
        server = await asyncio.start_server(send, sock=listener)
        self.keep(server.serve_forever())
        for stream in await asyncio.gather(*(self.connect(HOME, address) for _ in range(count))):
            self.keep(discard(stream))

    async def wait_for_queue(self, round_trip: float) -> None:
        """Waits until the downloads have raised the round trip to this number of seconds."""
        async with asyncio.timeout(START_TIMEOUT):
            while True:
                began = time.monotonic()
                with self.socket_in(HOME) as probe, contextlib.suppress(ConnectionRefusedError):
                    await asyncio.get_running_loop().sock_connect(probe, (ADDRESSES["us"], CLOSED_PORT))
                if time.monotonic() - began >= round_trip:
                    return

    def socket_in(self, region: str) -> socket.socket:
        with self.hosts[region].entered():
            return socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, proto=socket.IPPROTO_TCP)

    def spawn(self, region: str, name: str, command: list[Path | str]) -> None:
        with self.hosts[region].entered(), (self.folder / f"{region}-{name}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, preexec_fn=end_with_parent)
        self.processes[f"{region}-{name}"] = process

    def keep(self, job: Coroutine[None, None, None]) -> None:
        """Runs a job until the end of the run. If the job fails, the run fails."""
        self.background.append(self.tasks.create_task(job))

    async def connect(self, region: str, address: tuple[str, int]) -> choria.Stream:
        """Connects from a region to an address, as soon as a server listens there."""
        async with asyncio.timeout(START_TIMEOUT):
            while True:
                connection = self.socket_in(region)
                try:
                    await asyncio.get_running_loop().sock_connect(connection, address)
                    return await asyncio.open_connection(sock=connection)
                except ConnectionRefusedError:
                    connection.close()
                    await asyncio.sleep(0.1)

    def logs(self) -> str:
        """Returns the last lines of each log."""
        files = sorted(self.folder.glob("*.log"))
        return "\n".join(
            f"{file.stem}: {line}" for file in files for line in file.read_text().splitlines()[-LOG_LINES:]
        )

    async def run[Result](self, script: Callable[[Site], Awaitable[Result]]) -> Result:
        async with self.tasks:
            result = await script(self)
            for task in self.background:
                task.cancel()
        if self.client and self.client.duplicates:
            raise Failure(f"{self.client.duplicates} answers arrived twice")
        return result

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.relay.stop()


async def fill(writer: asyncio.StreamWriter) -> None:
    while True:
        writer.write(bytes(1 << 16))
        await writer.drain()


async def discard(stream: choria.Stream) -> None:
    while await stream[0].read(1 << 16):
        pass


def run[Result](
    script: Callable[[Site], Awaitable[Result]], system: System, programs: Programs, regions: int = 2
) -> Result:
    """Runs a script on a site of its own. Call it in a process of its own. An error has the logs as its note."""
    end_with_parent()
    with tempfile.TemporaryDirectory(prefix="antiphon-lines-") as folder:
        site = Site(system, programs, Path(folder), list(ADDRESSES)[:regions])
        try:
            return asyncio.run(site.run(script))
        except Exception as error:
            cause = error.exceptions[0] if isinstance(error, ExceptionGroup) else error
            cause.add_note(site.logs())
            raise cause from None
        finally:
            site.stop()
