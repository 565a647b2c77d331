"""Tests of the persistent build tree, `.ci/mirror`."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor

from workspace import WorkspaceTest, compiled, write

RUN = ".ci/mirror cargo run -p node"


def printing(text: str) -> dict[str, str]:
    return {"node/src/main.rs": f'fn main() {{ println!("{text}") }}'}


class MirrorTest(WorkspaceTest):
    def setUp(self) -> None:
        super().setUp()
        self.environment["RUSHROOM_MIRROR"] = str(self.root / "mirror")
        self.first = self.clone("first")

    def test_a_fresh_clone_compiles_only_what_differs(self) -> None:
        self.assertIn("router-orders", compiled(self.run_in(self.first, RUN)))
        shutil.rmtree(self.first)
        second = self.clone("second")
        self.assertEqual(compiled(self.run_in(second, RUN)), set())
        write(second, printing("changed"))
        self.assertEqual(compiled(self.run_in(second, RUN)), {"node"})

    def test_an_older_file_of_the_same_size_is_compiled(self) -> None:
        for text in ["version one", "version two"]:
            write(self.first, printing(text))
            os.utime(self.first / "node/src/main.rs", (1, 1))
            self.assertIn(text, self.run_in(self.first, RUN).stdout)

    def test_a_run_sees_no_source_or_result_of_an_earlier_one(self) -> None:
        write(self.first, {"old/file": ""})
        self.run_in(self.first, ".ci/mirror mkdir old/__pycache__ generated out/log out/tools")
        listed = self.run_in(self.clone("second"), ".ci/mirror find .").stdout.split()
        self.assertEqual({"./old", "./generated", "./out/log", "./out/tools"} & set(listed), {"./out/tools"})

    def test_a_failed_run_returns_its_status_and_its_logs(self) -> None:
        self.run_in(self.first, ".ci/mirror sh -c 'echo cause >$OUT/unit.log; exit 7'", status=7)
        self.assertEqual((self.first / "out/unit.log").read_text(), "cause\n")

    def test_concurrent_runs_each_see_their_own_sources(self) -> None:
        clones = [self.first, self.clone("second"), self.clone("third")]
        for clone in clones:
            write(clone, {"name": clone.name})
        with ThreadPoolExecutor(len(clones)) as pool:
            list(pool.map(lambda clone: self.run_in(clone, ".ci/mirror sh -c 'sleep 0.3; cp name out'"), clones))
        self.assertEqual([(clone / "out/name").read_text() for clone in clones], ["first", "second", "third"])

    def test_a_build_beyond_the_limit_is_deleted(self) -> None:
        self.run_in(self.first, RUN)
        self.assertIn("router-orders", compiled(self.run_in(self.first, f"MIRROR_LIMIT_KIB=100 {RUN}")))

    def test_it_can_be_disabled_and_refuses_to_overlap_the_checkout(self) -> None:
        self.assertEqual(self.run_in(self.first, "RUSHROOM_MIRROR= .ci/mirror pwd").stdout.strip(), str(self.first))
        self.assertIn("overlaps", self.run_in(self.first, "RUSHROOM_MIRROR=. .ci/mirror pwd", status=2).stdout)

    def test_a_deleted_program_and_a_newly_ignored_file_do_not_survive(self) -> None:
        write(self.first, {"node/src/bin/old.rs": "fn main() {}", "notes": ""})
        self.run_in(self.first, ".ci/mirror sh -c 'cargo build -p node && mkdir node/node_modules'")
        self.run_in(self.first, "rm node/src/bin/old.rs && echo /notes >>.gitignore")
        listed = self.run_in(self.first, ".ci/mirror sh -c 'cargo build -p node && find .'").stdout.split()
        kept = {"./target/debug/rushroom", "./node/node_modules"}
        self.assertEqual({"./target/debug/old", "./notes", *kept} & set(listed), kept)

    def test_a_terminated_run_holds_the_lock_until_its_command_ends(self) -> None:
        command = "kill $PPID; sleep 0.3; flock -n ../lock true || echo still locked"
        self.assertIn("still locked", self.run_in(self.first, f".ci/mirror sh -c '{command}'", status=143).stdout)

    def test_a_directory_that_is_not_a_mirror_is_left_alone(self) -> None:
        write(self.root, {"mirror/tree/thesis": "years of work"})
        self.assertIn("is not a mirror", self.run_in(self.first, ".ci/mirror true", status=2).stdout)
        self.assertTrue((self.root / "mirror/tree/thesis").exists())

    def test_results_of_two_runs_are_not_mixed(self) -> None:
        for name in ["one", "two"]:
            self.run_in(self.first, f".ci/mirror mkdir -p out/smoke/{name}")
        self.assertEqual(os.listdir(self.first / "out/smoke"), ["two"])
