"""The files and processes of the fabric, and the commands that ask its gateways."""

import asyncio
import contextlib
import functools
import itertools
import json
import os
import re
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lines.namespace import end_with_parent
from lines.site import Programs

from .layout import ALL, BROKER_PORT, DEFECT_PORT, GATEWAYS, LINK_PORT, Layout, named, region_of
from .relays import Line, copy_requests
from .report import Broken, Report, now

# Certificates begin so many seconds ago, so that gateways whose clocks are behind accept them.
BACKDATED = 5 * 86_400
COMMAND_TIMEOUT = 25
EXIT_TIMEOUT = 40
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


@dataclass(frozen=True)
class Output:
    code: int
    out: str
    err: str


class Site:
    """The brokers, named after their regions, and the gateways, with a line between each pair of them."""

    def __init__(self, programs: Programs, layout: Layout, report: Report) -> None:
        self.programs, self.layout, self.report, self.folder = programs, layout, report, layout.folder
        # No file or variable of the user may choose another gateway, or a proxy.
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "ANTIPHON_OPERATOR_KEY": str(self.folder / "operator.key"),
        }
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.paused: set[str] = set()
        # The gateways that have ever lost their state directory.
        self.wiped: set[str] = set()
        self.offsets = dict.fromkeys(ALL, 0)
        self.lines = {frozenset(pair): Line() for pair in itertools.combinations(ALL, 2)}
        self.relays: list[asyncio.Server] = []
        self.signer = ""

    def write(self, name: str, text: str) -> None:
        (self.folder / f"{name}.new").write_text(text)
        (self.folder / f"{name}.new").replace(self.folder / name)

    def log(self, name: str) -> list[str]:
        return (self.folder / f"{name}.log").read_text(errors="replace").splitlines()

    def with_clock(self, name: str) -> dict[str, str]:
        """Returns the environment of a process whose clock is off by the seconds in the file NAME.offset."""
        clock = {"LD_PRELOAD": f"{self.folder}/clock.so", "CLOCK_OFFSET": f"{self.folder}/{name}.offset"}
        return self.environment | clock

    def call(self, command: list[str], environment: dict[str, str]) -> str:
        done = subprocess.run(
            command, cwd=self.folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        if done.returncode:
            raise Broken(f"{' '.join(command)}: {done.stderr}")
        return done.stdout

    def openssl(self, arguments: str) -> None:
        self.call(["openssl", *arguments.split()], self.with_clock("openssl"))

    def antiphon(self, arguments: str) -> str:
        return self.call([str(self.programs.antiphon), *arguments.split()], self.environment)

    def prepare(self) -> None:
        """Writes the certificates, a list of all regions except sa, and the configurations."""
        for library in ("clock", "sickness"):
            source = str(Path(__file__).with_name(f"{library}.c").resolve())
            self.call(["cc", "-shared", "-fPIC", "-o", f"{library}.so", source, "-ldl"], self.environment)
        self.write("openssl.offset", str(-BACKDATED))
        self.antiphon("region key operator.key")
        self.signer = re.findall(r"\b\w{64}\b", self.antiphon("region key operator.key --show"))[0]
        for region, gateways in GATEWAYS.items():
            ca = f"{region}-ca"
            self.openssl(f"req -x509 {NEW_KEY} -days 400 -subj /CN=ca-{region} -keyout {ca}-key.pem -out {ca}.pem")
            request = f"region request --fabric acme --region {region} --no-callers --ca {ca}.pem"
            if self.layout.is_behind_firewall(region):
                request += " --behind-firewall"
            for name in gateways:
                self.openssl(
                    f"req -x509 {NEW_KEY} -CA {ca}.pem -CAkey {ca}-key.pem -days 300 -subj /CN={name}"
                    f" -keyout {name}-key.pem -out {name}.pem -addext basicConstraints=critical,CA:FALSE"
                    " -addext extendedKeyUsage=clientAuth,serverAuth"
                    f" -addext subjectAltName=URI:antiphon://acme/{region}/{name}"
                )
                request += f" --certificate {name}.pem --gateway {name}={named(self.layout.ip(name))}:{LINK_PORT}"
                self.configure(name)
                self.set_clock(name, 0)
            self.write(f"{region}.request", self.antiphon(request))
            self.write(f"{region}.conf", self.layout.broker_file(region))
        self.write("acme.regions", self.antiphon("region init eu.request us.request ap.request --yes"))

    async def start_relays(self) -> None:
        for source, target in itertools.permutations(ALL, 2):
            if region_of(source) == region_of(target) or not self.layout.is_behind_firewall(region_of(target)):
                line = self.lines[frozenset((source, target))]
                serve = functools.partial(line.serve, (self.layout.ip(target), LINK_PORT))
                self.relays.append(await asyncio.start_server(serve, *self.layout.relay(source, target)))
        if self.layout.copies != 1:
            for ip in map(self.layout.ip, GATEWAYS):
                serve = functools.partial(copy_requests, self.layout.copies, (ip, BROKER_PORT))
                self.relays.append(await asyncio.start_server(serve, ip, DEFECT_PORT))

    async def start_gateways(self) -> None:
        """Starts the regions in the list, and then lets sa join."""
        for gateway in ALL[:-1]:
            self.start(gateway)
        while not await self.document("eu-1", "status"):
            if not self.is_alive("eu-1"):
                raise Broken(f"eu-1 has exited: {self.log('eu-1')[-3:]}")
            await asyncio.sleep(0.5)
        self.write("sa.join", (await self.ask("eu-1", "region", "add", "sa.request", "--yes")).out)
        self.start("sa-1")

    def configure(self, gateway: str) -> None:
        self.write(f"{gateway}.toml", self.layout.gateway_file(gateway, self.signer))

    def set_clock(self, gateway: str, seconds: int) -> None:
        self.offsets[gateway] = seconds
        self.write(f"{gateway}.offset", str(seconds))

    def state(self, gateway: str) -> Path:
        return self.folder / f"{gateway}.state"

    def is_alive(self, name: str) -> bool:
        return name in self.processes and self.processes[name].poll() is None

    def start(self, name: str) -> None:
        if self.is_alive(name):
            return
        if name in GATEWAYS:
            command, environment = [str(self.programs.nats_server), "-c", f"{name}.conf"], self.environment
        else:
            self.state(name).mkdir(exist_ok=True)
            command = [str(self.programs.antiphon), "gateway", "run", "--config", f"{self.folder}/{name}.toml"]
            environment = self.with_clock(name) | {"STATE_DIRECTORY": str(self.state(name))}
            environment["LD_PRELOAD"] += f":{self.folder}/sickness.so"
            environment["SICKNESS"] = str(self.folder / name)
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command,
                cwd=self.folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=end_with_parent,
            )

    def pause(self, name: str) -> None:
        if self.is_alive(name):
            self.paused.add(name)
            self.processes[name].send_signal(signal.SIGSTOP)

    def resume(self, name: str) -> None:
        if name in self.paused:
            self.paused.remove(name)
            self.processes[name].send_signal(signal.SIGCONT)

    async def end(self, name: str, how: signal.Signals) -> None:
        if not self.is_alive(name):
            return
        self.processes[name].send_signal(how)
        self.resume(name)
        process = self.processes.pop(name)
        deadline = now() + EXIT_TIMEOUT
        while process.poll() is None:
            if now() > deadline:
                self.report.fail("no-exit", f"{name} still runs {EXIT_TIMEOUT} s after the signal")
                process.kill()
            await asyncio.sleep(0.05)
        if name in ALL and process.returncode not in (0, -how):
            self.report.fail("exit", f"{name} ended with {process.returncode}")

    def stop(self) -> None:
        for relay in self.relays:
            relay.close()
        for process in self.processes.values():
            process.kill()
            process.wait()

    async def ask(self, gateway: str, *words: str) -> Output:
        process = await asyncio.create_subprocess_exec(
            *(str(self.programs.antiphon), *words, "--admin", f"unix:{self.folder}/{gateway}.sock"),
            cwd=self.folder,
            # `check` looks up the gateways' names too. The operator's host is never sick.
            env=self.environment | {"LD_PRELOAD": f"{self.folder}/sickness.so", "SICKNESS": f"{self.folder}/operator"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        try:
            out, err = await asyncio.wait_for(process.communicate(), COMMAND_TIMEOUT)
        except TimeoutError:
            process.kill()
            return Output(-1, "", "the command did not end")
        if b"panicked" in err:
            self.report.fail("panic", f"antiphon {' '.join(words)}: {err[:300]!r}")
        return Output(await process.wait(), out.decode(), err.decode())

    async def document(self, gateway: str, *words: str) -> dict[str, Any]:
        """Returns the JSON that a command prints, or nothing."""
        with contextlib.suppress(ValueError):
            return dict(json.loads((await self.ask(gateway, *words, "-o", "json")).out))
        return {}
