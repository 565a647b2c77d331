"""The commands and flags that `rushroom --help` shows, and their environment variables.

Help text supplies the names, the defaults and the required arguments. The parser decides whether a released value
works. Every probe ends in `--help`, so no command runs.
"""

import re
from collections.abc import Iterator
from pathlib import Path

from .program import Outcome, check_each, run
from .snapshot import Json

AGE_RECIPIENT = "age1psf9n28sef2ek2u26vknlv8rck83n2q3cdwqkclxfge00w5mtyvql6z5kf"
# The parser takes any text for these. A realistic value keeps passing if a later release validates them earlier.
EXAMPLES = {
    "rushroom admin backup --encrypt-to": AGE_RECIPIENT,
    "rushroom admin backup --to": "file:///backups",
    "rushroom admin backup list #1": "file:///backups",
    "rushroom admin backup verify #1": "file:///backups",
    "rushroom admin cluster promote --from": "file:///backups",
    "rushroom admin node join #1": "id=4 zone=a region=local grpc=[::1]:9 http=http://[::1]:9 trunk=[::1]:9",
    "rushroom admin payments reconcile --since": "30d",
    "rushroom admin restore --at": "2026-01-31T09:00:00Z",
    "rushroom admin restore --cluster": "8c1f6e0b57d2a943",
    "rushroom admin restore --from": "file:///backups",
    "rushroom admin restore --history": "8c1f6e0b57d2a943",
    "rushroom admin token create --expires-in": "90d",
    "rushroom cluster add-host #1": "127.0.0.1",
    "rushroom cluster init --backup-recipient": AGE_RECIPIENT,
    "rushroom cluster init --backup-url": "file:///backups",
    "rushroom cluster init --hosts": "127.0.0.1",
    "rushroom cluster init --item-store": "s3://items",
    "rushroom cluster init --set": "node.id=1",
    "rushroom cluster init --url": "https://auction.example.com",
    "rushroom cluster renew --within": "30d",
    "rushroom config check --set": "node.id=1",
    "rushroom doctor --set": "node.id=1",
    "rushroom node --set": "node.id=1",
    "rushroom portone-test --set": "node.id=1",
    "rushroom stripe-test --account": "acct_1",
    "rushroom stripe-test --country": "US",
    "rushroom stripe-test --set": "node.id=1",
}

ENTRY = re.compile(
    r"^(?:  (-\w)(?:, |(?= |$))|      (?=--)|  (?=[<\[]))(--[\w-]+)?(?:\.\.\.)?( ?\[?=?[<\[]\S+)?", re.MULTILINE
)


def _probe(rushroom: Path, command: str, *arguments: str) -> Outcome:
    return run(rushroom, *command.split()[1:], *arguments, "--help")


def parse_help(text: str) -> Json:
    """Returns the arguments by name; a positional argument is named by its position, as in `#1`."""
    usage, _, rest = text.partition("Usage: ")[2].partition("\n")
    mandatory = re.sub(r"\[[^\]]*\]", "", usage).split()
    arguments: Json = {}
    entries = list(ENTRY.finditer(rest))
    for entry, end in zip(entries, [*(following.start() for following in entries[1:]), len(rest)], strict=True):
        short, long, value = entry.groups()
        details = rest[entry.end() : end]
        name = long or short or f"#{sum(name.startswith('#') for name in arguments) + 1}"
        values = re.search(r"\[possible values: ([^\]]*)\]", details)
        listed = re.findall(r"^ +- ([\w:-]*\w)", details.partition("Possible values:")[2], re.MULTILINE)
        properties = {
            "short": short if long else None,
            "takes_value": bool(value),
            "required": value.startswith("<") if name.startswith("#") else name in mandatory,
            "values": values[1].split(", ") if values else listed,
            "default": "".join(re.findall(r"\[default: ([^\]]*)\]", details)[-1:]),
            "variable": "".join(re.findall(r"\[env: (\w+)", details)),
        }
        aliases = re.findall(r"--[\w-]+", "".join(re.findall(r"\[alias(?:es)?: ([^\]]*)\]", details)))
        for spelling in (name, *aliases):
            arguments[spelling] = {key: value for key, value in properties.items() if value}
    commands = re.findall(r"^  (\w[\w-]*)", rest.partition("Commands:\n")[2].partition("\n\n")[0], re.MULTILINE)
    # A required choice among flags is shown as `<--one <X>|--other>`.
    needs = {"a subcommand": "<COMMAND>" in mandatory, "one of a group of flags": "<--" in " ".join(mandatory)}
    return {"arguments": arguments, "commands": commands, "needs": [what for what, needed in needs.items() if needed]}


def describe(rushroom: Path) -> Json:
    commands: Json = {}
    arguments: Json = {}
    pending = ["rushroom"]
    while pending:
        command = pending.pop()
        outcome = _probe(rushroom, command)
        if not outcome.ok:
            raise RuntimeError(f"`{command} --help` failed: {outcome.error}")
        page = parse_help(outcome.stdout)
        commands[command] = {"needs": page["needs"]}
        del page["arguments"]["--help"]
        _add_samples(rushroom, command, page["arguments"])
        arguments |= {f"{command} {name}": argument for name, argument in page["arguments"].items()}
        pending += [f"{command} {child}" for child in page["commands"] if child != "help"]
    return {"commands": commands, "arguments": arguments}


def _add_samples(rushroom: Path, command: str, arguments: Json) -> None:
    for name, argument in arguments.items():
        if not argument.get("takes_value"):
            continue
        # The first candidate that the parser accepts stands for the argument's type: text, a list, a float, an integer.
        text = EXAMPLES.get(f"{command} {name}", "text")
        for value in argument.get("values") or [text, "1,2", "0.5", argument.get("default", "1"), "1"]:
            if _probe(rushroom, command, *_spell(name, value, arguments)).ok:
                argument["sample"] = argument.get("default", value) if value == "text" else value
                break
        else:
            raise RuntimeError(f"`{command}` accepts no sample for {name}: add one to EXAMPLES")
        # A second value of a positional argument would go to the next one, if there is one.
        has_next = name.startswith("#") and f"#{int(name[1:]) + 1}" in arguments
        if not has_next and _accepts_twice(rushroom, command, name, arguments):
            argument["repeats"] = True


def _accepts_twice(rushroom: Path, command: str, name: str, arguments: Json) -> bool:
    words = _spell(name, arguments[name]["sample"], arguments)
    return _probe(rushroom, command, *words, words[-1]).ok


def _spell(name: str, value: str, arguments: Json) -> list[str]:
    """Returns the words that pass one argument, including the positional arguments before it."""
    if name.startswith("#"):
        return [*(arguments[f"#{position}"]["sample"] for position in range(1, int(name[1:]))), value]
    return [f"{name}={value}"]


def breaks(released: Json, rushroom: Path) -> list[str]:
    arguments: dict[str, Json] = {command: {} for command in released["commands"]}
    for full_name, argument in released["arguments"].items():
        command, _, name = full_name.rpartition(" ")
        arguments[command][name] = argument
    return check_each(
        lambda command: _command_breaks(rushroom, command, released["commands"][command], arguments[command]),
        arguments,
    )


def _command_breaks(rushroom: Path, command: str, old: Json, arguments: Json) -> Iterator[str]:
    outcome = _probe(rushroom, command)
    # A removed subcommand can be mistaken for a positional argument of its parent, whose help is then printed.
    if not outcome.ok or (" " in command and outcome.stdout == _probe(rushroom, command.rpartition(" ")[0]).stdout):
        yield f"{command}: removed"
        return
    page = parse_help(outcome.stdout)
    yield from (f"{command}: now needs {what}" for what in page["needs"] if what not in old["needs"])
    listed, kept = page["arguments"], {}
    for name, argument in arguments.items():
        if name not in listed:
            yield f"{command} {name}: removed"
            continue
        changes = list(_changes(argument, listed[name]))
        yield from (f"{command} {name}: {change}" for change in changes)
        if not changes:
            kept[name] = argument
    for name, argument in listed.items():
        if argument.get("required") and not arguments.get(name, {}).get("required"):
            yield f"{command} {name}: now required"
    yield from _refused_values(rushroom, command, kept, arguments)


def _changes(old: Json, new: Json) -> Iterator[str]:
    if old.get("takes_value") != new.get("takes_value"):
        yield "now takes a value" if new.get("takes_value") else "no longer takes a value"
    for aspect in ("default", "variable", "short"):
        if aspect in old and old[aspect] != new.get(aspect):
            yield f"{aspect} changed from {old[aspect]} to {new.get(aspect)}"


def _refused_values(rushroom: Path, command: str, kept: Json, arguments: Json) -> Iterator[str]:
    samples = {name: argument["sample"] for name, argument in kept.items() if "sample" in argument}
    # One process checks all samples. Only a failure needs one process for each, to name the argument.
    together = [value if name.startswith("#") else f"{name}={value}" for name, value in samples.items()]
    all_accepted = not together or _probe(rushroom, command, *together).ok
    for name, sample in samples.items():
        for value in kept[name].get("values", [] if all_accepted else [sample]):
            if not (outcome := _probe(rushroom, command, *_spell(name, value, arguments))).ok:
                yield f"{command} {name}: value {value} is refused ({outcome.error})"
        if kept[name].get("repeats") and not _accepts_twice(rushroom, command, name, arguments):
            yield f"{command} {name}: no longer accepted twice"
