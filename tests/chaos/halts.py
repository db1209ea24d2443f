"""The halts of callers that operators have given, and what gateways must therefore follow."""

import asyncio
import collections

from .fleet import Fleet
from .layout import region_of
from .report import now
from .site import Site

USAGE_ERROR = 64


class Halts:
    def __init__(self, site: Site, fleet: Fleet) -> None:
        self.site, self.fleet = site, fleet
        # True for each caller that must be halted, and None while the outcome of the commands is open.
        self.expected: dict[str, bool | None] = {}
        # The regions that gave the orders since the last verification. No other may know these orders yet.
        self.givers: dict[str, str] = {}
        # The region that last halted each caller.
        self.issuers: dict[str, str] = {}
        self.misdated: set[str] = set()
        self.turns: dict[str, asyncio.Lock] = collections.defaultdict(asyncio.Lock)

    async def order(self, gateway: str, caller: str, words: list[str], *, is_halted: bool) -> str:
        """Runs `halt` or `resume`. Returns the error, if there is one."""
        async with self.turns[caller]:
            self.fleet.suspects.add(caller)
            self.fleet.halted_since.pop(caller, None)
            # The newest order wins, by the clocks of the gateways. So the outcome is open after a wrong clock.
            if any(self.site.offsets.values()):
                self.misdated.add(caller)
            output = await self.site.ask(gateway, *words, "--caller", f"choria={caller}.mcollective")
            if self.site.offsets[gateway]:
                self.misdated.add(caller)
            if output.code == 0:
                self.expected[caller] = None if caller in self.misdated else is_halted
                self.givers[caller] = region_of(gateway)
                if words[0] == "halt":
                    self.issuers[caller] = region_of(gateway)
                return ""
            if output.code != USAGE_ERROR and "cannot connect" not in output.err and "no such" not in output.err:
                self.expected[caller] = None
            return f"{output.code} {output.err or output.out}"

    def on_state_lost(self, gateway: str) -> None:
        """Notes that orders may be gone which only this gateway knew."""
        self.expected.update({caller: None for caller, region in self.givers.items() if region == region_of(gateway)})

    def on_agreement(self, halted: set[str]) -> None:
        """Notes the callers that all gateways halt. From now on, none of their requests may cross."""
        self.givers.clear()
        for caller, expected in self.expected.items():
            self.expected[caller] = caller in halted if expected is None else expected
            if self.expected[caller] and caller in halted:
                self.fleet.halted_since.setdefault(caller, now() + 1)
