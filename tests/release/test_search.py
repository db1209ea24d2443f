"""Tests of the search's budget, with scripts in place of the simulator and of chaos."""

import argparse
import tempfile
import time
import unittest
from pathlib import Path
from unittest.mock import patch

from search import BATCH, Part, search_chaos, search_worlds

FINDING = "echo 'failed; to run it again: antiphon sim swarm --seeds 7' >&2"


class Search(unittest.TestCase):
    def search(self, script, search=search_worlds):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program = folder / "antiphon"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        part = Part(folder / "log", time.monotonic() + 5)
        with patch("sys.executable", str(program)), patch("search.CHAOS_SECONDS", 1):
            search(part, argparse.Namespace(antiphon=str(program), nats_server="unused", seed=1))
        return part

    def test_endless_minimising_is_stopped_and_the_search_goes_on(self):
        part = self.search(f"case $4 in 1..*) {FINDING}; exit 2 ;; {BATCH + 1}..*) ;; *) sleep infinity ;; esac")
        self.assertEqual((part.tried, part.findings), (2 * BATCH, ["antiphon sim swarm --seeds 7"]))
        self.assertEqual(part.summary("seeds"), f"seeds tried: {2 * BATCH}; findings: 1")
        self.assertIn("--seeds 7 --minimise", part.log.read_text())

    def test_finding_of_a_stopped_command_counts(self):
        part = self.search(f"{FINDING}; sleep infinity")
        self.assertEqual((part.tried, part.findings), (0, ["antiphon sim swarm --seeds 7"]))

    def test_failure_of_stopped_chaos_counts(self):
        part = self.search("echo '12.0 FAIL request-twice: at web1'; sleep infinity", search_chaos)
        self.assertEqual(part.findings, ["make test-chaos CHAOS_SEEDS=1"])

    def test_crash_is_reported_once(self):
        [finding] = self.search("exit 101").findings
        self.assertIn("ended with 101", finding)
