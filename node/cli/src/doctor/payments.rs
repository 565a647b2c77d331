//! Checks the Stripe account, without changing it: the key, the settlement currencies and the webhook endpoints.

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
    checks::run(stripe_settings(config))
        .await
        .into_iter()
        .map(finding)
        .collect()
}
