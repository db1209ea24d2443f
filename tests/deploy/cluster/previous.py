"""The upgrade from the chart of the previous release, which comes from Git's history."""

import subprocess
import tempfile
from pathlib import Path

import chart

from cluster.region import IMAGE, Region


def unpack(folder: Path) -> Path:
    """Writes the chart as it was before its version last changed. Returns its folder."""
    git = ["git", "-C", str(chart.ROOT)]
    path = Path(chart.CHART).relative_to(chart.ROOT)
    log = [*git, "log", "-1", "--format=%H", "-G^version:", "--", str(path / "Chart.yaml")]
    commit = subprocess.check_output(log, text=True).strip()
    archive = subprocess.check_output([*git, "archive", f"{commit}^", "deploy"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / path


def upgrade(region: Region) -> None:
    """Takes a release to the previous chart, and upgrades it with unchanged values. Both charts run
    today's image, because `make test-upgrade` covers the program."""
    tag = IMAGE.rpartition(":")[2]
    with tempfile.TemporaryDirectory() as folder:
        region.helm("upgrade", "antiphon", unpack(Path(folder)), "--values", region.values, f"--set=image.tag={tag}")
    region.settle()
    region.upgrade()
    region.settle()
