"""Compares what a command printed with the output that its guide shows."""

import json
import re

from page import Output

WILDCARD = "…"


def matches(expected: Output, printed: str) -> bool:
    if expected.language == "text":
        return text_matches(expected.text, printed)
    documented = json_values(expected.text)
    try:
        return value_matches(documented, json_values(printed))
    except json.JSONDecodeError:
        return False


def json_values(text: str) -> list[object]:
    """Parses a sequence of JSON values, as `jq` prints them."""
    values = []
    while text := text.lstrip():
        value, end = json.JSONDecoder().raw_decode(text)
        values.append(value)
        text = text[end:]
    return values


def value_matches(expected: object, actual: object) -> bool:
    """An expected object may omit keys. Everything else must be equal, but for wildcards."""
    match expected, actual:
        case "…", _:
            return True
        case dict(wanted), dict(found):
            return all(key in found and value_matches(value, found[key]) for key, value in wanted.items())
        case list(wanted), list(found):
            return len(wanted) == len(found) and all(map(value_matches, wanted, found, strict=True))
        case str(wanted), str(found):
            return re.fullmatch(wildcard_pattern(wanted), found, re.DOTALL) is not None
        case _:
            # In Python, True == 1.
            return isinstance(expected, bool) == isinstance(actual, bool) and expected == actual


def text_matches(expected: str, printed: str) -> bool:
    pattern = "".join(r"(.*\n)*" if line == WILDCARD else wildcard_pattern(line) + "\n" for line in lines(expected))
    return re.fullmatch(pattern, "".join(line + "\n" for line in lines(printed))) is not None


def lines(text: str) -> list[str]:
    """Returns the lines that are not blank, with each run of whitespace reduced to one space."""
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def wildcard_pattern(text: str) -> str:
    return ".*".join(map(re.escape, text.split(WILDCARD)))
