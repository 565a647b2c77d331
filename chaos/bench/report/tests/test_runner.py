"""Running, continuing and publishing a report in a scratch repository, with shell commands as benchmarks."""

import fcntl
import io
import os
import shutil
import signal
import tempfile
import unittest
from contextlib import redirect_stderr
from dataclasses import replace
from pathlib import Path

from report import checkout, results
from report.plan import Benchmark
from report.results import ReportError
from report.runner import Runner

ROOT = Path(__file__).resolve().parents[4]


def printing(name: str, output: str = "{}", status: int = 0) -> Benchmark:
    return Benchmark(name, f"echo {name} >>started; echo '{output}'; exit {status}")


class RunnerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(redirect_stderr(io.StringIO()))
        for file in (".ci/netns", "Makefile", checkout.README, checkout.BENCHMARKS, checkout.PUBLISHED):
            (self.root / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, self.root / file)
        checkout.git(self.root, "init", "-q")
        checkout.git(self.root, "add", ".")
        checkout.git(self.root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-qm", "Start")
        commit = checkout.head(self.root)
        # These commands open no socket, so they need no namespace.
        environment = os.environ | {"RUSHROOM_NETNS": "1"}
        self.runner = Runner(
            self.root,
            self.root / "out",
            commit,
            "a laptop",
            environment,
            lambda: checkout.check_unchanged(self.root, commit),
        )

    def started(self) -> list[str]:
        return (self.root / "started").read_text().split()

    def test_a_failure_of_any_kind_leaves_the_other_results(self) -> None:
        failing = {
            "no quorum": printing("error", "chaos: no quorum", status=2),
            "no output": printing("silent", ""),
            "unexpected output": printing("truncated", '{"p50'),
            "no `p99_ms`": printing("delay", '{"p50_ms": 1, "p99_ms": null}'),
            "`false` exited": replace(printing("unprepared"), prepare="false"),
            "timed out": Benchmark("hung", "sleep 600", timeout_s=0.1),
        }
        done, failures = self.runner.run([printing("first"), *failing.values(), printing("last")])
        self.assertEqual(list(done), ["first", "last"])
        for reason, benchmark in failing.items():
            self.assertIn(reason, failures[benchmark.name])

    def test_an_interrupted_report_cleans_up_and_continues(self) -> None:
        self.addCleanup(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
        interrupted = Benchmark("second", "sleep 0.2; kill $PPID; exec sleep 600", cleanup="echo cleanup >>started")
        with self.assertRaises(KeyboardInterrupt):
            self.runner.run([printing("first"), interrupted])
        done, _ = self.runner.run([printing("first"), printing("second")])
        self.assertEqual((list(done), self.started()), (["first", "second"], ["first", "cleanup", "second"]))

    def test_a_leaked_process_does_not_outlive_its_benchmark(self) -> None:
        self.runner.run([Benchmark("leaky", "exec 9>lock; flock 9; (sleep 30; touch survived) & echo {}")])
        with (self.root / "lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
        self.assertFalse((self.root / "survived").exists())

    def test_results_of_another_commit_or_machine_are_not_reused(self) -> None:
        for other in (replace(self.runner, commit="bbbbbbb"), replace(self.runner, machine="a server")):
            self.runner.run([printing("first")])
            self.assertEqual(other.run([]), ({}, {}))

    def test_again_repeats_only_the_selected_benchmarks(self) -> None:
        self.runner.run([printing("first"), printing("second")])
        done, _ = self.runner.run([printing("second")], again=True)
        self.assertEqual((list(done), self.started()), (["first", "second"], ["first", "second", "second"]))

    def test_a_bad_result_is_kept_and_not_retried(self) -> None:
        plan = [printing("slow", '{"targets_missed": 2}', status=1), printing("lossy", '{"acked_lost": 1}', status=1)]
        self.runner.run(plan)
        done, _ = self.runner.run(plan)
        self.assertEqual(self.started(), ["slow", "lossy"])
        self.assertEqual([done[name].violates_guarantee for name in ("slow", "lossy")], [False, True])
        checkout.publish(self.root, done)
        for page in (checkout.README, checkout.BENCHMARKS):
            self.assertIn("A guarantee was violated", (self.root / page).read_text())

    def test_a_change_of_the_sources_stops_the_report(self) -> None:
        with self.assertRaisesRegex(ReportError, "Makefile"):
            self.runner.run([printing("first"), Benchmark("edit", "echo >>Makefile; echo {}")])
        self.assertEqual(list(self.runner.run([])[0]), ["first"])

    def test_publishing_keeps_earlier_results_and_lets_the_report_continue(self) -> None:
        before = results.load(self.root / checkout.PUBLISHED)
        done, _ = self.runner.run([printing("delay", '{"p50_ms": 1, "p99_ms": 2}'), printing("failover", status=2)])
        checkout.publish(self.root, done)
        self.assertEqual(results.load(self.root / checkout.PUBLISHED), before | {"delay": done["delay"]})
        self.assertIn("Median 1 ms; 99% within 2 ms", (self.root / checkout.README).read_text())
        self.assertIn("p50 1 ms, p99 2 ms", (self.root / checkout.BENCHMARKS).read_text())
        self.assertIn("next", self.runner.run([printing("next")])[0])

    def test_a_dev_build_is_never_published(self) -> None:
        done, _ = self.runner.run([printing("delay", '{"p50_ms": 1, "p99_ms": 2, "debug_build": true}')])
        with self.assertRaisesRegex(ReportError, "dev build"):
            checkout.publish(self.root, done)
        self.assertEqual(checkout.git(self.root, "diff"), "")
