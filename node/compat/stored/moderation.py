"""What cluster version 8 adds to auctions and chats: a seller's lists, removed bids and messages, and rehearsals.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

from stored import chat
from stored.marketplace import Host
from stored.scenario import INCREMENT, TERMS, Scenario

ROLES = ("host", "helper", "leader", "runner-up", "troll")
BANNED_WORD = "짝퉁"
RUNNER_UP_BID = 2_000
PRICE_AFTER_REMOVAL = RUNNER_UP_BID + INCREMENT


def sign_in(scenario: Scenario, host: Host) -> None:
    for role in ROLES:
        scenario.ids[role], scenario.clients[role] = host.sign_in(f"{scenario.prefix}-{role}")


def add(scenario: Scenario, host: Host) -> None:
    """The seller is `host`, so that the lists apply to no other lot of the scenario."""
    auction, seller, ids = f"{scenario.prefix}-moderated", scenario.clients["host"], scenario.ids
    path, lists = f"auctions/{auction}", f"sellers/{ids['host']}/moderation"
    seller.post(lists, list="words", value=BANNED_WORD, listed=True)
    seller.post(lists, list="moderators", value=ids["helper"], listed=True)
    seller.post("auctions", id=auction, title="Moderated", **TERMS)
    seller.post(f"{path}/start")
    _remove_messages(scenario, auction)

    scenario.bid("leader", auction, 9_000, is_maximum=True)
    scenario.bid("runner-up", auction, RUNNER_UP_BID)
    scenario.clients["troll"].bid(auction, "absurd", {"amount": 90_000})
    seller.post(lists, list="barred", value=ids["troll"], listed=True)
    seller.send("DELETE", f"/api/v1/{path}/bidders/{ids['troll']}/bids")
    for suffix in ("", "/events", "/export", "/bidders", "/chat/moderation"):
        scenario.read("shard", path + suffix, "host")
    scenario.read("replica", f"{path}/export?replica=local")
    scenario.read("shard", lists, "helper")
    _rehearse(scenario, host)


def _remove_messages(scenario: Scenario, auction: str) -> None:
    seller, path = scenario.clients["host"], f"auctions/{auction}/chat"
    pinned = chat.post(scenario.clients["leader"], auction, "pinned", "Is it signed?")
    private = chat.post(scenario.clients["runner-up"], auction, "private", "I live at 1 Teheran-ro")
    chat.post(scenario.clients["troll"], auction, "insult", "Nobody wants this")
    scenario.wait_for_items(seller, f"{path}/history", 3)
    seller.post(f"{path}/moderation", kind="pin", text=pinned["text"])
    seller.post(f"{path}/removals", who=scenario.ids["troll"])
    scenario.operator.post("admin/chat/wipes", room=auction, chat_epoch=private["chat_epoch"], cseq=private["cseq"])
    for role in ("host", None):
        scenario.read("archive", f"{path}/history", role)


def _rehearse(scenario: Scenario, host: Host) -> None:
    """Leaves a show with a labelled lot, and its rehearsal with a copy that was started at another price."""
    seller, lot = scenario.clients["host"], f"{scenario.prefix}-labelled"
    show = seller.post("shows", title="Rehearsed")["id"]
    seller.post("auctions", id=lot, title="Labelled", **TERMS)
    seller.post(f"shows/{show}/lot-batches", lots=[{"auction": lot, "label": "A7"}])
    rehearsal = seller.post(f"shows/{show}/rehearsal")
    (copy,) = (each["auction"] for each in rehearsal["lots"])
    seller.post(f"shows/{rehearsal['id']}/lots/{copy}/start-with", start_price=3_000, duration_ms=86_400_000)
    host.manifest.shows[f"{scenario.prefix}-rehearsed"] = show
    for path in (f"shows/{show}", f"shows/{rehearsal['id']}", f"auctions/{copy}"):
        scenario.read("shard", path, "host")
