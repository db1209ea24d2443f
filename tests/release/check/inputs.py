"""The files that a step depends on.

The files that only some steps use are divided into areas, and each step lists its areas. Every other file is an input
of all steps: the product, its build, and whatever is new. test_inputs.py checks that no step omits an area it uses.
"""

from enum import Enum
from fnmatch import fnmatchcase
from functools import cache


class Area(Enum):
    """Files that the same steps use, as patterns in which `*` also matches `/`. The first area that matches applies."""

    # Pages that no test follows. They record the results of a check, so they must not discard these results. Packages
    # contain them, but test-manual already checks the packaged pages.
    NOTES = (
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "bench/README.md",
        "docs/bench/*",
        "docs/reference/comparison.md",
        "docs/reference/performance.md",
        "tests/*README.md",
    )
    MANUAL = ("README.md", "docs/*", "deploy/*.md", "deploy/*.md.in")
    BENCH = ("bench/*",)

    # These two read most of the tree. `make test` runs them too, but the steps test-manual and check repeat them.
    MANUAL_TESTS = ("crates/cli/tests/cli/manual.rs", "crates/cli/tests/cli/manual/*")
    ARCHITECTURE = ("tests/architecture.rs", "tests/architecture/*")

    CLI_TESTS = ("crates/cli/tests/*",)
    SIM_TESTS = ("crates/fabric/sim/tests/*",)
    CLIENT_TESTS = ("crates/client/client/tests/*",)
    HARNESS = ("tests/harness/*",)
    # The test program `workspace`. Its modules use each other's helpers.
    WORKSPACE = (
        "tests/main.rs",
        "tests/causes.rs",
        "tests/causes/*",
        "tests/dependencies.rs",
        "tests/real.rs",
        "tests/real/*",
        "tests/support.rs",
        "tests/tasks.rs",
        "tests/traces.rs",
    )
    CRATE_TESTS = ("crates/*/tests/*",)
    CONSOLE = ("tests/console.rs", "tests/console/*")
    VAULT = ("tests/vault.rs", "tests/vault/*")

    CHAOS = ("tests/chaos/*",)
    CHORIA = ("tests/choria/*",)
    DEBIAN_13 = ("tests/debian-13/*",)
    DEPLOY = ("tests/deploy/*",)
    NETWORK = ("tests/network/*",)
    PACKAGE = ("tests/package/*",)
    PUPPET = ("tests/puppet/*",)
    PUPPETDB = ("tests/puppetdb/*",)
    CHECKER = ("tests/release/check/*", "tests/release/search.py", "tests/release/test_*.py")
    RELEASE = ("tests/release/*",)


# Files that match an area, but are inputs of all steps.
COMMON = (
    "*/Cargo.toml",
    "crates/*/src/*",
    "crates/common/wire/tests/vectors/*",
    "docs/schemas/*.json",
    "tests/chaos/sickness.c",
    "tests/package/assert",
    "tests/puppet/certificates",
    # It decides how a step is started, and what counts as passed.
    "tests/release/check/run.py",
)


@cache
def area_of(path: str) -> Area | None:
    """Returns the area of a file, or None if the file is an input of all steps."""

    def matches(patterns: tuple[str, ...]) -> bool:
        return any(fnmatchcase(path, pattern) for pattern in patterns)

    return None if matches(COMMON) else next((area for area in Area if matches(area.value)), None)
