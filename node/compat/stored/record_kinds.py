"""Finds the kinds of record and the types of job that a release declares, and those that a node stores.

Most jobs run and are deleted within milliseconds, so no crash leaves one of each type. But a job runs at least once: it
stays stored if its node fails between the run and the deletion. `Inventory.reschedule_finished_jobs` creates that
state. It takes finished jobs from the release's own WAL, and commits them again with only their due time changed.
"""

import contextlib
import re
from collections.abc import Iterator
from compression import zstd
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from cluster import SHARDS, Node
from interfaces import sources

from stored import conversion, protobuf
from stored.record_store import DUE_MS, JOB_KIND, Job, RecordStore, job_type

# Field 8 of a log entry, a `RecordCommit`: its tag and length, and the tag of its partition.
COMMIT_START = re.compile(rb"(?=\x42[\x80-\xff]{0,2}[\x00-\x7f]\x0a)")
ZSTD_FRAME = re.compile(re.escape(b"\x28\xb5\x2f\xfd"))
# A restore writes this record, and the job `account.changed` deletes it.
PENDING_ERASURE = "pending_erasure"
# This one is deleted as soon as every room has the change, which its job otherwise completes.
PENDING_MODERATION = "seller_moderation_pending"
ACCOUNT_CHANGED = "account.changed"
# A restore of all shards to one moment writes this job straight into their snapshots.
VERIFY_CUT = "sales.verify_cut"
# The log has only the deletion of a job that a state machine wrote. Such a job has no body.
STATE_MACHINE_JOBS = {
    ACCOUNT_CHANGED,
    *("auction.opened", "auction.closed"),
    *("show.step", "show.publish"),
    *("shard.restored", "shard.upgraded"),
}
# Rescheduled jobs are due this long after the recording, so that a test can first read what they start from.
JOB_DELAY_S = 600
# A job that is due sooner may finish before the node is killed.
RECORDING_LEFT_S = 45


@dataclass(frozen=True)
class Declared:
    record_kinds: set[str]
    job_types: set[str]

    @classmethod
    def read(cls, checkout: Path) -> Self:
        code = "".join(sources.rust_code(path) for path in sources.files(checkout, ".rs"))
        return cls(_names(code, "RecordKind", "KIND"), _names(code, "Job", "TYPE"))

    def without(self, other: Declared) -> Declared:
        return Declared(self.record_kinds - other.record_kinds, self.job_types - other.job_types)


def _names(code: str, trait: str, constant: str) -> set[str]:
    """Returns an associated constant of every implementation of a trait. It is a literal, or names other constants."""
    literals = dict(re.findall(r'const (\w+): &str = "([^"]+)"', code))
    inherent = re.findall(r'impl (\w+) \{[^;{}]*const (\w+): &str = "([^"]+)"', code)
    literals |= {f"{owner}::{name}": literal for owner, name, literal in inherent}
    expressions = re.findall(rf"\b{trait} for [\w<>]+ \{{\s*const {constant}: &'static str = ([^;]+);", code)
    if not expressions or len(expressions) != len(re.findall(rf"\bimpl\b.*\b{trait} for ", code)):
        raise ValueError(f"cannot find the {constant} of every implementation of {trait}")
    # A generic implementation chooses with `if`.
    values = [value for each in expressions for value in re.findall(r"\{\s*(\S+)\s*\}", each) or [each]]
    # A wrapper has the constant of the job that it handles, whose own implementation is listed too.
    values = [value for value in values if not value.endswith(f"::{constant}") or value in literals]
    return {value.strip('"') if '"' in value else literals[re.sub(r"^([a-z_]+::)+", "", value)] for value in values}


def _writes(segment: bytes) -> Iterator[tuple[str, str, str, bytes | None]]:
    """Yields the kind, partition, name and value of each record write in a WAL segment. A deletion has no value."""
    for start in COMMIT_START.finditer(segment):
        # The pattern also matches by chance, and those bytes are no commit.
        with contextlib.suppress(ValueError, TypeError):
            commit = protobuf.decode(protobuf.read_field(segment, start.start())[1])
            for write in map(protobuf.decode, commit[2]):
                kind, partition, name = (b"".join(field).decode() for field in (write[1], commit[1], write[2]))
                if kind and (write[4] or write[5]):
                    yield kind, partition, name, b"".join(write[4]) if write[4] else None


def _snapshot_records(snapshot: bytes, kind: str, partition_prefix: bytes) -> Iterator[dict[int, Any]]:
    """Yields the fields of each uncompressed `Record` of a kind, up to its value."""
    pattern = re.escape(protobuf.encode({1: kind})) + rb"\x12." + partition_prefix
    for start in re.finditer(pattern, snapshot, re.DOTALL):
        number, position, fields = 0, start.start(), {}
        while number != 5:
            number, fields[number], position = protobuf.read_field(snapshot, position)
        yield fields


def _packed_keys(pack: bytes, kinds: set[str]) -> Iterator[tuple[str, str]]:
    """Yields the kind and the partition of each record in a pack's blocks, whose keys are `KIND\\0PARTITION\\0NAME`."""
    key = re.compile(rb"(%s)\0([\w-]+)\0" % "|".join(sorted(kinds)).encode())
    for start in ZSTD_FRAME.finditer(pack):
        # The pattern also matches by chance.
        with contextlib.suppress(zstd.ZstdError):
            for kind, partition in key.findall(zstd.ZstdDecompressor().decompress(pack[start.start() :])):
                yield kind.decode(), partition.decode()


class Inventory:
    """What one node has written during a recording, and what it still stores."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.store = RecordStore(node)
        # The last value that was seen, by kind, partition and name.
        self.written: dict[tuple[str, str, str], bytes] = {}
        self.shards = {f"_shard-{shard}": shard for shard in range(1, SHARDS + 1)}

    def scan(self) -> None:
        """Collects the writes in the node's files. Call it before compaction can remove any."""
        for path in sorted(self.node.data.rglob("*.seg")):
            for kind, partition, name, value in _writes(path.read_bytes()):
                if value is not None:
                    self.written[kind, partition, name] = value
                elif kind == JOB_KIND and job_type(name) in STATE_MACHINE_JOBS:
                    self.written.setdefault((kind, partition, name), DUE_MS.pack(0))
        for snapshot in map(Path.read_bytes, self.node.data.rglob("*.snap")):
            for fields in _snapshot_records(snapshot, JOB_KIND, b"_shard-"):
                if job_type(fields[3].decode()) == VERIFY_CUT:
                    self.written[JOB_KIND, fields[2].decode(), fields[3].decode()] = fields[5]

    def inherit(self, jobs: list[Job], until_s: float) -> None:
        """Collects an earlier recording's jobs that are due by `until_s`, since its log may no longer have them."""
        self.shards |= {job.partition: job.shard for job in jobs}
        for job in sorted(jobs, key=lambda job: job.due_ms):
            if job.due_ms <= until_s * 1000 and not job.failures:
                value = self.store.values(job.shard, JOB_KIND, job.partition).get(job.name)
                self.written |= {(JOB_KIND, job.partition, job.name): value} if value else {}

    def locate(self) -> None:
        """Finds the shard of each partition that still has a record."""
        for kind, partition in sorted({key[:2] for key in self.written}):
            for shard in range(1, SHARDS + 1):
                if partition not in self.shards and self.store.values(shard, kind, partition):
                    self.shards[partition] = shard

    def pending_jobs(self) -> list[Job]:
        return [job for partition, shard in self.shards.items() for job in self.store.jobs(shard, partition)]

    def reschedule_finished_jobs(self, now_s: float) -> None:
        """Commits a finished job of each type that has no pending one, and the records that only such jobs delete."""
        due_ms = int(now_s + JOB_DELAY_S) * 1000
        self.scan()
        self.locate()
        jobs = self.pending_jobs()
        stored = {(job.partition, job.name) for job in jobs}
        pending = {job.type for job in jobs if job.failures or job.due_ms > (now_s + RECORDING_LEFT_S) * 1000}
        erased = {partition for kind, partition, _ in self.written if kind == PENDING_ERASURE}
        for (kind, partition, name), value in reversed(self.written.items()):
            if kind in (PENDING_ERASURE, PENDING_MODERATION):
                if name not in self.store.values(self.shards[partition], kind, partition):
                    self.store.create(self.shards[partition], kind, partition, name, value)
            elif kind == JOB_KIND and partition in self.shards and job_type(name) not in pending:
                if (partition, name) in stored or (job_type(name) == ACCOUNT_CHANGED and partition not in erased):
                    continue
                self.store.create(
                    self.shards[partition], kind, partition, name, DUE_MS.pack(due_ms) + value[DUE_MS.size :]
                )
                pending.add(job_type(name))
                print(f"rescheduled {name} in {partition}")

    def stored_kinds(self, declared: set[str]) -> set[str]:
        stored = set()
        # `scan` does not see the keys that a commit adds to the indexes in its shard's own partition.
        indexes = [(kind, f"_shard-{shard}") for kind in declared for shard in range(1, SHARDS + 1)]
        for kind, partition in (*{key[:2] for key in self.written if key[1] in self.shards}, *indexes):
            if kind not in stored and self.store.values(self.shards[partition], kind, partition):
                stored.add(kind)
        # The log may no longer have the records of an earlier recording.
        for pack in conversion.packs(self.node):
            for kind, partition in _packed_keys(pack.read_bytes(), declared):
                if kind not in stored and self.store.values(int(pack.name.split("-")[1]), kind, partition):
                    stored.add(kind)
        return stored
