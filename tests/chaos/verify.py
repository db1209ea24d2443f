"""What must hold soon after the last fault. Each test returns what is wrong, or an empty text."""

import asyncio
import collections
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from .bucket import HOME, UNKNOWN, Bucket
from .fleet import BROADCAST, EXTRA_BROADCAST, MOVER, SERVICE, Fleet, Request
from .halts import Halts
from .layout import ALL, GATEWAYS, region_of
from .report import now, say
from .rest import Rest
from .site import Site
from .users import Users

HEAL_SECONDS = 60
# Receipts are awaited for longer than a message lives.
ACCOUNT_SECONDS = 80
# The seconds to wait beyond a limit, to distinguish slow from never.
PATIENCE = 45
# Findings that only recall the faults, or describe this fabric as it is meant to be.
EXPECTED_FINDINGS = {
    *("RUNT-005", "RUNT-006", "RUNT-008", "RUNT-009", "BROK-002", "BROK-006", "BROK-014", "BROK-025"),
    *("LINK-002", "LINK-004", "LINK-013", "IDENT-006", "MEMB-012", "POLI-012", "POLI-015", "POLI-017"),
    *("ROUTE-002", "ROUTE-003", "ROUTE-007"),
}


@dataclass(frozen=True)
class View:
    """What one gateway knows."""

    members: set[str]
    # The state and the entry of each region in the list.
    regions: dict[str, tuple[str, str]]
    conflicts: set[str]
    halted: set[str]


def mismatch(request: Request, nodes: set[str] | None) -> str:
    """Compares the answers with the nodes that must give them. `None` stands for any one service."""
    if nodes is None:
        wrong = [] if request.answers else ["no answer"]
    else:
        wrong = [f"{'-' if name in nodes else '+'}{name[:5]}" for name in sorted(nodes ^ request.answers)]
    return f"{request.origin} {request.caller} {request.subject}: {' '.join(wrong)}" if wrong else ""


class Verifier:
    def __init__(self, site: Site, fleet: Fleet, halts: Halts, bucket: Bucket) -> None:
        self.site, self.fleet, self.halts, self.bucket = site, fleet, halts, bucket
        self.layout, self.report, self.rest = site.layout, site.report, Rest(site)
        # The last view of eu-1, with which the others are compared.
        self.view = View(set(), {}, set(), set())
        self.probes: list[Request] = []
        self.users = Users(site, fleet)

    async def verify(self) -> None:
        began = now()
        await self.until("disagree", self.disagreement, began + HEAL_SECONDS)
        await self.until("unreached", self.unreached, began + HEAL_SECONDS)
        healed = round(now() - began)
        self.report.note_maximum("s at most until all were reached", healed)
        # The next change of a region settles a conflict.
        for region in sorted(self.view.conflicts):
            await self.site.ask("eu-1", "region", "update", region, "--yes")
        self.halts.on_agreement(self.view.halted)
        self.fleet.is_resting = True
        self.users.members = set(filter(self.is_member, GATEWAYS))
        await self.until("false-alarm", self.users.alarms, began + HEAL_SECONDS)
        await self.until("bucket", self.unequal_copies, began + HEAL_SECONDS)
        await self.until("check", self.findings, began + HEAL_SECONDS)
        await self.until("accounts", self.open_accounts, now() + ACCOUNT_SECONDS)
        await self.until("nodes", self.unlisted_nodes, began + HEAL_SECONDS)
        await self.rest.watch()
        if unaudited := self.unaudited():
            self.report.fail("audit", unaudited)
        self.fleet.is_resting = False
        say(f"verified: all reached after {healed} s; {self.report.failures.total()} failures so far")

    async def until(self, kind: str, test: Callable[[], Awaitable[str]], deadline: float) -> bool:
        """Fails if a test still finds something after the deadline. Returns true if it passes in the end."""
        has_failed = False
        while True:
            late = now() - deadline
            if not (wrong := await test()):
                if has_failed:
                    say(f"    {kind}: passes {late:.0f} s too late")
                return True
            if late > 0 and not has_failed:
                has_failed = True
                self.report.fail(kind, wrong)
            if late > PATIENCE:
                say(f"    {kind}: still {late:.0f} s later: {wrong}")
                return False
            await asyncio.sleep(2)

    def is_member(self, region: str) -> bool:
        return region != "sa" or self.view.regions.get("sa", ("",))[0] == "member"

    def reaches(self, source: str, target: str) -> bool:
        ends = (source, target)
        return source == target or (all(map(self.is_member, ends)) and not all(map(self.layout.is_spoke, ends)))

    def is_on(self, region: str, key: str) -> bool:
        return key in self.layout.settings[region].on

    async def view_of(self, gateway: str) -> View | None:
        commands = (["gateways"], ["region", "list"], ["halt", "list"])
        members, listed, halts = await asyncio.gather(*(self.site.document(gateway, *words) for words in commands))
        if not (members and listed and halts):
            return None
        active = (member for member in members["gateways"] if member["state"] == "active")
        return View(
            {member["gateway"] for member in active if member["ours"] or member["route"]},
            {row["region"]: (row["state"], (row.get("entry") or {}).get("id", "")[:6]) for row in listed["regions"]},
            {row["region"] for row in listed["regions"] if row["conflicts"]},
            {
                halt["caller"].removeprefix("choria=").removesuffix(".mcollective")
                for halt in halts["halts"]
                if halt["state"] == "in force"
            },
        )

    async def disagreement(self) -> str:
        wrong = []
        for gateway in ALL:
            if not (view := await self.view_of(gateway)):
                return f"{gateway} does not answer"
            if gateway == ALL[0]:
                self.view = view
            if not self.is_member(region_of(gateway)):
                continue
            expected = {other for other in ALL if self.reaches(region_of(gateway), region_of(other))}
            if view.members != expected:
                wrong.append(f"{gateway} is wrong about the members {sorted(view.members ^ expected)}")
            if view.regions != self.view.regions:
                wrong.append(f"{gateway} has the list {view.regions}, eu-1 {self.view.regions}")
            if view.halted != self.view.halted:
                wrong.append(f"{gateway} has the halts {sorted(view.halted)}, eu-1 {sorted(self.view.halted)}")
        for caller, is_halted in self.halts.expected.items():
            if is_halted is not None and is_halted != (caller in self.view.halted):
                wrong.append(f"{caller} is {'not halted' if is_halted else 'halted'}")
        return "; ".join(wrong[:6])

    def send_probes(self, region: str) -> list[tuple[Request, set[str] | None]]:
        """Sends requests of all kinds. Returns each with the nodes that must answer."""
        send, homes = self.fleet.send, self.fleet.homes
        nodes = {name for name, home in homes.items() if self.reaches(region, home)}
        local = {name for name in nodes if homes[name] == region}
        extra = {name for name in nodes if self.is_on(region, "extra") and self.is_on(homes[name], "extra")}
        probes: list[tuple[Request, set[str] | None]] = [(send(region, EXTRA_BROADCAST), extra | local)]
        # The broker chooses a gateway at random, so each request is sent several times.
        for _ in range(2 * len(GATEWAYS[region])):
            for caller, is_halted in {"alice": False, **self.halts.expected}.items():
                if is_halted is not None:
                    probes.append((send(region, BROADCAST, caller), local if is_halted else nodes))
        probes += [(send(region, f"mcollective.node.{name}"), {name}) for name in sorted(nodes - local)]
        if any(self.reaches(region, other) for other in self.fleet.services):
            probes.append((send(region, SERVICE), None))
        return probes

    async def unreached(self) -> str:
        probes = [probe for region in GATEWAYS for probe in self.send_probes(region)]
        self.probes = [request for request, _ in probes]
        senders = [region for region in GATEWAYS if self.reaches(region, "eu") and self.is_on(region, "events")]
        events = {region: self.fleet.send_event(region) for region in senders}
        for _ in range(8):
            await asyncio.sleep(0.5)
            wrong = [text for probe in probes if (text := mismatch(*probe))]
            wrong += [f"no event of {region}" for region, key in events.items() if not self.fleet.events["eu", key]]
            if not wrong:
                break
        return "; ".join(f"{text} ({count}x)" for text, count in collections.Counter(wrong).most_common(8))

    async def findings(self) -> str:
        if not (document := await self.site.document("eu-1", "check")):
            return "check prints nothing"
        checks = (check for check in document["checks"] if check["code"] not in EXPECTED_FINDINGS)
        texts = (f"{check['code']}: {found['text']}" for check in checks for found in check["findings"])
        return "; ".join(text for text in texts if not self.recalls_wipe(text))[:900]

    def recalls_wipe(self, finding: str) -> bool:
        """Without its state, a gateway starts from a list without sa, and rightly refuses what sa has signed."""
        wiped = tuple(f"IDENT-007: {gateway} refused" for gateway in self.site.wiped)
        return finding.startswith(wiped) and "(untrusted)" in finding

    async def unequal_copies(self) -> str:
        copying = [region for region in GATEWAYS if self.reaches(HOME, region) and self.is_on(region, "bucket")]
        values = {region: await self.bucket.values(region) for region in copying}
        is_equal = HOME not in values or all(UNKNOWN not in copy and copy == values[HOME] for copy in values.values())
        return "" if is_equal else str(values)

    async def open_accounts(self) -> str:
        wrong = []
        for gateway in ALL:
            units = (await self.site.document(gateway, "status")).get("messages")
            if not units or units["created"] != units["delivered"] + units["dropped"] + units["in_doubt"]:
                wrong.append(f"{gateway}: {units}")
        return "; ".join(wrong)

    async def unlisted_nodes(self) -> str:
        nodes = (await self.site.document("eu-1", "nodes")).get("nodes", [])
        listed = {MOVER} | {node["node"] for node in nodes if node["state"] == "connected"}
        reached = (name for name, home in self.fleet.homes.items() if self.reaches("eu", home))
        return " ".join(name for name in reached if name not in listed)

    def unaudited(self) -> str:
        logged = "".join(file.read_text(errors="replace") for file in self.site.folder.glob("audit/*/*.jsonl"))
        crossing = (probe for probe in self.probes if self.reaches(probe.origin, "eu"))
        missing = [probe for probe in crossing if probe.subject.startswith("mcollective") and probe.id not in logged]
        return f"{len(missing)} requests are in no audit log, such as {missing[0]}" if missing else ""
