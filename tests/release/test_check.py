"""Tests of release-check, in a repository whose targets only record that they ran."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from check.steps import CACHES, GATE, PLATFORMS, PROGRAM, STEPS, Kind
from check.steps import PACKAGE_PROGRAM as BUILD

ROOT = Path(__file__).resolve().parents[2]
NAMES = [step.name for step in STEPS]
GATE_NAMES = [step.name for step in GATE]
KINDS = {step.name: step.kind for step in CACHES + STEPS}
# The steps that read the whole tree. They are quick.
READERS = ["check", "test-release-check", "test-manual"]
MAKEFILE = f"""{" ".join(KINDS)}:
\t@echo $@ >>target/ran; echo +$@ >>target/events; if [ -e target/$@.sh ]; then sh target/$@.sh; fi
\t@echo -$@ >>target/events
"""


class ReleaseCheck(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / PROGRAM).parent.mkdir(parents=True)
        (self.folder / ".ci").mkdir()
        shutil.copy(ROOT / ".ci/step", self.folder / ".ci")
        (self.folder / ".gitignore").write_text("target\n")
        self.git("init")
        self.commit("Makefile", MAKEFILE)
        self.recipe(BUILD.name, f"echo shipped >{PROGRAM}")

    def git(self, *arguments):
        author = ["-c", "user.name=Test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *author, *arguments], cwd=self.folder, check=True, capture_output=True)

    def commit(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)
        self.git("add", ".")
        self.git("commit", "-m", name)

    def recipe(self, step, script):
        (self.folder / f"target/{step}.sh").write_text(script)

    def check(self, *arguments, **variables):
        """Returns the exit code and the steps of the table that ran, in its order."""
        ran = self.folder / "target/ran"
        ran.write_text("")
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests/release"), **variables}
        command = [sys.executable, "-B", "-m", "check", *arguments]
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True)
        self.output = done.stdout + done.stderr
        return done.returncode, sorted((name for name in ran.read_text().split() if name in NAMES), key=NAMES.index)

    def start(self, *arguments, hangup="default", stderr=subprocess.DEVNULL):
        """Starts a check in the background. `hangup` is "ignore" if it ignores SIGHUP, as under nohup."""
        command = ["env", f"--{hangup}-signal=HUP", sys.executable, "-B", "-m", "check", *arguments]
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests/release")}
        process = subprocess.Popen(
            command, cwd=self.folder, env=environment, stdout=subprocess.DEVNULL, stderr=stderr, text=True
        )
        self.addCleanup(process.terminate)
        return process

    def test_failed_step_fails_the_run_and_is_the_only_one_repeated(self):
        self.recipe("test-real", "exit 1")
        self.assertEqual(self.check("--excuse", "test-real"), (1, GATE_NAMES))
        self.assertRegex(self.output, r"test-real +failed")
        self.recipe("test-real", "true")
        self.assertEqual(self.check(), (0, ["test-real"]))

    def test_skipped_step_fails_the_run_unless_it_is_excused(self):
        self.recipe("sim", "exit 77")
        self.recipe("test-real", "echo 'skipped: needs sshd'")
        self.assertEqual(self.check("--excuse", "sim"), (1, GATE_NAMES))
        self.assertEqual(self.check("--excuse", "test-real"), (1, ["sim", "test-real"]))
        self.assertEqual(self.check("--excuse", "test-real", "sim")[0], 0)
        self.assertRegex(self.output, r"sim +skipped, excused")
        self.assertIn("is ready for a release, except for these excused steps: sim, test-real", self.output)

    def repeated_after(self, path):
        """Changes a file. Returns the steps that run again, without those that read the whole tree."""
        self.commit(path, "one line")
        code, ran = self.check()
        self.assertEqual((code, [name for name in ran if name in READERS]), (0, READERS), path)
        return {name for name in ran if name not in READERS}

    def test_change_repeats_only_the_steps_that_use_the_file(self):
        self.check()
        real = {"test", "test-real", "test-upgrade", "test-regions", "test-sites", "soak-real"}
        real |= {"test-buckets", "test-choria", "test-causes"}
        real |= {"test-rollouts", "test-balancer"}
        self.assertEqual(self.repeated_after("tests/real/audit.rs"), real)
        network = {"test-chaos", "test-network", "test-predictions"}
        self.assertEqual(self.repeated_after("tests/network/lines/site.py"), network)
        self.assertEqual(self.repeated_after("bench/README.md"), set())
        self.assertLess(real, self.repeated_after("docs/regions.md"))

    def test_change_of_the_product_or_of_an_unlisted_file_repeats_all_steps(self):
        self.check()
        for path in ["crates/fabric/core/src/gateway/tests/random.rs", "tests/new/run"]:
            self.assertEqual(self.repeated_after(path), set(GATE_NAMES) - set(READERS), path)

    def test_single_step_gets_the_shipped_program_and_no_shortcut(self):
        self.recipe("test-chaos", 'grep shipped "$ANTIPHON" && [ -z "$CHAOS_SEEDS" ]')
        self.assertEqual(self.check("--steps", "test-chaos", CHAOS_SEEDS="1"), (0, [BUILD.name, "test-chaos"]))
        self.assertIn("is not ready", self.output)

    def test_profile_without_the_long_tests_does_not_reach_a_step(self):
        self.recipe("test-real", '[ -z "$TEST_PROFILE" ]')
        self.assertEqual(self.check("--steps", "test-real", TEST_PROFILE="dev"), (0, [BUILD.name, "test-real"]))

    def test_selection_of_defects_and_seeds_does_not_reach_a_step(self):
        self.recipe("sim", '[ -z "$DEFECT$LIAR_SEEDS$SHOP_SEEDS" ]')
        self.assertEqual(self.check("--steps", "sim", DEFECT="none", LIAR_SEEDS="1", SHOP_SEEDS="0"), (0, ["sim"]))

    def test_selection_of_steps_does_not_reach_a_step(self):
        self.recipe("test-cluster", '[ -z "$STEPS" ]')
        self.assertEqual(self.check("--steps", "test-cluster", STEPS="test-cluster"), (0, ["test-cluster"]))

    def test_failed_build_leaves_no_step_to_an_older_program(self):
        self.check("--steps", "test")
        self.commit("main.rs", "code")
        self.recipe(BUILD.name, "exit 1")
        self.assertEqual(self.check("--steps", "test"), (1, [BUILD.name]))

    def test_platforms_resume_and_searches_run_only_by_name(self):
        self.recipe("check-macos", "exit 1")
        self.assertEqual(self.check("--platforms"), (1, [BUILD.name, *(step.name for step in PLATFORMS)]))
        self.assertEqual(self.check("--platforms"), (1, ["check-macos"]))
        self.assertEqual(self.check()[0], 0)
        self.recipe("fuzz", "exit 1")
        self.assertEqual(self.check("--steps", "fuzz"), (1, ["fuzz"]))
        self.assertRegex(self.output, r"fuzz +failed")

    def test_failed_build_stops_only_the_steps_that_need_it(self):
        self.recipe("build-previous", "exit 1")
        self.recipe("build-choria", "exit 77")
        stopped = {"test-upgrade"}
        self.assertEqual(self.check(), (1, [name for name in GATE_NAMES if name not in stopped]))
        self.assertIn("test-upgrade: not run, because build-previous did not pass", self.output)

    def test_builds_come_first_and_only_steps_of_one_kind_overlap(self):
        packing = {step.name for step in STEPS if step.packs}
        self.check("--cores", "4")
        widths = {Kind.BUILDS: 1, Kind.COMPUTES: 2, Kind.NEEDS_QUIET: 1, Kind.WAITS: 4}
        running, begun = set(), []
        for event in (self.folder / "target/events").read_text().split():
            name = event[1:]
            if event.startswith("-"):
                running.remove(name)
                continue
            running.add(name)
            begun.append(KINDS[name])
            self.assertEqual({KINDS[other] for other in running}, {KINDS[name]}, running)
            self.assertLessEqual(len(running), widths[KINDS[name]], running)
            self.assertLessEqual(len(running & packing), 1, running)
        self.assertEqual(begun, sorted(KINDS[step.name] for step in CACHES + GATE))
        self.assertRegex(self.output, r"This run took \S+ on 4 cores, of which the builds took")

    def test_waiting_steps_run_side_by_side_and_a_signal_ends_all(self):
        names = ["test-package", "test-chaos", "test-vault"]
        for name in names:
            self.recipe(
                name, f"trap 'touch target/{name}.ended; exit' TERM; touch target/{name}.began; sleep 600 & wait"
            )
        process = self.start("--cores", "3", "--steps", *names, stderr=subprocess.PIPE)
        self.wait_for_files("*.began", len(names))
        process.terminate()
        self.assertNotIn("Traceback", process.communicate(timeout=60)[1])
        self.assertEqual(process.returncode, 130)
        self.wait_for_files("*.ended", len(names))

    def hang_up_during_a_step(self, hangup):
        """Starts a check with this handling of SIGHUP, and sends it that signal. Returns the process."""
        ends = "trap 'touch target/sim.ending; sleep 1; touch target/sim.ended; exit' TERM"
        self.recipe("sim", f"{ends}; touch target/sim.began; until [ -e target/go ]; do sleep 0.05; done")
        process = self.start("--steps", "sim", hangup=hangup)
        self.wait_for_files("sim.began", 1)
        process.send_signal(signal.SIGHUP)
        return process

    def test_closed_terminal_ends_the_running_step_before_the_check(self):
        process = self.hang_up_during_a_step("default")
        self.wait_for_files("sim.ending", 1)
        process.send_signal(signal.SIGHUP)
        self.assertEqual(process.wait(timeout=60), 130)
        self.assertTrue((self.folder / "target/sim.ended").exists())

    def test_check_under_nohup_survives_a_closed_terminal(self):
        process = self.hang_up_during_a_step("ignore")
        (self.folder / "target/go").touch()
        self.assertEqual(process.wait(timeout=60), 0)

    def wait_for_files(self, pattern, count):
        deadline = time.monotonic() + 120
        while len(list(self.folder.glob(f"target/{pattern}"))) < count:
            self.assertLess(time.monotonic(), deadline, pattern)
            time.sleep(0.05)

    def test_second_check_is_refused_while_one_runs(self):
        self.recipe("sim", f"{sys.executable} -B -m check --steps test-rules 2>target/refusal; [ $? = 1 ]")
        self.assertEqual(self.check("--steps", "sim"), (0, ["sim"]))
        self.assertIn("another check is running", (self.folder / "target/refusal").read_text())

    def test_unknown_step_and_uncommitted_file_are_refused(self):
        self.assertEqual(self.check("--excuse", "fuz"), (2, []))
        (self.folder / "main.rs").touch()
        self.assertEqual(self.check(), (1, []))
        self.assertIn("main.rs", self.output)

    def test_cargo_builds_where_the_recipes_look_for_the_program(self):
        def cargo_sees(*arguments):
            command = ["make", "--silent", "build", "CARGO=printenv CARGO_TARGET_DIR; true", *arguments]
            environment = {"PATH": os.environ["PATH"], "CARGO_TARGET_DIR": "/elsewhere"}
            return subprocess.run(command, cwd=ROOT, env=environment, check=True, capture_output=True, text=True).stdout

        self.assertEqual(cargo_sees(), f"{ROOT}/target\n")
        self.assertEqual(cargo_sees("CARGO_TARGET_DIR=target/lint"), "target/lint\n")

    def test_every_target_that_checks_is_a_step(self):
        text = "".join(file.read_text() for file in [ROOT / "Makefile", *ROOT.glob("mk/*.mk")])
        targets = set(re.findall(r"^([a-z0-9-]+):", text, re.MULTILINE))
        checks = {target for target in targets if target.startswith(("test", "check", "soak"))}
        parts_of_steps = {"test-all", "test-quick", "test-choria-smoke", "check-scripts", "check-workflows"}
        self.assertEqual(checks - set(NAMES), parts_of_steps)
        self.assertLessEqual(set(KINDS), targets)
