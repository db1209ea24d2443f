"""The periods in which one region misses another, and the comparison of real periods with predicted ones.

All times are seconds since the start of the fault."""

import math
from collections.abc import Iterator
from dataclasses import dataclass

# Missed pings belong to one period, unless all pings in between were complete for longer than this.
PAUSE_MAX = 10
# Both sides must agree on the pairs of regions that miss each other for longer than this.
LONG = 10
TOLERANCE = 5

# The region of the clients, and that of the nodes.
Pair = tuple[str, str]
Range = tuple[float, float]


@dataclass
class Period:
    """The time from the first ping that missed a region to the next one that did not."""

    pair: Pair
    start: float
    end: float = math.inf


@dataclass(frozen=True)
class Prediction:
    """The ranges of a period over the seeds."""

    pair: Pair
    start: Range
    end: Range
    length: Range
    has_all_seeds: bool

    def overlaps(self, period: Period) -> bool:
        return self.pair == period.pair and self.start[0] <= period.end and period.start <= self.end[1]

    def fits(self, period: Period) -> bool:
        ends = [(period.start, self.start), (period.end, self.end)]
        return all(least - TOLERANCE <= time <= most + TOLERANCE for time, (least, most) in ends)


def periods(pair: Pair, pings: list[tuple[float, bool]]) -> list[Period]:
    """Returns the periods in a list of pings, each with its time, and with True if it has missed the region."""
    found: list[Period] = []
    for sent, has_missed in pings:
        if has_missed and found and sent <= found[-1].end + PAUSE_MAX:
            found[-1].end = math.inf
        elif has_missed:
            found.append(Period(pair, sent))
        elif found:
            found[-1].end = min(found[-1].end, sent)
    return found


def differences(real: list[Period], predicted: list[Prediction]) -> Iterator[str]:
    """Describes where reality contradicts the prediction. If only some seeds have a long period, both results fit."""
    long = {period.pair for period in real if period.end - period.start > LONG}
    possible = {prediction.pair for prediction in predicted if prediction.length[1] > LONG}
    certain = {prediction.pair for prediction in predicted if prediction.has_all_seeds and prediction.length[0] > LONG}
    for clients, nodes in sorted(long - possible):
        yield f"{clients} missed {nodes} for over {LONG} s, which no seed predicts"
    for clients, nodes in sorted(certain - long):
        yield f"{clients} did not miss {nodes} for over {LONG} s, which every seed predicts"
    for period in real:
        candidates = [prediction for prediction in predicted if prediction.overlaps(period)]
        is_judged = bool(candidates) or period.end - period.start > LONG
        if is_judged and not any(prediction.fits(period) for prediction in candidates):
            yield f"{period} does not fit {candidates}"
