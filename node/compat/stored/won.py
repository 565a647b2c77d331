"""The scenario of the `portone` fixture: sales in won through PortOne, and payouts by bank file.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

import base64
from typing import Any

from cluster import wait_for

from stored import portone
from stored.client import Client
from stored.commerce import DELIVERED, PARTIAL_REFUND, CommerceScenario, Plan, await_order, lot
from stored.exchange import Exchange
from stored.marketplace import ADDITIONAL_FEE, ADDRESS, SHIPPING_FEE, Host

# The sellers whose earnings reach a bank file.
PAYEES = ("settled", "bounced", "first", "second", "unexported")
# The two transfers of the file that waits for its result.
EXPORTED = ("first", "second")
# Only `winner` has a saved card. The steps are those of `WonScenario.step`.
ORDERS: dict[str, Plan] = {
    "page-open": ("rival", ["open-page"], {"state": "awaiting_payment", "charge": {"status": "page_open"}}),
    "kakao": ("rival", ["pay-with-kakao"], {"state": "paid"}),
    "paid": ("winner", [], {"state": "paid"}),
    "shipped": ("winner", ["ship"], {"state": "shipped"}),
    "partly-refunded": ("winner", ["refund-part"], {"state": "paid", "refunded": PARTIAL_REFUND}),
    "refunded": ("winner", ["refund"], {"state": "refunded"}),
    "chargeback-open": ("winner", ["ship", "chargeback"], {"state": "disputed", "chargeback": "open"}),
}
# Their last step, or their close, happens while PortOne is down. A pending job must finish each.
INTERRUPTED: dict[str, Plan] = {
    "charging": ("winner", [], {"state": "awaiting_payment", "charge": {"status": "pending"}}),
    "refunding": ("winner", ["refund"], {"state": "refund_due"}),
}
SHOW_LOTS = ("show-first", "show-second")


def result_file(transfers: list[Any], failed: set[str]) -> bytes:
    """Returns what a Korean bank reports. `failed` has references."""
    rows = ["이체금액,받는분 통장표시,처리결과"]
    for each in transfers:
        rows.append(
            f'"{each["amount"]:,}원",{each["reference"]},{"실패" if each["reference"] in failed else "정상처리"}'
        )
    return "".join(f"{row}\r\n" for row in rows).encode("cp949")


class WonScenario(CommerceScenario):
    order_plans = ORDERS
    interrupted_plans = INTERRUPTED
    other_sellers = PAYEES

    def __init__(self, host: Host, operator: Client) -> None:
        super().__init__(host, operator)
        self.portone = portone.Controls(portone.PROVIDER.proxy_url)
        self.add_users(PAYEES)

    def set_up_payments(self) -> None:
        rate = {"currency": "KRW", "fee": SHIPPING_FEE, "additional_fee": ADDITIONAL_FEE}
        for role in PAYEES:
            self.approve_seller(role)
            self.change_balance(role, "end_delay")
            for path in ("me/bank-account", "payouts", "ledger?limit=100"):
                self.read("shard", path, role)
            # While money waits for an export, its `until_ms` is the time of the request.
            if role != "unexported":
                self.read("shard", "balance", role)
        for number, role in enumerate(("seller", *PAYEES)):
            account = {"bank_code": "088", "number": f"010-123-45678{number}", "holder": portone.HOLDER}
            self.clients[role].put("me/bank-account", **account)
            self.clients[role].put("me/seller-settings", shipping=[rate], payment_instructions="")
        for role in ("winner", "rival"):
            self.clients[role].put("me/wallet/address", **ADDRESS)
        self.save_card("winner", "card")
        self.read("shard", "me/wallet", "winner")

    def save_card(self, role: str, card: str) -> None:
        client = self.clients[role]
        self.portone.submit_page(client, client.post("me/wallet/card-setup", return_path="/wallet")["url"], card)
        wait_for(f"the card of {role}", lambda: client.get("me/wallet").get("card"))

    def step(self, name: str, buyer_role: str, step: str) -> None:
        buyer = self.clients[buyer_role]
        if step == "pay-with-kakao":
            self.portone.submit_page(buyer, self._open_page(name, buyer_role), "kakao_pay")
        elif step == "chargeback":
            (charge,) = self.portone.charges(lot(name))
            self.portone.control("POST", "disputes", {"payment_id": charge["payment_id"], "status": "open"})
            self.portone.deliver_webhooks(buyer.url)
        else:
            super().step(name, buyer_role, step)

    def _open_page(self, name: str, buyer: str) -> str:
        super().step(name, buyer, "open-page")
        return str(await_order(self.clients[buyer], name, {"charge": {"status": "page_open"}})["charge"]["url"])

    def pay_late(self) -> None:
        """A buyer pays on the page of an order that they have cancelled, at a store that needs no confirmation."""
        self.sell("stray", "rival", [])
        parameters = self.portone.form(self.clients["rival"], self._open_page("stray", "rival"))
        self.step("stray", "rival", "decline")
        await_order(self.seller, "stray", {"state": "canceled"})
        self.portone.control("PUT", "store", {"manual_confirm": False})
        self.portone.approve(parameters, "card")
        self.portone.control("PUT", "store", {"manual_confirm": True})
        self.portone.deliver_webhooks(self.seller.url)
        wait_for("the refund of the stray charge", lambda: self.portone.charges(lot("stray"))[0]["refunds"])
        self.read_order("stray", "rival", "seller")

    def run_show(self) -> None:
        """Leaves two wins that wait for one payment."""
        show = f"shows/{self.seller.post('shows', title='다기')['id']}"
        self.seller.post(f"{show}/lot-batches", lots=[{"auction": self.draft(name)} for name in SHOW_LOTS])
        for name in SHOW_LOTS:
            self.seller.post(f"{show}/next")
            self.buy(name, "rival")
            await_order(self.seller, name, {"state": "awaiting_payment"})
            self.read_order(name, "rival", "seller")

    def settle_bank_files(self) -> None:
        """Leaves a canceled file, and one with a paid and a failed transfer."""
        for payee in ("settled", "bounced"):
            self.earn(payee)
        self.operator.post(f"admin/bank-files/{self.export('canceled')['summary']['id']}/cancel", reason="Wrong day")
        wait_for("the returned balances", lambda: self._waiting_transfers() == 2)
        file = self.export("settled")
        failed = {each["reference"] for each in file["transfers"] if each["seller"] == self.ids["bounced"]}
        content = base64.b64encode(result_file(file["transfers"], failed)).decode()
        self.operator.post(f"admin/bank-files/{file['summary']['id']}/import", content=content)
        await_order(self.clients["settled"], "settled-lot", {"payout": {"status": "paid"}})

    def earn(self, payee: str) -> None:
        before = self._waiting_transfers()
        self.sell(f"{payee}-lot", "winner", DELIVERED)
        wait_for(f"the balance of {payee}", lambda: self._waiting_transfers() == before + 1)
        self.read_order(f"{payee}-lot", "winner", payee)

    def _waiting_transfers(self) -> int:
        return sum(each["transfers"] for each in self.operator.get("admin/bank-files")["waiting"])

    def export(self, name: str) -> Any:
        headers = {"Idempotency-Key": name}
        file = self.operator.send("POST", "/api/v1/admin/bank-files", {"currency": "KRW"}, headers).json()
        self.host.manifest.bank_files[name] = file["summary"]["id"]
        self.read("shard", f"admin/bank-files/{file['summary']['id']}", "operator")
        return file

    def read_bank_files(self, result: bytes) -> None:
        """`result` is the bank's file for the export that waits. It is only previewed."""
        self.read("shard", "admin/bank-files", "operator")
        preview = {"content": base64.b64encode(result).decode(), "dry_run": True}
        path = f"/api/v1/admin/bank-files/{self.host.manifest.bank_files['waiting']}/import"
        self.exchanges.append(Exchange("shard", path, "operator", body=preview))
