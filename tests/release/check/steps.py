"""The steps of a release's check, in their order."""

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

STEPS = [
    Step("check", reads_documents=True, needs_program=False),
    Step("check-advisories", needs_program=False),
    Step("test-release-check", needs_program=False),
    Step("test-rules", needs_program=False),
    BUILD,
    Step("test", reads_documents=True),
    Step("test-real", reads_documents=True),
    Step("test-simulations", needs_program=False),
    Step("test-choria", reads_documents=True),
    Step("test-upgrade"),
    Step("test-causes"),
    Step("test-network"),
    Step("test-regions", reads_documents=True),
    Step("test-sites", reads_documents=True),
    Step("test-buckets"),
    Step("test-vault"),
    Step("test-console"),
    Step("test-puppetdb"),
    Step("test-package", reads_documents=True),
    Step("test-puppet", reads_documents=True),
    Step("test-deploy", reads_documents=True),
    Step("test-release", reads_documents=True),
    Step("test-rpm", needs_program=False),
    Step("test-deb", needs_program=False),
    Step("test-image"),
    Step("test-arm64"),
    Step("check-macos", needs_program=False),
    Step("test-kubernetes", needs_program=False),
    Step("test-cluster", needs_program=False),
    Step("test-install", reads_documents=True, needs_program=False),
    Step("test-chaos", limit="3h"),
    Step("soak-real"),
    Step("soak-vault"),
    Step("sim", needs_program=False),
    Step("soak", limit="6h"),
    Step("fuzz", needs_program=False, limit="6h"),
    Step("test-reproducible", needs_program=False, limit="3h"),
]
