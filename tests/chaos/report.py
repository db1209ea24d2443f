"""The log of a run, with its failures and counts."""

import asyncio
import collections
import time
from collections.abc import Coroutine

BEGUN = time.monotonic()


class Broken(Exception):
    """A fault of the test or its machine, which says nothing about the gateways."""


def now() -> float:
    """Returns the seconds since the start."""
    return time.monotonic() - BEGUN


def say(text: str) -> None:
    print(f"{now():6.1f} {time.strftime('%H:%M:%S', time.gmtime())} {text}", flush=True)


class Report:
    """The results so far, and the background tasks, whose exceptions are failures too."""

    def __init__(self) -> None:
        self.failures: collections.Counter[str] = collections.Counter()
        self.counts: collections.Counter[str] = collections.Counter()
        self.tasks: set[asyncio.Task[None]] = set()

    def fail(self, kind: str, text: str) -> None:
        self.failures[kind] += 1
        say(f"FAIL {kind}: {text}")

    def note_maximum(self, what: str, value: int) -> None:
        self.counts[what] = max(self.counts[what], value)

    def spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.on_done)
        return task

    async def end_tasks(self) -> None:
        """Ends the background tasks. asyncio.run would wait for ever for one that starts a process just then, or whose
        wait_for swallows the first cancellation."""
        while self.tasks:
            for task in self.tasks:
                task.cancel()
            await asyncio.wait(self.tasks, timeout=1)

    def on_done(self, task: asyncio.Task[None]) -> None:
        self.tasks.discard(task)
        if not task.cancelled() and task.exception():
            self.fail("test", repr(task.exception()))
