"""A translated recording accepts the current form of its values, and reports any other value."""

import unittest

from stored.exchange import Exchange, compare
from stored.renamed import translate_exchange

ORDER = {"auction": "jar", "shipping_fee": 0, "role": "seller"}


class Translation(unittest.TestCase):
    def assert_accepts_only(self, path, recorded, current, *changes):
        """Each of `changes` makes `current` differ from the recording."""
        expected = translate_exchange(Exchange("shard", f"/api/v1/{path}", value=recorded)).value
        self.assertEqual(list(compare(expected, current)), [])
        for change in changes:
            self.assertNotEqual(list(compare(expected, current | change)), [], change)

    def test_renamed_field(self):
        self.assert_accepts_only("auctions/jar", {"least": 5}, {"min_next_bid": 5}, {"min_next_bid": 6})
        with self.assertRaisesRegex(ValueError, "two spellings"):
            self.assert_accepts_only("auctions/jar", {"least": 5, "min_next_bid": 6}, {})

    def test_commission_of_a_sale_that_has_ended(self):
        ended, paid = ({"state": state, "commission": 5} for state in ("refunded", "paid"))
        self.assert_accepts_only("orders/jar", ended, ended | {"commission": 0}, {"commission": 5})
        self.assert_accepts_only("orders/jar", paid, paid, {"commission": 0})

    def test_export_keeps_its_names(self):
        self.assert_accepts_only("auctions/jar/export", {"least": 5}, {"least": 5}, {"least": 6})

    def test_second_view_of_an_order(self):
        self.assert_accepts_only(
            "auctions/jar/order",
            {"amount": 5, "seller": "sam", "to": "bo", "stage": "held", "next": 1},
            {"amount": 5, "seller": {"id": "sam"}, "buyer": {"id": "bo"}, "state": "paid", "runners_up": 1},
            *({"amount": 6}, {"seller": {"id": "bo"}}, {"buyer": {"id": "sam"}}),
            *({"state": "delivered"}, {"runners_up": 0}),
        )

    def test_status_and_actions(self):
        self.assert_accepts_only(
            "orders/jar",
            ORDER | {"status": "awaiting_payment", "actions": ["confirm_payment"]},
            ORDER | {"state": "awaiting_payment", "available_actions": ["confirm_payment", "cancel", "set_deadline"]},
            {"state": "paid"},
            {"available_actions": ["cancel"]},
            {"available_actions": ["confirm_payment", "ship"]},
        )
