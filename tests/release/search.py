"""Searches for new faults within a budget of time, best by `make search`.

Exit code 0: nothing was found. 1: something was found, or a part had no time for a single result."""

import argparse
import contextlib
import itertools
import math
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

PROCESSORS = len(os.sched_getaffinity(0))
# The seeds that one command simulates. Those of the last, unfinished command do not count as tried.
BATCH = 8 * PROCESSORS
# The time that one run of chaos needs, with its start and its verification.
CHAOS_SECONDS = 240
# The time in which a command may end its processes after its deadline.
GRACE_SECONDS = 10


@dataclass(frozen=True)
class Run:
    """A command that has ended, or was stopped at its deadline."""

    # None if it was stopped.
    code: int | None
    output: str


@dataclass
class Part:
    """One kind of search, with its share of the budget and its results."""

    log: Path
    deadline: float
    tried: int = 0
    findings: list[str] = field(default_factory=list)

    def seconds_left(self) -> float:
        return max(0, self.deadline - time.monotonic())

    def summary(self, unit: str) -> str:
        result = f"{unit} tried: {self.tried}" if self.tried else "no time for a result: raise MINUTES"
        return f"{result}; findings: {len(self.findings)}"

    def run(self, command: list[str], share: float = 1) -> Run:
        """Runs a command for at most this share of the time that is left, and adds its output to the log."""
        with self.log.open("a+", errors="replace") as log:
            print("$", shlex.join(command), file=log, flush=True)
            start = log.tell()
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
            try:
                code = process.wait(share * self.seconds_left())
            except subprocess.TimeoutExpired:
                code = None
            finally:
                stop(process)
            log.seek(start)
            return Run(code, log.read())

    def record(self, run: Run, inputs: int, findings: list[str]) -> None:
        """Counts a run. The findings of one that was stopped count too, and so does a failure without any."""
        if run.code is not None:
            self.tried += inputs
        self.findings += findings
        if run.code and not findings:
            self.findings.append(f"a command ended with {run.code}: see {self.log}")
            # The command may be unable to run at all, and would then fail for every seed.
            self.deadline = time.monotonic()


def stop(process: subprocess.Popen[bytes]) -> None:
    """Ends a command and the processes that it has started."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.wait(GRACE_SECONDS)


def search_worlds(part: Part, options: argparse.Namespace) -> None:
    swarm = [options.antiphon, "sim", "swarm", "--seeds"]
    while part.seconds_left():
        first = options.seed + part.tried
        run = part.run([*swarm, f"{first}..{first + BATCH - 1}"])
        seeds = re.findall(r"failed; to run it again: .*--seeds (\d+)", run.output)
        part.record(run, BATCH, [f"antiphon sim swarm --seeds {seed}" for seed in seeds])
        for seed in seeds:
            part.run([*swarm, seed, "--minimise", str(part.log.parent)], share=0.25)


def search_lies(part: Part, options: argparse.Namespace) -> None:
    test = [*shlex.split(options.mutants), "--", "a_malicious_region", "--nocapture"]
    while part.seconds_left():
        run = part.run(["env", f"LIAR_FROM={options.seed + part.tried}", f"LIAR_SEEDS={BATCH}", *test])
        seeds = re.findall(r"\bseed (\d+): ", run.output)
        part.record(run, BATCH, [f"LIAR_FROM={seed} LIAR_SEEDS=1 {shlex.join(test)}" for seed in seeds])


def search_chaos(part: Part, options: argparse.Namespace) -> None:
    chaos = [sys.executable, "-B", "-m", "chaos", "--antiphon", options.antiphon, "--nats-server", options.nats_server]
    for seed in itertools.count(options.seed):
        if part.seconds_left() < CHAOS_SECONDS:
            return
        folder = part.log.parent / f"chaos-{seed}"
        layout = "hub" if seed % 2 else "mesh"
        run = part.run([*chaos, "--layout", layout, "--seed", str(seed), "--keep", str(folder)])
        # A fabric that has failed is slow to verify, so such a run may be stopped before its verdict.
        has_failed = run.code == 1 or re.search(r"\bFAIL [\w-]+: ", run.output)
        part.record(run, 1, [f"make test-chaos CHAOS_SEEDS={seed}"] if has_failed else [])
        if run.code == 0:
            shutil.rmtree(folder)


def search_inputs(part: Part, options: argparse.Namespace) -> None:
    # libFuzzer warns on standard error that it runs without a sanitizer.
    with part.log.open("a") as log:
        targets = subprocess.check_output([options.fuzzer], stderr=log, text=True).split()
    # One more turn is left for the time that the targets need to start and to end.
    turns = math.ceil(len(targets) / PROCESSORS) + 1
    # For libFuzzer, no seconds mean no limit.
    seconds = max(1, int(part.seconds_left() / turns) - 1)
    run = part.run(["tests/fuzz/run", str(seconds)])
    part.record(run, len(targets), re.findall(r"^\w+ FAILED: .*", run.output, re.MULTILINE))


# The parts, each with what it counts and the share of the budget after which it ends. Time that one leaves goes
# to the next. The worlds get most of it, because they check the client's exit code, and a false 0 may show in only
# one of several hundred. With the default budget, two cores simulate about 2,000.
PARTS = [
    ("chaos", search_chaos, "seeds", 0.15),
    ("fuzz", search_inputs, "targets", 0.25),
    ("lies", search_lies, "seeds", 0.3),
    ("worlds", search_worlds, "seeds", 1.0),
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, required=True, help="the budget")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="the first seed [default: the time]")
    for name in ("antiphon", "nats-server", "fuzzer"):
        parser.add_argument(f"--{name}", required=True, help="the path of this program")
    parser.add_argument("--mutants", required=True, help="the command that runs the tests with lying regions")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(f"target/search/{options.seed}")
    folder.mkdir(parents=True, exist_ok=True)
    print(f"searching from seed {options.seed} on, with logs and reduced scenarios in {folder}", flush=True)

    begun = time.monotonic()
    is_clean = True
    for name, search, unit, end in PARTS:
        part = Part(folder / f"{name}.log", begun + end * options.minutes * 60)
        search(part, options)
        print(f"{name}: {part.summary(unit)}", *part.findings, sep="\n  ", flush=True)
        is_clean = is_clean and part.tried > 0 and not part.findings
    return 0 if is_clean else 1


if __name__ == "__main__":
    sys.exit(main())
