"""Translates what earlier releases recorded into today's routes and fields. No other file knows the old names.

Fixtures are never edited, so `Fixture.load` translates them. Each recorded value is compared under its current name.
Where an old field was coarser than its successor, the successor may have any value that the old one stood for.
Webhooks need no translation, because a queued body is sent as it was stored.
"""

import dataclasses
import re
from typing import Any

from stored.exchange import Condition, Exchange

Json = dict[str, Any]

ROUTES = {
    r"^/goods/": "/item-media/",
    r"/goods$": "/media",
    r"/admin/people/": "/admin/users/",
    r"/chat/orders$": "/chat/moderation",
    r"/chat/deeds$": "/chat/moderation-log",
    r"/auctions/([\w-]+)/order$": r"/orders/\1",
}
FIELDS = {
    "again_of": "relist_of",
    "film_ms": "duration_ms",
    "gone_by": "deleted_by",
    "hosts": "moderators",
    "least": "min_next_bid",
    "loud": "announcement",
    "quiet": "muted",
    "said": "messages",
    "whole": "complete",
}
MODERATION_KINDS = {"host": "moderator", "quiet": "mute", "word": "ban_word"}
URL_FIELDS = ("at", "cover")

ENDED_STATES = ("canceled", "refund_due", "refunded")
# The states that each `stage` of an order stood for. A reported payment was `held` only if it skipped the checkout.
STAGES = {
    "open": ("awaiting_checkout", "awaiting_payment", "payment_reported"),
    "held": ("payment_reported", "paid", "shipped"),
    "settled": ("delivered",),
    "free": ENDED_STATES,
}
# The values that an order's `actions` could have.
LISTED_ACTIONS = {
    *("checkout", "pay", "report_payment", "confirm_payment", "reject_payment"),
    *("ship", "confirm_delivery", "cancel"),
}


def translate_exchange(exchange: Exchange) -> Exchange:
    path = exchange.path
    for old, new in ROUTES.items():
        path = re.sub(old, new, path)
    value = exchange.value
    if exchange.path.endswith("/order") and exchange.status == 200:
        value = _order_details(value)
    # An export is a stored format, and keeps its names.
    elif not re.match(r"/api/v1/auctions/[\w-]+/export", path):
        value = _translate(value, path)
    # The recorders of these routes uploaded everything to the first node.
    node = 1 if "/goods" in exchange.path else exchange.node
    return dataclasses.replace(exchange, path=path, value=value, node=node)


def _translate(value: Any, path: str) -> Any:
    if isinstance(value, list):
        return [_translate(item, path) for item in value]
    if not isinstance(value, dict):
        return value
    fields = _renamed(value, FIELDS | ({"standing": "status"} if path.endswith("/bidders") else {}))
    if path.endswith("/moderation-log") and fields.get("kind") in MODERATION_KINDS:
        fields["kind"] = MODERATION_KINDS[fields["kind"]]
    for name in URL_FIELDS:
        if isinstance(fields.get(name), str):
            fields[name] = fields[name].replace("/goods/", "/item-media/")
    if {"auction", "stage"} <= fields.keys():
        fields["state"] = _one_of(STAGES[fields.pop("stage")])
    if {"auction", "shipping_fee", "status"} <= fields.keys() and not path.endswith((".csv", "/recap")):
        fields = _order_or_lot(fields)
    return {name: _translate(field, path) for name, field in _corrected(fields, value).items()}


def _corrected(fields: Json, recorded: Json) -> Json:
    """Up to 0.6.0, a sale that had ended still showed its commission, and held money was dated from when it was due.

    A guest's report had their id in place of their name, and the topic `bids` had no e-mail.
    """
    fields = dict(fields)
    has_ended = recorded.get("status") == "canceled" or recorded.get("state") in ENDED_STATES
    if has_ended and isinstance(fields.get("commission"), int):
        fields["commission"] = 0
        fields.pop("commission_tax", None)
    if fields.get("step") == "release_hold":
        due_ms = fields["since_ms"]
        fields["since_ms"] = Condition(f"at most {due_ms}", lambda since_ms: since_ms <= due_ms)
    if "reports" in fields and isinstance(fields["reports"], list):
        fields["reports"] = [_with_guest_name(report) for report in fields["reports"]]
    if fields.get("topic") == "bids" and fields.get("email") is None:
        fields["email"] = True
    return fields


def _with_guest_name(report: Json) -> Json:
    if not str(report.get("name")).startswith("guest-"):
        return report
    return report | {"name": Condition("the guest's name", lambda name: name not in (None, "", report["name"]))}


def _renamed(fields: Json, names: dict[str, str]) -> Json:
    """Most releases sent a field under both names."""
    result: Json = {}
    for name, value in fields.items():
        if result.setdefault(names.get(name, name), value) != value:
            raise ValueError(f"the two spellings of {name} differ in {fields}")
    return result


def _one_of(states: tuple[str, ...]) -> Condition:
    return Condition(" or ".join(states), lambda state: state in states)


def _order_details(view: Json) -> Json:
    """Returns the fields of `/orders/{id}` that correspond to those of `/auctions/{id}/order`."""
    details = _renamed(view, {"next": "runners_up"})
    details["buyer"] = {"id": details.pop("to")}
    details["seller"] = {"id": details["seller"]}
    details["state"] = _one_of(STAGES[details.pop("stage")])
    return details


def _order_or_lot(recorded: Json) -> Json:
    """`status` and `actions` are derived from `state` and `available_actions`, where a release has recorded those."""
    fields = dict(recorded)
    status, actions = fields.pop("status"), fields.pop("actions", None)
    if "state" not in fields:
        fields["state"] = _one_of(ENDED_STATES) if status == "canceled" else status
    elif "lots" in fields:
        # The first lot is the order's own, whose `status` did not show a dispute.
        fields["lots"] = [fields["lots"][0] | {"state": fields["state"]}, *fields["lots"][1:]]
    if actions is not None and "available_actions" not in fields:
        fields["available_actions"] = _actions(set(actions), status, fields["role"])
    return fields


def _actions(listed: set[str], status: str, role: str) -> Condition:
    """`actions` left out some that the caller could take, so that no program would end a sale early."""
    if role == "buyer":
        left_out = {"cancel"} if status in ("paid", "shipped", "delivered") else set()
    else:
        left_out = {"cancel"} if status in ("awaiting_checkout", "awaiting_payment") else set()
    left_out |= {"payment_reported": {"reject_payment"}, "delivered": {"confirm_delivery"}}.get(status, set())
    return Condition(
        f"the actions {sorted(listed)}",
        lambda available: listed <= LISTED_ACTIONS & set(available) <= listed | left_out,
    )
