"""Prints the licences of the crates and npm packages in the `rushroom` binary, which its packages must include."""

import json
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NOTICE_PREFIXES = ("license", "licence", "copying", "copyright", "notice")

# A package's name, version and licence expression, and its source directory.
Package = tuple[str, Path]


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def crates() -> Iterator[Package]:
    host = output("rustc", "--print", "host-tuple").strip()
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={host}"))
    tree = output("cargo", "tree", "--locked", "--package=node", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    for crate in metadata["packages"]:
        if crate["source"] and (crate["name"], f"v{crate['version']}") in linked:
            yield f"{crate['name']} {crate['version']} ({crate['license']})", Path(crate["manifest_path"]).parent


def npm_packages() -> Iterator[Package]:
    web = ROOT / "router/web"
    for path, package in json.loads((web / "package-lock.json").read_text())["packages"].items():
        if path and not package.get("dev") and not package.get("devOptional"):
            if not (web / path).is_dir():
                raise SystemExit(f"{web / path} is missing: run `npm ci` in {web}")
            name = path.rpartition("node_modules/")[2]
            yield f"{name} {package['version']} ({package.get('license')})", web / path


def notices(directory: Path) -> list[str]:
    """Includes subdirectories, where `-sys` crates keep the licences of their C libraries."""
    files = [path for path in directory.rglob("*") if path.name.lower().startswith(NOTICE_PREFIXES)]
    return [path.read_text(errors="replace").strip() for path in sorted(files) if path.is_file()]


def main() -> None:
    packages_by_text: dict[str, list[str]] = defaultdict(list)
    for name, directory in sorted([*crates(), *npm_packages()]):
        for text in dict.fromkeys(notices(directory) or ["The package contains no licence file."]):
            packages_by_text[text].append(name)
    for text, names in packages_by_text.items():
        print("=" * 80, *names, "-" * 80, text, "", sep="\n")


if __name__ == "__main__":
    main()
