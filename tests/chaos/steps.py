"""The steps of plans and scripts. The step `NAME WORD...` is the method `do_NAME`, which may return a remark."""

import asyncio
import collections
import shutil
import signal

from .fleet import MOVER, Fleet
from .halts import Halts
from .layout import ALL, GATEWAYS, region_of
from .plan import Fault
from .report import now, say
from .sickness import Sickness
from .site import Site
from .verify import Verifier

NO_FAULTS = ("start", "cont", "cure", "sleep", "backup", "verify", "ask", "probe", "heal")


class Steps:
    def __init__(self, site: Site, fleet: Fleet, halts: Halts, verifier: Verifier) -> None:
        self.site, self.fleet, self.halts, self.verifier = site, fleet, halts, verifier
        self.report = site.report
        self.sickness = Sickness(site, verifier)
        # The gateways that have not loaded their changed files.
        self.unapplied: set[str] = set()
        self.turns: dict[str, asyncio.Lock] = collections.defaultdict(asyncio.Lock)

    async def take(self, step: str) -> None:
        name, *words = step.split()
        self.report.counts["faults"] += name not in NO_FAULTS and words[-1:] != ["up"]
        if name != "sleep":
            say(step)
        if remark := await getattr(self, f"do_{name}")(*words):
            say(f"    {step} -> {' '.join(remark.split())[:260]}")

    async def follow(self, fault: Fault) -> None:
        await asyncio.sleep(fault.at)
        async with self.turns[fault.target]:
            for step in fault.steps:
                name, gateway, *rest = step.split()
                if name in ("halt", "lift", "region"):
                    # An operator turns to a gateway that runs.
                    running = filter(self.site.is_alive, [gateway, *self.site.layout.operators])
                    gateway = next((other for other in running if other not in self.site.paused), gateway)
                await self.take(" ".join([name, gateway, *rest]))

    async def do_sleep(self, seconds: str) -> None:
        await asyncio.sleep(float(seconds))

    async def do_start(self, name: str) -> None:
        self.site.start(name)

    async def do_term(self, name: str) -> None:
        self.fleet.disturbed = now()
        await self.site.end(name, signal.SIGTERM)

    async def do_kill(self, name: str) -> None:
        self.fleet.disturbed = now()
        await self.site.end(name, signal.SIGKILL)

    async def do_stop(self, name: str) -> None:
        self.site.pause(name)

    async def do_cont(self, name: str) -> None:
        if name in self.site.paused:
            self.fleet.disturbed = now()
        self.site.resume(name)

    async def do_wipe(self, gateway: str) -> None:
        await self.do_kill(gateway)
        shutil.rmtree(self.site.state(gateway), ignore_errors=True)
        self.site.wiped.add(gateway)
        self.halts.on_state_lost(gateway)

    async def do_backup(self, gateway: str) -> None:
        backup = self.site.folder / f"{gateway}.backup"
        shutil.rmtree(backup, ignore_errors=True)
        # A paused gateway replaces no file during the copy.
        self.site.pause(gateway)
        await asyncio.sleep(0.05)
        shutil.copytree(self.site.state(gateway), backup)
        self.site.resume(gateway)

    async def do_restore(self, gateway: str) -> None:
        await self.do_wipe(gateway)
        shutil.copytree(self.site.folder / f"{gateway}.backup", self.site.state(gateway))

    async def do_clock(self, gateway: str, seconds: str) -> None:
        self.site.set_clock(gateway, int(seconds))

    async def do_sick(self, gateway: str, fault: str, flaw: str = "servers-only") -> None:
        """Begins one of the SICKNESSES. `flaw` is that of a bad renewal."""
        self.sickness.begin(gateway, fault, flaw)

    async def do_cure(self, gateway: str, fault: str) -> None:
        self.sickness.end(gateway, fault)

    async def do_line(self, one: str, other: str, mode: str) -> None:
        """Each end is a gateway or a region. The second may be `all`."""
        near = {gateway for gateway in ALL if gateway.startswith(one)}
        far = set(ALL) - near if other == "all" else {gateway for gateway in ALL if gateway.startswith(other)}
        for pair, line in self.site.lines.items():
            if pair & near and pair & far and pair <= near | far:
                line.set(mode)

    async def do_set(self, region: str, key: str, value: str) -> str:
        settings = self.site.layout.settings[region]
        if key == "poll":
            settings.poll = value
        else:
            settings.on = settings.on | {key} if value == "on" else settings.on - {key}
        for gateway in GATEWAYS[region]:
            self.site.configure(gateway)
        return " ".join(filter(None, await asyncio.gather(*map(self.do_reload, GATEWAYS[region]))))

    async def do_reload(self, gateway: str) -> str:
        self.unapplied.discard(gateway)
        output = await self.site.ask(gateway, "gateway", "reload")
        if output.code == 0:
            return ""
        self.unapplied.add(gateway)
        return f"{gateway}: {output.code} {(output.err or output.out)[:80]}"

    async def do_halt(self, gateway: str, caller: str, lasts: str = "30d") -> str:
        words = ["halt", "--reason", "chaos", *([] if lasts == "forever" else ["--for", lasts, "--shorten"])]
        return await self.halts.order(gateway, caller, region_of(gateway), words, is_halted=lasts in ("30d", "forever"))

    async def do_lift(self, gateway: str, caller: str) -> str:
        issuer = self.halts.issuers.get(caller, region_of(gateway))
        words = ["resume", "--own"] if issuer == region_of(gateway) else ["resume", "--issued-by", issuer]
        return await self.halts.order(gateway, caller, issuer, words, is_halted=False)

    async def do_region(self, gateway: str, change: str, region: str = "sa") -> str:
        if change == "remove":
            self.verifier.users.remove_member(region)
        words = {
            "add": f"add {region}.request",
            "remove": f"remove {region}",
            "update": f"update {region} --ca {region}-ca.pem --callers-ca {region}-ca.pem",
            "undo": f"update {region} --no-callers",
        }[change]
        output = await self.site.ask(gateway, "region", *words.split(), "--yes", "--wait", "3s")
        return f"{output.code} {output.err.strip().splitlines()[-1:]}"

    async def do_service(self, region: str, change: str) -> None:
        """Ends a service with `off` or `kill`, or starts it as a `server` or a `service_host`."""
        if change in ("off", "kill"):
            await self.fleet.stop_service(region, is_killed=change == "kill")
        else:
            await self.fleet.start_service(region, change)

    async def do_move(self, region: str, how: str = "loud") -> None:
        self.fleet.nodes[MOVER].close()
        await self.fleet.start_node(MOVER, region, is_silent=how == "silent")

    async def do_ask(self, gateway: str, *words: str) -> None:
        output = await self.site.ask(gateway, *words)
        print(f"{output.out}{output.err}(exit code {output.code})", flush=True)

    async def do_probe(self) -> str:
        return await self.verifier.unreached() or "all is reached"

    async def do_commands(self) -> str:
        return await self.verifier.users.alarms() or "all end with 0"

    async def do_verify(self) -> None:
        await self.verifier.verify()

    async def do_heal(self) -> None:
        self.sickness.end_all()
        for line in self.site.lines.values():
            line.set("up")
        for name in [*GATEWAYS, *ALL]:
            if name in self.site.processes and not self.site.is_alive(name):
                self.report.fail("crash", f"{name} ended by itself with {self.site.processes[name].returncode}")
            if name in ALL:
                self.site.set_clock(name, 0)
            await self.do_cont(name)
            self.site.start(name)
        for gateway in sorted(self.unapplied):
            for _ in range(10):
                if not await self.do_reload(gateway):
                    break
                await asyncio.sleep(1)
