"""Causes each kind of fault that `--what-if` knows, for real and in the simulation, and prints the manual's table.

    NATS_SERVER=PATH PYTHONPATH=tests/network python3 -B -m predictions ANTIPHON [FAULT...]

Needs root, ip and openssl. Where something is missing, it reports that and exits with 77."""

import os
import sys
from pathlib import Path

from lines.namespace import child_processes, missing_requirement
from lines.site import Programs

from .periods import LONG, Period, Prediction, differences
from .trial import Trial, measure, predict

TRIALS = [
    Trial("down:ap-us"),
    Trial("down:eu-shop"),
    Trial("silent:ap-us"),
    Trial("silent:eu-shop"),
    Trial("flap:eu-shop"),
    Trial("down:eu"),
    Trial("silent:eu-1"),
    Trial("silent:us"),
    Trial("drain:us"),
    Trial("pause:eu-1"),
    Trial("pause:eu-1", broker_ping="5s"),
    Trial("broker:us"),
]
# The number of fabrics that run at a time. Without optimisation, each needs half a core to reply in time.
PARALLEL = os.process_cpu_count() or 1


def row(trial: Trial, real: list[Period], predicted: list[Prediction]) -> str:
    """Returns the long periods of a trial, as a row of the table."""

    def ends(times: list[float]) -> str:
        return " to ".join(dict.fromkeys(f"{time:.0f}" for time in (min(times), max(times)))) + " s" if times else "-"

    real = [period for period in real if period.end - period.start > LONG]
    predicted = [prediction for prediction in predicted if prediction.length[1] > LONG]
    pairs = [len({period.pair for period in real}), len({prediction.pair for prediction in predicted})]
    times = [ends([period.end for period in real]), ends([end for prediction in predicted for end in prediction.end])]
    return "| " + " | ".join(map(str, [trial, *pairs, *times])) + " |"


def main() -> int:
    trials = [trial for trial in TRIALS if trial.fault in sys.argv[2:] or len(sys.argv) == 2]
    if not trials or "NATS_SERVER" not in os.environ:
        print(__doc__, file=sys.stderr)
        return 64
    if reason := missing_requirement():
        print(f"predictions were not tested: {reason}", file=sys.stderr)
        return 77
    programs = Programs(Path(sys.argv[1]).resolve(), Path(os.environ["NATS_SERVER"]).resolve())
    # The simulations begin only after the last measurement, because they keep all cores busy.
    with child_processes(PARALLEL) as pool:
        measured = list(pool.map(measure, trials, [programs] * len(trials)))
    print("| fault | pairs, real | pairs, predicted | end, real | end, predicted |")
    failures = []
    for trial, (exported, real) in zip(trials, measured, strict=True):
        predicted = predict(trial, exported, programs)
        print(row(trial, real, predicted), flush=True)
        failures += [f"FAILED: {trial}: {difference}" for difference in differences(real, predicted)]
    print(*failures, f"{len(trials)} faults compared, {len(failures)} differences", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
