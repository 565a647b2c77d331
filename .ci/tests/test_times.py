"""Tests of the report of a suite's times, `.ci/times.py`."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from workspace import REPOSITORY, write

JUNIT = """<testsuites><testsuite>
<testcase classname="auction" name="fast" time="0.25"/>
<testcase classname="node::main" name="slow&#9;one" time="12.5"><failure/></testcase>
</testsuite></testsuites>"""


class TimesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.out = Path(self.enterContext(tempfile.TemporaryDirectory()))
        write(self.out, {"stage-times": "unit 40\n", "tally": "clippy 1 0 27\n", "junit/unit.xml": JUNIT})

    def report(self) -> subprocess.CompletedProcess[str]:
        return subprocess.run([REPOSITORY / ".ci/times.py", self.out], capture_output=True, text=True, check=True)

    def test_every_run_is_kept_with_the_slowest_first(self) -> None:
        self.report()
        self.assertIn("slowest tests:\n    12.5 s  unit node::main slow one\n", self.report().stdout)
        rows = [
            "kind\tname\tseconds",
            "stage\tunit\t40.0",
            "check\tclippy\t27.0",
            "test\tunit node::main slow one\t12.5",
            "test\tunit auction fast\t0.25",
        ]
        self.assertEqual([path.read_text().splitlines() for path in self.out.glob("times/*")], [rows, rows])

    def test_a_partial_report_is_named_and_loses_no_other_time(self) -> None:
        write(self.out, {"junit/e2e.xml": "<testsuites><testc"})
        result = self.report()
        self.assertIn("e2e.xml is incomplete", result.stderr)
        self.assertIn("slow one", result.stdout)
