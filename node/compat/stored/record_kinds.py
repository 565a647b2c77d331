"""Checks that a node stores every kind of record and every type of job that its release declares.

Most jobs run and are deleted within milliseconds, so no crash leaves one of each type. But a job runs at least once: it
stays stored if its node fails between the run and the deletion. `Inventory.reschedule_finished_jobs` creates that
state. It takes finished jobs from the release's own WAL, and commits them again with only their due time changed.
"""

import contextlib
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from cluster import SHARDS, Node
from interfaces import sources

from stored import protobuf
from stored.record_store import DUE_MS, JOB_KIND, Job, RecordStore, job_type

# Field 8 of a log entry, a `RecordCommit`: its tag and length, and the tag of its partition.
COMMIT_START = re.compile(rb"(?=\x42[\x80-\xff]{0,2}[\x00-\x7f]\x0a)")
# A restore writes this record straight into a snapshot, and the job `account.changed` deletes it.
PENDING_ERASURE = "pending_erasure"
ACCOUNT_CHANGED = "account.changed"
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


class Inventory:
    """What one node has written during a recording, and what it still stores."""

    def __init__(self, node: Node, declared: Declared) -> None:
        self.node = node
        self.declared = declared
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
                elif kind == JOB_KIND:
                    # The log has only the deletion of a job that a state machine wrote. Such a job has no body.
                    self.written.setdefault((kind, partition, name), DUE_MS.pack(0))
        for snapshot in map(Path.read_bytes, self.node.data.rglob("*.snap")):
            for start in re.finditer(re.escape(protobuf.encode({1: PENDING_ERASURE})), snapshot):
                # The fields of a `Record`, up to its value.
                number, position, fields = 0, start.start(), {}
                while number != 5:
                    number, fields[number], position = protobuf.read_field(snapshot, position)
                self.written[PENDING_ERASURE, fields[2].decode(), ""] = fields[5]

    def locate(self) -> None:
        """Finds the shard of each partition that still has a record."""
        for kind, partition in sorted({key[:2] for key in self.written}):
            for shard in range(1, SHARDS + 1):
                if partition not in self.shards and self.store.values(shard, kind, partition):
                    self.shards[partition] = shard

    def pending_jobs(self) -> list[Job]:
        return [job for partition, shard in self.shards.items() for job in self.store.jobs(shard, partition)]

    def reschedule_finished_jobs(self, due_ms: int) -> None:
        """Commits a finished job of each type that has no pending one, and the erasure that a restore left pending."""
        self.scan()
        self.locate()
        jobs = self.pending_jobs()
        stored = {(job.partition, job.name) for job in jobs}
        pending = {job.type for job in jobs if job.failures or job.due_ms > (time.time() + RECORDING_LEFT_S) * 1000}
        erased = {partition for kind, partition, _ in self.written if kind == PENDING_ERASURE}
        for (kind, partition, name), value in reversed(self.written.items()):
            if kind == PENDING_ERASURE:
                self.store.create(self.shards[partition], kind, partition, name, value)
            elif kind == JOB_KIND and partition in self.shards and job_type(name) not in pending:
                if (partition, name) in stored or (job_type(name) == ACCOUNT_CHANGED and partition not in erased):
                    continue
                self.store.create(
                    self.shards[partition], kind, partition, name, DUE_MS.pack(due_ms) + value[DUE_MS.size :]
                )
                pending.add(job_type(name))
                print(f"rescheduled {name} in {partition}")

    def require_all(self) -> list[Job]:
        """Returns the pending jobs. Raises `RuntimeError` unless the node stores every kind and type at this moment."""
        stored = set()
        for kind, partition in {key[:2] for key in self.written if key[1] in self.shards}:
            if kind not in stored and self.store.values(self.shards[partition], kind, partition):
                stored.add(kind)
        jobs = self.pending_jobs()
        kinds, types = self.declared.record_kinds - stored, self.declared.job_types - {job.type for job in jobs}
        if kinds or types:
            raise RuntimeError(f"the node lacks the record kinds {sorted(kinds)} and the job types {sorted(types)}")
        return jobs
