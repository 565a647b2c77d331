"""The fixtures of a release, in `released/VERSION/data`.

one-node.tar.xz, three-nodes.tar.xz   data directories of killed nodes, as `nodeN/data`
one-node.jsonl, three-nodes.jsonl     a `Manifest`, then one `Exchange` a line; compressed with xz since 0.2.0
backup.tar.xz                         a backup of the three-node cluster, which holds the same values
export.jsonl                          the export of a sold auction, with its reserve and maxima revealed
schema.cql                            the migration steps of the shared archive

Since 0.3.0, these take the place of `one-node`:

commerce.tar.xz, commerce.jsonl.xz    a node with card orders, every kind of record and a pending job of every type
continuous-backup.tar.xz              the encrypted continuous backup of that node, with its item media

Since 0.4.0:

histories.tar.xz, histories.jsonl.xz  a node whose disk was rolled back
histories-backups.tar.xz              its continuous backup with both histories, and an encrypted manual backup
export-pre-bids.jsonl                 the export of an auction that opened with pre-bids

Since 0.5.0:

earnings.tar.xz, earnings.jsonl.xz    a node with Stripe that began at cluster version 8
earnings-backup.tar.xz                its encrypted continuous backup, with checkpoints that share blocks
portone.tar.xz, portone.jsonl.xz      a node with PortOne, and a bank file that waits for its result
portone-backup.tar.xz                 its encrypted manual backup from just before that file's export
bank-files/                           that file in each layout, and the bank's result
export-removal.jsonl                  the export of an auction whose leader's bids were removed

Since 0.6.0, whose backups store each object twice:

media.tar.xz, media.jsonl.xz          three nodes, each with its own item media, recording, chat logs and lists
media-backups.tar.xz                  their encrypted continuous backup and a manual one, both with the recordings
"""

import dataclasses
import json
import lzma
import tarfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from cluster import Cluster

from stored import renamed
from stored.exchange import Exchange

RELEASED = Path(__file__).resolve().parents[1] / "released"
REPOSITORY = RELEASED.parents[2]
# A fixture is reopened this long after its recording, whatever today's date is. Every webhook retry is due by then, and
# no show, notification, payment deadline or address has expired since.
DOWNTIME_S = 3_600


def _version(release: str) -> list[int]:
    return [int(part) for part in release.split(".")]


def releases() -> list[Path]:
    """Returns the fixture directory of every recorded release."""
    found = sorted(RELEASED.glob("*/data"))
    if not found:
        raise FileNotFoundError(f"no stored-data fixtures in {RELEASED}")
    return found


def fixture_paths(name: str) -> list[Path]:
    """Returns the path for `Fixture.load` in every release that has this fixture."""
    found = [release / name for release in releases() if (release / f"{name}.tar.xz").exists()]
    if not found:
        raise FileNotFoundError(f"no {name} fixtures in {RELEASED}")
    return found


@dataclass(frozen=True)
class Manifest:
    """What is needed to reopen a recorded cluster and to act as its users."""

    size: int
    settings: dict[str, str]
    # All three by user name. The access tokens do not expire: see `signin.extend`.
    ids: dict[str, str]
    tokens: dict[str, str]
    refresh_keys: dict[str, str]
    # Release 0.1.0 has none of the following.
    # The nodes' Unix time when they were killed.
    stopped_at_s: int | None = None
    # The generated ids of shows, by name.
    shows: dict[str, str] = field(default_factory=dict)
    # The bodies of the webhooks that the receiver refused, by `webhook-id`.
    undelivered: dict[str, Any] = field(default_factory=dict)
    # Recorded since release 0.3.0. The earlier fixtures are below version 6.
    cluster_version: int | None = None
    # Only the fixtures with a payment provider have the next five.
    # The pending jobs, as the fields of `record_store.Job`.
    jobs: list[dict[str, Any]] = field(default_factory=list)
    # The requests that changed the provider's stand-in, as the fields of `stand_in.Call`.
    stripe_calls: list[dict[str, Any]] = field(default_factory=list)
    portone_calls: list[dict[str, Any]] = field(default_factory=list)
    # The URLs of the open payment pages that no read returns, by the payer's role.
    pages: dict[str, str] = field(default_factory=dict)
    # The generated ids of bank files, by name.
    bank_files: dict[str, str] = field(default_factory=dict)
    # The test-only age identity that decrypts the fixture's backup.
    backup_identity: str | None = None
    # Only in the `histories` fixture: the fields of each `Exchange`, by backup history. The node's own is the last.
    histories: dict[str, list[dict[str, Any]]] = field(default_factory=dict)

    def provider_calls(self) -> list[dict[str, Any]]:
        return self.portone_calls if self.settings["payments.provider"] == "portone" else self.stripe_calls

    def history_reads(self, history: str) -> list[Exchange]:
        return [renamed.translate_exchange(Exchange(**fields)) for fields in self.histories[history]]

    def has_version(self, cluster_version: int) -> bool:
        return self.cluster_version is not None and self.cluster_version >= cluster_version


@dataclass(frozen=True)
class Fixture:
    """One recorded cluster."""

    path: Path
    manifest: Manifest
    exchanges: list[Exchange]

    @classmethod
    def load(cls, path: Path) -> Self:
        """`path` has no suffix, as in `released/0.1.0/data/one-node`."""
        plain, compressed = path.with_suffix(".jsonl"), path.with_suffix(".jsonl.xz")
        text = plain.read_bytes() if plain.exists() else lzma.decompress(compressed.read_bytes())
        head, *rest = map(json.loads, text.splitlines())
        return cls(path, Manifest(**head), [renamed.translate_exchange(Exchange(**line)) for line in rest])

    def save(self, cluster_directory: Path) -> None:
        lines = [dataclasses.asdict(self.manifest), *map(dataclasses.asdict, self.exchanges)]
        text = "".join(json.dumps(line, ensure_ascii=False, separators=(",", ":")) + "\n" for line in lines)
        self.path.with_suffix(".jsonl.xz").write_bytes(lzma.compress(text.encode()))
        pack(cluster_directory, "node*/data", self.path.with_suffix(".tar.xz"))

    def cluster(self, directory: Path) -> Cluster:
        """Unpacks the data directories, and returns their cluster without starting it."""
        unpack(self.path.with_suffix(".tar.xz"), directory)
        return self.empty_cluster(directory, self.manifest.size)

    def empty_cluster(self, directory: Path, size: int) -> Cluster:
        """Returns a cluster with the fixture's settings and date, without starting it."""
        cluster = restartable(directory, size, self.manifest.settings)
        cluster.clock_offset_s = self.clock_offset_s()
        return cluster

    def predates(self, release: str) -> bool:
        return _version(self.path.parents[1].name) < _version(release)

    def clock_offset_s(self) -> int:
        stopped_at_s = self.manifest.stopped_at_s
        return 0 if stopped_at_s is None else stopped_at_s + DOWNTIME_S - int(time.time())


def restartable(directory: Path, size: int, settings: dict[str, str]) -> Cluster:
    """Returns a cluster that reopens quickly: a restarted node waits for `raft.election_max_ms` before it leads."""
    return Cluster(directory, size, {"raft.election_max_ms": "300" if size == 1 else "3000"} | settings)


def pack(directory: Path, pattern: str, archive: Path) -> None:
    def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
        return member

    with tarfile.open(archive, "x:xz") as tar:
        for path in sorted(directory.glob(pattern)):
            tar.add(path, path.relative_to(directory), filter=without_owner)


def unpack(archive: Path, directory: Path) -> None:
    with tarfile.open(archive) as tar:
        tar.extractall(directory)
