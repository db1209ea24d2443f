"""Many regions on loopback, each with a broker, a gateway and a connected node. Use a network namespace of its own."""

import asyncio
import os
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from lines import choria
from lines.namespace import end_with_parent
from lines.site import Failure, Programs

HUB = "hub"
# The first port of each kind. A region's ports are these plus its index.
LINKS, BROKERS, MONITORS = 10_000, 14_000, 18_000
REGIONS_MAX = 4_000
# The bytes of IPv4 and TCP, with timestamps, in each packet.
HEADER_BYTES = 52
# The seconds in which a broker must listen.
START_TIMEOUT = 60


@dataclass(frozen=True)
class Layout:
    """The regions, and more lines for the end of their gateways' files, which is in the section [link]."""

    regions: int
    hub: str = ""
    others: str = ""


@dataclass(frozen=True)
class Traffic:
    """The counters of the connections between gateways, in both directions."""

    payload: int
    packets: int
    connections: frozenset[tuple[str, str]]

    @property
    def with_headers(self) -> int:
        return self.payload + HEADER_BYTES * self.packets

    def since(self, before: Traffic) -> Traffic:
        if self.connections != before.connections:
            raise Failure("links were lost or replaced during the measurement")
        return Traffic(self.payload - before.payload, self.packets - before.packets, self.connections)


def traffic() -> Traffic:
    """Reads the counters at the accepting end of each connection."""
    ports = f"( sport >= :{LINKS} and sport < :{LINKS + REGIONS_MAX} )"
    text = subprocess.check_output(["ss", "-Htin", "state", "established", ports], text=True)

    def total(names: str) -> int:
        return sum(map(int, re.findall(rf"\b(?:{names}):(\d+)", text)))

    ends = re.findall(r"127\.0\.0\.1:(\d+) +127\.0\.0\.1:(\d+)", text)
    return Traffic(total("bytes_acked|bytes_received"), total("segs_in|segs_out"), frozenset(ends))


class Fleet:
    """The processes of one run. The first region is the hub, and has the client."""

    def __init__(self, programs: Programs, folder: Path, layout: Layout) -> None:
        self.programs, self.folder, self.layout = programs, folder, layout
        self.regions = [HUB, *(f"s{number}" for number in range(1, layout.regions))]
        self.brokers: list[subprocess.Popen[bytes]] = []
        self.gateways: dict[str, subprocess.Popen[bytes]] = {}
        self.tasks: list[asyncio.Task[None]] = []
        # No file or variable of the user may choose another gateway or client.
        self.environment = {"HOME": str(folder), "STATE_DIRECTORY": str(folder), "COLUMNS": "80"}

    async def start(self) -> choria.Client:
        """Starts all regions, and returns the client."""
        self.openssl("req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=CA -keyout ca-key.pem -out ca.pem")
        self.openssl("genrsa -out key.pem 2048")
        for index, region in enumerate(self.regions):
            self.configure(index, region)
            self.brokers.append(self.spawn(f"{region}-broker", self.programs.nats_server, "--config", f"{region}.conf"))
        for index, region in enumerate(self.regions):
            self.tasks.append(asyncio.create_task(choria.serve(await connect(BROKERS + index), region)))
        client = choria.Client(await connect(BROKERS), (self.folder / f"{HUB}.pem").read_text())
        self.tasks.append(asyncio.create_task(client.listen()))
        for region in self.regions:
            self.start_gateway(region)
            # Brokers close the connections of nodes that do not answer their pings meanwhile.
            await asyncio.sleep(0.01)
        return client

    def configure(self, index: int, region: str) -> None:
        self.certify(region, f"{region}-1", f"{region}.pem")
        (self.folder / f"{region}.conf").write_text(f"""server_name: {region}
listen: 127.0.0.1:{BROKERS + index}
http: 127.0.0.1:{MONITORS + index}
ping_interval: "30s"
""")
        more = self.layout.hub if region == HUB else f'seeds = ["127.0.0.1:{LINKS}"]\n{self.layout.others}'
        (self.folder / f"{region}.toml").write_text(f"""fabric = "acme"
region = "{region}"
gateway = "{region}-1"
[broker]
servers = ["nats://127.0.0.1:{BROKERS + index}"]
monitors = ["http://127.0.0.1:{MONITORS + index}"]
[export]
collectives = ["mcollective"]
[admin]
listen = "unix:{self.folder}/{region}.sock"
[link]
listen = "127.0.0.1:{LINKS + index}"
advertise = "127.0.0.1:{LINKS + index}"
tls = {{ certificate = "{region}.pem", key = "key.pem", ca = "ca.pem" }}
{more}
""")

    def certify(self, region: str, gateway: str, file: str) -> None:
        self.openssl(
            f"req -x509 -key key.pem -CA ca.pem -CAkey ca-key.pem -days 365 -subj /CN={gateway} -out {file}"
            " -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=clientAuth,serverAuth"
            f" -addext subjectAltName=URI:antiphon://acme/{region}/{gateway}"
        )

    def openssl(self, arguments: str) -> None:
        subprocess.run(["openssl", *arguments.split()], cwd=self.folder, check=True, capture_output=True)

    def spawn(self, name: str, *command: Path | str) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("a") as log:
            return subprocess.Popen(
                command, cwd=self.folder, env=self.environment, stdout=log, stderr=log, preexec_fn=end_with_parent
            )

    def start_gateway(self, region: str) -> None:
        command = (self.programs.antiphon, "gateway", "run", "--config", f"{region}.toml")
        self.gateways[region] = self.spawn(f"{region}-gateway", *command)

    def kill_gateway(self, region: str) -> None:
        process = self.gateways.pop(region)
        process.kill()
        process.wait()

    def assert_running(self) -> None:
        for region, process in self.gateways.items():
            if process.poll() is not None:
                log = (self.folder / f"{region}-gateway.log").read_text().splitlines()
                raise Failure("\n".join([f"the gateway of {region} has exited:", *log[-5:]]))
        for task in self.tasks:
            if task.done():
                raise Failure(f"a node or the client has failed: {task.exception()!r}")

    def cpu_seconds(self, region: str) -> float:
        """Returns the CPU time of a gateway. /proc has it only in hundredths of a second."""
        # The id that clock_getcpuclockid(3) returns on Linux.
        return time.clock_gettime((~self.gateways[region].pid << 3) | 2)

    def memory_bytes(self, region: str) -> int:
        """Returns the resident memory of a gateway, without the pages of the program."""
        resident, shared = Path(f"/proc/{self.gateways[region].pid}/statm").read_text().split()[1:3]
        return (int(resident) - int(shared)) * os.sysconf("SC_PAGE_SIZE")

    async def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs a command at the hub."""
        line = [str(self.programs.antiphon), *arguments, "--admin", f"unix:{self.folder}/{HUB}.sock"]
        return await asyncio.to_thread(
            lambda: subprocess.run(line, env=self.environment, capture_output=True, text=True, timeout=300)
        )

    def stop(self) -> None:
        for task in self.tasks:
            task.cancel()
        processes = [*self.gateways.values(), *self.brokers]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


async def connect(port: int) -> choria.Stream:
    """Connects to a broker as soon as it listens."""
    async with asyncio.timeout(START_TIMEOUT):
        while True:
            try:
                return await asyncio.open_connection("127.0.0.1", port)
            except ConnectionRefusedError:
                await asyncio.sleep(0.1)
