"""Follows "Add or remove a region" in the chart's README.md, with the commands of that page."""

import re
import shlex
import time

import chart
import page
import yaml

from cluster.node import kubectl
from cluster.region import Region, hosts
from cluster.wait import Failed

NAME = "ap"
# The time after a change within which the page's check must pass in all regions.
CHECK_SECONDS_MAX = 120


class ThirdRegion:
    def __init__(self, others: list[Region]) -> None:
        self.others = others
        self.region = Region(NAME, others[0].name, others[0].package, others[0].values.parent)
        self.region.settings["peers"] = {other.name: hosts(other.name) for other in others}
        self.region.settings |= yaml.safe_load(page.block("joining"))
        self.region.write()

    def add(self, authority: object) -> str:
        self.region.prepare(authority)
        follow(self.region, "install")
        self.region.settle("antiphon-broker")
        self.region.wait_for_nodes()
        for other in self.others:
            other.settings["peers"][NAME] = hosts(NAME)
            upgrade(other)
        del self.region.settings["policy"]
        upgrade(self.region)
        return check([*self.others, self.region])

    def remove(self) -> str:
        follow(self.region, "uninstall")
        for other in self.others:
            del other.settings["peers"][NAME]
            upgrade(other)
        note = check(self.others)
        for other in self.others:
            if re.search(rf"^{NAME}\b", other.antiphon(0, "regions").stdout, re.MULTILINE):
                raise Failed(f"{other.name} still expects {NAME}")
        kubectl("delete", "namespace", NAME, "--timeout=5m")
        return note


def upgrade(region: Region) -> None:
    """Applies the region's values, and requires that Helm's notes list exactly its peers."""
    region.write()
    admitted = page.admitted_regions(follow(region, "upgrade"))
    if admitted != region.settings["peers"]:
        raise Failed(f"the notes of {region.name} list {admitted}")


def check(regions: list[Region]) -> str:
    begun = time.monotonic()
    for region in regions:
        follow(region, "check")
    took = time.monotonic() - begun
    if took > CHECK_SECONDS_MAX:
        raise Failed(f"check --strict passed only after {took:.0f} s")
    return f"check --strict passed after {took:.0f} s"


def follow(region: Region, mark: str) -> str:
    """Runs a block of the page with the namespace and the files of a region. Returns its output."""
    own = {"choria": region.name, "eu.yaml": region.values, "deploy/helm/antiphon": region.package}
    output = ""
    for line in page.block(mark).splitlines():
        program, *arguments = (own.get(word, word) for word in shlex.split(line.removesuffix("&&"), comments=True))
        if program == "helm":
            output += chart.helm(*arguments)
            continue
        done = kubectl(*arguments, check=False)
        if done.returncode != 0:
            raise Failed(f"in {region.name}: {line}\n{done.stdout}{done.stderr}")
        output += done.stdout
    return output
