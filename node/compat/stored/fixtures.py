"""The fixtures of a release, in `released/VERSION/data`.

one-node.tar.xz, three-nodes.tar.xz   data directories of killed nodes, as `nodeN/data`
one-node.jsonl, three-nodes.jsonl     a `Manifest`, then one `Exchange` a line: what the release returned
backup.tar.xz                         a backup of the three-node cluster, which holds the same values
export.jsonl                          the export of a sold auction, with its reserve and maxima revealed
schema.cql                            the migration steps of the shared archive
"""

import dataclasses
import json
import tarfile
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from cluster import Cluster

from stored.exchange import Exchange

RELEASED = Path(__file__).resolve().parents[1] / "released"
REPOSITORY = RELEASED.parents[2]


def releases() -> list[Path]:
    """Returns the fixture directory of every recorded release."""
    found = sorted(RELEASED.glob("*/data"))
    if not found:
        raise FileNotFoundError(f"no stored-data fixtures in {RELEASED}")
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


@dataclass(frozen=True)
class Fixture:
    """One recorded cluster."""

    path: Path
    manifest: Manifest
    exchanges: list[Exchange]

    @classmethod
    def load(cls, path: Path) -> Self:
        """`path` has no suffix, as in `released/0.1.0/data/one-node`."""
        head, *rest = map(json.loads, path.with_suffix(".jsonl").read_bytes().splitlines())
        return cls(path, Manifest(**head), [Exchange(**line) for line in rest])

    def save(self, cluster_directory: Path) -> None:
        lines = [dataclasses.asdict(self.manifest), *map(dataclasses.asdict, self.exchanges)]
        text = "".join(json.dumps(line, ensure_ascii=False, separators=(",", ":")) + "\n" for line in lines)
        self.path.with_suffix(".jsonl").write_text(text, encoding="utf-8")
        pack(cluster_directory, "node*/data", self.path.with_suffix(".tar.xz"))

    def cluster(self, directory: Path) -> Cluster:
        """Unpacks the data directories, and returns their cluster without starting it."""
        unpack(self.path.with_suffix(".tar.xz"), directory)
        return restartable(directory, self.manifest.size, self.manifest.settings)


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
        # Extraction filters exist from Python 3.11.4.
        tar.extraction_filter = getattr(tarfile, "data_filter", None)
        tar.extractall(directory)
