"""Runs benchmarks one at a time, and saves each result as soon as it exists."""

import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from . import results, tables
from .plan import Benchmark
from .results import ReportError, Result, Results

PREPARE_TIMEOUT_S = 3_600
STOP_TIMEOUT_S = 15


def stop(process: subprocess.Popen[bytes]) -> None:
    """Stops a process group. SIGINT comes first, because it lets the overload benchmark remove its cgroups."""
    with suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGINT)
        process.wait(STOP_TIMEOUT_S)
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


@dataclass(frozen=True)
class Runner:
    root: Path
    directory: Path
    commit: str
    machine: str
    environment: dict[str, str]
    # Raises if the sources have changed, in which case a result would name the wrong commit.
    check_sources: Callable[[], None]

    def run(self, plan: list[Benchmark], *, again: bool = False) -> tuple[Results, dict[str, str]]:
        """Returns all results of this commit and machine, and the reason for each benchmark that failed."""
        self.directory.mkdir(parents=True, exist_ok=True)
        path = self.directory / "results.json"
        discarded = {benchmark.name for benchmark in plan} if again else set()
        done = {
            name: result
            for name, result in results.load(path).items()
            if (result.commit, result.machine) == (self.commit, self.machine) and name not in discarded
        }
        results.save(path, done)
        pending = [benchmark for benchmark in plan if benchmark.name not in done]
        print(f"{len(pending)} of {len(plan)} benchmarks to run; logs are in {self.directory}", file=sys.stderr)
        failures: dict[str, str] = {}

        def attempt(step: Callable[[Benchmark], Result | None], benchmark: Benchmark) -> Result | None:
            try:
                return step(benchmark)
            except (ReportError, OSError) as error:
                failures[benchmark.name] = f"{error}; see {self.log(benchmark)}"
                print(f"{benchmark.name} failed: {failures[benchmark.name]}", file=sys.stderr)
                return None

        # Everything is installed first, so that a missing program is reported at the start.
        for benchmark in pending:
            attempt(self.prepare, benchmark)
        for benchmark in pending:
            if benchmark.name not in failures and (result := attempt(self.measure, benchmark)):
                self.check_sources()
                done[benchmark.name] = result
                results.save(path, done)
        return done, failures

    def log(self, benchmark: Benchmark) -> Path:
        return self.directory / f"{benchmark.name}.log"

    def prepare(self, benchmark: Benchmark) -> None:
        if benchmark.prepare:
            print(f"preparing {benchmark.name}", file=sys.stderr)
            _, status = self.execute(benchmark, ["bash", "-c", benchmark.prepare], PREPARE_TIMEOUT_S, {})
            if status != 0:
                raise ReportError(f"`{benchmark.prepare}` exited with status {status}")

    def measure(self, benchmark: Benchmark) -> Result:
        started = datetime.now(UTC)
        print(f"{started:%T} {benchmark.name}: {benchmark.command}", file=sys.stderr)
        # A killed benchmark leaves its nodes' data behind, so it gets a directory that is removed here.
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            variables = {"TMPDIR": scratch, "ADDRESS": benchmark.address}
            try:
                command = [".ci/netns", "bash", "-c", benchmark.command]
                stdout, status = self.execute(benchmark, command, benchmark.timeout_s, variables)
            finally:
                if benchmark.cleanup:
                    self.execute(benchmark, ["bash", "-c", benchmark.cleanup], benchmark.timeout_s, variables)
        try:
            figures = benchmark.parse(stdout, status)
            violates = status == 1 and not figures.get("targets_missed")
            result = Result(
                self.commit, self.machine, f"{started:%F}", benchmark.command, figures, violates_guarantee=violates
            )
            # A result that cannot be rendered must fail alone, and not when all tables are written.
            tables.benchmark_blocks({benchmark.name: result})
        except (ValueError, KeyError, TypeError) as error:
            raise ReportError(f"unexpected output: {error!r}") from error
        return result

    def execute(
        self, benchmark: Benchmark, command: list[str], timeout_s: float, variables: dict[str, str]
    ) -> tuple[str, int]:
        """Returns stdout and the exit status. Stdout is a file, because a leaked server would keep a pipe open."""
        with self.log(benchmark).open("ab") as log, tempfile.TemporaryFile() as stdout:
            process = subprocess.Popen(
                command,
                cwd=self.root,
                env=self.environment | variables,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=log,
                start_new_session=True,
            )
            try:
                status = process.wait(timeout_s)
            except subprocess.TimeoutExpired:
                raise ReportError(f"timed out after {timeout_s:g} s") from None
            finally:
                stop(process)
                stdout.seek(0)
                log.write(output := stdout.read())
        return output.decode(errors="replace"), status
