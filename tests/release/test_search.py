"""Tests of the search's budget, with scripts in place of the simulator."""

import argparse
import tempfile
import time
import unittest
from pathlib import Path

from search import BATCH, Part, search_worlds

FINDING = "echo 'failed; to run it again: antiphon sim swarm --seeds 7' >&2"


class Search(unittest.TestCase):
    def search(self, script):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program = folder / "antiphon"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        part = Part(folder / "log", time.monotonic() + 5)
        search_worlds(part, argparse.Namespace(antiphon=str(program), seed=1))
        return part

    def test_endless_minimising_is_stopped_and_the_search_goes_on(self):
        part = self.search(f"case $4 in 1..*) {FINDING}; exit 2 ;; {BATCH + 1}..*) ;; *) sleep infinity ;; esac")
        self.assertEqual((part.tried, part.findings), (2 * BATCH, ["antiphon sim swarm --seeds 7"]))
        self.assertIn("--seeds 7 --minimise", part.log.read_text())

    def test_finding_of_a_stopped_command_counts(self):
        part = self.search(f"{FINDING}; sleep infinity")
        self.assertEqual((part.tried, part.findings), (0, ["antiphon sim swarm --seeds 7"]))

    def test_crash_is_reported_once(self):
        [finding] = self.search("exit 101").findings
        self.assertIn("ended with 101", finding)
