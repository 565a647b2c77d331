//! A rehearsal is private, and leaves the real show as it is.

use super::{TestShow, queue};
use futures_util::future::join;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::harness::item;
use serde_json::{Value, json};

/// Makes `show` the rehearsal of what it was, and returns the ids of the copies.
async fn rehearse(show: &mut TestShow) -> Vec<String> {
    let (first, second) = join(show.post("/rehearsal", json!({})), show.post("/rehearsal", json!({}))).await;
    assert_eq!(first["rehearsal"], true, "{first}");
    assert_eq!(queue(&first), queue(&second));
    show.id = first["id"].as_str().unwrap().into();
    let lots = first["lots"].as_array().unwrap().iter();
    lots.map(|lot| lot["auction"].as_str().unwrap().into()).collect()
}

async fn as_seller(show: &TestShow, method: Method, path: &str, body: Value) -> Value {
    show.kit.send(method, path, &show.seller, body).await.1
}

#[tokio::test]
async fn a_rehearsal_is_in_no_list_and_its_win_makes_no_order() {
    let mut show = TestShow::with_lots(&["a", "b", "c"]).await;
    let ann = show.kit.member("ann");
    show.kit.live(&show.seller, "zither").await;
    let lots = rehearse(&mut show).await;
    show.pre_bid(Method::PUT, &ann, &lots[0], 2_000).await;
    show.pre_bid(Method::PUT, &ann, &lots[2], 2_000).await;
    assert_eq!(show.listed(&ann).await, json!([]));
    show.next(None).await;
    show.close_lot();
    assert_eq!(show.next(None).await["lots"][0]["winner"], "m-ann");
    show.kit.fake.finish_jobs().await;
    for path in ["home", "shows", "me/auctions", "auctions?state=live,draft,closed"] {
        let list = as_seller(&show, Method::GET, path, json!({})).await;
        assert!(
            list["code"].is_null() && !list.to_string().contains("rehearsal"),
            "{path}: {list}"
        );
    }
    // A cursor would hold the id of the closed lot, which sorts first.
    let (_, page) = show.kit.get("/api/v1/auctions?state=closed&limit=1").await;
    assert_eq!(json!([page["items"][0]["id"], page["next"]]), json!(["zither", null]));
    let (_, html) = show.kit.get(&format!("/s/{}", show.id)).await;
    assert!(!html.to_string().contains("Tea things"));
    assert!(show.kit.fake.led_records("show_listing").is_empty());

    let order = format!("/api/v1/orders/{}", lots[0]);
    assert_eq!(show.kit.call(Method::GET, &order, Some(&ann), json!({})).await.0, 404);
    show.close_lot();
    assert_eq!(show.post("/end", json!({})).await["phase"], "ended");
    show.kit.fake.finish_jobs().await;
    for kind in ["order", "inbox_entry"] {
        assert!(show.kit.fake.led_records(kind).is_empty(), "{kind}");
    }
    assert!(show.kit.fake.view(&lots[2]).unwrap().definition.is_deleted());
}

#[tokio::test]
async fn lots_never_cross_between_a_rehearsal_and_the_site() {
    let mut show = TestShow::with_lots(&["a"]).await;
    let real = show.id.clone();
    let copies = rehearse(&mut show).await;
    show.kit.draft(&show.seller, "free").await;
    assert_eq!(show.post("/lots", json!({"auction": "free"})).await, "wrong_phase");
    let mut body = item("rehearsal-zq7x-l1");
    assert_eq!(
        as_seller(&show, Method::POST, "auctions", body.clone()).await["code"],
        "taken"
    );
    body["id"] = Value::Null;
    body["rehearsal"] = json!(show.id);
    let draft = as_seller(&show, Method::POST, "auctions", body).await;
    let lot = draft["id"].as_str().unwrap();
    for path in [format!("auctions/{lot}/start"), format!("shows/{real}/lots")] {
        let refusal = as_seller(&show, Method::POST, &path, json!({"auction": lot})).await;
        assert_eq!(refusal["code"], "wrong_phase", "{path}");
    }
    assert_eq!(queue(&show.post("/lots", json!({"auction": lot})).await).len(), 2);
    show.post("/end", json!({})).await;

    show.id.clone_from(&real);
    assert_eq!(queue(&show.get().await), ["a:queued"]);
    assert_ne!(rehearse(&mut show).await, copies);
    as_seller(&show, Method::POST, &format!("shows/{real}/end"), json!({})).await;
    assert_eq!(show.get().await["phase"], "ended");
}
