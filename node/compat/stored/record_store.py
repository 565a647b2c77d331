"""Reads and writes a node's records and jobs through `Shards.Records`, the gRPC method that its peers use.

Python's standard library has no HTTP/2, so curl makes the calls. The node must lead every shard.
"""

import json
import struct
import subprocess
from dataclasses import dataclass
from typing import Any, Self

from cluster import TIMEOUT_S, Node

from stored import protobuf

JOB_KIND = "job"
# A job's value starts with its due time.
DUE_MS = struct.Struct(">Q")
# A gRPC message starts with a compression flag and its length.
FRAME_HEADER = struct.Struct(">BI")
PAGE_SIZE = 100


@dataclass(frozen=True)
class Job:
    shard: int
    partition: str
    # QUEUE/TYPE/KEY.
    name: str
    due_ms: int
    # The number of consecutive runs that have failed.
    failures: int

    @classmethod
    def parse(cls, shard: int, partition: str, name: str, value: bytes) -> Self:
        (due_ms,) = DUE_MS.unpack_from(value)
        return cls(shard, partition, name, due_ms, json.loads(value[DUE_MS.size :] or "{}").get("failures", 0))

    @property
    def type(self) -> str:
        return job_type(self.name)


def job_type(name: str) -> str:
    return name.split("/")[1]


class RecordStore:
    def __init__(self, node: Node) -> None:
        self.url = f"http://{node.grpc}/rushroom.shard.v1.Shards/Records"

    def values(self, shard: int, kind: str, partition: str) -> dict[str, bytes]:
        """Returns a partition's records of one kind, by name."""
        found: dict[str, bytes] = {}
        while True:
            page = protobuf.encode({1: max(found), 2: PAGE_SIZE} if found else {2: PAGE_SIZE})
            reply = self._call(shard, {1: protobuf.encode({1: kind, 2: partition, 4: page})})
            records = [protobuf.decode(record) for record in reply[1]]
            found |= {b"".join(record[3]).decode(): b"".join(record[5]) for record in records}
            if len(records) < PAGE_SIZE and not reply[3]:
                return found

    def jobs(self, shard: int, partition: str) -> list[Job]:
        return [Job.parse(shard, partition, *record) for record in self.values(shard, JOB_KIND, partition).items()]

    def create(self, shard: int, kind: str, partition: str, name: str, value: bytes) -> None:
        write = protobuf.encode({1: kind, 2: name, 3: 0, 4: value})
        if not self._call(shard, {2: protobuf.encode({1: partition, 2: write})})[4]:
            raise RuntimeError(f"the {kind} record {name!r} of partition {partition} exists")

    def _call(self, shard: int, request: dict[int, int | str | bytes]) -> dict[int, list[Any]]:
        message = protobuf.encode({1: shard, 2: protobuf.encode(request)})
        command = ["curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-", self.url]
        command += ["-H", "Content-Type: application/grpc"]
        frame = FRAME_HEADER.pack(0, len(message)) + message
        reply = subprocess.run(command, input=frame, stdout=subprocess.PIPE, timeout=TIMEOUT_S, check=True).stdout
        # A call that fails has only trailers.
        if not reply:
            raise RuntimeError(f"{self.url} failed for shard {shard}: {request}")
        return protobuf.decode(reply[FRAME_HEADER.size :])
