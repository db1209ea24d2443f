"""Runs real gateways and brokers through random faults, ends all faults, and verifies the fabric.

There are four regions on loopback, with a signed list, audit logs, events, a bucket and a service. Nodes and most
clients are emulated. The real client must never end with 0 while a region has missed its request.
Each step is printed as --script takes it; the steps are in steps.py. Needs Linux, openssl and cc.

Exit code 0: all holds. 1: something does not. 3: the test could not run."""

import argparse
import asyncio
import random
import shutil
import signal
import sys
import tempfile
import traceback
from pathlib import Path

from lines.site import Programs

from .bucket import Bucket
from .fleet import Fleet
from .halts import Halts
from .layout import GATEWAYS, Layout, Settings
from .plan import WEIGHTS, Planner
from .report import Broken, Report, now
from .rest import read_logs
from .site import Site
from .steps import Steps
from .verify import Verifier

START_SECONDS = 40


async def start(site: Site, seed: int) -> Steps:
    site.prepare()
    for region in GATEWAYS:
        site.start(region)
    await site.start_relays()
    fleet = Fleet(site.layout, site.report)
    await asyncio.wait_for(fleet.start(), START_SECONDS)
    bucket, halts = Bucket(fleet), Halts(site, fleet)
    await bucket.create()
    await site.start_gateways()
    site.report.spawn(fleet.keep_busy(random.Random(seed)))
    site.report.spawn(bucket.keep_busy())
    verifier = Verifier(site, fleet, halts, bucket)
    if not await verifier.until("start", verifier.disagreement, now() + START_SECONDS):
        raise Broken("the fabric did not come up")
    verifier.users.start(seed)
    return Steps(site, fleet, halts, verifier)


async def run(site: Site, dice: random.Random, arguments: argparse.Namespace) -> None:
    steps = await start(site, arguments.seed)
    # One halt has to hold through all rounds, and so does one lift.
    lifter = "eu-2" if site.layout.has_hub else "us-1"
    opening = f"halt eu-2 eve forever; halt eu-1 bob forever; sleep 1; lift {lifter} bob; verify"
    for step in filter(None, map(str.strip, (arguments.script or opening).split(";"))):
        await steps.take(step)
    planner = Planner(dice, site.layout, arguments.seconds, arguments.pause, set(arguments.without))
    if not arguments.script:
        await steps.sickness.demand_answers(asyncio.gather(*map(steps.follow, planner.plan_sickness())))
    for _ in range(0 if arguments.script else arguments.rounds):
        await asyncio.gather(*map(steps.follow, planner.plan()))
        await steps.take("heal")
        await steps.take("verify")
        if site.report.failures:
            break
    read_logs(site)


async def run_and_stop(site: Site, dice: random.Random, arguments: argparse.Namespace) -> None:
    try:
        await run(site, dice, arguments)
    finally:
        site.stop()
        await site.report.end_tasks()


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--antiphon", type=Path, required=True, help="the program to test")
    add("--nats-server", type=Path, required=True, help="the broker's program")
    add("--seed", type=int, default=1, help="fixes the plan of faults, but not their timing")
    add("--layout", choices=["mesh", "hub"], default="mesh", help="hub: us and ap are spokes of eu")
    add("--open-spokes", action="store_true", help="spokes can be dialled, and the list has their addresses")
    add("--seconds", type=float, default=120, help="the duration of the faults in each round")
    add("--rounds", type=int, default=1, help="the number of rounds; one that fails is the last")
    add("--pause", type=float, default=8, help="the most seconds between two faults")
    add("--without", nargs="+", default=[], choices=[*WEIGHTS, "far"], help="far: clocks that are two days off")
    add("--script", help="steps instead of the seed's, such as 'kill ap-1; sleep 9; start ap-1; verify'")
    add("--plant-double", action="store_true", help="double the requests that gateways publish, which must fail")
    add("--plant-loss", action="store_true", help="lose requests that gateways report as delivered, which must fail")
    add("--keep", type=Path, help="a new folder for files and logs, which stays even if all holds")
    return parser.parse_args()


def print_evidence(folder: Path) -> None:
    """Prints where the logs are, and how busy the machine was."""
    print(f"The logs and files of this test are kept in {folder}", file=sys.stderr)
    print(f"/proc/loadavg: {Path('/proc/loadavg').read_text().strip()}", file=sys.stderr)


def main() -> int:
    arguments, report = parse(), Report()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    dice = random.Random(arguments.seed)
    poll = dice.choice(["2m", "10s"])
    folder = arguments.keep or Path(tempfile.mkdtemp(prefix="antiphon-chaos-"))
    folder.mkdir(parents=True, exist_ok=True)
    layout = Layout(
        folder=folder.resolve(),
        has_hub=arguments.layout == "hub",
        has_open_spokes=arguments.open_spokes,
        copies=2 if arguments.plant_double else 0 if arguments.plant_loss else 1,
        settings={region: Settings(poll) for region in GATEWAYS},
    )
    planted = "request-twice" if arguments.plant_double else "false-success" if arguments.plant_loss else None
    has_gone_wrong = False
    try:
        site = Site(Programs(arguments.antiphon.resolve(), arguments.nats_server.resolve()), layout, report)
        asyncio.run(run_and_stop(site, dice, arguments))
        # Only a complete run has missed its planted fault. One that was interrupted may not have got that far.
        has_gone_wrong = planted is not None and planted not in report.failures
    # CancelledError is not an Exception. It does not come from Ctrl-C, which asyncio.run turns into KeyboardInterrupt.
    except Exception, asyncio.CancelledError:
        traceback.print_exc()
        has_gone_wrong = True
        return 3
    finally:
        # A planted fault may cause failures of other kinds too, so these matter only if it was not found.
        if has_gone_wrong or (report.failures and planted not in report.failures):
            print_evidence(folder)
        elif not arguments.keep:
            shutil.rmtree(folder)
    verdict = f"FAILED {dict(report.failures)}" if report.failures else "all holds"
    counts = ", ".join(f"{count} {what}" for what, count in report.counts.items())
    print(f"seed {arguments.seed} {arguments.layout}: {verdict}; {now():.0f} s, {counts}")
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
