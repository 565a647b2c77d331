//! Running a long queue: lot numbers, starting a chosen lot, and removing many lots.

use super::{TestShow, create_show, home_until, queue};
use auction::{Action, Phase};
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

fn numbers(show: &Value) -> Vec<u64> {
    let lots = show["lots"].as_array().unwrap_or_else(|| panic!("{show}"));
    lots.iter().map(|lot| lot["number"].as_u64().unwrap()).collect()
}

async fn run_now(show: &TestShow, lot: &str) -> Value {
    show.post(&format!("/lots/{lot}/start"), json!({})).await
}

#[tokio::test]
async fn a_lot_keeps_its_number_wherever_it_moves() {
    let show = TestShow::with_lots(&["a", "b", "c", "d"]).await;
    show.call(Method::PUT, "/lots", json!({"order": ["d"]})).await;
    show.call(Method::DELETE, "/lots/b", json!({})).await;
    assert_eq!(numbers(&run_now(&show, "c").await), [3, 4, 1]);
    show.close_lot();
    assert_eq!(numbers(&show.post("/lots/c/relist", json!({})).await), [3, 4, 1, 3]);

    // The number of a sold lot belongs to its order.
    run_now(&show, "a").await;
    assert!(
        show.kit
            .fake
            .act("a", "m-ann", Action::Bid { amount: 1_000 })
            .outcome
            .is_ok()
    );
    show.close_lot();
    assert_eq!(numbers(&show.post("/lots/a/relist", json!({})).await), [3, 1, 4, 3, 5]);
}

#[tokio::test]
async fn a_chosen_lot_starts_once_and_never_beside_another() {
    let show = TestShow::with_lots(&["a", "b", "c", "d"]).await;
    show.post("/lots/c/skip", json!({})).await;
    for response in join_all(["c"; 3].map(|lot| run_now(&show, lot))).await {
        assert_eq!(queue(&response), ["c:live", "a:queued", "b:queued", "d:queued"]);
    }
    assert_eq!(run_now(&show, "b").await, "lot_running");
    assert_eq!(run_now(&show, "unknown").await, "not_found");
    show.close_lot();
    assert_eq!(run_now(&show, "c").await["current"], Value::Null);

    let rivals = join_all(["b", "d"].map(|lot| run_now(&show, lot))).await;
    assert_eq!(rivals.iter().filter(|response| **response == "lot_running").count(), 1);
    assert_ne!(show.phase("b"), show.phase("d"));
    assert_eq!(show.phase("a"), Phase::Draft);
}

#[tokio::test]
async fn a_removal_takes_all_of_its_lots_or_none() {
    let show = TestShow::with_lots(&["a", "b", "c", "d"]).await;
    show.next(None).await;
    let refused = json!({"lots": ["c", "a"], "delete_drafts": true});
    assert_eq!(show.post("/lot-removals", refused).await, "wrong_phase");
    assert_eq!(show.post("/lot-removals", json!({"lots": []})).await, "invalid");
    assert_eq!(numbers(&show.get().await), [1, 2, 3, 4]);
    for _ in 0..2 {
        assert_eq!(
            numbers(&show.post("/lot-removals", json!({"lots": ["c", "d"]})).await),
            [1, 2]
        );
    }
    assert_eq!(show.phase("c"), Phase::Draft);
    show.kit.draft(&show.seller, "e").await;
    assert_eq!(numbers(&show.post("/lots", json!({"auction": "e"})).await), [1, 2, 3]);
    let returned = show.post("/lots", json!({"auction": "c"})).await;
    assert_eq!(returned["lots"][3]["label"], "3-2");
}

#[tokio::test]
async fn a_removal_deletes_only_the_sellers_drafts_that_nothing_needs() {
    let show = TestShow::with_lots(&["plain", "photographed"]).await;
    let (kit, seller) = (&show.kit, &show.seller);
    kit.draft(&kit.guest("seller").await, "foreign").await;
    for draft in ["copy", "elsewhere", "removed-earlier"] {
        kit.draft(seller, draft).await;
    }
    show.post(
        "/lot-batches",
        json!({"lots": [{"auction": "copy", "media_of": "photographed"}]}),
    )
    .await;
    let other = format!("/api/v1/shows/{}/lots", create_show(kit, seller).await);
    kit.call(Method::POST, &other, Some(seller), json!({"auction": "elsewhere"}))
        .await;

    let lots = [
        "plain",
        "removed-earlier",
        "photographed",
        "elsewhere",
        "foreign",
        "unknown",
    ];
    for _ in 0..2 {
        let left = show
            .post("/lot-removals", json!({"lots": lots, "delete_drafts": true}))
            .await;
        assert_eq!(queue(&left), ["copy:queued"]);
        let is_draft = lots.map(|lot| kit.fake.view(lot).is_some_and(|view| view.phase == Phase::Draft));
        assert_eq!(is_draft, [false, false, true, true, true, false]);
    }
}

#[tokio::test]
async fn the_home_page_has_a_live_shows_next_lots() {
    let show = TestShow::with_lots(&["a", "b", "c", "d", "e", "f"]).await;
    show.post("/lots/b/skip", json!({})).await;
    run_now(&show, "c").await;
    show.kit.fake.finish_jobs().await;
    let (_, home) = show.kit.get("/api/v1/home").await;
    let card = &home["shows"][0];
    assert_eq!(card["current_number"], 3, "{home}");
    assert_eq!(numbers(&json!({"lots": card["next_lots"]})), [1, 4, 5]);
}

#[tokio::test]
async fn the_home_page_names_the_show_of_a_lot_before_the_show_has_recorded_its_start() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    let kit = &show.kit;
    run_now(&show, "a").await;
    show.close_lot();
    kit.fake.finish_jobs().await;
    kit.live(&show.seller, "standalone").await;
    let start = Action::Start { schedule_version: None };
    assert!(kit.fake.act("b", &show.seller.id, start).outcome.is_ok());

    let card = |page: &Value, id: &str| {
        let items = page["items"].as_array().unwrap();
        items.iter().find(|item| item["id"] == id).unwrap().clone()
    };
    let page = home_until(kit, |page| card(page, "b")["show"] == show.id.as_str()).await;
    assert_ne!(page["shows"][0]["current"], "b");
    assert_eq!(card(&page, "standalone")["show"], Value::Null);
}
