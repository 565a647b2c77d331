//! Checks the Stripe account, without changing it, and that the site charges something to cover Stripe's fees.

use super::Finding;
use rushroom_app::stripe_settings;
use rushroom_config::{Config, PaymentsProvider};
use stripe_client::checks::{self, Check};

const CHECK: &str = "payments";

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    if config.payments_provider != PaymentsProvider::Stripe {
        return Vec::new();
    }
    let finding = |check| match check {
        Check::Passed(message) => Finding::ok(CHECK, message),
        Check::Warning(problem) => Finding::warning(CHECK, problem.message, problem.fix),
        Check::Failed(problem) => Finding::failed(CHECK, problem.message, problem.fix),
    };
    let checks = checks::run(stripe_settings(config)).await;
    checks.into_iter().map(finding).chain(check_fees(config)).collect()
}

/// The site's settings are in the cluster, which need not be running.
fn check_fees(config: &Config) -> Option<Finding> {
    let message = "orders.commission_bps is 0: unless the site's settings have a commission or a processing fee, you pay \
                   Stripe's fees on every sale";
    let fix = "set orders.commission_bps, or a processing fee in the site's settings";
    (config.orders_commission_bps == 0).then(|| Finding::warning(CHECK, message, fix))
}
