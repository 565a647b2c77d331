"""Tests the guides against the binary that RUSHROOM_BIN names. Each works in $OUT/guides/NAME, kept if it fails."""

import argparse
import os
import shutil
import sys
import tempfile
import time
import unittest
from pathlib import Path
from xml.etree import ElementTree

import page
import runner

OUT = Path(os.environ.get("OUT", runner.REPO / "out")).resolve()
INDEX = runner.REPO / "docs/guides/README.md"
GUIDES = {path.stem: path for path in sorted(INDEX.parent.glob("*.md")) if path != INDEX}


class Guide(unittest.TestCase):
    def __init__(self, path: Path, binary: Path) -> None:
        super().__init__()
        self.path = path
        self.binary = binary

    def __str__(self) -> str:
        return str(self.path.relative_to(runner.REPO))

    def setUp(self) -> None:
        self.started_s = time.monotonic()

    def tearDown(self) -> None:
        """Saves the guide's time for `.ci/times.py`."""
        report = ElementTree.Element("testsuite")
        ElementTree.SubElement(report, "testcase", name=str(self), time=f"{time.monotonic() - self.started_s:.3f}")
        (OUT / "junit").mkdir(exist_ok=True)
        ElementTree.ElementTree(report).write(OUT / "junit" / f"guide-{self.path.stem}.xml")

    def runTest(self) -> None:
        directory = OUT / "guides" / self.path.stem
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        # A RUSHROOM_* variable would override a setting of the guide's nodes.
        variables = {name: value for name, value in os.environ.items() if not name.startswith("RUSHROOM_")}
        with tempfile.TemporaryDirectory() as programs:
            Path(programs, "rushroom").symlink_to(self.binary)
            variables |= {"PATH": f"{programs}:{variables['PATH']}", "REPO": str(runner.REPO), "OUT": str(OUT)}
            steps = page.shared_files(INDEX.read_text()) + page.parse(self.path.read_text())
            runner.run(steps, directory, variables)
        # A killed node may still be completing a write.
        shutil.rmtree(directory, ignore_errors=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--full", action="store_true", help="include the guides of the long suite")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"run only these: {', '.join(GUIDES)}")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in GUIDES]:
        parser.error(f"no such guide: {', '.join(unknown)}")
    binary = Path(os.environ.get("RUSHROOM_BIN", "")).resolve()
    if not binary.is_file():
        parser.error("set RUSHROOM_BIN to the rushroom binary to test")
    names = arguments.names or [
        name for name, path in GUIDES.items() if arguments.full or page.FULL_SUITE_MARKER not in path.read_text()
    ]
    suite = unittest.TestSuite(Guide(GUIDES[name], binary) for name in names)
    return 0 if unittest.TextTestRunner(verbosity=2).run(suite).wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
