//! Checks the account at the payment processor, without changing it, and that the commission covers its fees.

use super::Finding;
use rushroom_app::{order_options, stripe_settings};
use rushroom_config::{Config, PaymentsProvider};

const CHECK: &str = "payments";

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    match config.payments_provider {
        PaymentsProvider::Direct | PaymentsProvider::Fake => Vec::new(),
        PaymentsProvider::Stripe => check_stripe(config).await,
        PaymentsProvider::PortOne => check_portone(config).await,
    }
}

async fn check_stripe(config: &Config) -> Vec<Finding> {
    use stripe_client::checks::{self, Check};
    let finding = |check| match check {
        Check::Passed(message) => Finding::ok(CHECK, message),
        Check::Warning(problem) => Finding::warning(CHECK, problem.message, problem.fix),
        Check::Failed(problem) => Finding::failed(CHECK, problem.message, problem.fix),
    };
    let mut checks = checks::run(stripe_settings(config)).await;
    if config.bank_files().is_none() {
        let wait_days = order_options(config)
            .longest_payout_wait_ms(None, 0)
            .div_ceil(86_400_000);
        checks.extend(checks::check_payouts(stripe_settings(config), wait_days, config.payments_reserve_days).await);
    }
    checks
        .into_iter()
        .map(finding)
        .chain(check_fees(config, "Stripe"))
        .collect()
}

async fn check_portone(config: &Config) -> Vec<Finding> {
    use portone_client::checks::{self, Check};
    let finding = |check| match check {
        Check::Passed(message) => Finding::ok(CHECK, message),
        Check::Warning(problem) => Finding::warning(CHECK, problem.message, problem.fix),
        Check::Failed(problem) => Finding::failed(CHECK, problem.message, problem.fix),
    };
    let checks = checks::run(config.portone_settings()).await;
    checks
        .into_iter()
        .map(finding)
        .chain(check_fees(config, "the gateway"))
        .chain(check_form_origin(config))
        .collect()
}

fn check_form_origin(config: &Config) -> Option<Finding> {
    let message = "PortOne's script runs on the site's own origin, where it can read the session of whoever pays";
    let fix = "give the site a second host name, register it with your gateways, and set payments.portone.form_origin";
    let is_shared = config.payments_portone_form_origin.is_empty();
    is_shared.then(|| Finding::warning(CHECK, message, fix))
}

/// The site's settings are in the cluster, which need not be running.
fn check_fees(config: &Config, processor: &str) -> Option<Finding> {
    let message = format!(
        "orders.commission_bps is {}, which does not cover {processor}'s fees: unless the site's settings charge more, \
         your balance will fall short of the sellers' payouts",
        config.orders_commission_bps
    );
    let fix = "raise orders.commission_bps, set a processing fee in the site's settings, or keep adding funds";
    (config.orders_commission_bps <= config.payments_fee_estimate_bps).then(|| Finding::warning(CHECK, message, fix))
}
