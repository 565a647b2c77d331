"""The recorded responses that change with a later release or cluster version, each with its reason."""

import dataclasses
from typing import Any

from stored.commerce import PREFIX, lot
from stored.exchange import Exchange, ReviewCount
from stored.fixtures import Fixture
from stored.inherited import ON_HOLD
from stored.marketplace import SHIPPING_FEE

DEFAULT_RESERVE_DAYS = 90


def expected(fixture: Fixture) -> list[Exchange]:
    """Returns every recorded exchange, with the response that this build must return."""
    return [_upgraded(fixture, exchange) for exchange in fixture.exchanges]


def while_provider_is_down(fixture: Fixture) -> list[Exchange]:
    """Since 0.6.0, the node that recorded `earnings` had read its Stripe account, which a restarted one has not."""
    if fixture.path.name != "earnings" or fixture.predates("0.6.0"):
        return expected(fixture)
    return [with_reserve(exchange, DEFAULT_RESERVE_DAYS) for exchange in expected(fixture)]


def with_reserve(exchange: Exchange, days: int) -> Exchange:
    """A node that has read its Stripe account fits the reserve of new lots into the country's holding period."""
    if not exchange.path.startswith("/api/v1/balance") or not exchange.value.get("payout_schedule"):
        return exchange
    schedule = exchange.value["payout_schedule"] | {"reserve_ms": days * 86_400_000}
    return dataclasses.replace(exchange, value=exchange.value | {"payout_schedule": schedule})


def _upgraded(fixture: Fixture, exchange: Exchange) -> Exchange:
    if not isinstance(exchange.value, dict):
        return exchange
    changes = _with_new_action(exchange) if fixture.predates("0.7.0") else {}
    # Each `commerce` fixture has inherited the count that release 0.5.0 stored.
    if fixture.predates("0.6.0") or fixture.path.name == "commerce":
        changes |= _with_waiting_money_counted(exchange)
    if fixture.predates("0.6.0"):
        changes |= _waiting_money_first(fixture, exchange)
    for version, changes_at in ((6, _at_version_6), (7, _at_version_7), (8, _at_version_8)):
        if not fixture.manifest.has_version(version):
            changes |= changes_at(fixture, exchange)
    return dataclasses.replace(exchange, value=exchange.value | changes)


def _with_waiting_money_counted(exchange: Exchange) -> dict[str, Any]:
    if exchange.path == "/api/v1/admin/queues" and "exposures" in exchange.value:
        return {"exposures": ReviewCount(exchange.value["exposures"])}
    return {}


def _waiting_money_first(fixture: Fixture, exchange: Exchange) -> dict[str, Any]:
    """After the limits that need a review, the list has the sellers whose money waits for a person."""
    if exchange.path != "/api/v1/admin/exposures":
        return {}
    roles = ("seller", "trader", "held", "waiting", "reversed")
    waiting = {fixture.manifest.ids[f"{PREFIX}-{role}"] for role in roles}
    items = sorted(exchange.value["items"], key=lambda each: (not each["needs_review"], each["user"] not in waiting))
    return {"items": items}


def _with_new_action(exchange: Exchange) -> dict[str, Any]:
    """`available_actions` lists the action that moves a payment's deadline."""
    order = exchange.value
    actions = order.get("available_actions")
    if not isinstance(actions, list) or order["role"] == "buyer":
        return {}
    if order["state"] not in ("awaiting_checkout", "awaiting_payment", "payment_reported"):
        return {}
    # An order that waits for the review of an earlier charge has no deadline to move.
    if order["auction"] == lot(ON_HOLD):
        return {}
    position = actions.index("offer") if "offer" in actions else len(actions)
    return {"available_actions": [*actions[:position], "set_deadline", *actions[position:]]}


def _at_version_6(fixture: Fixture, exchange: Exchange) -> dict[str, Any]:
    value, ids = exchange.value, fixture.manifest.ids
    # A payment before checkout includes the base shipping fee.
    if value.get("state") == "awaiting_checkout" and "amount_due" in value:
        return {"amount_due": value["amount_due"] + SHIPPING_FEE}
    # The list of sales and the export include the orders of a claimed guest.
    prefix, sales_path = str(exchange.user).removesuffix("-winner"), "/api/v1/orders?limit=50"
    field = {sales_path: "items", "/api/v1/me/export": "orders"}.get(exchange.path)
    if field and f"{prefix}-merged-guest" in ids:
        sales = next(e.value for e in fixture.exchanges if (e.path, e.user) == (sales_path, f"{prefix}-seller"))
        buyers = (ids[f"{prefix}-winner"], ids[f"{prefix}-merged-guest"])
        return {field: [sale for sale in sales["items"] if sale["to"] in buyers]}
    return {}


def _at_version_7(_: Fixture, exchange: Exchange) -> dict[str, Any]:
    # A buyer who paid and received nothing can rate the seller.
    undelivered = [f"/api/v1/orders/{lot(name)}/after-sale" for name in ("refunded", "refunding", "chargeback-lost")]
    if exchange.path in undelivered and exchange.user == f"{PREFIX}-winner":
        return {"can_rate": True}
    return {}


def _at_version_8(_: Fixture, exchange: Exchange) -> dict[str, Any]:
    # A seller can settle a complaint.
    if (exchange.path, exchange.user) == (f"/api/v1/orders/{lot('disputed')}", f"{PREFIX}-seller"):
        return {"available_actions": ["refund", "offer_refund"]}
    return {}
