#!/usr/bin/env python3
""".ci/times.py OUT: saves the times of a suite's stages, checks and tests, and prints the slowest.

It reads OUT/stage-times, OUT/tally and the JUnit reports in OUT/junit, and adds one file to OUT/times.
"""

import csv
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal, NamedTuple
from xml.etree import ElementTree

Kind = Literal["stage", "check", "test"]
SHOWN: dict[Kind, int] = {"stage": 20, "check": 10, "test": 20}


class Timing(NamedTuple):
    kind: Kind
    name: str
    seconds: float


def read_lines(kind: Kind, path: Path) -> Iterator[Timing]:
    """Reads lines that start with a name and end with a number of seconds."""
    for line in path.read_text().splitlines():
        fields = line.split()
        yield Timing(kind, fields[0], float(fields[-1]))


def read_junit(path: Path) -> Iterator[Timing]:
    try:
        report = ElementTree.parse(path)
    except ElementTree.ParseError as error:
        # A test runner that was killed leaves a partial report, and its check has failed already.
        print(f"{path} is incomplete, so its tests have no times: {error}", file=sys.stderr)
        return
    for case in report.iter("testcase"):
        name = f"{path.stem} {case.get('classname', '')} {case.get('name', '')}"
        yield Timing("test", " ".join(name.split()), float(case.get("time", "0")))


def save(timings: list[Timing], directory: Path) -> Path:
    directory.mkdir(exist_ok=True)
    path = directory / f"{datetime.now(UTC):%Y%m%dT%H%M%S.%fZ}.tsv"
    with path.open("w", newline="") as file:
        writer = csv.writer(file, delimiter="\t", lineterminator="\n")
        writer.writerow(Timing._fields)
        writer.writerows(timings)
    return path


def main(out: Path) -> None:
    timings = [*read_lines("stage", out / "stage-times"), *read_lines("check", out / "tally")]
    for report in sorted(out.glob("junit/*.xml")):
        timings.extend(read_junit(report))
    timings.sort(key=lambda timing: timing.seconds, reverse=True)
    for kind, count in SHOWN.items():
        slowest = [timing for timing in timings if timing.kind == kind][:count]
        if slowest:
            print(f"slowest {kind}s:")
        for timing in slowest:
            print(f"{timing.seconds:8.1f} s  {timing.name}")
    print(f"all times: {save(timings, out / 'times')}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: .ci/times.py OUT")
    main(Path(sys.argv[1]))
