"""Opens or restores a fixture with a payment provider, and follows its pending jobs. Only the tests use this."""

import contextlib
import json
import re
import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from cluster import Cluster, request, wait_for

from stored import portone, stripe, upgrade, webhooks
from stored.client import Client
from stored.commerce import PREFIX, await_order, lot
from stored.exchange import check
from stored.fixtures import Fixture, unpack
from stored.record_store import Job, RecordStore
from stored.stand_in import Call, StandIn
from stored.testing import StoredDataCase

# Times after the end of the recording. At the first, the rescheduled jobs are still waiting. At the second, they are
# due, and so are the retries and polls. At the third, every deadline and retention period has passed.
SOON_S, LATER_S, MONTHS_LATER_S = 60, 1_200, 200 * 86_400
BACKOFF_S = 120
OVERDUE_S = 5
PROVIDERS = {"stripe": stripe.PROVIDER, "portone": portone.PROVIDER}


class Site:
    """A node with a fixture's data, and the users and the provider's stand-in that belong to it."""

    def __init__(self, fixture: Fixture, cluster: Cluster) -> None:
        self.fixture = fixture
        self.manifest = fixture.manifest
        self.cluster = cluster
        (self.node,) = cluster.nodes
        self.stripe = stripe.Controls(stripe.PROVIDER.url)
        self.portone = portone.Controls(portone.PROVIDER.url)
        self.jobs = [Job(**fields) for fields in self.manifest.jobs]
        self.succeeded_types: set[str] = set()
        self.pending_webhooks = dict(self.manifest.undelivered)
        # `None` while the provider is down.
        self.stand_in: StandIn | None = None

    def set_clock(self, downtime_s: int) -> None:
        """Sets the provider's clock, and the node's from its next start."""
        if self.manifest.stopped_at_s is None:
            raise ValueError(f"{self.fixture.path} does not say when it was recorded")
        self.cluster.clock_offset_s = self.manifest.stopped_at_s + downtime_s - int(time.time())
        if self.stand_in:
            self.stand_in.set_clock(self.cluster.clock_offset_s)

    @contextlib.contextmanager
    def running_at(self, downtime_s: int) -> Iterator[None]:
        """Starts the node this long after the recording, and waits for the jobs that are due by then."""
        self.set_clock(downtime_s)
        with self.cluster:
            self.await_due_jobs()
            yield

    def user(self, role: str) -> Client:
        return Client(self.node.http, self.manifest.tokens[role if role == "operator" else f"{PREFIX}-{role}"])

    def id_of(self, role: str) -> str:
        return self.manifest.ids[f"{PREFIX}-{role}"]

    def recorded(self, path: str, role: str) -> Any:
        wanted = (f"/api/v1/{path}", role if role == "operator" else f"{PREFIX}-{role}")
        return next(each.value for each in self.fixture.exchanges if (each.path, each.user) == wanted)

    def open_page(self, buyer: str) -> str:
        """Returns the URL of the lot `page-open`."""
        return str(self.recorded(f"orders/{lot('page-open')}", buyer)["charge"]["url"])

    def act(self, role: str, name: str, action: str, **fields: object) -> Any:
        return self.user(role).post(f"orders/{lot(name)}/actions", action=action, **fields)

    def await_order(self, name: str, expected: dict[str, Any]) -> Any:
        """Reads the order as its seller."""
        seller = self.user("operator").get(f"auctions/{lot(name)}")["seller"]
        user = next(user for user, user_id in self.manifest.ids.items() if user_id == seller)
        return await_order(Client(self.node.http, self.manifest.tokens[user]), name, expected)

    def books(self, name: str) -> tuple[list[int], ...]:
        """Returns the amounts of a lot's charges at Stripe, and of their refunds and transfers."""
        charges = self.stripe.charges(lot(name))
        moved = ([each["amount"] for charge in charges for each in charge[kind]] for kind in ("refunds", "transfers"))
        return [charge["amount"] for charge in charges], *moved

    def reconcile(self) -> list[Any]:
        """Returns where the orders and the ledgers differ from the provider's records."""
        findings, cursor = [], ""
        while cursor is not None:
            page = self.user("operator").get(f"admin/payments/reconciliation?cursor={cursor}")
            findings += page["differences"] + page["in_flight"]
            cursor = page["next"]
        return findings

    def unfinished_jobs(self, jobs: Iterable[Job]) -> dict[Job, Job]:
        """Maps the unfinished ones to their stored state. A job that has succeeded is deleted, or sleeps."""
        store = RecordStore(self.node)
        partitions = {(job.shard, job.partition) for job in jobs}
        stored = {(job.partition, job.name): job for key in partitions for job in store.jobs(*key)}
        pairs = ((job, stored.get((job.partition, job.name))) for job in jobs)
        return {old: new for old, new in pairs if new and (new.failures or new.due_ms <= old.due_ms)}

    def await_due_jobs(self) -> None:
        due = {job: job for job in self.jobs if job.due_ms <= self.cluster.now_s() * 1000}

        def have_succeeded() -> bool:
            # Each partition costs a process, so finished ones are not read again.
            nonlocal due
            due = self.unfinished_jobs(due)
            return not due

        try:
            wait_for("the stored jobs to succeed", have_succeeded)
        except TimeoutError as error:
            error.add_note("\n".join(map(str, due.values())))
            raise
        self.note_succeeded_types()

    def note_succeeded_types(self) -> None:
        metrics = request(f"{self.node.http}/metrics").body.decode()
        for labels in re.findall(r'^rushroom_commerce_jobs_total\{(.*outcome="done".*)\}', metrics, re.MULTILINE):
            self.succeeded_types.update(re.findall(r'type="([^"]+)"', labels))


class SiteCase(StoredDataCase):
    @contextlib.contextmanager
    def provider_up(self, site: Site) -> Iterator[None]:
        """Runs the provider's stand-in, and sets the clocks to `LATER_S`."""
        provider = PROVIDERS[site.manifest.settings["payments.provider"]]
        calls = [Call(**fields) for fields in site.manifest.provider_calls()]
        with StandIn(provider, self.scratch(), calls) as site.stand_in:
            site.set_clock(LATER_S)
            yield

    @contextlib.contextmanager
    def reopened(
        self, fixture: Fixture, while_down: Callable[[Site], None] = lambda _: None
    ) -> Iterator[tuple[Site, webhooks.Receiver]]:
        """Compares the recorded responses while the provider is down, so that no order changes, and stops the node.

        The body runs with the provider up. By its end, a job of each stored type must have succeeded, and it must have
        checked every stored webhook.
        """
        site = Site(fixture, fixture.cluster(self.scratch()))
        self.succeeds("wal", "verify", site.node.data)
        with webhooks.Receiver() as receiver:
            site.set_clock(SOON_S)
            with site.cluster:
                expected = upgrade.while_provider_is_down(fixture)
                self.assertEqual(check(expected, site.node.http, site.manifest.tokens), [])
                while_down(site)
                site.note_succeeded_types()
            with self.provider_up(site):
                yield site, receiver
        # The recorder lists the jobs some seconds before it kills the node. One that was overdue by then has run.
        finished_by_ms = ((fixture.manifest.stopped_at_s or 0) - OVERDUE_S) * 1000
        stored_types = {job.type for job in site.jobs if job.failures or job.due_ms > finished_by_ms}
        self.assertEqual(stored_types - site.succeeded_types, set())
        self.assertEqual(site.pending_webhooks, {})

    def encrypted_backup(self, fixture: Fixture, name: str) -> tuple[Path, tuple[str | Path, ...]]:
        """Returns the backup's directory, and the arguments that name its key."""
        directory, identity = self.scratch(), self.scratch() / "backup.key"
        unpack(fixture.path.with_name(f"{name}.tar.xz"), directory)
        identity.write_text(str(fixture.manifest.backup_identity))
        return directory, ("--identity", identity)

    @contextlib.contextmanager
    def restored(self, fixture: Fixture, name: str) -> Iterator[tuple[Site, webhooks.Receiver]]:
        """Verifies one of the fixture's backups, restores it to a new node, and waits for the jobs that are due."""
        backup, key = self.encrypted_backup(fixture, name)
        site = Site(fixture, fixture.empty_cluster(self.scratch(), 1))
        if not fixture.manifest.settings["cluster.secret"]:
            # The secret is not in a backup. Without it, the recorded tokens would be invalid.
            site.node.data.mkdir(parents=True)
            shutil.copy(fixture.cluster(self.scratch()).nodes[0].data / "secret", site.node.data)
        site.set_clock(LATER_S)
        self.cli_clock_offset_s = site.cluster.clock_offset_s
        self.succeeds("admin", "backup", "verify", backup.as_uri(), *key)
        with webhooks.Receiver() as receiver, self.provider_up(site):
            with site.cluster:
                restore = ("--json", "restore", "--all", "--from", backup.as_uri(), *key)
                report = json.loads(self.succeeds("admin", "--node", site.node.grpc, *restore))
                self.assertEqual((report["consistent"], report["check"]["violations"]), (True, []))
            # Jobs fail while the shards are offline. The restart skips their backoff.
            with site.running_at(LATER_S + BACKOFF_S):
                yield site, receiver

    def assert_webhooks_arrived(self, site: Site, receiver: webhooks.Receiver) -> None:
        """Checks the stored webhooks that are due, and that no earlier call has checked."""
        now_ms = site.cluster.now_s() * 1000
        later = {job.name.rpartition("/")[2] for job in site.jobs if job.due_ms > now_ms}
        pending = {key: site.pending_webhooks.pop(key) for key in site.pending_webhooks.keys() - later}
        wait_for("webhooks", lambda: pending.keys() <= {delivery.id for delivery in receiver.received})
        # The jobs cause new events too.
        deliveries = [delivery for delivery in receiver.received if delivery.id in pending]
        self.assertEqual(webhooks.differences(pending, deliveries, site.cluster.now_s()), [])

    def assert_consistent(self, site: Site) -> None:
        """`admin check` reads every order, ledger and index."""
        report = self.succeeds("admin", "--node", site.node.grpc, "--json", "check")
        summary = json.loads(report.splitlines()[-1])
        self.assertEqual((summary["remaining"], summary["incomplete"]), (0, None), report)
        self.assertGreater(summary["checked"], 0)
