"""The marked code blocks of the manual, so that tests run what a reader would type."""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def block(mark: str, page: str = "deploy/helm/antiphon/README.md") -> str:
    """Returns the block that has this mark after its language."""
    [text] = re.findall(rf"```\w+ {re.escape(mark)}\n(.*?) *```", (ROOT / page).read_text(), re.DOTALL)
    return textwrap.dedent(text)


def values(region: str) -> str:
    """Returns the values with which the chart's page begins, for eu or us."""
    names = {"eu": region, "us": "us" if region == "eu" else "eu"}
    return re.sub(r"\b(eu|us)\b", lambda found: names[found[0]], block("eu.yaml"))


def admitted_regions(notes: str) -> dict[str, list[str]]:
    """Returns the hosts of each region that Helm's notes list as admitted."""
    [lines] = re.findall(r"admit these other regions.*\n\n((?: .*\n)+)", notes)
    return {region: hosts.split(", ") for region, hosts in re.findall(r"(\S+): (.*)", lines)}


def upgrade_problems() -> Iterator[str]:
    """Yields each Helm command in the manual that does not wait for the pods, or upgrades without checking them."""
    for page in ("deploy/helm/antiphon/README.md", "docs/maintain.md"):
        for text in re.findall(r"```sh.*?\n(.*?)```", (ROOT / page).read_text(), re.DOTALL):
            for command in re.finditer(r"helm (?:install|upgrade|rollback) .*", text):
                before = text[: command.start()]
                if "helm upgrade" in command[0] and not re.search(r"rollout status.* &&\n(.* &&\n)* *\Z", before):
                    yield f"{page}: a failed check of the pods does not prevent {command[0]}"
                # A StatefulSet that was replaced is not ready until the operator has deleted its pods.
                if "--wait" not in command[0] and "--cascade=orphan" not in before:
                    yield f"{page}: --wait is missing in {command[0]}"
