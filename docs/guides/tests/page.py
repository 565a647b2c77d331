"""Parses a guide's Markdown into the steps that test it. `../README.md` describes the conventions."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

FULL_SUITE_MARKER = "<!-- suite: full -->"


class PageError(ValueError):
    """A page breaks a convention, so part of it would go untested."""

    def __init__(self, line: int, problem: str) -> None:
        super().__init__(f"line {line}: {problem}")


@dataclass(frozen=True)
class Output:
    """What a command is documented to print."""

    language: Literal["json", "text"]
    text: str


@dataclass(frozen=True)
class Command:
    """A shell block. `line` is the line of its opening fence."""

    line: int
    script: str
    needs_network: bool = False
    output: Output | None = None


@dataclass(frozen=True)
class FilePart:
    """A block that is appended to a file in the working directory."""

    line: int
    path: str
    text: str


Step = Command | FilePart


def blocks(markdown: str) -> Iterator[tuple[int, list[str], str]]:
    """Yields the line, the words of the info string and the text of each code block. A hidden one counts as `sh`."""
    lines = enumerate(markdown.splitlines(), start=1)
    for number, line in lines:
        if line == "<!-- test":
            info, end = ["sh"], "-->"
        elif line.startswith("```"):
            info, end = line.removeprefix("```").split(), "```"
        elif line.lstrip().startswith(("```", "~~~", "<!-- test")):
            raise PageError(number, "start a block with ``` or a line of only `<!-- test`, without indentation")
        else:
            continue
        text = ""
        for _, inner in lines:
            if inner == end:
                break
            text += inner + "\n"
        else:
            raise PageError(number, f"the block has no closing {end}")
        yield number, info, text


def parse(markdown: str) -> list[Step]:
    """Returns a guide's steps in order."""
    steps = parse_steps(markdown)
    if not any(isinstance(step, Command) for step in steps):
        raise PageError(1, "the page has no commands")
    return steps


def shared_files(markdown: str) -> list[Step]:
    """Returns the files of the guides' index, which a reader saves before line 1 of any guide."""
    steps = parse_steps(markdown)
    for step in steps:
        if isinstance(step, Command):
            raise PageError(step.line, "commands do not run from the index; put them in a guide or a shared file")
    return [replace(step, line=0) for step in steps]


def parse_steps(markdown: str) -> list[Step]:
    steps: list[Step] = []
    for line, info, text in blocks(markdown):
        match info:
            case ["sh"] | ["sh", "install"]:
                steps.append(Command(line, text, needs_network="install" in info))
            case ["json" | "text" as language, "output"]:
                command = steps[-1] if steps else None
                if not isinstance(command, Command) or command.output:
                    raise PageError(line, "an output block must follow an sh block")
                steps[-1] = replace(command, output=Output(language, text))
            case [_, option] if path := re.fullmatch(r"file=(\w[\w.-]*(/\w[\w.-]*)*)", option):
                steps.append(FilePart(line, path[1], text))
            case ["bash" | "shell" | "console"]:
                raise PageError(line, "mark commands as `sh`, or as `sh skip` if they cannot run")
            case ["sh", "skip"] | [_] | []:
                pass
            case _:
                raise PageError(line, f"unknown kind of block: {' '.join(info)}")
    return steps
