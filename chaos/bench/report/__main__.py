"""Measures the headline figures, and writes them into README.md and docs/benchmarks.md.

Run it again at the same commit to continue after an interrupt or a failure. It exits with 1 if a benchmark fails or
violates a guarantee. A missed target is a result, which the tables show in bold.
"""

import argparse
import os
import platform
import re
import signal
import subprocess
import sys
from pathlib import Path

from . import checkout, plan, tables
from .results import ReportError
from .runner import Runner

ROOT = Path(__file__).resolve().parents[3]
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench-report", description=__doc__)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--short", action="store_true", help="try small loads on the dev build, and only print the tables"
    )
    mode.add_argument("--render", action="store_true", help=f"only rewrite the tables from {checkout.PUBLISHED}")
    parser.add_argument("--only", metavar="NAMES", help="run only these benchmarks, as in failover,overload-bids")
    parser.add_argument("--again", action="store_true", help="discard their saved results of this commit")
    parser.add_argument("--bin-dir", type=Path, help="with --short: use `rushroom` and `chaos` from this directory")
    parser.add_argument("--target-dir", type=Path, default=ROOT / "target", help="Cargo's target directory")
    options = parser.parse_args()
    if options.bin_dir and not options.short:
        parser.error("--bin-dir needs --short, because published results must come from a build of their commit")
    names = [benchmark.name for benchmark in plan.benchmarks(shards=1, short=options.short)]
    options.only = names if options.only is None else options.only.split(",")
    if unknown := [name for name in options.only if name not in names]:
        parser.error(f"unknown benchmark {unknown[0]!r}; choose from {', '.join(names)}")
    return options


def describe_machine() -> str:
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{model[1] if model else platform.machine()}, {len(os.sched_getaffinity(0))} cores, {memory_gib:.0f} GiB"


def build(target: Path, *, short: bool) -> Path:
    subprocess.run(
        ["make", "dev", "ARGS=-p chaos --bin chaos"] if short else ["make", "build", "ARGS="], cwd=ROOT, check=True
    )
    return target / ("debug" if short else "release")


def report(options: argparse.Namespace) -> int:
    commit, target = checkout.head(ROOT), options.target_dir.resolve()

    def check_sources() -> None:
        if not options.short:
            checkout.check_unchanged(ROOT, commit)

    check_sources()
    binaries = options.bin_dir.resolve() if options.bin_dir else build(target, short=options.short)
    node = str(binaries / "rushroom")
    shards = plan.default_shards(subprocess.check_output([node, "cluster", "init", "--help"], text=True))
    selected = [
        benchmark for benchmark in plan.benchmarks(shards, short=options.short) if benchmark.name in options.only
    ]
    environment = os.environ | {"PATH": f"{binaries}:{os.environ['PATH']}", "RUSHROOM_BIN": node, "TARGET": str(target)}
    directory = ROOT / "out/bench-report" / (f"{commit}-short" if options.short else commit)
    runner = Runner(ROOT, directory, commit, describe_machine(), environment, check_sources)
    measured, failures = runner.run(selected, again=options.again)

    print("\n\n".join(tables.benchmark_blocks(measured).values()), flush=True)
    if not options.short:
        checkout.publish(ROOT, measured)
        print(f"wrote {checkout.BENCHMARKS}, {checkout.README} and {checkout.PUBLISHED}", file=sys.stderr)
    failures |= {name: "it violated a guarantee" for name, result in measured.items() if result.violates_guarantee}
    for name, reason in failures.items():
        print(f"{name} failed: {reason}", file=sys.stderr)
    return 1 if failures else 0


def interrupt_once(*_: object) -> None:
    """A signal can arrive twice, directly and through make. The second must not interrupt the cleanup."""
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


def main() -> int:
    options = parse_arguments()
    # Benchmarks run in their own sessions, so they must be stopped from here. `nohup` keeps its effect.
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt_once)
    try:
        if options.render:
            checkout.publish(ROOT, {})
            return 0
        return report(options)
    except (ReportError, OSError, subprocess.CalledProcessError) as error:
        print(f"bench-report: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("bench-report: interrupted; run it at this commit, without --again, to continue", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
