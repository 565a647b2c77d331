"""A tiny Cargo workspace with this repository's build scripts, for testing them against the real cargo."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
SCRIPTS = ["crates", "dev", "features", "netns", "quick"]
COPIED = [".gitignore", "rust-toolchain.toml", *(f".ci/{name}" for name in SCRIPTS)]

# The third-party crates. They come from a local git repository, so no test needs the network.
UPSTREAM = {
    "Cargo.toml": '[workspace]\nmembers = ["base", "extra", "leaf"]\nresolver = "3"\n',
    "base/build.rs": 'fn main() { std::fs::write(std::env::var("OUT_DIR").unwrap() + "/n.rs", "1").unwrap() }',
    "base/src/lib.rs": 'pub const N: u8 = include!(concat!(env!("OUT_DIR"), "/n.rs"));',
    "extra/src/lib.rs": "pub use base::N;",
    "leaf/src/lib.rs": "pub use base::N;",
}

ORDERS = """
pub use leaf::N;
#[test] fn refund() { assert_eq!(N, 1) }
#[test] fn restore() { assert_eq!(N, 1) }
#[test] fn the_live_list_is_read_from_the_database_once() { panic!("needs a JVM") }
#[test] fn isolated() { assert_eq!(std::env::var("RUSHROOM_NETNS").unwrap(), "1") }
"""


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def manifest(name: str, rest: str = "") -> str:
    return f'[package]\nname = "{name}"\nversion = "0.1.0"\nedition = "2024"\n{rest}\n'


def compiled(result: subprocess.CompletedProcess[str]) -> set[str]:
    """Returns the packages that a command compiled."""
    return set(re.findall(r"^ +Compiling (\S+)", result.stdout, re.MULTILINE))


class WorkspaceTest(unittest.TestCase):
    """Gives each test its own dependency cache and Cargo home."""

    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cache = self.root / "cache"
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("CARGO", "GIT_", "RUSHROOM_", "RUSTC_")) and name != "OUT"
        }
        self.environment = inherited | {"CARGO_HOME": str(self.root / "home"), "RUSHROOM_CRATES": str(self.cache)}
        upstream = self.root / "upstream"
        write(upstream, UPSTREAM | {"base/Cargo.toml": manifest("base", "[features]\nwide = []\nother = []")})
        for name in ["extra", "leaf"]:
            write(upstream, {f"{name}/Cargo.toml": manifest(name, '[dependencies]\nbase.path = "../base"')})
        commit = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm crates"
        self.run_in(upstream, f"git init -q && git add . && {commit}")
        self.source = f'git = "{upstream.as_uri()}"'

    def clone(self, name: str) -> Path:
        """Creates a checkout that has the packages and features which the scripts name."""
        clone = self.root / name
        shutil.copytree(REPOSITORY / ".ci/lib", clone / ".ci/lib")
        for path in COPIED:
            shutil.copy(REPOSITORY / path, clone / path)
        orders = 'router-orders.path = "../router/edge/router-orders"'
        packages = {
            "chaos": "",
            "node": f'[[bin]]\nname = "rushroom"\npath = "src/main.rs"\n[dependencies]\n{orders}',
            "sfu": "[features]\nffmpeg = []",
            "sim": f'[features]\nworld = ["base/wide"]\n[dependencies]\nbase = {{ {self.source} }}',
            "test-features": "[lib]\ntest = false\ndoctest = false\n[dev-dependencies]\n"
            f'{orders}\nsfu = {{ path = "../sfu", features = ["ffmpeg"] }}\n'
            'sim = { path = "../sim", features = ["world"] }',
        }
        for package, rest in packages.items():
            source = {"node/src/main.rs": "fn main() {}"} if package == "node" else {f"{package}/src/lib.rs": ""}
            write(clone, source | {f"{package}/Cargo.toml": manifest(package, rest)})
        leaf = f"[lib]\ndoctest = false\n[dependencies]\nleaf = {{ {self.source} }}"
        files = {
            "Cargo.toml": f'[workspace]\nresolver = "3"\nmembers = {[*packages, "router/edge/router-orders"]}\n',
            "router/edge/router-orders/Cargo.toml": manifest("router-orders", leaf),
            "router/edge/router-orders/src/lib.rs": ORDERS,
        }
        write(clone, files)
        self.run_in(clone, "cargo generate-lockfile")
        return clone

    def append(self, clone: Path, path: str, text: str) -> None:
        """Appends to a file, and updates the lockfile."""
        write(clone, {path: (clone / path).read_text() + text + "\n"})
        self.run_in(clone, "cargo update --workspace")

    def run_in(self, directory: Path, command: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        """Runs a shell command and asserts its exit status. `stdout` of the result includes standard error."""
        result = subprocess.run(
            ["bash", "-c", command],
            cwd=directory,
            env=self.environment | {"CARGO_TERM_COLOR": "never"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.assertEqual(result.returncode, status, f"{command}:\n{result.stdout}")
        return result
