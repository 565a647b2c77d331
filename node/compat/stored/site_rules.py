"""The site's rules in the `earnings` fixture: legal identities, tax, invoices, returns and shipping by destination.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

from cluster import wait_for

from stored.commerce import DELIVERED, PARTIAL_REFUND, await_order, lot
from stored.earnings import EarningsScenario
from stored.marketplace import ADDRESS

ROLES = ("unverified", "former")
OPERATOR = {"legal_name": "가마 주식회사", "country": "KR", "address": "서울특별시 중구 세종대로 110"}
TRADER = {"legal_name": "Kiln Inc.", "country": "US", "address": "1 Main St, Austin, TX 78701"}
TAX = {
    "inclusive": False,
    "liability": "site",
    "commission_rate_ppm": 100_000,
    "rates": [
        {"country": "US", "rate_ppm": 72_500, "taxes_shipping": False},
        {"country": "KR", "rate_ppm": 100_000, "taxes_shipping": True},
    ],
}
RETURNS = {
    "withdrawal_days": 14,
    "traders_only": True,
    "send_days": 14,
    "transit_days": 7,
    "refund_days": 3,
    "strikes_cancellations": False,
}
RETURN_STEPS = [("winner", "withdraw"), ("winner", "ship_return"), ("trader", "receive_return")]
# The stage of each return, and how many of `RETURN_STEPS` lead to it.
RETURN_STAGES = {"requested": 1, "shipped": 2, "received": 3}
JEJU_ADDRESS = ADDRESS | {"postal_code": "63001"}
JEJU_SURCHARGE = 3_000


def require_identities(scenario: EarningsScenario) -> None:
    """Only a seller with `RATED_PRICE` of sales must give one. `trader` gives one anyway."""
    threshold = {"when": "threshold", "revenue": [{"currency": "KRW", "amount": 50_000}]}
    sellers = {"require": threshold, "disclose": {"when": "always"}, "grace_days": 10, "needs_verification": True}
    fields = {"private_fields": ["address"], "trader_fields": ["address"], "retention_days": 30}
    scenario.operator.put("admin/site/identity", operator=OPERATOR, sellers=sellers | fields)
    scenario.clients["trader"].put("me/seller-identity", kind="trader", details=TRADER)
    path = f"admin/seller-identities/{scenario.ids['trader']}"
    scenario.operator.put(path, revision=scenario.operator.get(path)["latest"]["revision"], verified=True)


def sell_in_invoiced_month(scenario: EarningsScenario) -> None:
    """The recorder then skips to the next month, so that this sale's commission has an invoice."""
    scenario.operator.put("admin/site/tax", enabled=True, source="table", **TAX)
    scenario.sell("trader-invoiced", "winner", DELIVERED)
    await_order(scenario.clients["trader"], "trader-invoiced", {"payout": {"status": "paid"}})
    scenario.operator.put("admin/site/tax", enabled=False, source="table", **TAX)
    scenario.read_order("trader-invoiced", "winner", "trader")
    scenario.read("shard", f"orders/{lot('trader-invoiced')}/receipt", "winner")
    scenario.read("shard", f"admin/tax-report?period={scenario.month()}", "operator")
    scenario.read("shard", f"statement?month={scenario.month()}", "trader")


def add(scenario: EarningsScenario) -> None:
    """Each rule is turned off again, so that it applies to no other lot. A lot keeps the terms that it opened with."""
    wait_for("the invoice", lambda: scenario.clients["trader"].get("invoices")["items"])
    scenario.read("shard", "invoices", "trader")
    _identities(scenario)
    _provider_tax(scenario)
    _returns(scenario)
    _destinations(scenario)
    for name in ("identity", "tax", "returns", "shipping"):
        scenario.read("shard", f"admin/site/{name}", "operator")


def _identities(scenario: EarningsScenario) -> None:
    for role in ROLES:
        scenario.approve_seller(role)
        details = {"legal_name": "홍길동", "country": "KR", "address": "제주시 1"}
        scenario.clients[role].put("me/seller-identity", kind="private", details=details, birth_date="1990-01-31")
    scenario.clients["former"].send("DELETE", "/api/v1/me")
    for role in ("trader", "unverified", "rated"):
        scenario.read("shard", "me/seller-identity", role)
    for path in ("", f"/{scenario.ids['former']}"):
        scenario.read("shard", f"admin/seller-identities{path}", "operator")


def _provider_tax(scenario: EarningsScenario) -> None:
    scenario.operator.put("admin/site/tax", enabled=True, source="provider", **TAX)
    scenario.sell("trader-taxed", "winner", ["refund-part"])
    await_order(scenario.clients["trader"], "trader-taxed", {"refunded": PARTIAL_REFUND})
    scenario.sell("trader-untaxed-yet", "rival", [])
    scenario.operator.put("admin/site/tax", enabled=False, source="provider", **TAX)
    scenario.read_order("trader-taxed", "winner", "trader")
    scenario.read_order("trader-untaxed-yet", "rival", "trader")


def _returns(scenario: EarningsScenario) -> None:
    scenario.operator.put("admin/site/returns", **RETURNS)
    for stage, count in RETURN_STAGES.items():
        name = f"trader-return-{stage}"
        scenario.sell(name, "winner", DELIVERED)
        for role, action in RETURN_STEPS[:count]:
            fields = {"carrier": "Post", "tracking_number": "RR123456785KR"} if action == "ship_return" else {}
            scenario.clients[role].post(f"orders/{lot(name)}/actions", action=action, **fields)
        await_order(scenario.clients["trader"], name, {"withdrawal": {"stage": stage}})
        scenario.read_order(name, "winner", "trader")
    scenario.operator.put("admin/site/returns", **(RETURNS | {"withdrawal_days": 0}))


def _destinations(scenario: EarningsScenario) -> None:
    """Leaves a win whose buyer has given no address yet."""
    surcharge = {"currency": "KRW", "countries": ["KR"], "postal_prefixes": ["63"], "fee": JEJU_SURCHARGE}
    rules = {"home_countries": ["KR"], "excluded_countries": ["KP"], "surcharges": [surcharge]}
    scenario.operator.put("admin/site/shipping", enabled=True, **rules)
    seller = scenario.clients["trader"]
    zone = {"currency": "KRW", "countries": ["JP", "TW"], "fee": 15_000, "additional_fee": 2_000}
    seller.put("me/seller-settings", **(seller.get("me/seller-settings") | {"shipping_zones": [zone]}))
    scenario.sell("trader-zoned", "rival", [])
    scenario.read_order("trader-zoned", "rival", "trader")
    scenario.read("shard", "me/seller-settings", "trader")
    scenario.operator.put("admin/site/shipping", enabled=False, **rules)
