"""Tests that no step's inputs are too narrow, which would let a changed test keep its old result.

They follow the paths that a step's recipe mentions, and then those in the mentioned files. They cannot see a path that
is put together from single words.
"""

import re
import subprocess
import unittest
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path, PurePosixPath

from check.inputs import COMMON, Area, area_of
from check.steps import CHORIA, EVERYTHING, PREVIOUS, STEPS, Step

ROOT = Path(__file__).resolve().parents[2]
LISTED = subprocess.run(
    ["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, check=True
)
FILES = {name for name in LISTED.stdout.decode().split("\0") if (ROOT / name).is_file()}
MAKEFILE = "".join(file.read_text() for file in [ROOT / "Makefile", *ROOT.glob("mk/*.mk")]).replace("\\\n", " ")
PAGES = {Area.NOTES, Area.MANUAL}


def recipe(target: str) -> str:
    """Returns the commands of a target and of those that it needs, with the definitions of their variables."""
    rule = re.search(rf"^{target}:([^#\n]*).*\n((?:\t.*\n)*)", MAKEFILE, re.MULTILINE)
    if rule is None:
        return ""
    text, seen = rule[2], set[str]()
    while names := set(re.findall(r"\$\((\w+)", text)) - seen:
        seen |= names
        text += "".join(re.findall(rf"^\s*(?:{'|'.join(names)}) [?:+]?=(.*\n)", MAKEFILE, re.MULTILINE))
    needed = " ".join([rule[1], *re.findall(r"\$\(MAKE\)([^&\n]*)", rule[2])])
    return text + "".join(recipe(word) for word in needed.split() if re.fullmatch(r"[a-z][a-z0-9-]*", word))


@cache
def files_at(path: str) -> frozenset[str]:
    """Returns a file, or the files of a folder. Only a page's own name counts as a use of the notes."""
    if not (ROOT / path).is_dir():
        return frozenset({path} & FILES)
    return frozenset(name for name in FILES if name.startswith(f"{path}/") and area_of(name) is not Area.NOTES)


def is_specific(place: PurePosixPath) -> bool:
    """Returns false for folders that are named to build or pack what they contain, which leaves out the tests."""
    is_crate_or_group = place.parts[:1] == ("crates",) and (len(place.parts) == 2 or f"{place}/Cargo.toml" in FILES)
    return str(place) not in {".", "crates", "tests"} and not is_crate_or_group


def mentions(text: str, source: str = "") -> Iterator[str]:
    """Returns the files that a text mentions. Paths may start at any folder above its source, or be pages of docs."""
    text = re.sub(r"^\s*(//|# |#$).*", "", text, flags=re.MULTILINE)
    folders = [*PurePosixPath(source).parents, PurePosixPath()]
    for word in set(re.findall(r"[\w.$-]*/[\w./-]+|[\w-]+\.md\b", text)):
        path = re.sub(r"^(\$\w+)?(/|\.\./|\./)*", "", word).rstrip("./")
        starts = [*folders, PurePosixPath("docs"), PurePosixPath("docs/reference")] if ".md" in path else folders
        # A single word, such as "vault/" or "README.md", could mean too many things.
        if path not in {"", "README.md"} and ("/" in path or path.endswith(".md") or path == "docs" or "../" in word):
            places = (start / path for start in starts)
            yield from (file for place in places if is_specific(place) for file in files_at(str(place)))
    if source.startswith("tests/") and source.endswith(".rs"):
        yield from (f"tests/{name}.rs" for name in re.findall(r"\bcrate::(\w+)", text) if f"tests/{name}.rs" in FILES)
        yield from files_at("tests/harness") if "antiphon_tests" in text else ()


def entry_points(commands: str) -> Iterator[str]:
    """Returns the files that commands run, including the programs that they name to cargo and Python."""
    yield from mentions(commands)
    # Without a selection, cargo runs the test programs of all crates.
    runs_all = re.search(r"\$\(TEST\)(?![^;&\n]*--(test|lib) )", commands)
    for name in re.findall(r"(?:--test|-m) (\w+)", commands) + ([""] if runs_all else []):
        program = "tests/main.rs" if name == "workspace" else f"tests/{name}.rs"
        patterns = [program, f"tests/{name}/*", f"crates/*/tests/{name or '*'}/main.rs"]
        yield from (file for file in FILES if any(fnmatchcase(file, pattern) for pattern in patterns))
    # Unit tests are part of the sources, and some read the files of other tests.
    package = re.search(r"-p antiphon-(\w+) --lib", commands)
    sources = "crates/*/src/*.rs" if runs_all else package and f"crates/*{package[1]}/src/*.rs"
    yield from (name for file in FILES if sources and fnmatchcase(file, sources) for name in mentioned_by(file))


@cache
def mentioned_by(file: str) -> frozenset[str]:
    return frozenset(mentions((ROOT / file).read_text(errors="replace"), file))


def omitted(step: Step) -> dict[Area, str]:
    """Returns the areas that a step uses but does not list, each with the file that leads there."""
    leads = dict.fromkeys(entry_points(recipe(step.name)), "its recipe")
    waiting, areas = list(leads), dict[Area, str]()
    while waiting:
        file = waiting.pop()
        area, further = area_of(file), set[str]()
        if area is not None and area not in areas:
            areas[area] = f"{file}, from {leads[file]}"
            # The files of an area import each other without paths.
            further |= {name for name in FILES if area_of(name) is area}
        is_code = area not in PAGES and not file.endswith((".json", ".jsonl", ".txt", ".md"))
        if is_code and (area is not None or file.startswith((".ci/", "tests/"))):
            further |= mentioned_by(file)
        for name in further - leads.keys():
            leads[name] = file
            waiting.append(name)
    return {area: lead for area, lead in areas.items() if area not in step.inputs}


class Inputs(unittest.TestCase):
    def test_each_step_lists_the_areas_that_it_uses(self) -> None:
        steps = (step for step in STEPS if step.inputs != EVERYTHING)
        wrong = [f"{step.name} uses {area.name}: {lead}" for step in steps for area, lead in omitted(step).items()]
        self.assertEqual(len(wrong), 0, "\n" + "\n".join(wrong))

    def test_omitted_area_is_noticed(self) -> None:
        steps = {step.name: step for step in STEPS}
        for name, area in [
            ("test-real", Area.WORKSPACE),  # a test program
            ("test-real", Area.CLIENT_TESTS),  # that of a crate
            ("test", Area.SIM_TESTS),  # those of all crates
            ("test-vault", Area.HARNESS),  # a library
            ("test-upgrade", Area.CRATE_TESTS),  # a module of another crate's tests
            ("soak-real", Area.MANUAL),  # a page that a helper follows
            ("test-chaos", Area.CHAOS),  # a package of Python
            ("test-chaos", Area.NETWORK),  # one that it imports
            ("test-puppet", Area.PACKAGE),  # a script that a script includes
            ("test-chart-site", Area.CHORIA),  # sources that a script in .ci builds
        ]:
            self.assertIn(area, omitted(replace(steps[name], inputs=steps[name].inputs - {area})), name)

    def test_program_and_packages_are_made_of_no_area(self) -> None:
        """A step that only starts the program lists none of its sources, so they must be inputs of all steps."""
        for file in sorted(FILES):
            if file.startswith("deploy/") and not file.endswith((".md", ".md.in")):
                allowed = {None, *PAGES}
                self.assertEqual([name for name in mentioned_by(file) if area_of(name) not in allowed], [], file)
            elif is_source_of_program(file):
                code = (ROOT / file).read_text().partition("#[cfg(test)]\nmod tests {")[0]
                included = "\n".join(re.findall(r"(?:include\w*!|#\[path)[^;\]]*", code))
                self.assertEqual([name for name in mentions(included, file) if area_of(name)], [], file)

    def test_each_step_names_the_builds_of_other_programs(self) -> None:
        for step in STEPS:
            for script, build in [(".ci/choria", CHORIA), (".ci/earlier-release", PREVIOUS)]:
                self.assertEqual(script in recipe(step.name), build in step.builds, f"{step.name}: {build.name}")

    def test_each_pattern_matches_a_file(self) -> None:
        for pattern in [*COMMON, *(pattern for area in Area for pattern in area.value)]:
            self.assertTrue(any(fnmatchcase(file, pattern) for file in FILES), pattern)


def is_source_of_program(file: str) -> bool:
    is_rust = fnmatchcase(file, "crates/*/src/*.rs") or fnmatchcase(file, "crates/*/build.rs")
    return is_rust and not file.startswith("crates/testing/fuzz/") and not re.search(r"/tests(/|\.rs)", file)
