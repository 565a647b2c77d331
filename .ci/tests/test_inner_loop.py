"""Tests of `.ci/quick`, `.ci/dev` and `.ci/features`."""

import re
import subprocess

from workspace import WorkspaceTest, compiled, write

SUITE_BUILD = """source .ci/lib/cargo.sh
CARGO_INCREMENTAL=0 RUSTC_WORKSPACE_WRAPPER=clippy-driver cargo test "${WORKSPACE[@]}" --all-targets --no-run"""


def passed(result: subprocess.CompletedProcess[str]) -> set[str]:
    return set(re.findall(r"^test (\S+) \.\.\. ok$", result.stdout, re.MULTILINE))


class InnerLoopTest(WorkspaceTest):
    def setUp(self) -> None:
        super().setUp()
        self.checkout = self.clone("checkout")

    def test_it_shares_dependencies_with_the_suite_and_keeps_the_suites_build(self) -> None:
        self.run_in(self.checkout, SUITE_BUILD)
        self.assertEqual(compiled(self.run_in(self.checkout, ".ci/quick router-orders")), {"router-orders"})
        self.assertEqual(compiled(self.run_in(self.checkout, ".ci/dev")), {"node", "router-orders"})
        self.assertTrue(any((self.checkout / "target/debug/incremental").iterdir()))
        self.assertEqual(compiled(self.run_in(self.checkout, SUITE_BUILD)), set())

    def test_it_runs_the_tests_that_match_except_those_of_cassandra(self) -> None:
        for arguments, expected in [
            ("router-orders", {"refund", "restore", "isolated"}),
            ("./router/edge/router-orders/ --test-threads 1", {"refund", "restore", "isolated"}),
            ("router-orders re", {"refund", "restore"}),
            ("router/edge/router-orders refund isolated", {"refund", "isolated"}),
        ]:
            self.assertEqual(passed(self.run_in(self.checkout, f".ci/quick {arguments}")), expected, arguments)

    def test_a_failing_test_and_a_filter_without_a_match_fail(self) -> None:
        self.append(self.checkout, "router/edge/router-orders/src/lib.rs", "#[test] fn broken() { assert_eq!(N, 2) }")
        self.run_in(self.checkout, ".ci/quick router-orders", status=101)
        result = self.run_in(self.checkout, ".ci/quick router-orders typo", status=1)
        self.assertIn("no test of router-orders ran for: typo", result.stdout)

    def test_an_unknown_crate_lists_the_crates(self) -> None:
        for arguments in ["", "router"]:
            result = self.run_in(self.checkout, f".ci/quick {arguments}", status=2)
            self.assertRegex(result.stdout, r"\nrouter-orders +router/edge/router-orders\n")

    def test_a_feature_that_only_one_build_enables_is_reported(self) -> None:
        self.run_in(self.checkout, ".ci/features")
        for section, message in [("dev-dependencies", "make quick"), ("dependencies", "make dist")]:
            before = (self.checkout / "chaos/Cargo.toml").read_text()
            self.append(
                self.checkout, "chaos/Cargo.toml", f'[{section}]\nbase = {{ {self.source}, features = ["other"] }}'
            )
            self.assertIn(message, self.run_in(self.checkout, ".ci/features", status=1).stdout)
            write(self.checkout, {"chaos/Cargo.toml": before})
