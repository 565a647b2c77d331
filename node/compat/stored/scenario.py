"""Fills a cluster with every kind of stored value, and lists the requests that read them back.

The recorder runs the scenario twice, so that each kind of value is stored both in a snapshot and in the log after it.
User names and auction ids start with the run's prefix. The tests use these names and amounts on the fixtures of every
release, so add to the scenario without changing them.
"""

import dataclasses
import struct
import zlib
from collections.abc import Callable
from typing import Any

from cluster import wait_for

from stored import chat, signin
from stored.client import Client
from stored.exchange import Exchange, Source

PREFIXES = ("snapshot", "log")
DAY_MS = 86_400_000
HIDDEN_MAXIMUM = 9_000
INCREMENT = 100
# The longest allowed duration. The shard's clock does not run while the cluster is down.
TERMS = {"currency": "KRW", "start_price": 1_000, "increments": [[0, INCREMENT]], "duration_ms": 30 * DAY_MS}
BUY_NOW = 5_000


class Scenario:
    """One run. `sign_in` creates the account with the given name, and returns its id and a client."""

    def __init__(self, prefix: str, sign_in: Callable[[str], tuple[str, Client]], operator: Client) -> None:
        self.prefix = prefix
        self.operator = operator
        self.exchanges: list[Exchange] = []
        self.ids: dict[str, str] = {}
        self.clients: dict[str, Client] = {}
        for role in ("seller", "winner", "rival", "blocked"):
            self.ids[role], self.clients[role] = sign_in(f"{prefix}-{role}")
        self.seller = self.clients["seller"]

    def run(self) -> list[Exchange]:
        self.not_started()
        live = self.live()
        self.paused()
        self.closed()
        self.moderation(live)
        self.image(live)
        self.accounts(live)
        return self.exchanges

    def read(
        self, source: Source, path: str, role: str | None = None, status: int = 200, node: int | None = None
    ) -> None:
        user = role if role in (None, "operator") else f"{self.prefix}-{role}"
        self.exchanges.append(
            Exchange(source, path if path.startswith("/") else f"/api/v1/{path}", user, status=status, node=node)
        )

    def create(self, name: str, *, start: bool = True, **terms: object) -> str:
        auction = f"{self.prefix}-{name}"
        text = {"title": f"달항아리 {self.prefix} {name}", "description": "Line one.\nLine two, with “quotes”."}
        self.seller.post("auctions", id=auction, **(text | TERMS | terms))
        self.read("shard", f"auctions/{auction}", "seller")
        if start:
            self.seller.post(f"auctions/{auction}/start")
            self.read("shard", f"auctions/{auction}/events")
            self.read("shard", f"auctions/{auction}/export")
            self.read("replica", f"auctions/{auction}/export?replica=local")
        return auction

    def bid(self, role: str, auction: str, amount: int, *, is_maximum: bool = False, status: int = 200) -> None:
        """Places a bid. Its retry with the same idempotency key is one of the recorded exchanges."""
        user, body = f"{self.prefix}-{role}", {"amount": amount, "max": is_maximum}
        bid = Exchange("shard", f"/api/v1/auctions/{auction}/bids", user, f"{auction}-{role}-{amount}", body, status)
        first = bid.send(self.seller.url, {user: self.clients[role].token})
        if first.status != status:
            raise RuntimeError(f"expected status {status}: {first}")
        self.exchanges.append(bid)

    def wait_until_closed(self, auction: str, outcome: str) -> None:
        wait_for(f"{auction} to close", lambda: self.seller.get(f"auctions/{auction}").get("outcome") == outcome)

    def not_started(self) -> None:
        draft = self.create("draft", start=False)
        self.seller.put(f"auctions/{draft}", version=1, title="An edited draft", reserve=2_000, **TERMS)
        scheduled = self.create("scheduled", start=False, approval=True)
        self.seller.post(f"auctions/{scheduled}/schedule", start_at_ms=signin.FAR_FUTURE_S * 1000)
        deleted = self.create("deleted", start=False)
        self.seller.send("DELETE", f"/api/v1/auctions/{deleted}")
        self.exchanges[-1] = dataclasses.replace(self.exchanges[-1], status=404)

    def live(self) -> str:
        auction = self.create(
            "live",
            reserve=1_500,
            guests=True,
            rush={"cut_ppm_max": 1_000, "cut_per_raise_ppm": 1_000, "floor_ms": 60_000},
            soft_close={"window_ms": 15_000, "reset_to_ms": 20_000, "extensions_max": 5},
        )
        self.bid("rival", auction, 1_000)
        self.bid("winner", auction, HIDDEN_MAXIMUM, is_maximum=True)
        self.bid("rival", auction, 2_000)
        self.seller.post(f"auctions/{auction}/pause")
        self.seller.post(f"auctions/{auction}/resume")
        self.seller.put(f"auctions/{auction}/bidders/{self.ids['blocked']}", status="barred")
        self.read("shard", f"auctions/{auction}/bidders", "seller")
        return auction

    def paused(self) -> None:
        auction = self.create("paused", approval=True, duration_ms=DAY_MS)
        self.bid("rival", auction, 3_000, status=409)
        self.clients["rival"].post(f"auctions/{auction}/bidders")
        self.seller.put(f"auctions/{auction}/bidders/{self.ids['winner']}", status="admitted", up_to=50_000)
        self.bid("winner", auction, 1_200)
        self.seller.post(f"auctions/{auction}/extend", ms=60_000)
        self.operator.post(f"auctions/{auction}/pause", for_ms=DAY_MS)
        self.read("shard", f"auctions/{auction}/bidders", "seller")

    def closed(self) -> None:
        sold = self.create("sold", reserve=1_500, duration_ms=5_000)
        self.bid("winner", sold, 4_000, is_maximum=True)
        self.bid("rival", sold, 3_000, is_maximum=True)
        unsold = self.create("unsold", reserve=8_000, duration_ms=5_000)
        self.bid("rival", unsold, 1_000)
        cancelled = self.create("cancelled")
        self.bid("rival", cancelled, 1_000)
        self.operator.post(f"auctions/{cancelled}/cancel", reason="Listed by mistake")
        self.wait_until_closed(sold, "sold")
        self.wait_until_closed(unsold, "unsold")
        self.create("relisted", start=False, relist_of=unsold)
        self.read("shard", f"auctions/{sold}/receipt")

    def moderation(self, auction: str) -> None:
        chat.post(self.clients["winner"], auction, "kept", "안녕하세요")
        removed = chat.post(self.clients["rival"], auction, "removed", "This message is removed")
        actions: list[dict[str, Any]] = [
            {"kind": "delete", "chat_epoch": removed["chat_epoch"], "cseq": removed["cseq"]},
            {"kind": "slow", "s": 5},
            {"kind": "pin", "text": "Ships on Monday"},
            {"kind": "ban_word", "word": "spam", "is": True},
            {"kind": "moderator", "who": self.ids["winner"], "is": True},
            {"kind": "mute", "who": self.ids["rival"], "minutes": 10_080},
        ]
        for action in actions:
            self.seller.post(f"auctions/{auction}/chat/moderation", **action)
        self.read("shard", f"auctions/{auction}/chat/moderation", "seller")
        for path, count in (("history", 2), ("moderation-log", len(actions))):
            self.wait_for_items(self.seller, f"auctions/{auction}/chat/{path}", count)
            self.read("archive", f"auctions/{auction}/chat/{path}", "seller")

    def image(self, auction: str) -> None:
        image = self.seller.upload(auction, png(64))
        self.read("shard", f"auctions/{auction}/media", "seller", node=1)
        for size in image["shown"]["sizes"]:
            self.read("files", f"/item-media/{auction}/{image['id']}/w{size}.webp", node=1)

    def accounts(self, watched: str) -> None:
        self.seller.put("me", name=f"판매자 {self.prefix}")
        self.seller.put("me/handle", handle=f"{self.prefix}_shop")
        ticket = self.seller.post("me/identities/ticket")["ticket"]
        link = f"{self.seller.url}/auth/oidc?back=/me&link={ticket}&login_hint={self.prefix}-linked"
        self.seller.post("me/identities", proof=signin.follow_redirects(link, "#linked="))
        self.clients["rival"].put(f"me/auctions/{watched}", watching=True)
        self.operator.put(f"admin/users/{self.ids['rival']}", roles=["bidder", "auditor"])
        self.operator.put(f"admin/users/{self.ids['blocked']}", blocked="Did not pay")
        self.read("shard", f"handles/{self.prefix}_shop")
        self.read("shard", f"admin/users/{self.ids['blocked']}", "operator")
        for role in ("seller", "winner", "rival"):
            self.read("shard", "me", role)
            self.read("shard", "me/auctions", role)
        self.read("shard", "auctions?state=draft", "seller")
        self.read("archive", "me/history", "rival")
        self.read("archive", f"search?q={self.prefix}")

    @staticmethod
    def wait_for_items(client: Client, path: str, count: int) -> None:
        wait_for(f"{count} items in {path}", lambda: len(client.get(path)["items"]) == count)


def png(size: int) -> bytes:
    """A square gradient."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    pixels = b"".join(b"\0" + bytes([row * 256 // size, 90, 120] * size) for row in range(size))
    header = struct.pack(">IIBBBBB", size, size, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(pixels)) + chunk(b"IEND", b"")
