"""The base class of the stored-data tests."""

import tempfile
import unittest
from pathlib import Path

from cluster import run

from stored.fixtures import unpack


class StoredDataCase(unittest.TestCase):
    maxDiff = None

    def scratch(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory()))

    def succeeds(self, *arguments: str | Path) -> str:
        result = run(*arguments)
        self.assertEqual(result.returncode, 0, f"{arguments}\n{result.stdout}{result.stderr}")
        return result.stdout

    def fails(self, message: str, *arguments: str | Path) -> None:
        result = run(*arguments)
        self.assertEqual(result.returncode, 1, f"{arguments}\n{result.stdout}{result.stderr}")
        self.assertIn(message, result.stdout + result.stderr)

    def backup(self, release: Path) -> Path:
        directory = self.scratch()
        unpack(release / "backup.tar.xz", directory)
        return directory
