"""Drives the stand-in with PortOne's official server SDK.

Usage: check_sdk.py URL API_SECRET WEBHOOK_SECRET

The SDK returns a plain dict for an object that fits no variant of a union, and passes unknown enum values through.
`strict` treats both as failures. An error that an endpoint does not declare is raised as `UnknownError`.
"""

import dataclasses
import sys
import unittest
import uuid
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, get_args, get_origin, get_type_hints

import httpx
from portone_server_sdk import common, errors, payment, webhook
from portone_server_sdk.payment.billing_key import BillingKeyFilterInput
from portone_server_sdk.platform.account import AccountClient

URL, API_SECRET, WEBHOOK_SECRET = sys.argv[1:]
STORE = "store-simulated"
CHANNEL = {"storeId": STORE, "channelKey": "channel-key-simulated"}
DAY_MS = 86_400_000
http = httpx.Client(base_url=f"{URL}/control/", timeout=60)
api = payment.PaymentClient(secret=API_SECRET, base_url=URL, store_id=STORE)
keys = api.billing_key


def strict(value: Any) -> Any:
    assert not isinstance(value, dict), f"the SDK does not recognize {value}"
    if isinstance(value, list):
        for item in value:
            strict(item)
    elif dataclasses.is_dataclass(value):
        for name, hint in get_type_hints(type(value)).items():
            field = strict(getattr(value, name))
            if field is None:
                continue
            known = [option for arg in get_args(hint) if get_origin(arg) is Literal for option in get_args(arg)]
            assert not known or field in known, f"{name} has the unknown value {field}"
            if name.endswith("_at") or name == "timestamp":
                assert datetime.fromisoformat(field).tzinfo, f"{name} has no time zone"
    return value


def control(route: str, **body: Any) -> Any:
    # hyper closes a connection whose body a route leaves unread, and the next request would race with that.
    response = http.post(route, json=body or None)
    assert response.is_success, response.text
    return response.json() if response.content else None


def set_store(**settings: Any) -> None:
    http.put("store", json=settings).raise_for_status()


def take_webhooks() -> list[Any]:
    verified = []
    for sent in control("take-webhooks"):
        headers = {f"webhook-{name}": sent[name] for name in ("id", "timestamp", "signature")}
        verified.append(strict(webhook.verify(WEBHOOK_SECRET, sent["body"], headers)))
    return verified


class StandIn(unittest.TestCase):
    def setUp(self) -> None:
        self.payment_id = uuid.uuid4().hex
        self.customer = uuid.uuid4().hex
        set_store()
        # Listings then no longer show the objects of earlier tests.
        control("advance-clock", ms=91 * DAY_MS)
        self.addCleanup(take_webhooks)

    def refused(self, error: type[Exception], call: Callable[..., Any], *args: Any, **fields: Any) -> None:
        with self.assertRaises(error):
            call(*args, **fields)

    def expect_webhooks(self, prefix: str, *names: str) -> None:
        received = [type(event).__name__ for event in take_webhooks()]
        self.assertEqual(received, [f"Webhook{prefix}{name}" for name in names])

    def browser_request(self, **fields: Any) -> dict[str, Any]:
        order = {"paymentId": self.payment_id, "orderName": "찻잔", "totalAmount": 11_000, "currency": "KRW"}
        return {**CHANNEL, **order, "payMethod": "CARD", "customData": {"lot": 7}, **fields}

    def authenticate(self, method: str = "card", **fields: Any) -> str:
        return control("payments", request=self.browser_request(**fields), method=method).get("paymentToken")

    def confirm(self, token: str, **fields: Any) -> Any:
        return strict(api.confirm_payment(payment_id=self.payment_id, payment_token=token, **fields))

    def pay(self, method: str = "card", **fields: Any) -> None:
        self.confirm(self.authenticate(method, **fields))
        take_webhooks()

    def read(self, expected: type) -> Any:
        found = strict(api.get_payment(payment_id=self.payment_id))
        self.assertIsInstance(found, expected)
        return found

    def cancel(self, **fields: Any) -> Any:
        return strict(api.cancel_payment(payment_id=self.payment_id, reason="반품", **fields)).cancellation

    def act(self, action: str, **fields: Any) -> None:
        control("actions", action=action, payment_id=self.payment_id, **fields)

    def request_key(self, method: str = "card") -> str:
        request = {**CHANNEL, "billingKeyMethod": "CARD", "customer": {"customerId": self.customer}}
        request["offerPeriod"] = {"interval": "1y"}
        result = control("billing-keys", request=request, method=method)
        self.assertEqual(result["billingKey"], "NEEDS_CONFIRMATION")
        return result["billingIssueToken"]

    def confirm_key(self, token: str, **fields: Any) -> str:
        return strict(keys.confirm_billing_key(billing_issue_token=token, **fields)).billing_key

    def charge(self, key: str, total: int = 11_000, tax_free: int = 0, **fields: Any) -> Any:
        amount = common.PaymentAmountInput(total=total, tax_free=tax_free)
        order = {"payment_id": self.payment_id, "order_name": "찻잔", "currency": "KRW", **fields}
        return strict(api.pay_with_billing_key(billing_key=key, amount=amount, **order))

    def test_money_moves_at_the_confirmation_and_only_once(self) -> None:
        self.refused(errors.PaymentNotFoundError, api.get_payment, payment_id=self.payment_id)
        self.refused(errors.PaymentNotFoundError, self.confirm, "unknown")
        token = self.authenticate()
        other_tab = self.authenticate()
        self.assertEqual(self.read(payment.ReadyPayment).amount.paid, 0)
        self.refused(errors.InvalidPaymentTokenError, self.confirm, "unknown")
        for wrong in ({"total_amount": 1}, {"currency": "USD"}, {"is_test": False}, {"tx_id": "other"}):
            self.refused(errors.InformationMismatchError, self.confirm, token, **wrong)
        summary = self.confirm(token, total_amount=11_000, currency="KRW", is_test=True)
        self.refused(errors.AlreadyPaidError, self.confirm, other_tab)
        paid = self.read(payment.PaidPayment)
        self.assertEqual((paid.amount.paid, paid.amount.vat), (11_000, 1_000))
        self.assertEqual((paid.pg_tx_id, paid.custom_data), (summary.pg_tx_id, '{"lot":7}'))
        self.expect_webhooks("Transaction", "Ready", "Ready", "Paid")

    def test_a_failed_id_can_be_tried_again(self) -> None:
        self.refused(errors.PgProviderError, self.confirm, self.authenticate("declined"))
        self.assertEqual(self.read(payment.FailedPayment).failure.pg_code, "REJECT_CARD_PAYMENT")
        self.expect_webhooks("Transaction", "Ready", "Failed")
        late = self.authenticate()
        control("advance-clock", ms=11 * 60_000)
        self.refused(errors.PgProviderError, self.confirm, late)
        self.pay()
        self.read(payment.PaidPayment)

    def test_wallets_without_manual_confirmation(self) -> None:
        set_store(manual_confirm=False, is_live=True)
        for name in ("kakao", "naver", "toss"):
            self.payment_id = name
            token = self.authenticate(f"{name}_pay", channelKey=f"channel-key-{name}pay", payMethod="EASY_PAY")
            paid = self.read(payment.PaidPayment)
            self.assertEqual((token, paid.method.provider, paid.channel.type), (None, f"{name.upper()}PAY", "LIVE"))

    def test_pre_registration_fixes_the_amount(self) -> None:
        strict(api.pre_register_payment(payment_id=self.payment_id, total_amount=11_000, currency="KRW"))
        cheaper = {"request": self.browser_request(totalAmount=1_000), "method": "card"}
        self.assertIn("pre-registered", http.post("payments", json=cheaper).json()["message"])
        self.pay()
        self.refused(errors.AlreadyPaidError, api.pre_register_payment, payment_id=self.payment_id)

    def test_a_pending_payment_settles_later(self) -> None:
        control("inject", fault="pay_pending", path="/confirm")
        self.confirm(self.authenticate())
        self.read(payment.PayPendingPayment)
        self.act("settle_payment", succeed=True)
        self.expect_webhooks("Transaction", "Ready", "PayPending", "Paid")

    def test_virtual_accounts(self) -> None:
        self.confirm(self.authenticate("virtual_account", payMethod="VIRTUAL_ACCOUNT"))
        self.read(payment.VirtualAccountIssuedPayment)
        self.expect_webhooks("Transaction", "Ready", "VirtualAccountIssued")
        strict(api.close_virtual_account(payment_id=self.payment_id))
        self.assertIsNone(self.read(payment.CancelledPayment).paid_at)
        self.pay("virtual_account", payMethod="VIRTUAL_ACCOUNT")
        self.act("settle_payment", succeed=True)
        self.refused(errors.PaymentNotWaitingForDepositError, api.close_virtual_account, payment_id=self.payment_id)
        self.refused(errors.InvalidRequestError, self.cancel)
        account = payment.CancelPaymentBodyRefundAccount(bank="SHINHAN", number="110123", holder_name="홍길동")
        self.assertEqual(self.cancel(refund_account=account).total_amount, 11_000)

    def test_a_billing_key_from_issue_to_deletion(self) -> None:
        token = self.request_key()
        self.refused(errors.BillingKeyNotFoundError, self.confirm_key, "unknown")
        self.refused(errors.InformationMismatchError, self.confirm_key, token, is_test=False)
        key = self.confirm_key(token, is_test=True)
        self.refused(errors.BillingKeyAlreadyIssuedError, self.confirm_key, token)
        self.assertEqual(strict(keys.get_billing_key_info(billing_key=key)).customer.id, self.customer)
        deleted = strict(keys.delete_billing_key(billing_key=key, reason="교체"))
        self.assertEqual(strict(keys.get_billing_key_info(billing_key=key)).deleted_at, deleted.deleted_at)
        self.refused(errors.BillingKeyAlreadyDeletedError, keys.delete_billing_key, billing_key=key)
        self.refused(errors.BillingKeyAlreadyDeletedError, self.charge, key)
        self.refused(errors.BillingKeyNotFoundError, keys.get_billing_key_info, billing_key="unknown")
        self.expect_webhooks("BillingKey", "Ready", "Issued", "Deleted")

    def test_billing_key_charges(self) -> None:
        key = self.confirm_key(self.request_key())
        self.refused(errors.BillingKeyNotFoundError, self.charge, "unknown")
        self.refused(errors.ChannelNotFoundError, self.charge, key, channel_key="channel-key-kakaopay")
        self.refused(errors.SumOfPartsExceedsTotalAmountError, self.charge, key, tax_free=11_001)
        for wrong in ({"payment_id": "a" * 41}, {"payment_id": "a-b"}, {"total": 0}, {"promotion_id": "sale"}):
            self.refused(errors.InvalidRequestError, self.charge, key, **wrong)
        self.refused(errors.PgProviderError, self.charge, key, total=99)
        self.refused(errors.PgProviderError, self.charge, self.confirm_key(self.request_key("declined")))
        self.charge(key)
        self.assertEqual(self.read(payment.PaidPayment).billing_key, key)
        self.refused(errors.AlreadyPaidError, self.charge, key)

    def test_card_companies_can_refuse_billing_keys(self) -> None:
        key = self.confirm_key(self.request_key())
        set_store(billing_keys=False)
        self.refused(errors.PgProviderError, self.confirm_key, self.request_key())
        self.expect_webhooks("BillingKey", "Ready", "Issued", "Ready", "Failed")
        self.refused(errors.PgProviderError, self.charge, key)

    def test_cancellations_compare_and_set(self) -> None:
        self.refused(errors.PaymentNotFoundError, self.cancel)
        self.authenticate()
        self.refused(errors.PaymentNotPaidError, self.cancel)
        self.pay()
        request = {"amount": 1_000, "current_cancellable_amount": 11_000}
        first = self.cancel(**request)
        self.assertIsInstance(first, payment.SucceededPaymentCancellation)
        self.refused(errors.CancellableAmountConsistencyBrokenError, self.cancel, **request)
        self.refused(errors.CancelAmountExceedsCancellableAmountError, self.cancel, amount=10_001)
        self.assertEqual(self.read(payment.PartialCancelledPayment).cancellations, [first])
        self.act("cancel_in_console", amount=10_000)
        self.assertEqual(self.read(payment.CancelledPayment).amount.cancelled, 11_000)
        self.refused(errors.PaymentAlreadyCancelledError, self.cancel)
        self.expect_webhooks("TransactionCancelled", "PartialCancelled", "Cancelled")

    def test_cancellations_respect_the_tax_free_part(self) -> None:
        self.pay(taxFreeAmount=1_000)
        for error, amount, tax_free in (
            (errors.SumOfPartsExceedsCancelAmountError, 100, 101),
            (errors.CancelTaxFreeAmountExceedsCancellableTaxFreeAmountError, 2_000, 1_001),
            (errors.CancelTaxAmountExceedsCancellableTaxAmountError, 10_001, 0),
        ):
            self.refused(error, self.cancel, amount=amount, tax_free_amount=tax_free)

    def test_cancellations_can_wait_or_fail(self) -> None:
        self.pay()
        set_store(cancel_outcome="failed")
        self.assertIsInstance(self.cancel(), payment.FailedPaymentCancellation)
        set_store(cancel_outcome="refused")
        self.refused(errors.PgProviderError, self.cancel)
        set_store(cancel_outcome="requested")
        for succeed in (False, True):
            self.assertIsInstance(self.cancel(amount=11_000), payment.RequestedPaymentCancellation)
            self.refused(errors.CancelAmountExceedsCancellableAmountError, self.cancel, amount=1)
            self.assertEqual(self.read(payment.PaidPayment).amount.cancelled, 0)
            self.act("settle_cancellations", succeed=succeed)
        self.expect_webhooks("TransactionCancelled", "CancelPending", "CancelPending", "Cancelled")
        booked = http.get("books").json()["charges"][-1]
        self.assertEqual([len(booked[name]) for name in ("refunds", "pending_refunds", "failed_refunds")], [1, 0, 3])

    def test_disputes(self) -> None:
        self.pay()
        for status, shown in (("open", "UNRESOLVED"), ("won", "RESOLVED")):
            control("disputes", payment_id=self.payment_id, status=status)
            self.assertEqual([it.status for it in self.read(payment.PaidPayment).disputes], [shown])
        self.expect_webhooks("Transaction", "DisputeCreated", "DisputeResolved")
        logged = [it.trigger for it in self.read(payment.PaidPayment).webhooks]
        self.assertEqual(logged, ["DISPUTE_CREATED", "DISPUTE_RESOLVED"])
        control("disputes", payment_id=self.payment_id, status="lost")
        self.assertEqual(self.read(payment.CancelledPayment).cancellations[0].trigger, "CHARGEBACK")

    def test_payments_are_listed_once_each_within_a_period(self) -> None:
        ids = [f"listed{number}" for number in range(3)]
        for payment_id in ids:
            self.payment_id = payment_id
            self.authenticate()
            self.pay()
            control("advance-clock", ms=3_600_000)
        items = strict(api.get_all_payments_by_cursor(size=2)).items
        self.assertEqual(len(items), 2)
        items += strict(api.get_all_payments_by_cursor(cursor=items[-1].cursor)).items
        self.assertEqual([item.payment.id for item in items], ids)
        in_seoul = datetime.fromisoformat(items[0].payment.paid_at).astimezone(timezone(timedelta(hours=9)))
        later = api.get_all_payments_by_cursor(from_=(in_seoul + timedelta(minutes=1)).isoformat())
        self.assertEqual([item.payment.id for item in later.items], ids[1:])
        for wrong in ({"size": 1_001}, {"cursor": "unknown"}, {"from_": "2026-01-01"}):
            self.refused(errors.InvalidRequestError, api.get_all_payments_by_cursor, **wrong)

    def test_events_add_up_to_what_is_left(self) -> None:
        self.pay()
        self.cancel(amount=1_000)
        self.cancel()
        items = strict(api.get_all_payment_events_by_cursor()).items
        self.assertEqual([item.payment_event.event_amount for item in items], [11_000, -1_000, -10_000])

    def test_billing_keys_are_listed_by_customer_for_ninety_days(self) -> None:
        self.confirm_key(self.request_key())
        self.customer = "listed"
        issued = [self.confirm_key(self.request_key()) for _ in range(3)]
        self.request_key()
        control("actions", action="delete_billing_key", billing_key=issued[2])
        usable = BillingKeyFilterInput(customer_id=self.customer, status=["ISSUED"])
        second = strict(keys.get_billing_key_infos(filter=usable, page=common.PageInput(number=1, size=1)))
        self.assertEqual(([key.billing_key for key in second.items], second.page.total_count), (issued[:1], 2))
        control("advance-clock", ms=91 * DAY_MS)
        self.assertEqual(keys.get_billing_key_infos(filter=usable).items, [])

    def test_account_holders(self) -> None:
        holder = AccountClient(secret=API_SECRET, base_url=URL).get_platform_account_holder
        set_store(default_holder=None)
        control("actions", action="set_holder", bank="KAKAO", account_number="333", holder="김민지")
        self.assertEqual(strict(holder(bank="KAKAO", account_number="333", test=True)).holder_name, "김민지")
        self.refused(errors.PlatformExternalApiFailedError, holder, bank="TOSS", account_number="333")
        self.refused(errors.PlatformNotSupportedBankError, holder, bank="KIBO", account_number="333")
        self.refused(errors.InvalidRequestError, holder, bank="090", account_number="333")
        self.refused(errors.InvalidRequestError, holder, bank="KAKAO", account_number="3-33")
        set_store(platform=False)
        self.refused(errors.PlatformNotEnabledError, holder, bank="KAKAO", account_number="333")

    def test_access(self) -> None:
        for error, secret, store in (
            (errors.UnauthorizedError, "wrong", STORE),
            (errors.ForbiddenError, API_SECRET, "other"),
        ):
            client = type(keys)(secret=secret, base_url=URL, store_id=store)
            self.refused(error, client.get_billing_key_info, billing_key="any")
        set_store(denied_paths=["/payments"])
        self.refused(errors.ForbiddenError, self.cancel)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
