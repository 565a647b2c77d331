"""Auction rules 4: pre-bids that apply in the order of their amounts, and the claims of guests in an auction.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

from stored import signin
from stored.marketplace import Host
from stored.scenario import INCREMENT, Scenario

HIGHEST = 4_000
RUNNER_UP = 3_050
# In the order placed. Rules 3 would drop the two of `RUNNER_UP`, and let the claimant raise their own guest's price.
PRE_BIDS = {"claimed": HIGHEST, "early": 3_000, "runner-up": RUNNER_UP, "tied": RUNNER_UP, "claimant": 3_500}
OPENING_PRICE = RUNNER_UP + INCREMENT


def add(scenario: Scenario, host: Host) -> None:
    """Leaves the same pre-bids in a scheduled auction and in a live one."""
    clients = scenario.clients
    for role in (*PRE_BIDS, "withdrawn"):
        create = host.guest if role == "claimed" else host.sign_in
        scenario.ids[role], clients[role] = create(f"{scenario.prefix}-{role}")
    waiting = scenario.create("pre-bids-waiting", start=False, guests=True)
    opened = scenario.create("pre-bids-opened", start=False, guests=True)
    for auction in (waiting, opened):
        scenario.seller.post(f"auctions/{auction}/schedule", start_at_ms=signin.FAR_FUTURE_S * 1000)
        for role, amount in (PRE_BIDS | {"withdrawn": 2 * HIGHEST}).items():
            clients[role].pre_bid(auction, amount)
        clients["withdrawn"].withdraw_pre_bid(auction)
    clients["claimant"].post("me/guests", token=clients["claimed"].token)
    scenario.seller.post(f"auctions/{opened}/start")
    for path in ("events", "export"):
        scenario.read("shard", f"auctions/{opened}/{path}")
    scenario.read("replica", f"auctions/{opened}/export?replica=local")
    for role in ("claimant", "early", "tied"):
        scenario.read("shard", f"auctions/{waiting}/pre-bid", role)
