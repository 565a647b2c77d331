//! Damages the running sums of a site that pays sellers from their balance.

use super::{
    SELLER, SETTLE_MS, act, assert_clean, buy, check, codes,
    invariants::{clear, edit, put},
    open, register_users, repair,
};
use crate::{
    checkers::decode,
    clients::ship,
    money::policy::small_limits,
    world::{Config, World, id, simulate, sleep_ms},
};
use commerce::{
    check::Code,
    orders::{model::Action, records::sortable},
};
use serde_json::{Value, json};

const BUYER: &str = "m-ann";

/// Runs a script after two card sales, of which one is delivered. Its payout exceeds the seller's limit.
fn after_sales(script: impl AsyncFnOnce(&World)) {
    let config = Config {
        has_provider: true,
        has_cards: true,
        has_policy: true,
        ..Config::scripted(5)
    };
    simulate(config, async |world| {
        register_users(world).await;
        world.onboard(SELLER);
        world.save_wallet(&id(BUYER), "good");
        for lot in ["paid", "delivered"].map(id) {
            open(world, &lot);
            buy(world, &lot, BUYER).await;
        }
        act(world, SELLER, &id("delivered"), ship(1, None)).await;
        act(world, BUYER, &id("delivered"), Action::ConfirmDelivery).await;
        sleep_ms(60 * SETTLE_MS).await;
        assert_clean(world).await;
        script(world).await;
    });
}

fn stored(world: &World, kind: &str) -> Vec<Value> {
    world.state().of_kind(kind).map(decode).collect()
}

async fn assert_repaired(world: &World, expected: Code) {
    assert_eq!(codes(&check(world).await), [expected].into());
    assert_eq!(codes(&repair(world).await), [expected].into());
    assert_clean(world).await;
}

#[test]
fn upcoming_payouts_are_recounted() {
    for kind in ["payout_outlook", "counted_order", "unsent_lot"] {
        after_sales(async |world| {
            let healthy = stored(world, kind);
            clear(world, kind, SELLER);
            assert_repaired(world, Code::UpcomingPayoutsMismatch).await;
            assert_eq!(stored(world, kind), healthy);
        });
    }
}

#[test]
fn exposures_are_recounted() {
    for user in [SELLER, BUYER] {
        after_sales(async |world| {
            let healthy = stored(world, "exposure_claim");
            clear(world, "exposure_book", user);
            assert_repaired(world, Code::ExposureMismatch).await;
            // What a restore of a buyer's shard loses.
            clear(world, "exposure_book", user);
            clear(world, "exposure_claim", user);
            assert_repaired(world, Code::ExposureMismatch).await;
            assert_eq!(stored(world, "exposure_claim").len(), healthy.len());
        });
    }
}

#[test]
fn a_lost_claim_is_not_added_to_a_book_that_includes_it() {
    for user in [SELLER, BUYER] {
        after_sales(async |world| {
            let books = stored(world, "exposure_book");
            let claims = stored(world, "exposure_claim");
            clear(world, "exposure_claim", user);
            let lost = claims.len() - stored(world, "exposure_claim").len();
            assert!(lost > 0);
            // The last pass would report an inflated book as one more violation.
            assert_eq!(repair(world).await.violations.len(), lost);
            assert_eq!(stored(world, "exposure_book"), books);
            assert_clean(world).await;
        });
    }
}

#[test]
fn the_claims_of_lost_orders_leave_a_buyers_exposure() {
    // More than a step sums.
    const LOST: u64 = 501;
    after_sales(async |world| {
        let healthy = stored(world, "exposure_book");
        for order in 1_000..1_000 + LOST {
            let name = format!("buyer.KRW.{SELLER}.{}", sortable(order));
            put(
                world,
                "exposure_claim",
                &id(BUYER),
                &name,
                json!({"claim": {"lasting": 1}}),
            );
        }
        edit(world, "exposure_book", "buyer.KRW", |book| {
            book["sums"]["lasting"] = json!(book["sums"]["lasting"].as_u64().unwrap() + LOST);
        });
        assert_eq!(check(world).await.violations.len() as u64, LOST);
        assert_repaired(world, Code::ExposureMismatch).await;
        assert_eq!(stored(world, "exposure_book"), healthy);
    });
}

#[test]
fn released_reserves_and_settled_claims_are_no_mismatch() {
    after_sales(async |world| {
        sleep_ms(small_limits().risk_window_ms).await;
        assert_clean(world).await;
    });
}
