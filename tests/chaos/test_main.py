"""Tests how a run ends and which halts it demands, with a stand-in for the fabric."""

import asyncio
import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from typing import NamedTuple
from unittest import mock

from . import __main__ as program
from .halts import Halts
from .layout import ALL
from .site import Site

INTERRUPTED = "interrupted"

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


class Ending(NamedTuple):
    code: int | str
    has_logs: bool


class EndOfRun(unittest.TestCase):
    def end(self, *options: str, failure: str | None = None, error: BaseException | None = None) -> Ending:
        """Runs the program with a fabric that reports this failure, and then raises this error."""

        async def run(site: Site, *_: object) -> None:
            if failure:
                site.report.fail(failure, "from the stand-in")
            if error:
                raise error

        printed = io.StringIO()
        with (
            tempfile.TemporaryDirectory() as temporary,
            mock.patch("tempfile.tempdir", temporary),
            mock.patch("sys.argv", ["chaos", "--antiphon", "unused", "--nats-server", "unused", *options]),
            mock.patch("signal.signal"),
            mock.patch.object(program, "run", run),
            contextlib.redirect_stdout(printed),
            contextlib.redirect_stderr(printed),
        ):
            try:
                code: int | str = program.main()
            except KeyboardInterrupt:
                code = INTERRUPTED
            has_logs = any(Path(temporary).iterdir())
        self.assertEqual(f"are kept in {temporary}" in printed.getvalue(), has_logs)
        return Ending(code, has_logs)

    def test_ordinary_run_keeps_logs_only_after_a_failure(self) -> None:
        self.assertEqual(self.end(), Ending(0, has_logs=False))
        self.assertEqual(self.end(failure="request-twice"), Ending(1, has_logs=True))

    def test_planted_run_that_finds_its_fault_removes_logs(self) -> None:
        self.assertEqual(self.end("--plant-double", failure="request-twice"), Ending(1, has_logs=False))
        self.assertEqual(self.end("--plant-loss", failure="false-success"), Ending(1, has_logs=False))

    def test_planted_run_that_finds_nothing_keeps_logs(self) -> None:
        self.assertEqual(self.end("--plant-double"), Ending(0, has_logs=True))

    def test_planted_run_that_fails_for_another_reason_keeps_logs(self) -> None:
        self.assertEqual(self.end("--plant-double", failure="false-success"), Ending(1, has_logs=True))
        self.assertEqual(self.end("--plant-loss", failure="crash"), Ending(1, has_logs=True))

    def test_interrupted_run_removes_logs(self) -> None:
        self.assertEqual(self.end(error=KeyboardInterrupt()), Ending(INTERRUPTED, has_logs=False))
        self.assertEqual(self.end("--plant-double", error=KeyboardInterrupt()), Ending(INTERRUPTED, has_logs=False))

    def test_interrupted_run_keeps_logs_of_an_earlier_failure(self) -> None:
        self.assertEqual(self.end(failure="crash", error=KeyboardInterrupt()), Ending(INTERRUPTED, has_logs=True))

    def test_crash_keeps_logs(self) -> None:
        self.assertEqual(self.end(error=OSError()), Ending(3, has_logs=True))

    def test_cancellation_is_a_crash(self) -> None:
        self.assertEqual(self.end(error=asyncio.CancelledError()), Ending(3, has_logs=True))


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
