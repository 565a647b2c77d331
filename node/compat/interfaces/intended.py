"""The breaks of the released interfaces that are intended. The changelog names each, with its upgrade step.

Snapshots are never edited. Empty this list when you record the next release.
"""

import re

# The patterns of the findings, by snapshot.
BREAKS: dict[str, list[str]] = {}


def separate(snapshot: str, findings: list[str]) -> tuple[list[str], list[str]]:
    """Returns the findings that no pattern matches, and the patterns that match no finding."""
    patterns = BREAKS.get(snapshot, [])
    unintended = [finding for finding in findings if not any(re.fullmatch(each, finding) for each in patterns)]
    unused = [each for each in patterns if not any(re.fullmatch(each, finding) for finding in findings)]
    return unintended, unused
