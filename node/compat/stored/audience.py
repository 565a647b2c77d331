"""What the `earnings` fixture stores about its audience: saved shows, devices, bounces, deletions and erasures.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

from cluster import wait_for

from stored import webhooks
from stored.commerce import PREFIX, lot
from stored.earnings import EarningsScenario
from stored.scenario import DAY_MS

ROLES = ("fan", "bouncing", "erased")
# The webhook receiver also stands in for a push service.
SETTINGS = {"push.services": f"http://127.0.0.1:{webhooks.PORT}", "push.contact": "mailto:ops@example.test"}
# The example keys of RFC 8291, section 5.
DEVICE = {
    "endpoint": f"http://127.0.0.1:{webhooks.PORT}{webhooks.PUSH_PATH}",
    "p256dh": "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4",
    "auth": "BTBZMqHH6r4Tts7J_aSIgg",
}


def send_mail(scenario: EarningsScenario) -> None:
    """Queues an e-mail to `bouncing`. The recorder then skips the time for which it waits."""
    scenario.sell("mailed", "bouncing", [])
    wait_for("a notice", lambda: scenario.clients["bouncing"].get("me/activity")["items"])


def add(scenario: EarningsScenario) -> None:
    _bounce(scenario)
    _schedule(scenario)
    _delete_photo(scenario)
    _erase_moderator(scenario)
    for query in (f"q={PREFIX}-fan@example.test&exact=true", "q=car&prefix=true"):
        scenario.read("shard", f"admin/users?{query}", "operator")
    number = scenario.seller.get(f"orders/{lot('shipped')}")["number"]
    scenario.read("shard", f"admin/orders?q={number}&exact=true", "operator")


def _bounce(scenario: EarningsScenario) -> None:
    def is_reported() -> bool:
        # A report has no effect until the e-mail has been sent.
        scenario.operator.post("admin/email/feedback", address=f"{PREFIX}-bouncing@example.test", kind="hard_bounce")
        return bool(scenario.clients["bouncing"].get("me/email")["delivery_problem"])

    wait_for("the bounce", is_reported)
    scenario.read("shard", "me/email", "bouncing")


def _schedule(scenario: EarningsScenario) -> None:
    """`fan` follows the seller, saves their weekly show, and has a device for the notice of its new start."""
    fan, seller, manifest = scenario.clients["fan"], scenario.clients["host"], scenario.host.manifest
    device = DEVICE | {"server_key": fan.get("push")["key"]}
    fan.put("me/push", refresh_token=manifest.refresh_keys[f"{PREFIX}-fan"], to=device)
    fan.put(f"me/following/{scenario.ids['host']}")
    start_ms = int(scenario.host.now_s()) * 1000 + 3 * DAY_MS
    weekly = {"title": "Weekly tea", "time_zone": "Asia/Seoul", "repeats_weekly": True}
    show = seller.post("shows", start_at_ms=start_ms, **weekly)["id"]
    manifest.shows["weekly"] = show
    scenario.wait_for_items(fan, "me/activity", 1)
    fan.put(f"me/saved-shows/{show}")
    for path in (f"shows/{show}", f"shows/{show}/schedule", "me/schedule", "me/activity"):
        scenario.read("shard", path, "fan")


def _delete_photo(scenario: EarningsScenario) -> None:
    path = f"auctions/{scenario.draft('photo-deleted')}/media"
    reads = len(scenario.exchanges)
    scenario.image(lot("photo-deleted"))
    (photo,) = scenario.seller.get(path)["items"]
    scenario.seller.send("DELETE", f"/api/v1/{path}/{photo['id']}")
    del scenario.exchanges[reads:]
    scenario.read("shard", path, "seller")


def _erase_moderator(scenario: EarningsScenario) -> None:
    lists = f"sellers/{scenario.ids['host']}/moderation"
    scenario.clients["host"].post(lists, list="moderators", value=scenario.ids["erased"], listed=True)
    scenario.clients["erased"].send("DELETE", "/api/v1/me")
    wait_for("the dismissal", lambda: scenario.ids["erased"] not in scenario.clients["host"].get(lists)["moderators"])
