"""Tests that a recipe fails if one of its filters selects no test, with a script in place of cargo."""

import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Lists tests as cargo does: with the ignored ones, unless it is asked for only these.
CARGO = """#!/bin/sh
case "$*" in
  *--broken*) exit 101 ;;
  *--ignored*--list*) echo 'real::soak::lasts: test' ;;
  *--list*) printf '%s: test\\n' real::soak::lasts architecture::holds; printf '\\n2 tests, 0 benchmarks\\n' ;;
  *--failing*) exit 7 ;;
  *) echo ran ;;
esac
"""


class Filters(unittest.TestCase):
    def run_tests(self, arguments: str) -> tuple[int, str]:
        cargo = Path(self.enterContext(tempfile.TemporaryDirectory())) / "cargo"
        cargo.write_text(CARGO)
        cargo.chmod(0o755)
        command = [str(ROOT / ".ci/cargo-test"), str(cargo), "test", *arguments.split()]
        done = subprocess.run(command, capture_output=True, text=True)
        return done.returncode, (done.stdout + done.stderr).partition(": /")[0].strip()

    def test_filters_that_select_tests_run_them(self) -> None:
        for arguments in ["--test vault", "-- architecture:: --skip gone:: --test-threads 1", "-- --ignored ::soak::"]:
            self.assertEqual(self.run_tests(arguments), (0, "ran"), arguments)

    def test_each_filter_must_select_a_test_that_would_run(self) -> None:
        for arguments in ["architecture:: gone::", "::soak::", "--ignored architecture::"]:
            message = f"the filter {arguments.split()[-1]} selects no test"
            self.assertEqual(self.run_tests(f"-- {arguments}"), (1, message))

    def test_failure_of_the_build_or_of_a_test_is_passed_on(self) -> None:
        self.assertEqual(self.run_tests("--broken -- architecture::"), (101, ""))
        self.assertEqual(self.run_tests("--failing -- architecture::"), (7, ""))

    def test_no_recipe_avoids_the_check(self) -> None:
        text = "".join(file.read_text() for file in [ROOT / "Makefile", *ROOT.glob("mk/*.mk")]).replace("\\\n", " ")
        self.assertEqual(text.count("$(CARGO) test"), 1, "run tests with $(CARGO_TEST)")
        for command in (part for line in text.splitlines() if line.startswith("\t") for part in line.split("&&")):
            if "$(IGNORED)" not in command:
                self.assertNotIn("::", command.partition(" -- ")[0], "put filters after --")
