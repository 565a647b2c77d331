"""Runs a binary under test without inheriting the caller's settings."""

import subprocess
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

# Only ends a hung process; no check depends on speed.
TIMEOUT_S = 120


@dataclass(frozen=True)
class Outcome:
    ok: bool
    stdout: str
    stderr: str

    @property
    def error(self) -> str:
        return self.stderr.strip().partition("\n")[0]


def run(program: Path, *arguments: str, env: Mapping[str, str] | None = None) -> Outcome:
    done = subprocess.run(
        [program, *arguments],
        env={"NO_COLOR": "1", **(env or {})},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        timeout=TIMEOUT_S,
        check=False,
    )
    return Outcome(done.returncode == 0, done.stdout, done.stderr)


def output(program: Path, *arguments: str) -> str:
    outcome = run(program, *arguments)
    if not outcome.ok:
        raise RuntimeError(f"`{program.name} {' '.join(arguments)}` failed: {outcome.stderr}")
    return outcome.stdout


def check_each[Item](check: Callable[[Item], Iterable[str]], items: Iterable[Item]) -> list[str]:
    """Runs checks that start processes in parallel, and returns their findings in order."""
    with ThreadPoolExecutor(max_workers=4) as pool:
        return [finding for findings in pool.map(lambda item: list(check(item)), items) for finding in findings]
