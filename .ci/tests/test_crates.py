"""Tests of the dependency cache, `.ci/crates`."""

import fcntl
import os
from pathlib import Path

from workspace import WorkspaceTest, compiled, write

OURS = {"node", "router-orders"}
KEEP = ".ci/crates keep target"


class CacheTest(WorkspaceTest):
    def files(self) -> dict[str, int]:
        """Returns the inode of each file of the snapshot, by its path in the target directory."""
        (snapshot,) = self.cache.glob("crates-*/debug")
        return {str(path.relative_to(snapshot)): path.stat().st_ino for path in snapshot.rglob("*") if path.is_file()}

    def built(self, name: str) -> Path:
        clone = self.clone(name)
        self.assertEqual(compiled(self.run_in(clone, ".ci/dev")), OURS | {"base", "leaf"})
        return clone

    def add_dependency(self, clone: Path) -> None:
        self.append(clone, "router/edge/router-orders/Cargo.toml", f"extra = {{ {self.source} }}")

    def test_a_failed_build_saves_its_dependencies_and_none_of_our_crates(self) -> None:
        first = self.clone("first")
        write(first, {"node/src/main.rs": "not Rust"})
        self.run_in(first, ".ci/dev", status=101)
        self.assertEqual([path for path in self.files() if "orders" in path or "incremental" in path], [])
        self.assertEqual(compiled(self.run_in(self.clone("second"), ".ci/dev")), OURS)

    def test_a_new_dependency_is_the_only_one_compiled_and_copied(self) -> None:
        self.built("first")
        before = self.files()
        second, third = self.clone("second"), self.clone("third")
        self.add_dependency(second)
        self.assertEqual(compiled(self.run_in(second, ".ci/dev")), OURS | {"extra"})
        copied = {path for path, inode in self.files().items() if before.get(path) != inode}
        self.assertEqual({path for path in copied if "extra" not in path}, {".crates-manifest"})
        self.add_dependency(third)
        self.assertEqual(compiled(self.run_in(third, ".ci/dev")), OURS)

    def test_nothing_is_saved_when_only_our_crates_changed(self) -> None:
        first = self.built("first")
        before = self.files()
        self.append(first, "router/edge/router-orders/src/lib.rs", "pub fn added() {}")
        for clone in [first, self.clone("second")]:
            self.assertEqual(compiled(self.run_in(clone, ".ci/dev")), OURS)
            self.assertEqual(self.files(), before)

    def test_builds_of_two_target_directories_are_not_mixed(self) -> None:
        self.built("first")
        second, third = self.clone("second"), self.clone("third")
        self.add_dependency(second)
        self.run_in(second, f"RUSHROOM_CRATES= .ci/dev && {KEEP}")
        self.add_dependency(third)
        self.assertEqual(compiled(self.run_in(third, ".ci/dev")), OURS)

    def test_a_partial_build_does_not_replace_a_complete_one(self) -> None:
        self.built("first")
        before = self.files()
        self.run_in(self.clone("second"), f"cargo build -p sim && {KEEP}")
        self.assertEqual(self.files(), before)

    def test_an_interrupted_save_leaves_the_snapshot_and_is_repeated(self) -> None:
        first = self.built("first")
        before = self.files()
        self.add_dependency(first)
        self.run_in(first, "RUSHROOM_CRATES= .ci/dev")
        write(self.root, {"bin/cp": "#!/bin/sh\nkill -KILL $$\n"})
        (self.root / "bin/cp").chmod(0o755)
        self.run_in(first, f"! PATH={self.root}/bin:$PATH {KEEP}")
        self.assertEqual(self.files(), before)
        self.run_in(first, KEEP)
        self.assertTrue(any("libextra" in path for path in self.files()))
        self.assertEqual(len(os.listdir(self.cache)), 2, "only the lock and one compiler's directory remain")

    def test_nothing_is_saved_while_cargo_builds(self) -> None:
        first = self.clone("first")
        self.run_in(first, "cargo build -p sim")
        with (first / "target/debug/.cargo-lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.run_in(first, KEEP)
        self.assertFalse(self.cache.exists())

    def test_the_limit_drops_the_older_builds_of_a_package(self) -> None:
        first = self.built("first")
        (snapshot,) = self.cache.glob("crates-*/debug")
        one_build_kib = sum((snapshot / path).stat().st_size for path in self.files()) // 1024
        self.environment["CRATES_LIMIT_KIB"] = str(one_build_kib + 10)
        second = self.clone("second")
        for clone in [first, second]:
            dependency = f'base = {{ {self.source}, features = ["other"] }}'
            self.append(clone, "router/edge/router-orders/Cargo.toml", dependency)
        self.run_in(first, ".ci/dev")
        self.assertLessEqual(sum((snapshot / path).stat().st_size for path in self.files()) // 1024, one_build_kib + 20)
        self.assertEqual(compiled(self.run_in(second, ".ci/dev")), OURS)

    def test_another_compilers_cache_is_removed(self) -> None:
        write(self.cache, {"crates-0123456789abcdef/debug/build/old/libold.rlib": ""})
        self.built("first")
        self.assertFalse((self.cache / "crates-0123456789abcdef").exists())
