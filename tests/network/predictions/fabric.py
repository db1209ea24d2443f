"""The running fabric: its processes, the lines between its machines, and the faults of both."""

import asyncio
import itertools
import os
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

from lines.namespace import Namespace, end_with_parent
from lines.relay import Change, Line, Relay
from lines.site import Programs

from .layout import ADDRESSES, GATEWAYS, LOCAL_ROUND_TRIP, REGIONS, ROUND_TRIPS, nodes_of, region_of

# The seconds after which a flapping link changes its state, as in the simulator.
FLAP = 2.5

Pair = tuple[str, str]


class Fabric:
    def __init__(self, programs: Programs, folder: Path) -> None:
        self.programs, self.folder = programs, folder
        self.hosts = {host: Namespace(address) for host, address in ADDRESSES.items()}
        self.relay = Relay(self.hosts.values())
        # The gateways by their names, and the others by names such as "eu-broker".
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # The line between each two machines that can reach each other, as it is without a fault.
        self.lines: dict[Pair, Line] = {}
        for first, second in itertools.combinations(ADDRESSES, 2):
            regions = (region_of(first), region_of(second))
            if round_trip := LOCAL_ROUND_TRIP if regions[0] == regions[1] else ROUND_TRIPS.get(regions):
                self.lines[first, second] = Line(round_trip)
        self.set_lines(list(self.lines))

    def start(self) -> None:
        for region in REGIONS:
            self.start_broker(region)
            files = [f"--config={node}.toml" for node in nodes_of(region)]
            self.spawn(f"{region}-nodes", [self.programs.antiphon, "node", "run", *files], region)
            self.start_gateways(GATEWAYS[region])

    def start_broker(self, region: str) -> None:
        self.spawn(f"{region}-broker", [self.programs.nats_server, "--config", f"{region}.conf"], region)

    def start_gateways(self, gateways: list[str]) -> None:
        for name in gateways:
            self.spawn(name, [self.programs.antiphon, "gateway", "run", "--config", self.folder / f"{name}.toml"], name)

    def spawn(self, name: str, command: list[Path | str], host: str) -> None:
        environment = os.environ | {"STATE_DIRECTORY": str(self.folder)}
        with self.hosts[host].entered(), (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, cwd=self.folder, env=environment, stdout=log, stderr=log, preexec_fn=end_with_parent
            )

    def send(self, number: signal.Signals, names: list[str]) -> None:
        for name in names:
            self.processes[name].send_signal(number)

    def set_lines(self, pairs: list[Pair], *, loss: float = 0, rejects: bool = False) -> None:
        for first, second in pairs:
            line = replace(self.lines[first, second], loss=loss, rejects=rejects)
            self.relay.order(Change((ADDRESSES[first], ADDRESSES[second]), line))

    async def cause(self, fault: str, seconds: float) -> None:
        """Causes a fault that is written as for `--what-if`, and repairs it after this time."""
        verb, name = fault.split(":")
        ends = set(name.split("-"))
        if len(ends) == 2 and ends <= set(REGIONS):
            await self.disturb_link(verb, [pair for pair in self.lines if set(map(region_of, pair)) == ends], seconds)
        elif verb == "broker":
            self.send(signal.SIGKILL, [f"{name}-broker"])
            await asyncio.sleep(seconds)
            self.start_broker(name)
        else:
            await self.disturb_gateways(verb, GATEWAYS.get(name, [name]), seconds)

    async def disturb_link(self, verb: str, pairs: list[Pair], seconds: float) -> None:
        match verb:
            case "down" | "silent":
                self.set_lines(pairs, loss=float(verb == "silent"), rejects=verb == "down")
                await asyncio.sleep(seconds)
                self.set_lines(pairs)
            case "flap":
                for turn in range(round(seconds / FLAP)):
                    self.set_lines(pairs, rejects=turn % 2 == 0)
                    await asyncio.sleep(FLAP)
            case _:
                raise ValueError(f"{verb} is not a fault of a link")

    async def disturb_gateways(self, verb: str, gateways: list[str], seconds: float) -> None:
        pairs = [pair for pair in self.lines if set(pair) & set(gateways)]
        if verb == "silent":
            self.set_lines(pairs, loss=1)
            # The relay must drop the packets with which the system closes the gateways' connections.
            await asyncio.sleep(0.2)
        signals = {"down": signal.SIGKILL, "silent": signal.SIGKILL, "drain": signal.SIGTERM, "pause": signal.SIGSTOP}
        self.send(signals[verb], gateways)
        await asyncio.sleep(seconds)
        if verb == "pause":
            self.send(signal.SIGCONT, gateways)
            return
        for name in gateways:
            self.processes[name].wait()
        self.set_lines(pairs)
        self.start_gateways(gateways)

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.relay.stop()
