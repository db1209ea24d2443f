"""Fails if antiphon-client breaks programs that were written for the last release in .ci/releases.

cargo-semver-checks compares two descriptions in rustdoc's JSON. It could make them itself, but would then
ignore Cargo.lock, and miss the types that the client re-exports from other crates of the workspace.
"""

import fcntl
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "antiphon/library"
CLIENT = "antiphon_client"
# The same flags that cargo-semver-checks gives to rustdoc.
FLAGS = "-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"
SKIPPED = 77


class Foreign(NamedTuple):
    """An item of another crate that the client re-exports."""

    public_path: str
    crate: str
    name: str


def describe(checkout: Path, folder: Path) -> None:
    """Writes the JSON of the client, and of the crates from which it re-exports items, into a new folder."""
    target = CACHE / "target"
    environment = {**os.environ, "RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": FLAGS, "CARGO_INCREMENTAL": "0"}

    def cargo(*arguments: str) -> None:
        command = ["cargo", *arguments, "--locked", "--target-dir", str(target)]
        subprocess.run(command, cwd=checkout, env=environment, check=True)

    # Checkouts share the compiled dependencies. Cargo tells their own crates apart only by the dates of files.
    cargo("clean", "--workspace")
    shutil.rmtree(target / "doc", ignore_errors=True)
    document = ["doc", "--no-deps", "--lib", "--package=antiphon-client"]
    cargo(*document)
    crates = {item.crate for item in re_exports(target / "doc")}
    cargo(*document, *(f"--package={crate.replace('_', '-')}" for crate in sorted(crates)))
    folder.mkdir()
    for crate in [CLIENT, *crates]:
        shutil.copy(target / f"doc/{crate}.json", folder)


def describe_release(version: str, commit: str, work: Path) -> Path:
    """Returns the folder with the JSON of a release. It is cached for each version of Rust."""
    rust = subprocess.run(["rustdoc", "--version"], capture_output=True, text=True, check=True).stdout.split()[1]
    folder = CACHE / f"{commit}-{rust}"
    if not folder.exists():
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
        if archive.returncode != 0:
            print(f"this checkout lacks the commit of {version}: run git fetch --unshallow", file=sys.stderr)
            sys.exit(SKIPPED)
        with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
            files.extractall(work / "checkout")
        describe(work / "checkout", work / "release")
        (work / "release").rename(folder)
    return folder


def read(folder: Path, crate: str) -> Any:
    return json.loads((folder / f"{crate}.json").read_text())


def re_exports(folder: Path) -> set[Foreign]:
    """Returns the items of the workspace's other crates that have a public path in the client."""
    client = read(folder, CLIENT)

    def below(module: Any, path: str) -> Iterator[Foreign]:
        items = (client["index"][str(number)] for number in module["inner"]["module"]["items"])
        for item in (item for item in items if item["visibility"] == "public"):
            if "module" in item["inner"]:
                yield from below(item, f"{path}::{item['name']}")
            elif (use := item["inner"].get("use")) and (origin := client["paths"].get(str(use["id"]))):
                crate, *_, name = origin["path"]
                if crate != CLIENT and crate.startswith("antiphon_"):
                    yield Foreign(f"{path}::{use['name']}", crate, name)

    return set(below(client["index"][str(client["root"])], CLIENT))


def restrict(description: Any, names: set[str]) -> Any:
    """Leaves only these names public at the top of a crate, because its other items may change freely."""
    index = description["index"]
    top = index[str(description["root"])]["inner"]["module"]
    exported = {}
    for number in top["items"]:
        item = index[str(number)]
        if item["visibility"] == "public":
            exported[number] = item["name"] or item["inner"].get("use", {}).get("name")
    if lacking := names - set(exported.values()):
        sys.exit(f"cannot compare {sorted(lacking)}: they are not at the top of their crate")
    top["items"] = [number for number, name in exported.items() if name in names]
    return description


def is_compatible(tool: str, released: Path, current: Path) -> bool:
    print(f"Comparing {current.stem}", flush=True)
    files = ["--baseline-rustdoc", str(released), "--current-rustdoc", str(current)]
    return subprocess.run([tool, "semver-checks", "--release-type", "minor", *files], check=False).returncode == 0


def compare(tool: str, work: Path) -> list[str]:
    """Returns a line for each part that breaks programs of the last release."""
    releases = (ROOT / ".ci/releases").read_text().splitlines()
    version, commit = next(line for line in releases if not line.startswith("#")).split()
    released = describe_release(version, commit, work)
    current = work / "current"
    describe(ROOT, current)

    promised = re_exports(released)
    kept = promised & re_exports(current)
    breaks = [f"{item.public_path} is no longer that of {item.crate}" for item in sorted(promised - kept)]
    files = [released / f"{CLIENT}.json"]
    for crate in sorted({item.crate for item in kept}):
        names = {item.name for item in kept if item.crate == crate}
        files.append(work / f"{crate}.json")
        files[-1].write_text(json.dumps(restrict(read(released, crate), names)))
    for file in files:
        if not is_compatible(tool, file, current / file.name):
            breaks.append(f"{file.stem} fails the comparison with {version}: see above")
    return breaks


def main() -> None:
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock, tempfile.TemporaryDirectory(dir=CACHE) as work:
        # All checkouts share one folder for their builds.
        fcntl.flock(lock, fcntl.LOCK_EX)
        breaks = compare(sys.argv[1], Path(work))
    if breaks:
        sys.exit("\n".join(breaks))
    print("antiphon-client is compatible with the last release")


if __name__ == "__main__":
    main()
