"""Records the `commerce` fixture and its continuous backup. `record.py` runs it.

Some kinds of record exist only after an upgrade or a restore. The node therefore starts from the data of release 0.1.0,
is upgraded to cluster versions 5, 6 and 7, and is rewound by two restores before it makes most of its sales. Those keep
their terms when it is raised to version 8.
"""

import json
import shutil
from pathlib import Path

from cluster import request, wait_for

from stored import commerce, conversion, stripe, webhooks
from stored.balances import BalancesScenario
from stored.exchange import Exchange
from stored.fixtures import RELEASED, Fixture, Manifest, pack
from stored.record_site import MAIL_SETTINGS, SiteRecorder
from stored.recorder import QUIET_PERIOD_S, output


class CommerceRecorder(SiteRecorder):
    name = "commerce"
    payments = stripe.PROVIDER
    url_key = "payments.stripe_url"

    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        origin = Fixture.load(RELEASED / "0.1.0/data/one-node")
        (node,) = origin.cluster(directory).nodes
        # The other fixtures have a recording, which is larger than all the rest.
        shutil.rmtree(node.data / "recordings")
        settings = origin.manifest.settings | {
            "webhooks.endpoints": f"{webhooks.ENDPOINT},{webhooks.GONE_ENDPOINT}",
            "log.segment_bytes": str(4 << 20),
        }
        tokens = {"operator": origin.manifest.tokens["operator"]}
        manifest = Manifest(1, settings, ids={}, tokens=tokens, refresh_keys={})
        super().__init__(directory, manifest, provider)

    def is_accepted(self, event: webhooks.Event) -> bool:
        """The events of the scenario stay pending, except those that its restore can discard."""
        auction = event["data"]["auction"]
        is_rewound = auction in map(commerce.lot, (commerce.ADOPTED, commerce.ON_HOLD))
        return super().is_accepted(event) or is_rewound or not auction.startswith(commerce.PREFIX)

    def run_scenario(self, out: Path) -> None:
        scenario = self.upgrade()
        self.manifest.settings.update(stripe.SETTINGS | MAIL_SETTINGS)
        self.reopen()
        scenario.set_up_site()
        scenario.set_up_payments()
        # `Inventory` reads the pending erasure from a snapshot, and version 7 compresses their records.
        self.rewind(scenario.erase_account)
        scenario.use_version_6()
        self.admin("cluster", "upgrade", "--to", "7")
        self.await_job("ledger.upgrade_shard")
        scenario.end_new_seller_delay()
        scenario.list_before_restore()
        self.rewind(scenario.trade_before_restore)
        scenario.trade_after_restore()
        scenario.run_show()
        scenario.trade()
        scenario.use_version_7()

        self.inventory.scan()
        self.admin("cluster", "upgrade", "--to", str(conversion.CLUSTER_VERSION))
        conversion.await_heads(self.cluster)
        self.await_job("exposure.count_history")
        scenario.start_backfills()
        scenario.overdraw_account(self.proxy)
        self.reopen(self.continuous_backup_settings())
        self.await_backup(self.directory / "continuous")
        self.receiver.wait_until_quiet(QUIET_PERIOD_S)
        self.proxy.is_down = True
        scenario.trade_while_stripe_is_down()
        self.exchanges = scenario.exchanges
        require_every_state([self.read(exchange) for exchange in self.exchanges])

    def save_backups(self, out: Path) -> None:
        pack(self.directory / "continuous", "*", out / "continuous-backup.tar.xz")

    def upgrade(self) -> BalancesScenario:
        self.restart({})
        self.admin("cluster", "upgrade", "--to", "5")
        self.await_status("PUT", "me/profile", {"bio": ""}, 204)
        scenario = BalancesScenario(self, self.operator)
        scenario.use_version_5()
        self.admin("cluster", "upgrade", "--to", "6")
        self.await_status("GET", "admin/consistency", None, 200)
        self.await_job("sales.scan_shard")
        scenario.rate_before_upgrade()
        return scenario

    def await_status(self, method: str, path: str, body: object, status: int) -> None:
        url, headers = f"{self.url}/api/v1/{path}", {"Authorization": f"Bearer {self.operator.token}"}
        wait_for(f"{method} {path}", lambda: request(url, method, body, headers).status == status)


def require_every_state(exchanges: list[Exchange]) -> None:
    """Compares the recorded orders with the states that the release's OpenAPI document declares."""
    schemas = json.loads(output("openapi"))["components"]["schemas"]
    orders = [exchange.value for exchange in exchanges if "payment_mode" in exchange.value]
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
