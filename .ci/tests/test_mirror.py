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
