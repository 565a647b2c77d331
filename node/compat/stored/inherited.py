"""The lots and amounts that only the `commerce` fixtures have. No scenario creates them: see `record_commerce.py`."""

from stored.commerce import PARTIAL_REFUND

# A restore has discarded their first sale. The second one has the same price, or another.
ADOPTED, ON_HOLD = "rewound-adopted", "rewound-on-hold"
# What the staff have credited to `held-seller`, whose payouts they hold.
CREDIT = 700
EXTERNAL_REFUND = {"reference": "refund-1", "amount": PARTIAL_REFUND}
