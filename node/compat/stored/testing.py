"""The base class of the stored-data tests, and a decorator that repeats a test for each release."""

import re
import tempfile
import unittest
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from cluster import run

from stored.fixtures import unpack

Test = Callable[[Any, Path], None]


class _TestPerPath:
    def __init__(self, paths: list[Path], test: Test) -> None:
        self.paths = paths
        self.test = test

    def __set_name__(self, case: type, name: str) -> None:
        delattr(case, name)
        for path in self.paths:
            label = re.sub(r"\W", "_", f"{path.parts[-3]}_{path.name}")
            setattr(case, f"{name}_{label}", lambda instance, path=path: self.test(instance, path))


def for_each(paths: list[Path]) -> Callable[[Test], _TestPerPath]:
    """Makes one test of a method for each fixture. Unlike subtests, they can run side by side."""
    return partial(_TestPerPath, paths)


class StoredDataCase(unittest.TestCase):
    maxDiff = None
    # `restore` refuses a backup that is dated in its future, so it must share the nodes' clock.
    cli_clock_offset_s = 0

    def scratch(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory()))

    def succeeds(self, *arguments: str | Path) -> str:
        result = run(*arguments, clock_offset_s=self.cli_clock_offset_s)
        self.assertEqual(result.returncode, 0, f"{arguments}\n{result.stdout}{result.stderr}")
        return result.stdout

    def fails(self, message: str, *arguments: str | Path) -> None:
        result = run(*arguments, clock_offset_s=self.cli_clock_offset_s)
        self.assertEqual(result.returncode, 1, f"{arguments}\n{result.stdout}{result.stderr}")
        self.assertIn(message, result.stdout + result.stderr)

    def backup(self, release: Path) -> Path:
        directory = self.scratch()
        unpack(release / "backup.tar.xz", directory)
        return directory
