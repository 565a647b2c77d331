"""What the recorders of all fixtures share."""

import json
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from cluster import SHARDS, Cluster, request, run, wait_for

from stored import conversion, signin
from stored.client import Client
from stored.exchange import Exchange, compare, served_by
from stored.fixtures import Manifest, restartable

# Longer than the archive takes to write and sync a change.
QUIET_PERIOD_S = 3
# The first round of scrubbing starts up to a minute after a node.
SCRUB_TIMEOUT_S = 180


def output(*arguments: str | Path, clock_offset_s: int = 0) -> str:
    result = run(*arguments, clock_offset_s=clock_offset_s)
    if result.returncode != 0:
        raise RuntimeError(f"rushroom {arguments} exited with {result.returncode}: {result.stdout}{result.stderr}")
    return result.stdout


@dataclass(frozen=True)
class BackupKey:
    """An age key pair."""

    identity: str
    recipient: str

    @classmethod
    def generate(cls) -> Self:
        words = subprocess.run(["age-keygen"], capture_output=True, text=True, check=True).stdout.split()
        return cls(words[-1], next(word for word in words if word.startswith("age1")))


class Recorder:
    """Runs the cluster in `directory`, creates its users, and reads the values to record."""

    def __init__(self, directory: Path, manifest: Manifest, provider: dict[str, str]) -> None:
        self.directory = directory
        self.manifest = manifest
        self.provider = provider
        self.cluster = Cluster(directory, manifest.size)
        self.url = self.cluster.nodes[0].http
        self.exchanges: list[Exchange] = []

    def restart(self, settings: dict[str, str], clock_offset_s: int = 0) -> None:
        self.cluster.kill()
        self.cluster = restartable(
            self.directory, self.manifest.size, self.manifest.settings | self.provider | settings
        )
        self.cluster.clock_offset_s = clock_offset_s
        self.cluster.start()

    def sign_in(self, name: str) -> tuple[str, Client]:
        session = signin.sign_in(self.url, name)
        self.manifest.refresh_keys[name] = session["refresh_token"]
        return self.add_user(name, session)

    def guest(self, name: str) -> tuple[str, Client]:
        return self.add_user(name, request(f"{self.url}/api/v1/auth/guest", "POST", {"name": f"손님 {name}"}).json())

    def add_user(self, name: str, session: dict[str, Any]) -> tuple[str, Client]:
        secret = self.manifest.settings["cluster.secret"].encode()
        token = signin.extend(session["token"], secret or (self.cluster.nodes[0].data / "secret").read_bytes())
        self.manifest.ids[name] = session["user"]["id"]
        self.manifest.tokens[name] = token
        return session["user"]["id"], Client(self.url, token)

    def admin(self, *arguments: str) -> str:
        admin = ("admin", "--node", self.cluster.nodes[0].grpc, "--who", "recorder")
        return output(*admin, *arguments, clock_offset_s=self.cluster.clock_offset_s)

    def now_s(self) -> float:
        return self.cluster.now_s()

    def cluster_version(self) -> int:
        return int(json.loads(self.admin("--json", "cluster", "version"))["cluster_version"])

    def read(self, exchange: Exchange, url: str | None = None) -> Exchange:
        """Waits while the shard has no leader, which happens when a busy machine causes a leadership transfer."""

        def attempt() -> Exchange | None:
            result = exchange.send(url or self.cluster.nodes[(exchange.node or 1) - 1].http, self.manifest.tokens)
            return result if result.status != 503 else None

        return wait_for(exchange.path, attempt)

    def read_values(self) -> None:
        """Reads every value from one node, and requires all that serve it to return the same a while later."""
        time.sleep(QUIET_PERIOD_S)
        planned, self.exchanges = self.exchanges, [self.read(exchange) for exchange in self.exchanges]
        problems = [
            f"{exchange.path} returned {exchange.status}"
            for plan, exchange in zip(planned, self.exchanges, strict=True)
            if exchange.status != plan.status
        ]
        time.sleep(QUIET_PERIOD_S)
        for node in self.cluster.nodes:
            problems += [
                f"node {node.id}, {exchange.path}: {difference}"
                for exchange in served_by(node.id, self.exchanges)
                for again in [self.read(exchange, node.http)]
                for difference in compare([exchange.status, exchange.value], [again.status, again.value])
            ]
        if problems:
            raise RuntimeError("\n".join(["the values to record are not stable:", *problems]))

    def await_scrub(self) -> None:
        """Waits until a round of scrubbing has merged the recent records of every replica into its packs."""
        before = [(node, conversion.pack_sizes(node)) for node in self.cluster.nodes]

        def have_grown() -> bool:
            return all(len(conversion.pack_sizes(node).items() - old.items()) == SHARDS for node, old in before)

        wait_for("a round of scrubbing", have_grown, SCRUB_TIMEOUT_S)
        time.sleep(QUIET_PERIOD_S)

    def await_backup(self, backup: Path) -> None:
        """Waits until the continuous backup can restore the present moment."""
        now_ms = self.now_s() * 1000

        def is_covered() -> bool:
            listing = json.loads(self.admin("--json", "backup", "list", backup.as_uri()))
            return any(window["until_ms"] > now_ms for each in listing["continuous"] for window in each["windows"])

        wait_for("the continuous backup", is_covered)
