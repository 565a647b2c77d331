"""Recorded HTTP exchanges, and the rules by which a later response counts as the same.

A response may have additional object fields. A missing field, a changed value or a list of another length is a
difference. The exceptions are named in this file, each with its reason.
"""

import csv
import dataclasses
import hashlib
import io
import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Literal

from cluster import TIMEOUT_S, Response, paced_request

# Where a value is stored. A backup holds only `shard` values.
Source = Literal["shard", "replica", "archive", "files", "map"]
EVENTUALLY_CONSISTENT: set[Source] = {"replica", "archive", "map"}
# A node omits these fields if their lookup takes over 500 ms (`best_effort.rs`). A later response must have them.
BEST_EFFORT = tuple(f".{name} is missing" for name in ("show", "seller_name", "winner_name", "cover"))

# The shard's clock at the time of the request.
VOLATILE = {"now"}
# A restart stalls the shard's clock, which appends a `held` event to each running auction. These fields of the auction
# describe its last event. The recorded events are still compared, hashes included.
LAST_EVENT = {"seq", "h", "ct"}
# Lists whose entries expire by the wall clock, and the field that says when: sessions, and users muted in a chat.
EXPIRING = {"sessions": "ends_ms", "muted": "until_ms"}
AUDIT_PATH = "/api/v1/admin/audit"
# The audit entries that a node writes when it upgrades an older release's data.
UPGRADE_ENTRIES = ("cluster version 8", "the migration has finished")
# The waiting money that the staff's badge counts.
COUNTED_STEPS = {"approve_credit", "add_account", "fix_refusal", "release_returned", "pay_by_hand", "finish_refund"}
# An entry that expires while the test runs may be present or absent.
EXPIRY_MARGIN_MS = 3_600_000


@dataclass(frozen=True)
class Condition:
    """Stands for a recorded value that several current ones correspond to."""

    description: str
    holds_for: Callable[[Any], bool]


class ReviewCount(int):
    """A recorded count of exposures that has only the limits which need a review, and no other waiting money."""


@dataclass(frozen=True)
class Exchange:
    """A request that changes nothing (a read, or a retry of a bid), and the release's response."""

    source: Source
    path: str
    user: str | None = None
    # A retried bid has both.
    idempotency_key: str | None = None
    body: dict[str, Any] | None = None
    status: int = 200
    value: Any = None
    # The node that stores the value on its own disk, if no other can return it.
    node: int | None = None

    def send(self, url: str, tokens: dict[str, str]) -> Exchange:
        """Returns this exchange with the response of the node at `url`."""
        headers = {"Authorization": f"Bearer {tokens[self.user]}"} if self.user else {}
        if self.idempotency_key:
            headers["Idempotency-Key"] = self.idempotency_key
        response = paced_request(url + self.path, "POST" if self.body else "GET", self.body, headers)
        if self.path.startswith(AUDIT_PATH) and response.status == 200 and response.json()["next"]:
            # The upgrade's entries have pushed as many older ones off a full page.
            entries = response.json()["items"]
            limit = len(entries) + sum(map(_is_upgrade_entry, entries))
            separator = "&" if "?" in self.path else "?"
            response = paced_request(f"{url}{self.path}{separator}limit={limit}", "GET", None, headers)
        return dataclasses.replace(self, status=response.status, value=_decode(self.path, response))

    def differences(self, url: str, tokens: dict[str, str]) -> list[str]:
        expected = self.value
        if self.path == "/api/v1/admin/queues" and isinstance(expected.get("exposures"), ReviewCount):
            expected = expected | {"exposures": expected["exposures"] + self._count_other_waits(url, tokens)}
        actual = self.send(url, tokens)
        label = f"{url}{self.path} as {self.user or 'anonymous'}"
        if actual.status != self.status:
            return [f"{label}: status was {self.status}, is {actual.status}: {actual.value}"]
        if self.path == "/api/v1/me/auctions" and actual.value.get("missing"):
            return [f"{label}: the page could not read {actual.value['missing']}"]
        if self.path == "/api/v1/me/export" and actual.status == 200:
            actual.value["orders"] = _without_replaced_offers(actual.value["orders"], expected["orders"])
        return [f"{label}: {difference}" for difference in compare(expected, actual.value)]

    def _count_other_waits(self, url: str, tokens: dict[str, str]) -> int:
        """Reading the list updates the count."""
        listed = Exchange(self.source, "/api/v1/admin/exposures", self.user).send(url, tokens).value["items"]
        others = [each for each in listed if not each["needs_review"]]
        return sum(any(wait["step"] in COUNTED_STEPS for wait in each.get("waits", [])) for each in others)


def _without_replaced_offers(orders: list[dict[str, Any]], recorded: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Up to 0.6.0, an export left out an order whose sale had ended and whose lot had been offered again."""
    offers = {(order["auction"], order["offer"]) for order in recorded}
    ended = ("canceled", "refund_due", "refunded")
    return [order for order in orders if (order["auction"], order["offer"]) in offers or order["state"] not in ended]


def _decode(path: str, response: Response) -> Any:
    if response.status >= 400:
        # A problem's wording may change. A refused bid's `dup` shows that the refusal is still remembered.
        problem = response.json() if response.headers.get_content_type() == "application/problem+json" else {}
        return {"code": problem.get("code"), "dup": problem.get("verdict", {}).get("dup")}
    if path.startswith("/api/v1/auctions/") and "/export" in path:
        head, *events = map(json.loads, response.body.splitlines())
        # With `replica=local`, the last line is the replica's Raft position, which moves.
        return {"head": head, "events": events[:-1] if "replica=local" in path else events}
    if response.headers.get_content_type() == "text/csv":
        return {"rows": list(csv.DictReader(io.StringIO(response.body.decode("utf-8-sig"))))}
    if response.headers.get_content_type() != "application/json":
        return {"bytes": len(response.body), "sha256": hashlib.sha256(response.body).hexdigest()}
    if "/events" in path:
        return {"events": response.json()["items"]}
    if path.startswith(AUDIT_PATH):
        page = response.json()
        return page | {"items": [entry for entry in page["items"] if not _is_upgrade_entry(entry)]}
    if path == "/api/v1/cluster":
        # The rest is leadership and Raft progress.
        return {"nodes": response.json()["nodes"]}
    return response.json()


def _is_upgrade_entry(entry: dict[str, Any]) -> bool:
    return entry["who"].startswith("node ") and entry["what"] in UPGRADE_ENTRIES


def compare(recorded: Any, actual: Any, where: str = "$") -> Iterator[str]:
    """Yields one message for each difference."""
    if isinstance(recorded, Condition):
        if not recorded.holds_for(actual):
            yield f"{where} was {recorded.description}, is {actual!r}"
    elif isinstance(recorded, dict) and isinstance(actual, dict):
        is_running = recorded.get("phase") in ("live", "paused") and "title" in recorded
        ignored = VOLATILE | LAST_EVENT if is_running else VOLATILE
        for name in sorted(recorded.keys() - ignored):
            if name in actual:
                yield from compare(*_comparable(name, recorded[name], actual[name]), f"{where}.{name}")
            else:
                yield f"{where}.{name} is missing"
    elif isinstance(recorded, list) and isinstance(actual, list):
        if len(recorded) != len(actual):
            yield f"{where} had {len(recorded)} entries, has {len(actual)}"
        for index, pair in enumerate(zip(recorded, actual, strict=False)):
            yield from compare(*pair, f"{where}[{index}]")
    elif type(recorded) is not type(actual) or recorded != actual:
        yield f"{where} was {recorded!r}, is {actual!r}"


def _comparable(name: str, recorded: Any, actual: Any) -> tuple[Any, Any]:
    """Removes the list entries that may differ: expired ones, and `held` events after the last recorded event."""
    if not isinstance(recorded, list) or not isinstance(actual, list):
        return recorded, actual
    if name in EXPIRING:
        field, horizon = EXPIRING[name], time.time() * 1000 + EXPIRY_MARGIN_MS
        recorded, actual = ([e for e in side if e.get(field, horizon) >= horizon] for side in (recorded, actual))
    elif name == "events" and recorded and recorded[-1]["ty"] != "close":
        actual = actual[: len(recorded)] + [event for event in actual[len(recorded) :] if event.get("ty") != "held"]
    return recorded, actual


def served_by(node_id: int, exchanges: list[Exchange]) -> list[Exchange]:
    return [exchange for exchange in exchanges if exchange.node in (None, node_id)]


def _may_catch_up(exchange: Exchange, differences: list[str]) -> bool:
    return exchange.source in EVENTUALLY_CONSISTENT or all(each.endswith(BEST_EFFORT) for each in differences)


def check(exchanges: list[Exchange], url: str, tokens: dict[str, str], timeout_s: float = TIMEOUT_S) -> list[str]:
    """Returns every difference at the node at `url`. Only eventually consistent values get time to catch up."""
    # Concurrent reads share their quorum rounds, which saves the nodes' CPU time too.
    with ThreadPoolExecutor(max_workers=16) as pool:
        results = list(pool.map(lambda exchange: exchange.differences(url, tokens), exchanges))
    found: list[str] = []
    deadline = time.monotonic() + timeout_s
    for exchange, differences in zip(exchanges, results, strict=True):
        while differences and _may_catch_up(exchange, differences) and time.monotonic() < deadline:
            time.sleep(0.1)
            differences = exchange.differences(url, tokens)
        found += differences
    return found
