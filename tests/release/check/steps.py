"""The steps of a release's checks, and which of them run side by side."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Step:
    """A target of make."""

    name: str
    # True if it follows or checks pages of the manual, so that a change of these repeats it. Other steps
    # may pack the pages too, but test-package and test-release already show that this works.
    reads_documents: bool = False
    # True if it starts the program that the step BUILD has made.
    needs_program: bool = True
    # The time after which it is ended and fails, as `timeout` takes it.
    limit: str = "2h"


# Builds the program of the packages.
BUILD = Step("package-program", needs_program=False)
PROGRAM = "target/package/antiphon"

# These run alone, because they compile what the lanes share, or keep all processors busy.
OPENING = [
    Step("check", reads_documents=True, needs_program=False),
    Step("check-advisories", needs_program=False),
    Step("check-library", needs_program=False),
    Step("test-release-check", needs_program=False),
    Step("test-rules", needs_program=False),
    BUILD,
    Step("test", reads_documents=True),
    Step("test-real", reads_documents=True),
]

# The lanes run side by side, and the steps of each lane in their order.
LANES = [
    # Steps that compute, or put a fabric under load.
    [
        Step("test-upgrade"),
        Step("test-regions", reads_documents=True),
        Step("test-sites", reads_documents=True),
        Step("soak-real"),
        Step("test-buckets"),
        Step("test-simulations", needs_program=False),
        Step("sim", needs_program=False),
        Step("test-rpm", needs_program=False),
        Step("test-deb", needs_program=False),
        Step("test-image"),
    ],
    # Steps that install Debian's packages or pack ours. They would contend for apt's lock and for target/deb.
    [
        Step("test-choria", reads_documents=True),
        Step("test-choria-cluster", reads_documents=True),
        Step("test-package", reads_documents=True),
        Step("test-puppet", reads_documents=True),
        Step("test-puppetdb"),
        Step("test-console"),
        Step("test-deploy", reads_documents=True),
        Step("test-release", reads_documents=True),
        Step("test-publish"),
        Step("test-chart-site", reads_documents=True),
    ],
    # Steps that mostly wait.
    [
        Step("test-vault"),
        Step("test-causes"),
        Step("test-network"),
        Step("test-chaos"),
        Step("soak-vault"),
    ],
]

# The steps that every release must pass. All their seeds are fixed.
GATE = OPENING + [step for lane in LANES for step in lane]

# The steps whose results change only with packaging or dependencies. Most compile the program again.
PLATFORMS = [
    Step("test-arm64"),
    Step("check-macos", needs_program=False),
    Step("test-kubernetes", needs_program=False),
    Step("test-cluster", needs_program=False),
    Step("test-install", reads_documents=True, needs_program=False),
    Step("test-reproducible", needs_program=False, limit="3h"),
]

# These try new inputs in each run, so they run only if they are named. `make search` has a budget instead.
SEARCHES = [
    Step("soak", limit="6h"),
    Step("fuzz", needs_program=False, limit="6h"),
]

STEPS = GATE + PLATFORMS + SEARCHES
