"""The halts of callers that operators have given, and what gateways must therefore follow."""

import asyncio
import collections

from .fleet import Fleet
from .layout import ALL, region_of
from .report import now
from .site import Site

# `resume --issued-by` has lifted the halt, but that of another region remains.
STILL_BLOCKED = 1
USAGE_ERROR = 64


class Halts:
    def __init__(self, site: Site, fleet: Fleet) -> None:
        self.site, self.fleet = site, fleet
        # For each caller, the halt of each region: True if it must be in force, and None while the outcome is open.
        self.states: dict[str, dict[str, bool | None]] = collections.defaultdict(dict)
        # The regions that gave the orders since the last verification, by caller and issuer. No other may know them.
        self.givers: dict[tuple[str, str], str] = {}
        # How many halts the gateways may still store, by caller and issuer.
        self.counts: collections.Counter[tuple[str, str]] = collections.Counter()
        # The gateways that are sure to know all those halts. After a verification, every gateway does.
        self.informed: dict[tuple[str, str], set[str]] = collections.defaultdict(lambda: set(ALL))
        # The region that last halted each caller.
        self.issuers: dict[str, str] = {}
        self.misdated: set[str] = set()
        self.turns: dict[str, asyncio.Lock] = collections.defaultdict(asyncio.Lock)

    @property
    def expected(self) -> dict[str, bool | None]:
        """True for each caller that some region's halt must stop, and None while that is open."""
        states = {caller: set(halts.values()) for caller, halts in self.states.items()}
        return {caller: True if True in its else None if None in its else False for caller, its in states.items()}

    async def order(self, gateway: str, caller: str, issuer: str, words: list[str], *, is_halted: bool) -> str:
        """Runs `halt` or `resume` for the halt of the region `issuer`. Returns the error, if there is one."""
        async with self.turns[caller]:
            self.fleet.suspects.add(caller)
            self.fleet.halted_since.pop(caller, None)
            # Orders expire by the clocks of the gateways, so the outcome is open after a wrong clock.
            if any(self.site.offsets.values()):
                self.misdated.add(caller)
            output = await self.site.ask(gateway, *words, "--caller", f"choria={caller}.mcollective")
            if self.site.offsets[gateway]:
                self.misdated.add(caller)
            error = f"{output.code} {output.err or output.out}"
            if output.code == USAGE_ERROR or "cannot connect" in output.err or "no such" in output.err:
                return error
            if words[0] == "halt":
                self.counts[caller, issuer] += 1
                self.informed[caller, issuer] &= {gateway}
            if output.code == 0 or ("--issued-by" in words and output.code == STILL_BLOCKED):
                is_open = caller in self.misdated or (not is_halted and self.may_miss_halt(gateway, caller, issuer))
                self.states[caller][issuer] = None if is_open else is_halted
                self.givers[caller, issuer] = region_of(gateway)
                if words[0] == "halt":
                    self.issuers[caller] = issuer
                return ""
            self.states[caller][issuer] = None
            return error

    def may_miss_halt(self, gateway: str, caller: str, issuer: str) -> bool:
        """Returns true if a lift at this gateway may leave a halt in force: it ends only the halts known there."""
        return self.counts[caller, issuer] > 1 and gateway not in self.informed[caller, issuer]

    def on_state_lost(self, gateway: str) -> None:
        """Notes that orders may be gone which only this gateway knew."""
        for caller, issuer in self.counts:
            self.informed[caller, issuer].discard(gateway)
        for (caller, issuer), giver in self.givers.items():
            if giver == region_of(gateway):
                self.states[caller][issuer] = None

    def on_agreement(self, halted: set[str]) -> None:
        """Notes the callers that all gateways halt. From now on, none of their requests may cross."""
        for caller, states in self.states.items():
            possible = [issuer for issuer, state in states.items() if state is not False]
            # If the halts of several regions may stop a caller, it stays open which of them do.
            if caller not in halted or len(possible) == 1:
                states.update({issuer: caller in halted for issuer in possible if states[issuer] is None})
            if possible and caller in halted:
                self.fleet.halted_since.setdefault(caller, now() + 1)
        for (caller, issuer), giver in self.givers.items():
            # After another region's lift, the issuer still stores its halt.
            if giver == issuer and self.states[caller][issuer] is False:
                del self.counts[caller, issuer]
        self.givers.clear()
        self.informed.clear()
