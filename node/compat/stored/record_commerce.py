"""Records the `commerce` fixture and its continuous backup. `record.py` runs it.

Some kinds of record exist only on a site that has traded at cluster versions 4 to 7, which no later release serves. The
release therefore takes over the previous release's fixture, continues its log and backs it up. Stripe stays down, so
that every order keeps its state and every job stays pending.
"""

import dataclasses
import json
import time
from pathlib import Path

from stored import stripe
from stored.exchange import Exchange
from stored.fixtures import Fixture, fixture_paths, pack
from stored.record_kinds import JOB_DELAY_S
from stored.record_site import SiteRecorder
from stored.record_store import Job
from stored.recorder import output
from stored.stand_in import Call


class CommerceRecorder(SiteRecorder):
    name = "commerce"
    payments = stripe.PROVIDER
    url_key = "payments.stripe_url"

    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        self.origin = Fixture.load(fixture_paths(self.name)[-1])
        self.origin.cluster(directory)
        super().__init__(directory, dataclasses.replace(self.origin.manifest, stripe_calls=[]), provider)
        self.proxy.calls = [Call(**fields) for fields in self.origin.manifest.stripe_calls]
        self.proxy.is_down = True

    def run_scenario(self, out: Path) -> None:
        skip_s = (self.origin.manifest.stopped_at_s or 0) - int(time.time()) + 1
        self.reopen(self.continuous_backup_settings(), skip_s)
        self.inventory.inherit([Job(**fields) for fields in self.origin.manifest.jobs], self.now_s() + JOB_DELAY_S)
        self.await_backup(self.directory / "continuous")
        self.exchanges = self.origin.exchanges
        require_every_state([self.read(exchange) for exchange in self.exchanges])

    def save_backups(self, out: Path) -> None:
        pack(self.directory / "continuous", "*", out / "continuous-backup.tar.xz")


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
