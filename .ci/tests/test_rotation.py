"""Tests of how `.ci/lib/rotation.sh` divides the deep suite and keeps its deadline."""

import subprocess
import unittest

from workspace import REPOSITORY

# A fake clock, on which a step takes 400 s. The step `built` first needs a build of 1,000 s.
FAKES = """
unset EPOCHSECONDS
EPOCHSECONDS=0
stages() { echo "$1"; EPOCHSECONDS=$((EPOCHSECONDS + 400)); }
prepare_step() {
  [ "$1" = built ] || return 0
  EPOCHSECONDS=$((EPOCHSECONDS + ($2 < 1000 ? $2 : 1000)))
  (($2 >= 1000))
}
source .ci/lib/rotation.sh
"""


def run(command: str) -> subprocess.CompletedProcess[str]:
    script = ["bash", "-uc", f"{FAKES}\nunset DEEP_START DEEP_DEADLINE\n{command}"]
    return subprocess.run(script, cwd=REPOSITORY, capture_output=True, text=True, check=False)


def lines(command: str) -> list[str]:
    return [line for line in run(command).stdout.splitlines() if line]


class RotationTest(unittest.TestCase):
    def test_without_a_deadline_every_step_runs_once_from_any_start(self):
        self.assertEqual(lines("rotate a b c"), ["a", "b", "c"])
        self.assertEqual(lines("DEEP_START=4294967294 rotate a b c"), ["c", "a", "b"])

    def test_steps_that_might_pass_the_deadline_are_left_out_and_named(self):
        left_out = '=== left out for lack of time: make test-deep ARGS="d a"'
        self.assertEqual(lines("DEEP_START=1 DEEP_DEADLINE=1200 rotate a b c d"), ["b", "c", left_out])

    def test_a_build_that_does_not_fit_leaves_time_for_other_steps(self):
        left_out = '=== left out for lack of time: make test-deep ARGS="built"'
        self.assertEqual(lines("DEEP_DEADLINE=1200 rotate built a"), ["a", left_out])
        self.assertEqual(lines("DEEP_DEADLINE=2400 rotate built a"), ["built", "a"])

    def test_a_setting_that_is_no_number_is_refused(self):
        result = run("DEEP_DEADLINE=1h rotate a")
        self.assertEqual((result.returncode, result.stdout), (2, "DEEP_DEADLINE is '1h': expected a number\n"))

    def test_the_parts_have_every_item_once(self):
        parts = [lines(f"part {index}/3 a b c d e f g") for index in (1, 2, 3)]
        self.assertEqual(parts, [["a", "d", "g"], ["b", "e"], ["c", "f"]])

    def test_a_part_must_exist(self):
        for part, status in [("1/1", 0), ("3/3", 0), ("0/3", 1), ("4/3", 1), ("2", 1), ("1/0", 1)]:
            self.assertEqual(run(f"is_part {part}").returncode, status, part)
