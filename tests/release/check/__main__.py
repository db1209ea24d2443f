"""Runs the steps that have not passed yet, or the named ones, and prints one table."""

import argparse
import signal
import sys
from datetime import timedelta

from . import results
from .run import SHIPPED, current_commit, run
from .steps import BUILD, STEPS, Step


def main() -> int:
    names = [step.name for step in STEPS]
    parser = argparse.ArgumentParser(prog="release-check", description=__doc__)
    for option, meaning in [("--steps", "run only these, even if they passed"), ("--excuse", "these may be skipped")]:
        parser.add_argument(option, nargs="*", default=[], choices=names, metavar="STEP", help=meaning)
    options = parser.parse_args()

    commit = current_commit()
    results.FOLDER.mkdir(parents=True, exist_ok=True)
    if not SHIPPED.exists():
        results.forget(BUILD)
    if options.steps:
        selected = [step for step in STEPS if step.name in options.steps]
    else:
        selected = [step for step in STEPS if not results.has_passed(step)]

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        run_all(selected)
    except KeyboardInterrupt:
        print("interrupted: the same command resumes", file=sys.stderr)
        return 130

    print_table(options.excuse)
    open_steps = [step for step in STEPS if not is_settled(step, options.excuse)]
    if open_steps:
        print(f"\n{commit} is not ready for a release: {len(open_steps)} of {len(STEPS)} steps have not passed")
    else:
        print(f"\n{commit} is ready for a release")
    return 1 if any(step in selected for step in open_steps) else 0


def run_all(selected: list[Step]) -> None:
    """Runs the selected steps, and the build if they need it."""
    must_build = any(step.needs_program for step in selected) and not results.has_passed(BUILD)
    for step in STEPS:
        is_wanted = step in selected or (step == BUILD and must_build)
        if is_wanted and step.needs_program and not results.has_passed(BUILD):
            results.forget(step)
        elif is_wanted:
            run(step)


def is_settled(step: Step, excused: list[str]) -> bool:
    """Returns true if a step passed, or was skipped and is excused. A failure is never excused."""
    result = results.load(step)
    if result is None:
        return False
    return result.outcome == "passed" or (result.outcome == "skipped" and step.name in excused)


def print_table(excused: list[str]) -> None:
    print(f"{'STEP':<20} {'RESULT':<17} {'TIME':>8}  COMMIT")
    for step in STEPS:
        result = results.load(step)
        if result is None:
            print(f"{step.name:<20} not run")
            continue
        outcome = "skipped, excused" if result.outcome == "skipped" and step.name in excused else result.outcome
        print(f"{step.name:<20} {outcome:<17} {timedelta(seconds=result.seconds)!s:>8}  {result.commit}")


sys.exit(main())
