//! Alert scenarios that serve fake metrics, for the services and faults that the cluster under test lacks.

use super::{AlertTest, faults::FakeMetrics};
use anyhow::Result;

/// Serves fake metrics, because the cluster under test has no card processor.
pub(super) async fn payments(test: &mut AlertTest) -> Result<()> {
    #[rustfmt::skip]
    let alerts = [
        ("RushroomChargesStuck", "rushroom_commerce_failing_payment_jobs{queue=\"charges\"}"),
        ("RushroomTransfersStuck", "rushroom_commerce_failing_payment_jobs{queue=\"transfers\"}"),
        ("RushroomTaxFilingsStuck", "rushroom_commerce_failing_payment_jobs{queue=\"tax\"}"),
        ("RushroomMoneyNotConserved", "rushroom_commerce_unbalanced_commits_total"),
        ("RushroomLimitNeedsReview", "rushroom_commerce_waiting_reviews"),
        ("RushroomChargebackOpened", "rushroom_commerce_chargebacks_total{state=\"open\"}"),
        ("RushroomPaymentWebhooksRejected", "rushroom_commerce_processor_webhooks_total{outcome=\"rejected\"}"),
    ];
    forge(test, &alerts, 1).await
}

/// Fires each of `alerts` by raising a fake series, the second of its pair, from 0 to `value`.
pub(super) async fn forge(test: &mut AlertTest, alerts: &[(&str, &'static str)], value: u64) -> Result<()> {
    let mut servers = Vec::new();
    for (_, series) in alerts {
        servers.push(FakeMetrics::serve(series).await?);
    }
    let forged = Vec::from_iter(servers.iter().map(|metrics| metrics.url.clone()));
    test.prometheus
        .scrape(&[test.cluster.urls(), forged.clone()].concat())?;
    test.prometheus.await_baseline(&forged).await?;
    test.start_timer();
    servers.iter().for_each(|metrics| metrics.set(value));
    let names: Vec<&str> = alerts.iter().map(|(name, _)| *name).collect();
    test.expect_firing("forged: a fake value of the metric", &names).await?;
    test.start_timer();
    test.scrape_all()?;
    test.expect_resolved(&names).await
}

pub(super) async fn failing_email(test: &mut AlertTest) -> Result<()> {
    let series = "rushroom_commerce_emails_total{outcome=\"failed\"}";
    forge(test, &[("RushroomEmailFailing", series)], 1).await
}

pub(super) async fn failing_sign_in(test: &mut AlertTest) -> Result<()> {
    #[rustfmt::skip]
    let alerts = [
        ("RushroomSignInBroken", "rushroom_edge_sign_in_broken{provider=\"oidc\"}"),
        ("RushroomSignInsFailing", "rushroom_edge_sign_ins_failed_total{provider=\"oidc\",reason=\"misconfigured\"}"),
    ];
    forge(test, &alerts, 10).await
}

pub(super) async fn gateway(test: &mut AlertTest) -> Result<()> {
    #[rustfmt::skip]
    let alerts = [
        ("RushroomGatewayOverloaded", "rushroom_gateway_stream_problems{problem=\"overloaded\"}"),
        ("RushroomGatewayCannotPublish", "rushroom_gateway_stream_problems{problem=\"server_unavailable\"}"),
    ];
    forge(test, &alerts, 1).await
}

/// Serves fake metrics, because neither a faulty leader nor a faulty system clock is available.
pub(super) async fn clamped_timestamps(test: &mut AlertTest) -> Result<()> {
    let clock_step = "rushroom_raft_degraded{reason=\"clock_step\"}";
    forge(test, &[("RushroomClockUnfit", clock_step)], 1).await?;
    let clamped = "rushroom_shard_clamped_timestamps_total{shard=\"1\"}";
    forge(test, &[("RushroomStampsClamped", clamped)], 1).await
}
