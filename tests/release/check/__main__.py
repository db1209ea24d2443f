"""Runs the steps that have not passed yet, or the named ones, and prints one table."""

import argparse
import os
import signal
import sys
from datetime import timedelta

from . import results
from .run import SHIPPED, current_commit
from .schedule import run_all
from .steps import GATE, PACKAGE_PROGRAM, PLATFORMS, STEPS, Kind, Step

# Steps have their own process groups, so they would outlive a check that these signals end.
ENDINGS = (signal.SIGTERM, signal.SIGHUP)


def main() -> int:
    names = [step.name for step in STEPS]
    parser = argparse.ArgumentParser(prog="release-check", description=__doc__)
    for option, meaning in [("--steps", "run only these, even if they passed"), ("--excuse", "these may be skipped")]:
        parser.add_argument(option, nargs="*", default=[], choices=names, metavar="STEP", help=meaning)
    parser.add_argument("--platforms", action="store_true", help="check the platforms instead of the gate")
    parser.add_argument("--cores", type=int, default=len(os.sched_getaffinity(0)), help="schedule for this many cores")
    options = parser.parse_args()
    if options.cores < 1:
        parser.error(f"--cores must be at least 1, found {options.cores}")
    group = PLATFORMS if options.platforms else GATE

    commit = current_commit()
    results.lock()
    if not SHIPPED.exists():
        results.forget(PACKAGE_PROGRAM)
    if options.steps:
        selected = [step for step in STEPS if step.name in options.steps]
    else:
        selected = [step for step in group if not results.has_passed(step)]

    for ending in ENDINGS:
        # A signal that is already ignored, as under nohup, stays ignored.
        if signal.getsignal(ending) is not signal.SIG_IGN:
            signal.signal(ending, interrupt_once)
    try:
        seconds = run_all(selected, options.cores)
    except KeyboardInterrupt:
        print("interrupted: the same command resumes", file=sys.stderr)
        return 130

    print_table([step for step in STEPS if step in group or step in selected], options.excuse)
    total, builds = (timedelta(seconds=round(part)) for part in (sum(seconds.values()), seconds[Kind.BUILDS]))
    print(f"\nThis run took {total} on {options.cores} cores, of which the builds took {builds}")
    open_steps = [step for step in group if not is_settled(step, options.excuse)]
    goal = "all platforms" if options.platforms else "a release"
    if open_steps:
        print(f"{commit} is not ready for {goal}: {len(open_steps)} of {len(group)} steps have not passed")
    elif excused := [step.name for step in group if not results.has_passed(step)]:
        print(f"{commit} is ready for {goal}, except for these excused steps: {', '.join(excused)}")
    else:
        print(f"{commit} is ready for {goal}")
    return 0 if all(is_settled(step, options.excuse) for step in selected) else 1


def interrupt_once(*_: object) -> None:
    """Interrupts the check. A terminal that closes sends a second signal, which must not interrupt the cleanup."""
    for ending in ENDINGS:
        signal.signal(ending, signal.SIG_IGN)
    raise KeyboardInterrupt


def is_settled(step: Step, excused: list[str]) -> bool:
    """Returns true if a step passed, or was skipped and is excused. A failure is never excused."""
    result = results.load(step)
    if result is None:
        return False
    return result.outcome == "passed" or (result.outcome == "skipped" and step.name in excused)


def print_table(steps: list[Step], excused: list[str]) -> None:
    print(f"{'STEP':<20} {'RESULT':<17} {'TIME':>8}  COMMIT")
    for step in steps:
        result = results.load(step)
        if result is None:
            print(f"{step.name:<20} not run")
            continue
        outcome = "skipped, excused" if result.outcome == "skipped" and step.name in excused else result.outcome
        print(f"{step.name:<20} {outcome:<17} {timedelta(seconds=result.seconds)!s:>8}  {result.commit}")


sys.exit(main())
