"""Records the `commerce` fixture and its continuous backup. `record.py` runs it.

Some kinds of record exist only after an upgrade or a restore. The node therefore starts from the data of release 0.1.0,
is upgraded to cluster versions 5, 6 and 7, and is rewound by two restores before it makes most of its sales.
"""

import dataclasses
import json
import shutil
import tempfile
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from cluster import request, run, wait_for

from stored import commerce, stripe, webhooks
from stored.balances import BalancesScenario
from stored.client import Client
from stored.fixtures import RELEASED, Fixture, Manifest, pack
from stored.record_kinds import Declared, Inventory
from stored.recorder import QUIET_PERIOD_S, BackupKey, Recorder, output

# Rescheduled jobs are due this long after the recording, so that a test can first read what they start from.
JOB_DELAY_S = 600
# `admin restore` exits with this if it has restored every shard, and leaves something to the operator.
NEEDS_OPERATOR = 5
MAIL_SETTINGS = {"mail.directory": "mail", "mail.from": "orders@example.test", "mail.delay_s": str(JOB_DELAY_S)}


def is_accepted(event: webhooks.Event) -> bool:
    """The events of the scenario stay pending, except those that its restore can discard."""
    # The rescheduled job `auction.closed` would replace a pending event with one that has a later `timestamp`.
    if event["type"] == "auction.closed":
        return True
    auction = event["data"]["auction"]
    return not auction.startswith(commerce.PREFIX) or auction in map(commerce.lot, (commerce.ADOPTED, commerce.ON_HOLD))


class CommerceRecorder(Recorder):
    def __init__(self, directory: Path, provider: dict[str, str], declared: Declared) -> None:
        origin = Fixture.load(RELEASED / "0.1.0/data/one-node")
        (node,) = origin.cluster(directory).nodes
        # The other fixtures have a recording, which is larger than all the rest.
        shutil.rmtree(node.data / "recordings")
        settings = origin.manifest.settings | {
            "webhooks.endpoints": f"{webhooks.ENDPOINT},{webhooks.GONE_ENDPOINT}",
            "log.segment_bytes": str(4 << 20),
        }
        # Scrubbing erased data would purge the log. Without it, the restore's snapshots stay the last ones.
        provider = provider | {"log.erase_within_hours": "0", "auth.oidc_scopes": "openid profile email"}
        tokens = {"operator": origin.manifest.tokens["operator"]}
        super().__init__(directory, Manifest(1, settings, ids={}, tokens=tokens, refresh_keys={}), provider)
        self.inventory = Inventory(node, declared)
        self.operator = Client(self.url, tokens["operator"])

    def record(self, out: Path) -> None:
        backup = self.directory / "continuous"
        backup.mkdir()
        key = BackupKey.generate()
        with (
            webhooks.Receiver(is_accepted) as receiver,
            stripe.StandIn(self.directory, []),
            stripe.RecordingProxy() as proxy,
        ):
            try:
                scenario = self.upgrade()
                self.manifest.settings.update(stripe.SETTINGS | MAIL_SETTINGS)
                through_proxy = {"payments.stripe_url": stripe.PROXY_URL}
                self.restart(through_proxy)
                scenario.set_up_site()
                scenario.set_up_payments()
                # `Inventory` reads the pending erasure from a snapshot, and version 7 compresses their records.
                self.rewind(scenario.erase_account)
                scenario.use_version_6()
                self.admin("cluster", "upgrade", "--to", "7")
                self.await_migration("ledger.upgrade_shard")
                scenario.end_new_seller_delay()
                scenario.list_before_restore()
                self.rewind(scenario.trade_before_restore)
                scenario.trade_after_restore()

                self.restart(through_proxy | {"backup.url": backup.as_uri(), "backup.recipients": key.recipient})
                scenario.run_show()
                scenario.trade()
                scenario.use_version_7()
                receiver.wait_until_quiet(QUIET_PERIOD_S)
                proxy.is_down = True
                scenario.trade_while_stripe_is_down()
                self.exchanges = scenario.exchanges
                self.read_values()
                self.require_every_state()
                self.inventory.reschedule_finished_jobs(int(time.time() + JOB_DELAY_S) * 1000)
                jobs = self.inventory.require_all()
                cluster_version = self.cluster_version()
                self.await_backup(backup)
            finally:
                self.cluster.kill()
        manifest = dataclasses.replace(
            self.manifest,
            stopped_at_s=int(time.time()),
            undelivered={sent.id: sent.event for sent in receiver.received if not is_accepted(sent.event)},
            cluster_version=cluster_version,
            jobs=[dataclasses.asdict(job) for job in jobs],
            stripe_calls=[dataclasses.asdict(call) for call in proxy.calls],
            backup_identity=key.identity,
        )
        Fixture(out / "commerce", manifest, self.exchanges).save(self.directory)
        pack(backup, "*", out / "continuous-backup.tar.xz")

    def upgrade(self) -> BalancesScenario:
        self.restart({})
        self.admin("cluster", "upgrade", "--to", "5")
        self.await_status("PUT", "me/profile", {"bio": ""}, 204)
        scenario = BalancesScenario(self, self.operator)
        scenario.use_version_5()
        self.admin("cluster", "upgrade", "--to", "6")
        self.await_status("GET", "admin/consistency", None, 200)
        self.await_migration("sales.scan_shard")
        scenario.rate_before_upgrade()
        return scenario

    def await_status(self, method: str, path: str, body: object, status: int) -> None:
        url, headers = f"{self.url}/api/v1/{path}", {"Authorization": f"Bearer {self.operator.token}"}
        wait_for(f"{method} {path}", lambda: request(url, method, body, headers).status == status)

    def await_migration(self, job_type: str) -> None:
        runs = f'rushroom_commerce_jobs_total{{type="{job_type}"'
        wait_for(job_type, lambda: runs in request(f"{self.url}/metrics").body.decode())
        time.sleep(QUIET_PERIOD_S)
        self.inventory.scan()

    def rewind(self, discarded: Callable[[], None]) -> None:
        """Takes a backup before and after `discarded`, and restores the first. That repeats the second's erasures."""
        backups = Path(tempfile.mkdtemp(dir=self.directory))
        self.admin("backup", "--to", backups.as_uri(), "--all")
        time.sleep(1)
        at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        discarded()
        self.admin("backup", "--to", backups.as_uri(), "--all")
        self.inventory.scan()
        admin = ("admin", "--node", self.cluster.nodes[0].grpc, "--who", "recorder")
        result = run(*admin, "restore", "--from", backups.as_uri(), "--all", "--at", at, "--force", "rewind")
        if result.returncode not in (0, NEEDS_OPERATOR):
            raise RuntimeError(f"the restore exited with {result.returncode}: {result.stdout}{result.stderr}")
        self.inventory.scan()

    def require_every_state(self) -> None:
        """Compares the recorded orders with the states that the release's OpenAPI document declares."""
        schemas = json.loads(output("openapi"))["components"]["schemas"]
        orders = [exchange.value for exchange in self.exchanges if "payment_mode" in exchange.value]
        seen = {
            # Only a direct payment is reported.
            "OrderState": {"payment_reported", *(order["state"] for order in orders)},
            "PayoutStatus": {order["payout"]["status"] for order in orders if "payout" in order},
            "ChargeStatus": {order["charge"]["status"] for order in orders if "charge" in order},
            "ChargebackStatus": {order["chargeback"] for order in orders if "chargeback" in order},
        }
        for schema, values in seen.items():
            if missing := set(schemas[schema]["enum"]) - values:
                raise RuntimeError(f"no card order has these values of {schema}: {sorted(missing)}")
