"""What schemathesis can't know by itself: who asks, and of what.

Made-up ids find nothing, so half of the cases are asked of something that is there and in the state that the operation needs: a draft to
start, a sale to pay. Each operation must be answered well at least once, or the run fails: a description that nobody can follow is none.

    python api_hooks.py sign-in URL NAME     signs somebody in at a node: their id, and a token
"""

import atexit
import base64
import collections
import functools
import itertools
import json
import os
import struct
import sys
import time
import zlib

import requests
import schemathesis
from websockets.sync.client import connect

URL = os.environ.get("RUSHROOM_URL", "")
HOUR_MS = 3_600_000
PRICE = 1_000
SOLD_AT = 5_000
ADDRESS = {"name": "Ann", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "1 Teheran-ro"}

# What no case can be answered well, and why.
NEVER = {
    "POST /api/v1/admin/nodes/{id}/stop": "it would end the node that is asked",
    "POST /api/v1/admin/nodes": "only the demo starts nodes (router/web/tests/cluster.test.mjs)",
    "POST /api/v1/admin/nodes/{id}/start": "only the demo starts nodes",
    "GET /api/v1/admin/demo": "only in the demo (router/web/tests/readme.test.mjs)",
    "POST /api/v1/admin/demo/kill/{id}": "only in the demo",
    "POST /api/v1/admin/demo/rush": "only in the demo",
    "POST /api/v1/admin/shards/{id}/leader": "one node has nobody to hand over to",
    "POST /api/v1/admin/shards/{id}/restore": "needs a shard that was lost (node/tests/recovery/backup.rs)",
    "POST /api/v1/admin/shards/{id}/unsafe-recover": "needs a shard that lost its majority (node/tests/recovery/unsafe_recovery.rs)",
    "POST /api/v1/admin/media-jobs/{id}/{media}/retry": "needs work that was given up (router/edge/router-media/tests/media_jobs.rs)",
    "GET /item-media/{id}/{media}/until/{signature}/{file}": "needs addresses that end (node/tests/media/item_media.rs)",
    "PUT /api/v1/me/push": "needs a browser's subscription (router/web/tests/push.test.mjs)",
    "POST /api/v1/me/email/address": "needs an SMTP server (router/edge/router-inbox/tests/mail.rs)",
    "POST /api/v1/me/email/verification": "needs an SMTP server (router/edge/router-inbox/tests/mail.rs)",
    "POST /api/v1/email/unsubscribe": "needs an SMTP server (router/edge/router-inbox/tests/mail.rs)",
    "PUT /api/v1/me/bank-account": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-files": "needs bank files (router/edge/router-books/tests/bank)",
    "GET /api/v1/admin/bank-files/{id}": "needs bank files (router/edge/router-books/tests/bank)",
    "GET /api/v1/admin/bank-files/{id}/transfers.csv": "needs bank files (router/edge/router-books/tests/bank)",
    "GET /api/v1/admin/bank-files/{id}/transfers.xlsx": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-files/{id}/results": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-files/{id}/import": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-files/{id}/cancel": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-restore/files": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/admin/bank-restore/confirm": "needs bank files (router/edge/router-books/tests/bank)",
    "POST /api/v1/me/debt-payment": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/me/wallet/card-setup": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/me/payout-account/onboarding": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/me/payout-account/dashboard": "needs a card processor (router/edge/router-orders/tests/payments)",
    "PUT /api/v1/orders/{id}/chargebacks/statement": "needs a chargeback (router/edge/router-orders/tests/payments)",
    "PUT /api/v1/admin/users/{id}/exposure-limit": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/payments/stripe/webhook": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/payments/{provider}/webhook": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/payments/{provider}/forms": "needs a card processor (router/edge/router-orders/tests/payments)",
    "GET /api/v1/payments/{provider}/forms/{form}": "needs a card processor (router/edge/router-orders/tests/payments/charges/pages.rs)",
    "GET /api/v1/admin/payments/reconciliation": "needs a card processor (router/edge/router-orders/tests/payments)",
    "POST /api/v1/gateway/authorize": "needs a gateway key (router/edge/router-media/tests/gateway.rs)",
    "GET /auth/{provider}/callback": "needs a browser's cookie (node/tests/security/invalid_credentials.rs)",
}
# Sessions, and what they record, need a peer that sends (sfu/tests, router/web/tests).
MEDIA = (" /media/", "/whip/", "/whep/", "/hls/", "/api/v1/auctions/{id}/recordings", "/api/v1/auctions/{id}/receipt")


class Comes(requests.auth.AuthBase):
    """Each from an address of its own, as a load balancer would say: what one address may do is little."""

    number = itertools.count()

    def __init__(self, token=None):
        self.token = token

    def __call__(self, request):
        number = next(self.number)
        request.headers["X-Forwarded-For"] = f"10.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}"
        if self.token is not None:
            request.headers["Authorization"] = f"Bearer {self.token}"
        return request


def follow(url, mark):
    """Goes where a browser would be sent, to the address that has `mark` in it: what stands behind that."""
    session = requests.Session()
    for _ in range(16):
        answer = session.get(url, auth=Comes(), allow_redirects=False, timeout=10)
        url = requests.compat.urljoin(url, answer.headers["Location"])
        if mark in url:
            return url.split(mark)[1]
    raise RuntimeError(f"sent round and round: {url}")


def sign_in(node, who):
    """(id, token, key) of somebody who comes by way of the provider."""
    key = follow(f"{node}/auth/oidc?back=/&login_hint={who}", "#signed-in=")
    session = requests.post(f"{node}/api/v1/auth/refresh", json={"refresh_token": key}, auth=Comes(), timeout=10).json()
    return session["user"]["id"], session["token"], session["refresh_token"]


def picture(size: int = 64):
    """A small PNG."""

    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    rows = b"".join(b"\0" + bytes([row * 4 % 256, 90, 120] * size) for row in range(size))
    head = struct.pack(">IIBBBBB", size, size, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", head) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")


class House:
    """People and auctions, made as they are needed."""

    def __init__(self):
        self.me = os.environ["RUSHROOM_TOKEN"]
        self.guest = self.ask(None, "POST", "/api/v1/auth/guest", {"role": "seller"})["token"]
        bob, self.bobs, _ = sign_in(URL, "bob")
        self.needed = [bob] + [sign_in(URL, who)[0] for who in ("alice", "carol")]
        self.ask(self.bobs, "PUT", "/api/v1/me/handle", {"handle": "bob"})
        # May be shut out meanwhile.
        self.erin, _, _ = sign_in(URL, "erin")
        self.turns = itertools.count()

    @functools.lru_cache(maxsize=1)
    def live(self, operation):
        """One that runs, anew for each operation: the one before may have ended it."""
        return self.lot()

    def send(self, token, method, path, **more):
        answer = requests.request(method, URL + path, auth=Comes(token), timeout=30, **more)
        if answer.status_code != 429:
            return answer
        # Too fast for one person: told as to any client.
        time.sleep(int(answer.headers["Retry-After"]))
        return self.send(token, method, path, **more)

    def ask(self, token, method, path, body=None):
        return self.send(token, method, path, json=body).json()

    def lot(self, seller=None, live=True, **terms):
        seller = seller or self.me
        draft = {"title": "Tea", "currency": "KRW", "start_price": PRICE, "duration_ms": HOUR_MS, "guests": True} | terms
        lot = self.ask(seller, "POST", "/api/v1/auctions", draft)["id"]
        if live:
            self.ask(seller, "POST", f"/api/v1/auctions/{lot}/start")
        return lot

    def sold(self, seller, buyer):
        lot = self.lot(seller, buy_now=SOLD_AT)
        bid = {"json": {"amount": SOLD_AT}, "headers": {"Idempotency-Key": lot}}
        self.send(buyer, "POST", f"/api/v1/auctions/{lot}/bids", **bid).raise_for_status()
        return lot

    def upload(self, lot, size):
        """Where a file that is about to come is to be sent."""
        headers = {"Tus-Resumable": "1.0.0", "Upload-Length": str(size)}
        answer = self.send(self.me, "POST", f"/api/v1/auctions/{lot}/media", headers=headers)
        return answer.headers["Location"].rsplit("/", 1)[1]

    def good(self):
        """A picture that can be shown, and one of its files."""
        lot, body = self.lot(), picture()
        upload = self.upload(lot, len(body))
        headers = {"Tus-Resumable": "1.0.0", "Upload-Offset": "0", "Content-Type": "application/offset+octet-stream"}
        self.send(self.me, "PATCH", f"/api/v1/uploads/{upload}", data=body, headers=headers)
        while True:
            (good,) = self.ask(self.me, "GET", f"/api/v1/auctions/{lot}/media")["items"]
            if good["work"] == "ready":
                return {"id": lot, "media": good["id"], "file": f"w{good['shown']['sizes'][0]}.webp"}
            time.sleep(0.05)

    @functools.cached_property
    def shown(self):
        return self.good()


def sale(house):
    """By turns the one who sells and the one who buys."""
    sells = next(house.turns) % 2
    return {"id": house.sold(house.me, house.bobs) if sells else house.sold(house.bobs, house.me)}


def marked_paid(house: House) -> dict[str, str]:
    """An order between two other users, whose payment the operator has recorded."""
    lot = house.sold(house.guest, house.bobs)
    house.ask(house.me, "POST", f"/api/v1/admin/orders/{lot}/mark-paid", {"reference": lot})
    return {"id": lot}


def barred_leader(house: House) -> dict[str, str]:
    """A live auction that a barred user leads."""
    lot = house.lot(house.guest)
    bid = {"json": {"amount": PRICE}, "headers": {"Idempotency-Key": lot}}
    who = house.send(house.bobs, "POST", f"/api/v1/auctions/{lot}/bids", **bid).json()["leader"]
    house.ask(house.me, "PUT", f"/api/v1/auctions/{lot}/bidders/{who}", {"status": "barred"})
    return {"id": lot, "who": who}


def after(verb):
    """One that runs, once `verb` was done to it."""

    def make(house):
        house.ask(house.me, "POST", f"/api/v1/auctions/{house.live(verb)}/{verb}", {})
        return {"id": house.live(verb)}

    return make


def waiting(house):
    """An upload that nothing came of yet."""
    return {"upload": house.upload(house.lot(live=False), 1_000_000)}


def proof(house):
    """That whoever asks is also somebody else at the provider."""
    ticket = house.ask(house.me, "POST", "/api/v1/me/identities/ticket")["ticket"]
    return {"proof": follow(f"{URL}/auth/oidc?back=/me&link={ticket}&login_hint=other{next(house.turns)}", "#linked=")}


def linked(house):
    """Another way into one's account."""
    ways = house.ask(house.me, "GET", "/api/v1/me")["identities"]
    ways = ways or house.ask(house.me, "POST", "/api/v1/me/identities", proof(house))["identities"]
    return {"id": ways[0]["id"]}


def end_shows(house: House) -> dict[str, str]:
    """Keeps the seller below the quota of open shows."""
    shows = [show for show in house.ask(house.me, "GET", "/api/v1/shows")["items"] if show["phase"] != "ended"]
    for show in shows[5:]:
        for lot in show["lots"]:
            if lot["status"] == "live":
                house.ask(house.me, "POST", f"/api/v1/auctions/{lot['auction']}/cancel", {"reason": "withdrawn"})
        house.ask(house.me, "POST", f"/api/v1/shows/{show['id']}/end", {})
    return {}


def declined(house: House) -> dict[str, str]:
    """A sale that its winner has cancelled, with a runner-up."""
    lot = house.lot(buy_now=SOLD_AT)
    for bidder, amount in ((house.guest, PRICE), (house.bobs, SOLD_AT)):
        bid = {"json": {"amount": amount}, "headers": {"Idempotency-Key": lot}}
        house.send(bidder, "POST", f"/api/v1/auctions/{lot}/bids", **bid).raise_for_status()
    house.ask(house.me, "POST", f"/api/v1/orders/{lot}/actions", {"action": "cancel"})
    return {"id": lot}


def deliver(house: House, lot: str, seller: str, buyer: str) -> None:
    """Takes a sold lot from its checkout to its delivery."""
    house.send(buyer, "PUT", f"/api/v1/orders/{lot}/checkout", json={"address": ADDRESS}).raise_for_status()
    for who, action in (
        (buyer, {"action": "pay", "method": "card"}),
        (seller, {"action": "ship", "carrier": "Pickup"}),
        (seller, {"action": "confirm_delivery"}),
    ):
        house.send(who, "POST", f"/api/v1/orders/{lot}/actions", json=action).raise_for_status()


def delivered(house: House) -> dict[str, str]:
    """A purchase that has arrived."""
    lot = house.sold(house.bobs, house.me)
    deliver(house, lot, house.bobs, house.me)
    return {"id": lot}


def reported_with_photo(house: House) -> dict[str, str]:
    """A purchase whose problem report has a photo."""
    order = delivered(house)
    report = {"reason": "damaged", "description": "Cracked", "photos": [base64.b64encode(picture(192)).decode()]}
    house.ask(house.me, "POST", f"/api/v1/orders/{order['id']}/problems", report)
    return order | {"photo": "1"}


def rated(house: House) -> dict[str, str]:
    """Another seller's sale, which its buyer has rated."""
    lot = house.sold(house.guest, house.bobs)
    deliver(house, lot, house.guest, house.bobs)
    house.ask(house.bobs, "PUT", f"/api/v1/orders/{lot}/rating", {"stars": 1})
    return {"id": lot}


def queued(house: House) -> dict[str, str]:
    """A show with one waiting lot."""
    end_shows(house)
    show = house.ask(house.me, "POST", "/api/v1/shows", {"title": "Tea", "start_at_ms": 4_102_444_800_000})["id"]
    lot = house.lot(live=False)
    house.ask(house.me, "POST", f"/api/v1/shows/{show}/lots", {"auction": lot})
    return {"id": show, "lot": lot, "who": house.erin}


def scheduled(house: House) -> dict[str, str]:
    """Another seller's auction that starts in the year 2100, and so accepts pre-bids."""
    lot = house.lot(house.guest, live=False)
    house.ask(house.guest, "POST", f"/api/v1/auctions/{lot}/schedule", {"start_at_ms": 4_102_444_800_000})
    return {"id": lot}


def skipped(house: House) -> dict[str, str]:
    """A show with one skipped lot."""
    path = queued(house)
    house.ask(house.me, "POST", "/api/v1/shows/{id}/lots/{lot}/skip".format(**path))
    return path


def unsold(house: House) -> dict[str, str]:
    """A show whose only lot closed without a sale."""
    path = queued(house)
    house.ask(house.me, "POST", f"/api/v1/shows/{path['id']}/next", {})
    house.ask(house.me, "POST", f"/api/v1/auctions/{path['lot']}/cancel", {"reason": "withdrawn"})
    return path


def api_token(house: House) -> dict[str, str]:
    """A token to revoke."""
    name = f"script{next(house.turns)}"
    house.ask(house.me, "POST", "/api/v1/admin/tokens", {"name": name, "scopes": ["cluster:read"]})
    return {"id": name}


def reported(house: House) -> dict[str, str]:
    """An open case in the report queue."""
    lot = house.lot(house.guest)
    house.send(house.bobs, "POST", "/api/v1/reports", json={"kind": "auction", "id": lot, "reason": "spam"})
    return {"case": house.ask(house.me, "GET", "/api/v1/admin/reports")["items"][0]["id"]}


def chat_message(house: House, room: str) -> dict:
    """Posts a message as a new user, whom no earlier removal covers. Only the WebSocket API can post."""
    who, token, _ = sign_in(URL, f"chatter{next(house.turns)}")
    with connect(URL.replace("http", "ws", 1) + "/ws", proxy=None, close_timeout=0) as socket:
        for frame in ({"t": "hello", "token": token}, {"t": "join", "a": room}, {"t": "chat", "a": room, "id": "m1", "text": "Hello"}):
            socket.send(json.dumps(frame))
        for _ in range(200):
            for message in house.ask(house.me, "GET", f"/api/v1/auctions/{room}/chat")["items"]:
                if message["from"] == who:
                    return message
            time.sleep(0.05)
    raise RuntimeError(f"the message of {who} did not reach the chat of {room}")


def chat_removal(house: House) -> dict[str, str]:
    """A user who has posted in the auction that `before_call` puts in the path."""
    return {"who": chat_message(house, house.live("POST /api/v1/auctions/{id}/chat/removals"))["from"]}


def chat_wipe(house: House) -> dict[str, str | int]:
    room = house.lot()
    message = chat_message(house, room)
    return {"room": room, "chat_epoch": message["chat_epoch"], "cseq": message["cseq"]}


SITE = {"name": "Rushroom", "currencies": [], "categories": [{"id": "art", "name": "Art", "name_ko": ""}], "selling": "open"}
LOGO = {"png": base64.b64encode(picture(192)).decode()}
# Operations after which the site may have rules that would refuse the other operations' lots.
CHANGING_SITE = ("/admin/site", "/site/documents/", "/me/consents", "/me/seller-application")


def reset_site(house: House) -> None:
    no_tax = {"enabled": False, "inclusive": False, "liability": "site", "source": "table", "rates": []}
    house.ask(house.me, "PUT", "/api/v1/admin/site/tax", no_tax)
    house.ask(house.me, "PUT", "/api/v1/admin/site", SITE)
    for document in ("terms", "privacy"):
        house.ask(house.me, "DELETE", f"/api/v1/admin/site/documents/{document}")


def hosted_terms(house: House) -> dict[str, int]:
    """Publishes the terms, and returns the body that accepts them."""
    site = house.ask(house.me, "PUT", "/api/v1/admin/site/documents/terms", {"en": "Be kind."})
    return {"terms": site["documents"][0]["version"]}


def hosted_document(house: House) -> dict[str, str]:
    hosted_terms(house)
    return {"document": "terms"}


def logo(house: House) -> dict[str, str]:
    return {"id": house.ask(house.me, "PUT", "/api/v1/admin/site/logo", LOGO)["logo_url"].rsplit("/", 1)[1]}


def approving_site(house: House) -> dict[str, str]:
    house.ask(house.me, "PUT", "/api/v1/admin/site", SITE | {"selling": "approval"})
    return {}


IDENTITY = {"kind": "private", "details": {"legal_name": "Ann Lee", "country": "KR"}}
IDENTITY_RULES = {
    "require": {"when": "never"},
    "disclose": {"when": "always"},
    "grace_days": 0,
    "needs_verification": False,
    "private_fields": [],
    "trader_fields": [],
    "retention_days": 1,
}


def identifying_site(house: House) -> dict[str, str]:
    house.ask(house.me, "PUT", "/api/v1/admin/site/identity", {"sellers": IDENTITY_RULES})
    return {}


def own_identity(house: House) -> dict:
    identifying_site(house)
    return house.ask(house.me, "PUT", "/api/v1/me/seller-identity", IDENTITY)


def identity_decision(house: House) -> dict:
    return {"revision": own_identity(house)["latest"]["revision"], "verified": True}


# By operation: path parameters that fit it.
FITTING = {
    "GET /api/v1/site/logos/{id}": logo,
    "GET /api/v1/site/documents/{document}": hosted_document,
    "PUT /api/v1/me/seller-application": approving_site,
    "PUT /api/v1/me/seller-identity": identifying_site,
    "GET /api/v1/admin/seller-identities/{id}": lambda house: {"id": own_identity(house)["user"]},
    "PUT /api/v1/admin/seller-identities/{id}": lambda house: {"id": own_identity(house)["user"]},
    "PUT /api/v1/admin/seller-applications/{id}": lambda house: {"id": house.erin},
    "PUT /api/v1/auctions/{id}": lambda house: {"id": house.lot(live=False)},
    "DELETE /api/v1/auctions/{id}": lambda house: {"id": house.lot(live=False)},
    "POST /api/v1/auctions/{id}/start": lambda house: {"id": house.lot(live=False)},
    "POST /api/v1/auctions/{id}/schedule": lambda house: {"id": house.lot(live=False)},
    "POST /api/v1/auctions/{id}/cancel": lambda house: {"id": house.lot()},
    "POST /api/v1/auctions/{id}/pause": after("resume"),
    "POST /api/v1/auctions/{id}/resume": after("pause"),
    "POST /api/v1/auctions/{id}/bids": lambda house: {"id": house.lot(house.guest)},
    "POST /api/v1/auctions/{id}/bidders": lambda house: {"id": house.lot(house.guest, approval=True)},
    "DELETE /api/v1/auctions/{id}/bidders/{who}/bids": barred_leader,
    "GET /api/v1/auctions/{id}/order": sale,
    "GET /api/v1/orders/{id}": sale,
    "GET /api/v1/orders/{id}/quote": sale,
    "PUT /api/v1/orders/{id}/checkout": lambda house: {"id": house.sold(house.bobs, house.me)},
    "POST /api/v1/orders/{id}/actions": sale,
    "POST /api/v1/admin/orders/{id}/mark-paid": lambda house: {"id": house.sold(house.guest, house.bobs)},
    "POST /api/v1/admin/orders/{id}/mark-refunded": marked_paid,
    "GET /api/v1/orders/{id}/history": sale,
    "GET /api/v1/orders/{id}/receipt": sale,
    "GET /api/v1/orders/{id}/offers/next": declined,
    "POST /api/v1/orders/{id}/offers": declined,
    "GET /api/v1/orders/{id}/after-sale": sale,
    "GET /api/v1/orders/{id}/messages": sale,
    "GET /api/v1/orders/{id}/chargebacks": sale,
    "POST /api/v1/orders/{id}/messages": sale,
    "PUT /api/v1/orders/{id}/messages/read": sale,
    "POST /api/v1/orders/{id}/problems": delivered,
    "GET /api/v1/orders/{id}/photos/{photo}": reported_with_photo,
    "PUT /api/v1/orders/{id}/rating": delivered,
    "DELETE /api/v1/admin/orders/{id}/rating": rated,
    "GET /api/v1/sellers/{id}/reputation": lambda house: {"id": house.needed[0]},
    "GET /api/v1/sellers/{id}/ratings": lambda house: {"id": house.needed[0]},
    "GET /api/v1/sellers/{id}/moderation": lambda house: {"id": house.needed[1]},
    "POST /api/v1/sellers/{id}/moderation": lambda house: {"id": house.needed[1]},
    "POST /api/v1/shows/{id}/chat/moderation": queued,
    "POST /api/v1/shows": end_shows,
    "PUT /api/v1/shows/{id}": queued,
    "GET /api/v1/auctions/{id}/show": lambda house: {"id": queued(house)["lot"]},
    "POST /api/v1/shows/{id}/lots": queued,
    "POST /api/v1/shows/{id}/lot-batches": queued,
    "PUT /api/v1/shows/{id}/lots": queued,
    "DELETE /api/v1/shows/{id}/lots/{lot}": queued,
    "GET /api/v1/shows/{id}/lots/{lot}": queued,
    "PUT /api/v1/auctions/{id}/pre-bid": scheduled,
    "DELETE /api/v1/auctions/{id}/pre-bid": scheduled,
    "POST /api/v1/shows/{id}/lot-removals": queued,
    "GET /api/v1/shows/{id}/pre-bids": queued,
    "POST /api/v1/shows/{id}/lots/{lot}/start": queued,
    "POST /api/v1/shows/{id}/lots/{lot}/start-with": queued,
    "PUT /api/v1/shows/{id}/lots/{lot}/label": queued,
    "POST /api/v1/shows/{id}/rehearsal": queued,
    "POST /api/v1/shows/{id}/lots/{lot}/skip": queued,
    "POST /api/v1/shows/{id}/lots/{lot}/requeue": skipped,
    "POST /api/v1/shows/{id}/lots/{lot}/relist": unsold,
    "POST /api/v1/shows/{id}/next": queued,
    "POST /api/v1/shows/{id}/stream-key": queued,
    "PUT /api/v1/shows/{id}/bidders/{who}": queued,
    "POST /api/v1/admin/reports/{case}/resolve": reported,
    "PUT /api/v1/me/following/{id}": lambda house: {"id": house.needed[0]},
    "PUT /api/v1/me/saved-shows/{id}": queued,
    "GET /api/v1/shows/{id}/schedule": queued,
    "GET /api/v1/shows/{id}/calendar.ics": queued,
    "PUT /api/v1/me/reminders/{id}": lambda house: {"id": queued(house)["lot"]},
    "PUT /api/v1/me/images/{image}": lambda house: {"image": "photo"},
    "DELETE /api/v1/me/images/{image}": lambda house: {"image": "banner"},
    "GET /api/v1/sellers/{id}/images/{image}": lambda house: {"id": house.needed[0], "image": "photo"},
    "DELETE /api/v1/admin/users/{id}/images": lambda house: {"id": house.erin},
    "DELETE /api/v1/admin/tokens/{id}": api_token,
    "POST /api/v1/auctions/{id}/media": lambda house: {"id": house.lot(live=False)},
    "DELETE /api/v1/auctions/{id}/media/{media}": lambda house: house.good(),
    "GET /api/v1/admin/users/{id}": lambda house: {"id": house.erin},
    "PUT /api/v1/admin/users/{id}": lambda house: {"id": house.erin},
    "GET /api/v1/admin/users/{id}/payout-account": lambda house: {"id": house.erin},
    "POST /api/v1/admin/users/{id}/payout-account/reset": lambda house: {"id": house.erin},
    "GET /api/v1/admin/users/{id}/bank-account": lambda house: {"id": house.erin},
    "GET /api/v1/admin/users/{id}/exposures": lambda house: {"id": house.erin},
    "PUT /api/v1/admin/users/{id}/exposure-limit": lambda house: {"id": house.erin},
    "POST /api/v1/admin/users/{id}/balance/actions": lambda house: {"id": house.erin},
    "GET /api/v1/admin/bidders/{id}": lambda house: {"id": house.erin},
    "DELETE /api/v1/admin/bidders/{id}/strikes": lambda house: {"id": house.erin},
    "PUT /api/v1/admin/guests/{id}/ban": lambda house: {"id": "guest-spam-1"},
    "DELETE /api/v1/admin/guests/{id}/ban": lambda house: {"id": "guest-spam-1"},
    "GET /api/v1/admin/shards/{id}": lambda house: {"id": next(house.turns) % 8},
    "GET /api/v1/admin/shards/{id}/backup": lambda house: {"id": next(house.turns) % 8},
    "DELETE /api/v1/me/identities/{id}": linked,
    "GET /api/v1/handles/{id}": lambda house: {"id": "bob"},
    "GET /auth/{provider}": lambda house: {"provider": "oidc"},
    "GET /item-media/{id}/cover": lambda house: {"id": house.shown["id"]},
    "GET /item-media/{id}/{media}/{file}": lambda house: house.shown,
    "HEAD /api/v1/uploads/{upload}": waiting,
    "PATCH /api/v1/uploads/{upload}": waiting,
    "DELETE /api/v1/uploads/{upload}": waiting,
    "POST /api/v1/uploads/{upload}": waiting,
    "POST /api/v1/uploads/{upload}/presign": waiting,
}
# Headers that go with them.
HEADERS = {
    "PUT /api/v1/auctions/{id}": {"If-Match": '"1"'},
    "PATCH /api/v1/uploads/{upload}": {"upload-offset": "0"},
    "POST /api/v1/auctions/{id}/media": {"upload-length": "1000"},
}
# Bodies that only somebody who was told something can write.
BODIES = {
    "POST /api/v1/me/consents": hosted_terms,
    "PUT /api/v1/admin/seller-identities/{id}": identity_decision,
    "PUT /api/v1/admin/site/logo": lambda house: LOGO,
    "POST /api/v1/auth/refresh": lambda house: {"refresh_token": sign_in(URL, "carol")[2]},
    "POST /api/v1/auth/sign-out": lambda house: {"refresh_token": sign_in(URL, "carol")[2]},
    "POST /api/v1/me/identities": proof,
    "POST /api/v1/auctions/{id}/chat/removals": chat_removal,
    "POST /api/v1/admin/chat/wipes": chat_wipe,
    "PUT /api/v1/me/images/{image}": lambda house: picture(),
    "POST /api/v1/shows/{id}/lots": lambda house: {"auction": house.lot(live=False)},
    "POST /api/v1/shows/{id}/lot-batches": lambda house: {"lots": [{"auction": house.lot(live=False)}]},
}
# What the first sound case says, where made-up ones are answered well by luck only.
FIRST = {
    "PUT /api/v1/admin/site": ("body", SITE),
    "POST /api/v1/admin/site/preset": ("body", {"preset": "us", "dry_run": True}),
    "PUT /api/v1/admin/site/documents/{document}": ("body", {"en": "Be kind."}),
    "GET /api/v1/site/documents/{document}": ("query", {}),
    "PUT /api/v1/admin/site/identity": ("body", {"sellers": IDENTITY_RULES}),
    "PUT /api/v1/me/seller-identity": ("body", IDENTITY),
    "PUT /api/v1/me/seller-application": ("body", {"message": "Pottery"}),
    "PUT /api/v1/admin/seller-applications/{id}": ("body", {"approved": True}),
    "GET /auth/{provider}": ("query", {"back": "/"}),
    "PUT /api/v1/orders/{id}/checkout": ("body", {"address": ADDRESS}),
    "PUT /api/v1/shows/{id}": ("body", {"title": "Tea"}),
    "POST /api/v1/shows/{id}/next": ("body", {}),
    "POST /api/v1/shows/{id}/lots/{lot}/start-with": ("body", {"duration_ms": HOUR_MS}),
    "PUT /api/v1/shows/{id}/lots/{lot}/label": ("body", {"label": "1a"}),
    "PUT /api/v1/auctions/{id}/pre-bid": ("body", {"amount": PRICE}),
    "POST /api/v1/auctions": ("body", {"title": "Tea", "currency": "KRW", "start_price": PRICE, "duration_ms": HOUR_MS}),
    "POST /api/v1/sellers/{id}/moderation": ("body", {"list": "words", "value": "spam", "listed": True}),
    "POST /api/v1/orders/{id}/actions": ("body", {"action": "cancel"}),
    "POST /api/v1/orders/{id}/offers": ("body", {"offer": 2}),
    "POST /api/v1/orders/{id}/messages": ("body", {"text": "Thank you"}),
    "POST /api/v1/orders/{id}/problems": ("body", {"reason": "not_received", "description": "Where is it?"}),
    "PUT /api/v1/orders/{id}/rating": ("body", {"stars": 5}),
    "PUT /api/v1/admin/users/{id}/exposure-limit": ("body", {"role": "buyer", "currency": "USD", "reason": "Review"}),
    "POST /api/v1/admin/users/{id}/balance/actions": ("body", {"action": "hold", "reason": "Review"}),
    "POST /api/v1/admin/orders/{id}/mark-refunded": ("body", {"reference": "r1", "amount": 1}),
    "GET /api/v1/balance": ("query", {}),
    "GET /api/v1/admin/bank-files": ("query", {}),
    "GET /api/v1/payouts": ("query", {}),
    "GET /api/v1/statement": ("query", {}),
    "GET /api/v1/statement.csv": ("query", {}),
    "GET /api/v1/statement.xlsx": ("query", {}),
    "GET /api/v1/admin/statement": ("query", {}),
    "PUT /api/v1/me/wallet/address": ("body", ADDRESS),
    "POST /api/v1/admin/stop-waiting": ("body", {"nodes": []}),
    "POST /api/v1/admin/changes": ("body", {"change": {"kind": "weight", "node": 1, "weight": 2}, "dry_run": True}),
}

HOUSE = None
CASES = collections.Counter()
TURNS = collections.Counter()
WELL = collections.Counter()


@schemathesis.serializer("application/sdp", "application/trickle-ice-sdpfrag", "application/offset+octet-stream")
def plain(ctx, value):
    return value if isinstance(value, (bytes, str)) else str(value)


def is_broken(case, part):
    """Whether a part of a case is wrong on purpose: that is left as it is."""
    parts = case.meta.components.items() if case.meta else ()
    return any(where == part and made.mode.is_negative for where, made in parts)


def is_described(case):
    """Cases try methods that an address doesn't have, too."""
    return case.method.upper() == case.operation.method.upper()


def stand_in(request):
    """Somebody else in the operator's place; a token that is missing or false stays so."""
    is_operators = request.headers.get("Authorization") == f"Bearer {HOUSE.me}"
    return Comes(sign_in(URL, f"dan{next(HOUSE.turns)}")[1] if is_operators else None)(request)


def spare(name, case, kwargs):
    """Whoever asks, and the node, are needed for the rest."""
    if name == "DELETE /api/v1/me":
        kwargs["auth"] = stand_in
    if name == "PUT /api/v1/admin/users/{id}" and case.path_parameters.get("id") in HOUSE.needed:
        case.path_parameters["id"] = HOUSE.erin
    if name == "POST /api/v1/admin/nodes/{id}/stop" and str(case.path_parameters.get("id")) == "1":
        case.path_parameters["id"] = 2
    # A required identity would stop the sellers of later cases.
    if name == "PUT /api/v1/admin/site/identity" and "'require'" in str(case.body) and not is_broken(case, "body"):
        case.body["sellers"]["require"] = {"when": "never"}
    if name == "POST /api/v1/admin/site/preset" and isinstance(case.body, dict) and not is_broken(case, "body"):
        case.body["dry_run"] = True
    # A member that does not exist would fail every read that needs all nodes.
    if name == "POST /api/v1/admin/changes" and "'join'" in str(case.body) and not is_broken(case, "body"):
        case.body["dry_run"] = True


@schemathesis.hook
def before_call(ctx, case, kwargs):
    global HOUSE
    HOUSE = HOUSE or House()
    kwargs["auth"] = Comes()
    if not is_described(case):
        return
    name = case.operation.label
    spare(name, case, kwargs)
    broken = tuple(part for part in ("path", "header", "query", "body") if is_broken(case, part))
    CASES[name] += 1
    TURNS[name, broken] += 1
    if TURNS[name, broken] % 2 == 0 or "path" in broken:
        return
    if name in FIRST and not broken and TURNS[name, broken] == 1:
        setattr(case, *FIRST[name])
        # A generated offer number would not name the order that `FITTING` creates.
        case.query.pop("offer", None)
    if name in FITTING:
        fitting = FITTING[name](HOUSE).items()
        case.path_parameters.update({key: value for key, value in fitting if "{" + key + "}" in name})
    elif case.operation.path.startswith(("/api/v1/auctions/{id}", "/api/v1/me/auctions/{id}")):
        case.path_parameters["id"] = HOUSE.live(name)
    if name in HEADERS and "header" not in broken:
        case.headers.update(HEADERS[name])
    if name in BODIES and "body" not in broken:
        case.body = BODIES[name](HOUSE)


@schemathesis.hook
def after_call(ctx, case, response):
    WELL[case.operation.label] += is_described(case) and response.status_code < 400
    if any(part in case.operation.path for part in CHANGING_SITE):
        reset_site(HOUSE)


@atexit.register
def tell():
    if CASES:
        print("Cases, and those answered well:", *(f"{CASES[name]:6} {WELL[name]:6} {name}" for name in sorted(CASES)), sep="\n", flush=True)
    never = [name for name in CASES if not WELL[name] and name not in NEVER and not any(path in name for path in MEDIA)]
    # Of ids there are always more: an operation that has one, and fewer cases than were asked for, was given up.
    # A `{document}` has only two values.
    few = [name for name in CASES if "{" in name.replace("{document}", "") and CASES[name] < int(os.environ["RUSHROOM_CASES"])]
    for what, names in (("Never answered well:", never), ("Too few cases:", few)):
        if names:
            print(what, *sorted(names), sep="\n  ", flush=True)
    if never or few:
        os._exit(1)


if __name__ == "__main__":
    print(*sign_in(sys.argv[2], sys.argv[3])[:2])
