"""Tests which halts a run demands, with a stand-in for the fabric."""

import unittest
from unittest import mock

from .halts import Halts
from .layout import ALL

# Steps that gateways accept for the halt of eu, and whether the caller must be halted afterwards.
HALT_CASES = {
    "halt eu-1; halt eu-2": True,
    "halt eu-1; lift eu-2": False,
    "halt eu-1; verify; halt eu-1; lift eu-1": False,
    "halt eu-1; halt eu-2; verify; lift eu-2": False,
    "halt eu-1; lift eu-1; verify; halt eu-1; lift eu-2": False,
    "halt eu-1; halt eu-2; lift eu-2": None,
    "halt eu-1; verify; halt eu-1; lift eu-2": None,
    "halt eu-1; lift us-1; verify; halt eu-1; lift eu-2": None,
    "halt eu-1; halt eu-1; wipe eu-1; lift eu-1": None,
    "halt eu-1; verify; wipe eu-2; halt eu-2; lift eu-2": None,
}


class ExpectedHalts(unittest.IsolatedAsyncioTestCase):
    async def expected_after(self, script: str) -> bool | None:
        accept = mock.AsyncMock(return_value=mock.Mock(code=0, out="", err=""))
        halts = Halts(mock.Mock(offsets=dict.fromkeys(ALL, 0), ask=accept), mock.Mock(halted_since={}))
        for step in script.split("; "):
            match step.split():
                case ["halt", gateway]:
                    await halts.order(gateway, "eve", "eu", ["halt"], is_halted=True)
                case ["lift", gateway]:
                    await halts.order(gateway, "eve", "eu", ["resume"], is_halted=False)
                case ["wipe", gateway]:
                    halts.on_state_lost(gateway)
                case ["verify"]:
                    halts.on_agreement({"eve"} if halts.expected["eve"] else set())
        return halts.expected["eve"]

    async def test_lift_is_open_only_if_its_gateway_may_have_missed_a_halt(self) -> None:
        for script, expected in HALT_CASES.items():
            with self.subTest(script):
                self.assertIs(await self.expected_after(script), expected)
