//! The staff's list has a held or banned seller's money from the moment of that decision.

use super::site::{CardSite, DAY_MS, connect_to_stripe};
use reqwest::Method;
use router_testkit::harness::{TestEdge, site_options, wait_for_records};
use serde_json::{Value, json};
use std::sync::Arc;

async fn stop_payouts(site: &CardSite, is_ban: bool) {
    if is_ban {
        let path = format!("admin/users/{}", site.seller.id);
        site.ok(Method::PUT, &path, &site.operator(), json!({"blocked": "Fraud"}))
            .await;
    } else {
        site.decide("hold").await;
    }
    site.edge.fake.finish_jobs().await;
}

async fn listed_waits(site: &CardSite) -> Value {
    site.get("admin/exposures", &site.operator()).await["items"][0]["waits"].take()
}

#[tokio::test]
async fn undelivered_money_waits_from_the_decision_also_if_the_previous_release_made_it() {
    for is_ban in [true, false] {
        let (site, _) = CardSite::with_paid_jar().await;
        stop_payouts(&site, is_ban).await;
        let waits = listed_waits(&site).await;
        assert_eq!(waits[0]["step"], "release_hold", "{waits}");
        assert_eq!(waits[0]["amount"], 3_900);
        site.skip(DAY_MS).await;
        assert_eq!(listed_waits(&site).await, waits);

        // The previous release stored no wait, and may not have listed the seller.
        let fake = &site.edge.fake;
        fake.remove_records(&["exposure_book", "ranked_exposure", "exposure_rank"]);
        let mut options = site_options();
        options.edge.intervals.settlement_retry_ms = 10;
        let payments = Arc::new(connect_to_stripe(site.stripe.url().into()));
        let upgraded = TestEdge::with_payments(fake.clone(), options, payments).await;
        wait_for_records(&upgraded, "ranked_exposure", 1).await;
        let restored = listed_waits(&site).await;
        assert_eq!(restored[0]["amount"], 3_900, "{restored}");
        let [since_ms, decided_ms] = [&restored, &waits].map(|list| list[0]["since_ms"].as_u64().unwrap());
        assert!((decided_ms.saturating_sub(DAY_MS / 2)..=decided_ms).contains(&since_ms));
    }
}
