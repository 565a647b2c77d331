"""Metric names, types and label names.

Many metrics appear only after a rare event, so all of them are read from the `counter!`, `gauge!` and `histogram!`
calls in the metrics modules. Those that one node exports after a bid are also checked on `/metrics`.
"""

import re
import time
import uuid
from pathlib import Path
from typing import Any

from cluster import request

from . import sources
from .program import TIMEOUT_S
from .snapshot import Json

NAME = r'(?:"rushroom_\w+"|[\w:]+)'
EMISSION = re.compile(rf"\b(counter|gauge|histogram)!\(\s*({NAME})([^;]*?)(?=;|\b(?:counter|gauge|histogram)!|\Z)")
# A row of `metric_table::declare!`: the constant and the name.
TABLE_ROW = re.compile(r'(\w+): (?:Counter|Gauge|Histogram) =\s*"(rushroom_\w+)"')


def declared(root: Path) -> Json:
    metrics: Json = {}
    for path in sources.files(root, ".rs"):
        if "metrics" in (path.stem, path.parent.name):
            metrics |= parse_source(sources.rust_code(path))
    return metrics


def parse_source(code: str) -> Json:
    """Finds the emitted metrics, named by a literal, a constant, or a loop over an array of those."""
    constants = dict(re.findall(r'const (\w+): &str =\s*"(rushroom_\w+)"', code))
    constants |= dict(TABLE_ROW.findall(code))

    def names(text: str) -> list[str]:
        words = [constants.get(word, word) for word in re.findall(r"\w+", text)]
        return [word for word in words if word.startswith("rushroom_")]

    metrics: Json = {}
    for call in EMISSION.finditer(code):
        kind, argument, rest = call.groups()
        loops = re.findall(rf"for {re.escape(argument)} in \[([^\]]*)\]", code[: call.start()])
        for name in names(argument) or names("".join(loops[-1:])):
            labels = {*re.findall(r'"(\w+)"\s*=>', rest), *metrics.get(name, {}).get("labels", [])}
            # The recorder's counters hold only integers, so a total of seconds is recorded as a gauge.
            metrics[name] = {"type": "counter" if name.endswith("_seconds_total") else kind, "labels": sorted(labels)}
    return metrics


def scrape(base_url: str) -> Json:
    text = request(f"{base_url}/metrics").body.decode()
    types = dict(re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE))
    labels: dict[str, set[str]] = {name: set() for name in types}
    for sample, pairs in re.findall(r"^(\w+)\{(.*)\}", text, re.MULTILINE):
        name = sample if sample in types else sample.rpartition("_")[0]
        labels[name] |= set(re.findall(r'(\w+)="', pairs)) - {"le", "quantile"}
    return {name: {"type": kind, "labels": sorted(labels[name])} for name, kind in types.items()}


def run_workload(base_url: str) -> None:
    """Starts an auction and bids on it. The node must allow guests to sell."""

    def post(path: str, body: Json, token: str | None = None) -> Any:
        headers = {"Idempotency-Key": uuid.uuid4().hex}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        response = request(f"{base_url}/api/v1{path}", "POST", body, headers)
        if response.status not in (200, 201):
            raise RuntimeError(f"POST {path} returned {response.status}: {response.body!r}")
        return response.json()

    seller, bidder = (post("/auth/guest", {"role": role})["token"] for role in ("seller", "bidder"))
    terms = {"id": "lot", "title": "Lot", "currency": "USD", "start_price": 100, "duration_ms": 3_600_000}
    post("/auctions", terms | {"guests": True}, seller)
    post("/auctions/lot/start", {}, seller)
    post("/auctions/lot/bids", {"amount": 100}, bidder)


def scrape_until(base_url: str, expected: Json) -> Json:
    """Scrapes until every expected name is present, because some gauges are first set by a periodic task."""
    deadline = time.monotonic() + TIMEOUT_S
    while not expected.keys() <= (exported := scrape(base_url)).keys() and time.monotonic() < deadline:
        time.sleep(0.1)
    return exported


def breaks(released: Json, current: Json) -> list[str]:
    found = []
    for name, old in released.items():
        if name not in current:
            found.append(f"metric {name}: removed")
            continue
        new = current[name]
        if old["type"] != new["type"]:
            found.append(f"metric {name}: type changed from {old['type']} to {new['type']}")
        found += [f"metric {name}: label {label} was removed" for label in old["labels"] if label not in new["labels"]]
    return found
