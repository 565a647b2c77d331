//! The seller's own lot numbers.

use super::{TestShow, create_show};
use reqwest::Method;
use serde_json::{Value, json};

async fn label(show: &TestShow, lot: &str, text: Option<&str>) -> Value {
    show.call(Method::PUT, &format!("/lots/{lot}/label"), json!({"label": text}))
        .await
}

#[tokio::test]
async fn no_two_items_of_a_show_are_called_the_same() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    assert_eq!(label(&show, "a", Some("2")).await, "label_taken");
    for refused in ["", "=1", "1\n2", "1234567890123", "\u{3164}", "2\u{3164}"] {
        assert_eq!(label(&show, "a", Some(refused)).await, "invalid", "{refused}");
    }
    for _ in 0..2 {
        assert_eq!(label(&show, "a", Some(" 1a ")).await["lots"][0]["label"], "1a");
    }
    assert_eq!(label(&show, "b", Some("1A")).await, "label_taken");
    assert_eq!(label(&show, "b", Some("1")).await["lots"][1]["label"], "1");
    assert_eq!(label(&show, "a", None).await, "label_taken");

    for lot in ["c", "d"] {
        show.kit.draft(&show.seller, lot).await;
    }
    let batch = |text: &str| json!({"lots": [{"auction": "c"}, {"auction": "d", "label": text}]});
    assert_eq!(show.post("/lot-batches", batch("1a")).await, "label_taken");
    let added = show.post("/lot-batches", batch("3")).await;
    assert_eq!(added["lots"][2]["number"], 4);
    assert_eq!(added["lots"][3]["label"], "3");
}

#[tokio::test]
async fn a_label_follows_an_unsold_item_and_reaches_its_order() {
    let show = TestShow::with_lots(&["a"]).await;
    let ann = show.kit.member("ann");
    label(&show, "a", Some("1a")).await;
    show.next(None).await;
    assert_eq!(label(&show, "a", Some("1b")).await, "wrong_phase");
    show.close_lot();
    let relisted = show.post("/lots/a/relist", json!({})).await;
    let lot = relisted["lots"][1]["auction"].as_str().unwrap();
    show.next(None).await;
    assert_eq!(show.kit.bid(lot, &ann, "k", 1_000).await.0, 200);
    show.close_lot();
    show.kit.fake.finish_jobs().await;
    let path = format!("/api/v1/orders/{lot}");
    let (_, order) = show.kit.call(Method::GET, &path, Some(&ann), json!({})).await;
    assert_eq!(order["lot_label"], "1a", "{order}");
    let (_, csv) = show
        .kit
        .call(Method::GET, "/api/v1/me/sales.csv", Some(&show.seller), json!({}))
        .await;
    let mut cells = csv.as_str().unwrap().split([',', '\r', '\n']);
    assert!(cells.any(|cell| cell.trim_matches(['"', '\'']) == "1a"), "{csv}");
}

#[tokio::test]
async fn a_second_relisting_leaves_a_label_to_the_lot_that_took_it() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    label(&show, "a", Some("1a")).await;
    show.next(None).await;
    show.close_lot();
    let relisted = show.post("/lots/a/relist", json!({})).await;
    let copy = relisted["lots"][2]["auction"].as_str().unwrap();
    show.call(Method::DELETE, &format!("/lots/{copy}"), json!({})).await;
    assert_eq!(label(&show, "b", Some("1a")).await["lots"][1]["label"], "1a");
    let again = show.post("/lots/a/relist", json!({})).await;
    assert_eq!(again["lots"][2]["number"], 3, "{again}");
    assert_eq!(again["lots"][2]["label"], "1a-2");
}

#[tokio::test]
async fn lots_keep_their_numbers_in_the_next_show() {
    let mut show = TestShow::with_lots(&["a", "b", "c", "d"]).await;
    label(&show, "c", Some("3x")).await;
    show.call(Method::DELETE, "/lots/d", json!({})).await;
    show.post("/end", json!({})).await;
    show.id = create_show(&show.kit, &show.seller).await;
    show.kit.draft(&show.seller, "e").await;
    for lot in ["e", "d"] {
        show.post("/lots", json!({"auction": lot})).await;
    }
    let batch = json!({"lots": [{"auction": "c"}, {"auction": "b"}, {"auction": "a"}]});
    for _ in 0..2 {
        let moved = show.post("/lot-batches", batch.clone()).await;
        let shown = |lot: &Value| lot.get("label").unwrap_or(&lot["number"]).clone();
        let numbers: Value = moved["lots"].as_array().unwrap().iter().map(shown).collect();
        assert_eq!(numbers, json!([1, 4, "3x", 2, "1-2"]));
    }
}
