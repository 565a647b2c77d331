//! Setting the price and the time as a lot starts.

use super::TestShow;
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::json;

#[tokio::test]
async fn concurrent_and_late_repeats_start_one_lot_on_the_new_terms() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    let terms = json!({"start_price": 3_000, "duration_ms": 50_000});
    let start = || show.post("/lots/a/start-with", terms.clone());
    for started in join_all([start(), start(), start()]).await {
        assert_eq!(started["lots"][0]["start_price"], 3_000, "{started}");
    }
    let view = show.kit.fake.view("a").unwrap();
    assert_eq!(
        (view.version, view.price, view.definition.terms.duration_ms),
        (2, 3_000, 50_000)
    );
    assert_eq!(
        show.post("/lots/a/start-with", json!({"start_price": 500})).await,
        "wrong_phase"
    );
    assert_eq!(show.post("/lots/b/start-with", terms.clone()).await, "lot_running");
    assert_eq!(show.kit.fake.view("b").unwrap().price, 1_000);
    show.close_lot();
    assert_eq!(start().await["last"], "a");
}

#[tokio::test]
async fn a_pre_bid_prevents_any_raise_and_gains_from_a_cut() {
    let show = TestShow::with_lots(&["a"]).await;
    show.pre_bid(Method::PUT, &show.kit.member("ann"), "a", 5_000).await;
    for price in [1_001, 6_000] {
        assert_eq!(
            show.post("/lots/a/start-with", json!({"start_price": price})).await,
            "invalid"
        );
    }
    show.post("/lots/a/start-with", json!({"start_price": 500})).await;
    let view = show.kit.fake.view("a").unwrap();
    assert_eq!((view.price, view.leader), (500, Some(super::id("m-ann"))));
}

#[tokio::test]
async fn a_hidden_reserve_is_never_dropped() {
    let show = TestShow::with_lots(&["a"]).await;
    assert_eq!(show.edit_field("a", 1, "reserve", json!(9_000)).await, 200);
    assert_eq!(
        show.post("/lots/a/start-with", json!({"duration_ms": 1})).await,
        "invalid"
    );
    let terms = json!({"start_price": 500});
    assert_eq!(show.post("/lots/a/start-with", terms).await["current"], "a");
    for (name, amount, is_met) in [("ann", 5_000, false), ("bob", 9_000, true)] {
        assert_eq!(show.kit.bid("a", &show.kit.member(name), name, amount).await.0, 200);
        assert_eq!(show.kit.fake.view("a").unwrap().reserve_met, Some(is_met));
    }
}
