"""Tests how a run ends, with a stand-in for the fabric."""

import asyncio
import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from typing import NamedTuple
from unittest import mock

from . import __main__ as program
from .site import Site

INTERRUPTED = "interrupted"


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
