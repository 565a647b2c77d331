"""Records the `media` fixture and its two backups. `record.py` runs it.

Three nodes share no store, so each keeps its own item media, recordings and chat logs. Each takes the uploads, the
stream and the chat messages of one lot.
"""

import contextlib
import dataclasses
import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from cluster import SECRET, SHARDS, TIMEOUT_S, Node, binary, environment, request, wait_for

from stored import chat, search_index
from stored.client import Client
from stored.exchange import Exchange
from stored.fixtures import Fixture, Manifest, pack
from stored.recorder import BackupKey, Recorder
from stored.scenario import BUY_NOW, TERMS, png

RTMP_ADDRESS = "127.0.0.1:18935"
SETTINGS = {
    "cluster.shards": str(SHARDS),
    "cluster.secret": SECRET,
    "log.segment_bytes": str(256 << 10),
    "auth.session_days": "3650",
    "media.record": "true",
    "media.rtmp_url": f"rtmp://{RTMP_ADDRESS}",
    "backup.recordings": "true",
}
# A small test pattern with a tone, which the gateway need not transcode.
TEST_PATTERN = [
    *("-f", "lavfi", "-i", "testsrc=size=128x72:rate=10", "-f", "lavfi", "-i", "sine"),
    *("-c:v", "libx264", "-profile:v", "baseline", "-pix_fmt", "yuv420p", "-tune", "zerolatency", "-g", "10"),
    *("-b:v", "16k", "-c:a", "aac", "-b:a", "16k"),
]
FFMPEG = ["ffmpeg", "-nostdin", "-v", "error"]
# This node's lot is sold on air, and has a video. The other lots stay open.
SELLING_NODE = 2


@contextlib.contextmanager
def running(command: list[str]) -> Iterator[None]:
    with subprocess.Popen(command, env=environment()) as process:
        try:
            yield
        finally:
            process.terminate()


class MediaRecorder(Recorder):
    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        super().__init__(directory, Manifest(3, dict(SETTINGS), ids={}, tokens={}, refresh_keys={}), provider)
        self.continuous = directory / "backups/continuous"
        self.manual = directory / "backups/manual"

    def record(self, out: Path) -> None:
        for location in (self.continuous, self.manual):
            location.mkdir(parents=True)
        key = BackupKey.generate()
        try:
            self.restart({"backup.url": self.continuous.as_uri(), "backup.recipients": key.recipient})
            self.await_backup(self.continuous)
            for name in ("seller", "winner", "rival"):
                self.sign_in(name)
            for node in self.cluster.nodes:
                self.add_lot(node)
            for path in ("search?q=bowl", "search?state=closed&currency=KRW&min=1", "me/history"):
                self.exchanges.append(Exchange("archive", f"/api/v1/{path}", "rival"))
            self.read_values()
            self.admin("backup", "--all", "--to", self.manual.as_uri())
            for node in self.cluster.nodes:
                self.await_media_backup(node)
                wait_for("the search index", lambda node=node: search_index.is_indexed(node))  # type: ignore[misc]
            self.await_backup(self.continuous)
            manifest = dataclasses.replace(self.manifest, cluster_version=self.cluster_version())
        finally:
            self.cluster.kill()
        for node in self.cluster.nodes:
            for pattern in ("archive/lists.redb", "items/items/*/*/*.webp", "recordings/*/*/*.m4s"):
                if not any(node.data.glob(pattern)):
                    raise RuntimeError(f"node {node.id} has no {pattern}")
        manifest = dataclasses.replace(manifest, stopped_at_s=int(time.time()), backup_identity=key.identity)
        Fixture(out / "media", manifest, self.exchanges).save(self.directory)
        pack(self.directory / "backups", "*", out / "media-backups.tar.xz")

    def client(self, node: Node, user: str) -> Client:
        return Client(node.http, self.manifest.tokens[user])

    def add_lot(self, node: Node) -> None:
        seller, lot = self.client(node, "seller"), f"lot-{node.id}"
        seller.post("auctions", id=lot, title=f"Bowl {node.id}", buy_now=BUY_NOW, **TERMS)
        self.add_item_media(node, lot)
        seller.post(f"auctions/{lot}/start")
        self.client(node, "rival").bid(lot, "first", {"amount": 2_000})
        self.add_chat(node, lot)
        self.add_recording(node, lot)
        for suffix in ("", "/events"):
            self.exchanges.append(Exchange("shard", f"/api/v1/auctions/{lot}{suffix}", "seller"))

    def add_item_media(self, node: Node, lot: str) -> None:
        seller = self.client(node, "seller")
        seller.upload(lot, png(60 + node.id))
        if node.id == SELLING_NODE:
            video = self.directory / "item.mp4"
            subprocess.run([*FFMPEG, *TEST_PATTERN, "-t", "1", video], timeout=TIMEOUT_S, check=True)
            seller.upload(lot, video.read_bytes())
        self.exchanges.append(Exchange("shard", f"/api/v1/auctions/{lot}/media", "seller", node=node.id))
        for item in seller.get(f"auctions/{lot}/media")["items"]:
            for file in sorted((node.data / "items/items" / lot / item["id"]).iterdir()):
                self.exchanges.append(Exchange("files", f"/item-media/{lot}/{item['id']}/{file.name}", node=node.id))

    def add_chat(self, node: Node, lot: str) -> None:
        seller, path = self.client(node, "seller"), f"auctions/{lot}/chat"
        chat.post(self.client(node, "winner"), lot, "kept", f"{node.id}번 그릇은 얼마인가요?")
        removed = chat.post(self.client(node, "rival"), lot, "removed", "This message is removed")
        seller.post(f"{path}/moderation", kind="delete", chat_epoch=removed["chat_epoch"], cseq=removed["cseq"])
        seller.post(f"{path}/moderation", kind="announce", text="Last call")
        seller.post(f"{path}/moderation", kind="ban_word", word="spam", **{"is": True})
        self.exchanges.append(Exchange("shard", f"/api/v1/{path}/moderation", "seller"))
        for name, user in (("history", None), ("history", "seller"), ("moderation-log", "seller")):
            self.exchanges.append(Exchange("archive", f"/api/v1/{path}/{name}", user))

    def add_recording(self, node: Node, lot: str) -> None:
        """Publishes through a gateway that sends the stream to this node."""
        seller, path = self.client(node, "seller"), f"auctions/{lot}/recordings"
        key = seller.post(f"auctions/{lot}/stream-key")
        gateway = [str(binary()), "gateway", "--url", node.http, "--rtmp-address", RTMP_ADDRESS, "--srt", "false"]
        with running([*gateway, "--die-with", str(os.getpid())]):
            wait_for("the gateway", lambda: RTMP_ADDRESS.encode() in subprocess.check_output(["ss", "-Hlnt"]))
            with running([*FFMPEG, "-re", *TEST_PATTERN, "-f", "flv", f"{key['rtmp_url']}/{key['rtmp_key']}"]):
                wait_for("a recorded segment", lambda: list(node.data.glob(f"recordings/{lot}/*/*.m4s")))
                if node.id == SELLING_NODE:
                    self.sell_on_air(node, lot)
            wait_for("the end of the recording", lambda: seller.get(path)["items"][0]["state"] == "whole")
        self.exchanges.append(Exchange("files", f"/api/v1/{path}", "seller", node=node.id))
        # Playlists and `all.mp4` are generated for each request, so a later build may return other bytes for them.
        for file in sorted(node.data.glob(f"recordings/{lot}/*/*.m[4p][s4]")):
            url = f"/api/v1/{path}/{file.parent.name}/{file.name}"
            self.exchanges.append(Exchange("files", url, "seller", node=node.id))

    def sell_on_air(self, node: Node, lot: str) -> None:
        winner, path = self.client(node, "winner"), f"auctions/{lot}"
        winner.bid(lot, "buy", {"amount": BUY_NOW})
        wait_for("the close", lambda: winner.get(path)["phase"] == "closed")
        wait_for("the clip", lambda: (winner.get(f"{path}/receipt").get("clip") or {}).get("complete"))
        self.exchanges.append(Exchange("files", f"/api/v1/{path}/receipt", node=node.id))

    @staticmethod
    def await_media_backup(node: Node) -> None:
        def has_caught_up() -> bool:
            metrics = request(f"{node.http}/metrics").body.decode()
            return bool(re.search(r"^rushroom_backup_media_age_seconds 0$", metrics, re.MULTILINE))

        wait_for(f"the backup of the media of node {node.id}", has_caught_up)
