"""Config keys and their environment variables.

Keys, defaults and units come from `config default` and `config doc`. `config check` decides whether a value works.
"""

import json
import re
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .program import Outcome, check_each, output, run
from .snapshot import Json

# Values to record for keys that parse their text. `config check` opens no connection.
EXAMPLES = {
    "auth.operators": ["alice,bob"],
    "auth.url": ["http://127.0.0.1:9"],
    "backup.url": ["file:///backups"],
    "bidders.min_level": ["account"],
    "bidders.new_limits": ["KRW=1000,USD=10"],
    "cluster.initial_members": [
        "id=1 zone=a region=local grpc=127.0.0.1:8081 http=http://127.0.0.1:8080 trunk=127.0.0.1:9"
    ],
    "cluster.secret": ["0" * 64],
    "grpc.listen": ["[::1]:9"],
    "http.listen": ["[::1]:9"],
    "http.proxies": ["127.0.0.0/8,::1"],
    "mail.from": ["orders@example.test"],
    "mail.smtp_tls": ["tls", "none"],
    "media.announce": ["127.0.0.1", "::1"],
    "media.hls_base_url": ["http://127.0.0.1:9"],
    "media.ip": ["::1"],
    "media.rtmp_url": ["rtmp://127.0.0.1:9"],
    "media.secondary_ip": ["::1"],
    "media.srt_url": ["srt://127.0.0.1:9"],
    "payments.payouts": ["bank_file"],
    "payments.portone.mode": ["test", "live"],
    "payments.provider": ["fake"],
    "payments.stripe_currencies": ["USD,EUR"],
    "payments.stripe_payout_countries": ["US,CA"],
    "payments.stripe_url": ["http://127.0.0.1:9"],
    "telemetry.format": ["json"],
    "turn.urls": ["stun:127.0.0.1:9"],
}
# Any other unit is a noun for what is counted, and may be reworded.
UNITS = {"us", "ms", "s", "min", "h", "days", "bytes", "KiB", "MiB", "GiB", "bytes/s", "bits/s", "ppm", "%"}
UNIT_SPELLINGS = {"milliseconds": "ms", "seconds": "s", "minutes": "min", "hours": "h"}


def documented(rushroom: Path) -> Json:
    # The default of a key that adapts while it is unset is commented out.
    defaults = tomllib.loads(re.sub(r"(?m)^# (\w+ = \d+)$", r"\1", output(rushroom, "config", "default")))
    keys = {}
    for row in output(rushroom, "config", "doc").splitlines():
        if not (cells := re.match(r"\| `([\w.]+)\.(\w+)`[^|]*\| `(\w+)`[^|]*\|[^|]*?(?:\(([^()|]+)\))? \|", row)):
            continue
        section, name, variable, unit = cells.groups("")
        unit = UNIT_SPELLINGS.get(unit, unit)
        if unit not in UNITS:
            unit = "1/s" if unit.endswith("/s") else ""
        table = defaults
        for part in section.split("."):
            table = table.get(part, {})
        if name in table:
            keys[f"{section}.{name}"] = {"variable": variable, "default": table[name], "unit": unit}
    return keys


def describe(rushroom: Path) -> Json:
    keys = documented(rushroom)
    for name, key in keys.items():
        default = key["default"]
        if isinstance(default, bool):
            samples = [_text(not default)]
        else:
            samples = [str(default * 2 or 1)] if isinstance(default, int) else EXAMPLES.get(name, [])
        key["accepts"] = [value for value in samples if _check(rushroom, "--set", f"{name}={value}").ok]
    return {"keys": keys}


def _text(value: Any) -> str:
    if isinstance(value, list):
        return ";".join(value)
    return value if isinstance(value, str) else json.dumps(value)


def _check(rushroom: Path, *arguments: str, env: dict[str, str] | None = None) -> Outcome:
    return run(rushroom, "config", "check", *arguments, env=env)


def _check_file(rushroom: Path, values: Json) -> Outcome:
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.writelines(f"{name} = {json.dumps(value)}\n" for name, value in values.items())
        file.flush()
        return _check(rushroom, "--config", file.name)


def breaks(released: Json, rushroom: Path) -> list[str]:
    keys, current = released["keys"], documented(rushroom)
    defaults = {name: key["default"] for name, key in keys.items()}
    flags = [f"--set={name}={_text(value)}" for name, value in defaults.items()]
    outcomes = {
        "a file": _check_file(rushroom, defaults),
        "--set": _check(rushroom, *flags),
        "variables": _check(rushroom, env={key["variable"]: _text(key["default"]) for key in keys.values()}),
    }
    found = [
        f"released defaults in {way}: {result.stderr.strip()}" for way, result in outcomes.items() if not result.ok
    ]
    return found + check_each(lambda name: _key_breaks(rushroom, name, keys[name], current), keys)


def _key_breaks(rushroom: Path, name: str, old: Json, current: Json) -> Iterator[str]:
    if name not in current:
        yield f"config key {name}: removed"
        return
    for aspect in ("variable", "default", "unit"):
        # Compared as JSON, because 0 == False in Python.
        if (before := json.dumps(old[aspect])) != (after := json.dumps(current[name][aspect])):
            yield f"config key {name}: {aspect} changed from {before} to {after}"
    variable = old["variable"]
    for value in old["accepts"]:
        if not (outcome := _check(rushroom, env={variable: value})).ok:
            yield f"config key {name}: {variable}={value} is refused: {outcome.error}"
