"""Tests of how `.ci/lib/parts.sh` divides a stage."""

import subprocess
import unittest

from workspace import REPOSITORY


def run(command: str) -> subprocess.CompletedProcess[str]:
    script = ["bash", "-uc", f"source .ci/lib/parts.sh\n{command}"]
    return subprocess.run(script, cwd=REPOSITORY, capture_output=True, text=True, check=False)


def lines(command: str) -> list[str]:
    return [line for line in run(command).stdout.splitlines() if line]


class PartsTest(unittest.TestCase):
    def test_the_parts_have_every_item_once(self):
        parts = [lines(f"part {index}/3 a b c d e f g") for index in (1, 2, 3)]
        self.assertEqual(parts, [["a", "d", "g"], ["b", "e"], ["c", "f"]])

    def test_a_part_must_exist(self):
        for part, status in [("1/1", 0), ("3/3", 0), ("0/3", 1), ("4/3", 1), ("2", 1), ("1/0", 1)]:
            self.assertEqual(run(f"is_part {part}").returncode, status, part)
