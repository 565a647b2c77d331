"""Tests of how `.ci/stages` counts a check's log."""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from workspace import REPOSITORY

EMPTY_CRATE = "test result: ok. 0 passed; 0 failed; 0 ignored\n"


class TallyTest(unittest.TestCase):
    def count(self, log: str) -> tuple[int, int]:
        """Returns the passes and failures that are counted for a check that exited with 0."""
        out = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (out / "sample.log").write_text(log)
        [function] = re.findall(r"(?ms)^count\(\) \{$.*?^\}$", (REPOSITORY / ".ci/stages").read_text())
        script = f"{function}\nOUT=. TALLY=tally count sample 0 1"
        subprocess.run(["bash", "-c", script], cwd=out, capture_output=True, check=True)
        _, passed, failed, _ = (out / "tally").read_text().split()
        return int(passed), int(failed)

    def test_a_runner_that_ran_no_test_fails(self) -> None:
        for log in [EMPTY_CRATE, "# pass 0\n# fail 0\n", "ℹ pass 0\n", "Ran 0 tests in 0.0s\n", "3 skipped in 0.1s\n"]:
            self.assertEqual(self.count(log), (0, 1), log)

    def test_a_crate_without_tests_does_not_fail_the_others(self) -> None:
        self.assertEqual(self.count(EMPTY_CRATE + "test result: ok. 2 passed; 0 failed\n"), (2, 0))

    def test_a_check_without_a_runner_counts_once(self) -> None:
        self.assertEqual(self.count("Finished\n"), (1, 0))
