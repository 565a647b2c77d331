"""The repository's side of a report: the commit that is measured, and the files that publish its results."""

import subprocess
from pathlib import Path

from . import results, tables
from .results import ReportError, Results

PUBLISHED = "chaos/bench/results.json"
README, BENCHMARKS = "README.md", "docs/benchmarks.md"


def git(root: Path, *arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=root, text=True).strip()


def head(root: Path) -> str:
    return git(root, "rev-parse", "HEAD")[:7]


def check_unchanged(root: Path, commit: str) -> None:
    """The report's own output is exempt, so that it can continue after it has published some results."""
    changed = set(git(root, "diff", "--name-only", commit, "--").splitlines()) - {PUBLISHED, README, BENCHMARKS}
    if changed:
        files = ", ".join(sorted(changed)[:5])
        raise ReportError(f"the tree differs from commit {commit}, which the results would name: {files}")


def rendered_pages(root: Path, published: Results) -> dict[Path, str]:
    blocks = {README: {"summary": tables.readme_table(published)}, BENCHMARKS: tables.benchmark_blocks(published)}
    return {root / page: tables.replace_blocks((root / page).read_text(), blocks[page]) for page in blocks}


def publish(root: Path, measured: Results) -> None:
    """A benchmark without a new result keeps its published one, with that result's date and commit."""
    if any(result.figures.get("debug_build") for result in measured.values()):
        raise ReportError("the results of a dev build are not published")
    published = results.load(root / PUBLISHED) | measured
    pages = rendered_pages(root, published)
    results.save(root / PUBLISHED, published)
    for path, text in pages.items():
        results.write_atomically(path, text)
