"""Records the `earnings` fixture and its encrypted continuous backup. `record.py` runs it.

The node is new, so every order follows the rules of the release's cluster version. Its clock skips into the next month,
because only then is an invoice issued.
"""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cluster import SHARDS, wait_for

from stored import audience, moderation, site_rules, stripe, webhooks
from stored.earnings import SELLERS, EarningsScenario
from stored.fixtures import Manifest, pack
from stored.record_kinds import JOB_DELAY_S
from stored.record_site import MAIL_SETTINGS, NEW_SITE_SETTINGS, SiteRecorder
from stored.recorder import QUIET_PERIOD_S

NEXT_MONTH_S = 33 * 86_400


class EarningsRecorder(SiteRecorder):
    name = "earnings"
    payments = stripe.PROVIDER
    url_key = "payments.stripe_url"

    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        settings = NEW_SITE_SETTINGS | stripe.SETTINGS | MAIL_SETTINGS | audience.SETTINGS
        super().__init__(directory, Manifest(1, settings, ids={}, tokens={}, refresh_keys={}), provider)
        self.skip_begins = datetime.now(UTC) + timedelta(days=1)

    def is_accepted(self, event: webhooks.Event) -> bool:
        """The events of the first month would run out of retries."""
        return super().is_accepted(event) or datetime.fromisoformat(event["timestamp"]) < self.skip_begins

    def run_scenario(self, out: Path) -> None:
        self.start_new_site()
        scenario = EarningsScenario(self, self.operator)
        # The identity provider's clock cannot skip, so everyone signs in first.
        scenario.add_users((*SELLERS, "limited", "second-operator", *site_rules.ROLES, *audience.ROLES))
        moderation.sign_in(scenario, self)
        scenario.set_up_site()
        scenario.set_up_payments()
        scenario.set_up_sellers()
        scenario.approve_seller("host")
        site_rules.require_identities(scenario)
        site_rules.sell_in_invoiced_month(scenario)
        scenario.reverse_batch_at_stripe()
        self.receiver.wait_until_quiet(QUIET_PERIOD_S)

        self.reopen({"payments.availability_days": "7"}, skip_s=NEXT_MONTH_S)
        self.await_job("balance.read_payouts")
        scenario.sell_with_availability_period()
        audience.send_mail(scenario)
        continuous = self.continuous_backup_settings()
        self.reopen(continuous, skip_s=2 * JOB_DELAY_S)
        scenario.run_show()
        scenario.trade()
        site_rules.add(scenario)
        self.await_second_checkpoints(self.directory / "continuous", continuous)

        self.reopen(continuous)
        moderation.add(scenario, self)
        audience.add(scenario)
        scenario.use_balances()
        self.receiver.wait_until_quiet(QUIET_PERIOD_S)
        self.proxy.is_down = True
        scenario.trade_while_stripe_is_down()
        self.exchanges = scenario.exchanges

    def await_second_checkpoints(self, backup: Path, continuous: dict[str, str]) -> None:
        """A later checkpoint uploads only the blocks that its base lacks."""

        def have_base() -> bool:
            shards = [path.parents[1].name for path in backup.glob("continuous/*/snapshots/*/*/*/manifest.json")]
            return all(shards.count(f"shard-{shard:04}") > 1 for shard in range(1, SHARDS + 1))

        self.reopen(continuous | {"backup.snapshot_interval_s": "10"})
        wait_for("a second checkpoint of each shard", have_base)

    def save_backups(self, out: Path) -> None:
        pack(self.directory / "continuous", "*", out / "earnings-backup.tar.xz")
