"""The way from the chart of the previous release, whose certificates have URIs, to `peers`."""

import tempfile
from pathlib import Path

import chart

from cluster import shown
from cluster.region import IMAGE, Region, hosts
from cluster.wait import until


def use_uris(regions: list[Region]) -> None:
    """Takes the steps of `convert` backwards, to get values that the previous chart accepts."""
    for region in regions:
        region.change(certificates={"uriSans": True})
    until("all gateways present URIs", lambda: all(presented_uris(regions)))
    for region in regions:
        del region.settings["peers"]
        region.change(fabric="choria", certificates={}, link={"seeds": [f"{hosts(region.other)[0]}:7440"]})
        region.settle()


def upgrade(region: Region) -> None:
    """Takes a release to the previous chart, and upgrades it with unchanged values. Both charts run
    today's image, because `make test-upgrade` covers the program."""
    tag = IMAGE.rpartition(":")[2]
    with tempfile.TemporaryDirectory() as folder:
        previous = chart.unpack_previous(Path(folder))
        region.helm("upgrade", "antiphon", previous, "--values", region.values, f"--set=image.tag={tag}")
    region.settle()
    region.upgrade()
    region.settle()


def convert(regions: list[Region]) -> None:
    """Follows "Convert a fabric that uses URIs" in the chart's README.md."""
    for region in regions:
        region.change(link={}, peers={region.other: hosts(region.other)}, certificates={"uriSans": True})
        region.settle()
    for region in regions:
        region.change(certificates={})
    until("no gateway presents a URI", lambda: not any(presented_uris(regions)))
    for region in regions:
        region.helm("test", "antiphon")


def presented_uris(regions: list[Region]) -> list[list[str]]:
    return [shown.uris(address, 7440) for region in regions for address in region.addresses("gateway")]
