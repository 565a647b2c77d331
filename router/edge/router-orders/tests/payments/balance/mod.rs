//! Sites that pay their sellers from a balance. A lot costs 4,000 with shipping, and earns its seller 3,900.

mod batches;
mod capabilities;
mod debts;
mod destinations;
mod evidence;
mod fairness;
mod limits;
mod pending_refunds;
mod presets;
mod refunds;
mod requests;
mod stripe_tax;
mod tax_table;

use super::site::CardSite;
use commerce::balance_policy::BalancePolicy;
use router_testkit::{fake::Fake, harness::site_options};
use serde_json::Value;
use std::path::Path;

/// Earnings are sent in full, as soon as the buyer has confirmed the delivery.
pub(super) fn immediate_policy() -> BalancePolicy {
    BalancePolicy {
        availability_ms: 0,
        reserve_bps: 0,
        batch_interval_ms: 0,
        ..BalancePolicy::default()
    }
}

/// The seller has a payout account, and is past the delay for new sellers.
async fn site_with(policy: BalancePolicy) -> CardSite {
    unfunded_site_with(policy).await.funded()
}

/// The same, but the operator's balance has only what buyers pay.
async fn unfunded_site_with(policy: BalancePolicy) -> CardSite {
    let mut options = site_options();
    options.orders.balance_policy = Some(policy);
    establish(CardSite::over(Fake::new(), options).await).await
}

/// A site with the immediate policy, whose users can export their accounts.
async fn site_with_archive(dir: &Path) -> CardSite {
    let mut options = site_options();
    options.orders.balance_policy = Some(immediate_policy());
    establish(CardSite::with_archive(options, dir).await).await.funded()
}

fn parse_exported(record: &Value) -> Value {
    serde_json::from_str(record["json"].as_str().unwrap()).unwrap()
}

async fn establish(site: CardSite) -> CardSite {
    site.onboard_seller().await;
    site.decide("end_delay").await;
    site.deliver_webhooks().await;
    site
}
