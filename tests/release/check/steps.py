"""The steps of a release's checks: how each uses the machine, which files it reads, and what must be built for it."""

from collections.abc import Set
from dataclasses import dataclass
from enum import IntEnum, auto

from .inputs import Area


class Kind(IntEnum):
    """How a step uses the machine. Steps run in this order, and only steps of one kind run side by side."""

    # It compiles what other steps run.
    BUILDS = auto()
    # It keeps cores busy, and other work only makes it slower.
    COMPUTES = auto()
    # It puts real processes under load, and other work would make their timers expire.
    NEEDS_QUIET = auto()
    # It runs real processes that mostly wait.
    WAITS = auto()


@dataclass(frozen=True, eq=False)
class Step:
    """A target of make."""

    name: str
    kind: Kind
    # The areas that it reads, besides the files that all steps depend on.
    inputs: Set[Area] = frozenset()
    # The steps that compile what it runs.
    builds: tuple[Step, ...] = ()
    # True if it installs Debian's packages or packs ours. Such steps never run side by side, because they would
    # contend for apt's lock and for folders in target.
    packs: bool = False
    # The time after which it is ended and fails, as `timeout` takes it.
    limit: str = "2h"


# Builds the program of the packages. It is kept, and the steps that name this build start it.
PACKAGE_PROGRAM = Step("package-program", Kind.BUILDS)
PROGRAM = "target/package/antiphon"

# These fill caches, which know best what is outdated. So they run whenever a step needs them.
NATS = Step("nats-server", Kind.BUILDS)
QUICK_TESTS = Step("build-quick-tests", Kind.BUILDS)
REAL_TESTS = Step("build-real-tests", Kind.BUILDS)
SIMULATIONS = Step("build-simulations", Kind.BUILDS)
CHORIA = Step("build-choria", Kind.BUILDS)
PREVIOUS = Step("build-previous", Kind.BUILDS)
CACHES = [NATS, QUICK_TESTS, REAL_TESTS, SIMULATIONS, CHORIA, PREVIOUS]

# The builds of a step that starts brokers and gateways from a script, and of one that does so from Rust.
FABRIC = (PACKAGE_PROGRAM, NATS)
RUST_FABRIC = (*FABRIC, REAL_TESTS)

EVERYTHING = frozenset(Area)
# The inputs of the test program `workspace`. Helpers that many of its tests share follow pages of the manual.
WORKSPACE = {Area.WORKSPACE, Area.HARNESS, Area.CRATE_TESTS, Area.MANUAL}
RUST_TESTS = WORKSPACE | {Area.CLI_TESTS, Area.CLIENT_TESTS, Area.SIM_TESTS}
# The inputs of tests that follow the manual on test machines.
MACHINES = {Area.PACKAGE, Area.MANUAL}
ALL_PUPPET = MACHINES | {Area.PUPPET, Area.PUPPETDB}
CHART = MACHINES | {Area.DEPLOY}
RELEASE = MACHINES | {Area.RELEASE}

# The steps that every release must pass. All their seeds are fixed.
GATE = [
    PACKAGE_PROGRAM,
    Step("check", Kind.COMPUTES, EVERYTHING, (QUICK_TESTS,)),
    Step("check-advisories", Kind.COMPUTES),
    Step("test-release-check", Kind.COMPUTES, EVERYTHING),
    Step("test-rules", Kind.COMPUTES),
    Step("test-manual", Kind.COMPUTES, EVERYTHING, (QUICK_TESTS,)),
    Step("test-node-memory", Kind.COMPUTES, builds=(QUICK_TESTS,)),
    Step("test-simulations", Kind.COMPUTES, {Area.SIM_TESTS}, (SIMULATIONS,)),
    Step("sim", Kind.COMPUTES, {Area.SIM_TESTS}, (SIMULATIONS,)),
    Step("test-deb", Kind.COMPUTES, MACHINES, (PACKAGE_PROGRAM,), packs=True),
    Step("test-release", Kind.COMPUTES, RELEASE | CHART, (PACKAGE_PROGRAM,), packs=True),
    Step("test-publish", Kind.COMPUTES, RELEASE | CHART, (PACKAGE_PROGRAM,), packs=True),
    Step("test", Kind.NEEDS_QUIET, RUST_TESTS, (*FABRIC, QUICK_TESTS)),
    Step("test-real", Kind.NEEDS_QUIET, WORKSPACE | {Area.CLIENT_TESTS}, RUST_FABRIC),
    Step("test-upgrade", Kind.NEEDS_QUIET, WORKSPACE, (*RUST_FABRIC, PREVIOUS)),
    Step("test-regions", Kind.NEEDS_QUIET, WORKSPACE, RUST_FABRIC),
    Step("test-sites", Kind.NEEDS_QUIET, WORKSPACE, RUST_FABRIC),
    Step("soak-real", Kind.NEEDS_QUIET, WORKSPACE, RUST_FABRIC),
    Step("test-buckets", Kind.NEEDS_QUIET, WORKSPACE | {Area.SIM_TESTS}, (*RUST_FABRIC, SIMULATIONS)),
    Step("test-choria-cluster", Kind.NEEDS_QUIET, MACHINES | {Area.CHORIA}, (PACKAGE_PROGRAM, CHORIA), packs=True),
    Step("test-choria-layout", Kind.NEEDS_QUIET, MACHINES | {Area.CHORIA}, (PACKAGE_PROGRAM, CHORIA), packs=True),
    Step("test-choria", Kind.NEEDS_QUIET, WORKSPACE | MACHINES | {Area.CHORIA}, (*RUST_FABRIC, CHORIA), packs=True),
    Step("test-predictions", Kind.NEEDS_QUIET, {Area.NETWORK}, FABRIC),
    Step("soak-vault", Kind.NEEDS_QUIET, {Area.VAULT, Area.HARNESS}, RUST_FABRIC),
    # These two link the program again before they run it, so they cannot wait beside others.
    Step("test-rpm", Kind.NEEDS_QUIET, MACHINES, FABRIC, packs=True),
    Step("test-image", Kind.NEEDS_QUIET, MACHINES, FABRIC, packs=True),
    # A JVM and a browser keep the cores busy, and their first runs install many packages.
    Step("test-puppetdb", Kind.NEEDS_QUIET, {Area.PUPPETDB}, (PACKAGE_PROGRAM,), packs=True),
    Step("test-puppet-rollout", Kind.NEEDS_QUIET, MACHINES | {Area.PUPPET}, FABRIC, packs=True),
    Step("test-debian-13", Kind.NEEDS_QUIET, ALL_PUPPET | {Area.DEBIAN_13}, FABRIC, packs=True),
    Step("test-console", Kind.NEEDS_QUIET, {Area.CONSOLE, Area.HARNESS}, RUST_FABRIC, packs=True),
    Step("test-package", Kind.WAITS, MACHINES, FABRIC, packs=True),
    Step("test-puppet", Kind.WAITS, MACHINES | {Area.PUPPET}, FABRIC, packs=True),
    Step("test-deploy", Kind.WAITS, CHART, FABRIC, packs=True),
    Step("test-balancer", Kind.WAITS, WORKSPACE, RUST_FABRIC, packs=True),
    Step("test-chart-site", Kind.WAITS, CHART | {Area.CHORIA}, (PACKAGE_PROGRAM, CHORIA), packs=True),
    # The longest come first, so that none of them is left to run alone at the end.
    Step("test-rollouts", Kind.WAITS, WORKSPACE, RUST_FABRIC),
    Step("test-chaos", Kind.WAITS, {Area.CHAOS, Area.NETWORK}, FABRIC),
    Step("test-causes", Kind.WAITS, WORKSPACE, RUST_FABRIC),
    Step("test-network", Kind.WAITS, {Area.NETWORK}, FABRIC),
    Step("test-vault", Kind.WAITS, {Area.VAULT, Area.HARNESS}, RUST_FABRIC),
]

# The steps whose results change only with packaging or dependencies. Most compile the program again before they run it.
PLATFORMS = [
    Step("check-macos", Kind.COMPUTES),
    Step("test-reproducible", Kind.COMPUTES, RELEASE, packs=True, limit="3h"),
    Step("test-arm64", Kind.NEEDS_QUIET, MACHINES, FABRIC, packs=True),
    Step("test-cluster", Kind.NEEDS_QUIET, CHART, (NATS,), packs=True),
    Step("test-install", Kind.NEEDS_QUIET, RELEASE, (NATS,), packs=True),
    Step("test-kubernetes", Kind.WAITS, CHART),
]

# These try new inputs in each run, so they run only if they are named. `make search` has a budget instead.
SEARCHES = [
    Step("soak", Kind.COMPUTES, {Area.SIM_TESTS}, (PACKAGE_PROGRAM, SIMULATIONS), limit="6h"),
    Step("fuzz", Kind.COMPUTES, EVERYTHING, limit="6h"),
]

STEPS = GATE + PLATFORMS + SEARCHES
