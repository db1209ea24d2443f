"""The random faults of a round. The seed fixes the plan, but not the timing of the processes."""

import collections
import random
from dataclasses import dataclass

from .layout import ALL, GATEWAYS, SERVICE_REGIONS, Layout
from .relays import MODES

# The faults of a gateway's host, which must lose no request.
SICKNESSES = ["slow-dns", "silent-dns", "stalled-log", "hung-disk", "hung-files", "bad-renewal"]
RENEWAL_FLAWS = ["servers-only", "unlisted-ca", "other-key", "truncated"]
WEIGHTS = {
    **dict.fromkeys(SICKNESSES, 1),
    **{"term": 3, "kill": 3, "stop": 2, "long": 1, "wipe": 1, "restore": 1, "broker": 2, "clock": 2},
    **{"line": 4, "island": 2, "set": 3, "halt": 3, "region": 2, "service": 1, "move": 1},
}
# In seconds. Long faults outlast links (60 s) or adverts (100 s).
SHORT, LONG = [0.2, 2, 5, 12, 25], [65, 75, 110]
SICK_SECONDS = 25
NEAR_CLOCKS, FAR_CLOCKS = [-1800, -300, -30, 30, 300, 1800, 7200], [-172_800, 172_800]


@dataclass(frozen=True)
class Fault:
    """Steps that begin after `at` seconds. Faults overlap, unless they have the same target."""

    at: float
    target: str
    steps: list[str]


@dataclass
class Planner:
    dice: random.Random
    layout: Layout
    seconds: float
    # The longest pause between two faults, in seconds.
    pause_max: float
    without: set[str]

    def plan(self) -> list[Fault]:
        dice = self.dice
        weights = {kind: weight * dice.choice([1, 1, 3]) for kind, weight in WEIGHTS.items()}
        kinds = [kind for kind in weights if kind not in self.without]
        busy_until: dict[str, float] = collections.defaultdict(float)
        at, faults = 0.0, []
        while at < self.seconds:
            kind = dice.choices(kinds, [weights[kind] for kind in kinds])[0]
            lasts: float = dice.choice(SHORT) if kind != "long" and dice.random() < 0.8 else dice.choice(LONG)
            lasts = round(min(lasts, max(self.seconds - at, 0.2)), 1)
            target, steps = self.draw(kind, f"sleep {lasts}")
            if busy_until[target] <= at:
                busy_until[target] = at + lasts + 2
                faults.append(Fault(at, target, steps))
                at += dice.uniform(1, self.pause_max)
            at += 0.2
        return faults

    def draw(self, kind: str, pause: str) -> tuple[str, list[str]]:
        """Returns the target and the steps of a fault that lasts as long as the step `pause`."""
        dice = self.dice
        gateway, region = dice.choice(ALL), dice.choice(list(GATEWAYS))
        first, second = dice.choice(self.layout.operators), dice.choice(self.layout.operators)
        match kind:
            case "term" | "kill" | "wipe":
                return gateway, [f"{kind} {gateway}", pause, f"start {gateway}"]
            case _ if kind in SICKNESSES:
                return self.draw_sickness(gateway, kind, pause)
            case "restore":
                return gateway, [f"backup {gateway}", pause, f"restore {gateway}", f"start {gateway}"]
            case "stop" | "long":
                return gateway, [f"stop {gateway}", pause, f"cont {gateway}"]
            case "broker":
                return region, [f"{dice.choice(['term', 'kill'])} {region}", pause, f"start {region}"]
            case "clock":
                offset = dice.choice(NEAR_CLOCKS if "far" in self.without else NEAR_CLOCKS + FAR_CLOCKS)
                wrong = f"clock {gateway} {offset}"
                steps = dice.choice([[wrong], [f"term {gateway}", wrong, f"start {gateway}"]])
                return gateway, [*steps, pause, f"clock {gateway} 0"]
            case "line" | "island":
                pair = " ".join(sorted(dice.sample(dice.choice([ALL, list(GATEWAYS)]), 2)))
                ends = pair if kind == "line" else f"{dice.choice([gateway, region])} all"
                return ends, [f"line {ends} {dice.choice(MODES)}", pause, f"line {ends} up"]
            case "set":
                return self.draw_setting(region, pause)
            case "halt":
                caller = dice.choice(["mallory", "trudy"])
                lift = [pause, f"lift {second} {caller}"] if dice.random() < 0.7 else []
                return caller, [f"halt {first} {caller} {dice.choice(['30d', 'forever'])}", *lift]
            case "region":
                change, undo = dice.choice([("remove sa", "add sa"), (f"update {region}", f"undo {region}")])
                return "list", [f"region {first} {change}", pause, f"region {second} {undo}"]
            case "service":
                service = f"service {dice.choice(SERVICE_REGIONS)}"
                end, start = dice.choice(["off", "kill"]), dice.choice(["server", "service_host"])
                return service, [f"{service} {end}", pause, f"{service} {start}"]
            case _:
                return "mover", [f"move {region} {dice.choice(['loud', 'silent'])}"]

    def plan_sickness(self) -> list[Fault]:
        """Returns each fault of a host once, and an order that all gateways have to log and to store meanwhile."""
        faults = [Fault(SICK_SECONDS / 3, "order", ["ask eu-1 halt --collective unused --for 5s --wait 0s"])]
        for kind in SICKNESSES:
            if kind not in self.without:
                _, steps = self.draw_sickness(self.dice.choice(ALL), kind, f"sleep {SICK_SECONDS}")
                faults.append(Fault(self.dice.uniform(0, SICK_SECONDS / 3), kind, steps))
        return faults

    def draw_sickness(self, gateway: str, kind: str, pause: str) -> tuple[str, list[str]]:
        flaw = f" {self.dice.choice(RENEWAL_FLAWS)}" if kind == "bad-renewal" else ""
        # A gateway cannot start without its files, so these faults do not overlap with its restarts.
        target = gateway if kind in ("bad-renewal", "hung-files") else f"{gateway} {kind}"
        return target, [f"sick {gateway} {kind}{flaw}", pause, f"cure {gateway} {kind}"]

    def draw_setting(self, region: str, pause: str) -> tuple[str, list[str]]:
        keys = ["extra", "events", "bucket", "transit", "costs", "inputs", "remote", "poll"]
        key = self.dice.choice(keys + ["spokes"] * 2 * self.layout.has_hub)
        setting = f"set {'eu' if key == 'spokes' else region} {key}"
        values = ["5s", "2m"] if key == "poll" else ["on", "off"] if key in ("costs", "inputs") else ["off", "on"]
        if key in ("extra", "costs", "inputs", "remote") and self.dice.random() < 0.5:
            return setting, [f"{setting} {self.dice.choice(values)}"]
        return setting, [f"{setting} {values[0]}", pause, f"{setting} {values[1]}"]
