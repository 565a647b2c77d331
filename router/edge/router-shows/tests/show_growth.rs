//! What shows cost as they grow, in requests, bytes and round trips, and the limits on their number and size.

use super::shows::{TestShow, frame};
use auction::{Action, Currency, Definition, Id, Terms};
use commerce::ids::{ShowId, base32};
use futures_util::future::join_all;
use reqwest::Method;
use router_core::util::time::wall_ms;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, options, send_json, wait_for_records},
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time;

const NEXT_CENTURY_MS: u64 = 9_000_000_000_000;

fn put_show(fake: &Fake, id: &str, seller: &str, start_at_ms: u64, lots: &[Value]) {
    let show = json!({
        "id": id, "seller": seller, "revision": 10, "created_at_ms": 1, "active_at_ms": 1, "is_announced": false,
        "details": {"title": "Tea", "description": "", "start_at_ms": start_at_ms}, "lots": lots,
    });
    fake.put_show(id, &show);
}

/// Stores a show that is listed as upcoming, with its stage.
fn schedule_show(fake: &Fake, n: u64, start_at_ms: u64) {
    let id = ShowId::from_name(&base32(n, 10)).unwrap();
    let (id, seller) = (id.as_id().as_str(), format!("m-{n}"));
    fake.put_record("active_show", id, "show", &json!({}));
    put_show(fake, id, &seller, start_at_ms, &[]);
    let listing = json!({"is_live": false, "has_video": false, "at_ms": start_at_ms});
    fake.put_record("show_listing", "shows", id, &listing);
    let stage = Definition {
        seller: Id::parse(&seller).unwrap(),
        title: "Show".into(),
        description: String::new(),
        terms: Terms::new(Currency::parse("XXX").unwrap(), 0, 1_000),
        relist_of: None,
    };
    assert!(fake.act(id, &seller, Action::Create(Box::new(stage))).outcome.is_ok());
}

/// A show whose queue has the draft `a`, followed by `others` lots with the longest Korean title.
async fn long_show(fake: Fake, others: usize) -> TestShow {
    fake.run_jobs();
    let show = TestShow::on(TestEdge::over(fake, options(), |ports| ports).await, &[]).await;
    let lot = |n: usize| {
        json!({"auction": format!("{n:064}"), "status": "queued",
            "summary": {"title": "가".repeat(120), "currency": "KRW", "start_price": 1_000, "duration_ms": 60_000}})
    };
    let lots: Vec<Value> = (0..others).map(lot).collect();
    put_show(&show.kit.fake, &show.id, &show.seller.id, NEXT_CENTURY_MS, &lots);
    show.kit.draft(&show.seller, "a").await;
    let added = show.post("/lots", json!({"auction": "a", "position": 0})).await;
    assert_eq!(added["lots"].as_array().map(Vec::len), Some(others + 1));
    show
}

#[tokio::test(start_paused = true)]
async fn scheduled_shows_cause_no_requests_while_they_wait() {
    const SHOWS: usize = 10_000;
    let fake = Fake::new();
    (0..SHOWS as u64).for_each(|n| schedule_show(&fake, n, NEXT_CENTURY_MS));
    let _kit = TestEdge::over(fake.clone(), options(), |ports| ports).await;
    fake.run_jobs();
    fake.finish_jobs().await;
    fake.skip_wall_time(60_000);
    fake.finish_jobs().await;
    let requests = fake.traffic.requests();
    fake.skip_wall_time(600_000);
    time::sleep(Duration::from_mins(10)).await;
    assert_eq!((fake.traffic.requests() - requests, fake.traffic.watches()), (0, 0));
    let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
    assert!(tasks < 100, "{tasks}");
}

#[tokio::test]
async fn timers_unlist_an_overdue_show_and_end_an_abandoned_one() {
    let hour_ms = 3_600_000;
    let fake = Fake::new();
    fake.run_jobs();
    schedule_show(&fake, 1, wall_ms());
    let kit = TestEdge::over(fake.clone(), options(), |ports| ports).await;
    fake.finish_jobs().await;
    wait_for_records(&kit, "show_listing", 1).await;
    fake.skip_wall_time(hour_ms);
    wait_for_records(&kit, "show_listing", 0).await;
    wait_for_records(&kit, "active_show", 1).await;
    fake.skip_wall_time(90 * 24 * hour_ms);
    wait_for_records(&kit, "active_show", 0).await;
}

#[tokio::test]
async fn a_new_leader_carries_on_with_a_show() {
    let fake = Fake::new();
    fake.lead_records(false);
    let show = long_show(fake.clone(), 0).await;
    let mut socket = show.join(&show.seller, "events").await;
    show.stream("cam", true);
    fake.lead_records(true);
    frame(&mut socket, |f| f["show"]["stream"]["id"] == "cam").await;
}

#[tokio::test]
async fn a_running_lot_causes_no_requests() {
    let show = TestShow::with_lots(&["a"]).await;
    let fake = &show.kit.fake;
    assert_eq!(show.next(None).await["current"], "a");
    fake.skip_wall_time(60_000);
    time::pause();
    time::sleep(Duration::from_secs(10)).await;
    fake.skip_wall_time(60_000);
    fake.finish_jobs().await;
    let requests = fake.traffic.requests();
    fake.skip_wall_time(60_000);
    time::sleep(Duration::from_mins(1)).await;
    assert_eq!(fake.traffic.requests(), requests);
}

#[tokio::test]
async fn a_viewer_of_deltas_receives_the_same_lots_however_long_the_queue_is() {
    let mut sizes = Vec::new();
    for others in [9, 999] {
        let show = long_show(Fake::new(), others).await;
        let mut whole = show.join(&show.seller, "state").await;
        let mut socket = show.kit.socket().await;
        socket
            .send(json!({"t": "join", "show": show.id, "mode": "state", "deltas": true}))
            .await;
        assert_eq!(socket.next().await["t"], "show");
        let mut bytes = 0;
        for status in ["live", "closed"] {
            match status {
                "live" => assert_eq!(show.next(None).await["current"], "a"),
                _ => show.close_lot(),
            }
            loop {
                let delta = socket.until(&["show", "show_delta"]).await;
                assert_eq!(delta["t"], "show_delta");
                assert!(delta["placed"].as_array().unwrap().len() <= 1);
                if delta["placed"][0]["lot"]["status"] == status {
                    // The lot's own number, 10 or 1000, is all that may differ.
                    bytes += delta.to_string().len() - delta["placed"][0]["lot"]["number"].to_string().len();
                    break;
                }
            }
        }
        sizes.push(bytes);
        let next = whole.until(&["show", "show_delta"]).await;
        assert_eq!(next["show"]["lots"].as_array().unwrap().len(), others + 1);
    }
    assert!(sizes[0] == sizes[1] && sizes[1] < 1_500, "{sizes:?}");
}

/// The bytes of records that are read and written while a lot is added, started and closed. Its jobs are included, and
/// so are the reads of a second edge, whose cache the requests do not fill.
async fn bytes_per_lot(lots: usize) -> [usize; 2] {
    let fake = Fake::new();
    let show = long_show(fake.clone(), lots - 2).await;
    show.next(None).await;
    show.close_lot();
    show.kit.draft(&show.seller, "b").await;
    fake.finish_jobs().await;
    let other = TestEdge::over(fake.clone(), options(), |ports| ports).await;
    let path = format!("/api/v1/shows/{}", show.id);
    // Jobs run only between requests, so that the count does not depend on how they interleave.
    let settle = async || {
        fake.lead_records(true);
        fake.finish_jobs().await;
        fake.lead_records(false);
        other.get(&path).await.1
    };
    settle().await;
    let before = fake.traffic.record_bytes();
    show.post("/lots", json!({"auction": "b"})).await;
    assert_eq!(settle().await["lots"][lots - 1]["auction"], "b");
    show.post("/lots/b/start", json!({})).await;
    assert_eq!(settle().await["current"], "b");
    show.close_lot();
    assert_eq!(settle().await["lots"][1]["status"], "closed");
    let after = fake.traffic.record_bytes();
    [after[0] - before[0], after[1] - before[1]]
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "reports the counts")]
async fn a_lot_costs_the_same_bytes_among_1000_lots_as_among_10() {
    let (short, long) = (bytes_per_lot(10).await, bytes_per_lot(1_000).await);
    println!("bytes read and written per lot: {short:?} among 10, {long:?} among 1,000");
    for (short, long) in short.into_iter().zip(long) {
        assert!(short > 0 && long * 10 <= short * 12, "{short} and {long}");
    }
}

#[tokio::test]
async fn a_show_holds_1000_lots() {
    let full = long_show(Fake::new(), 999).await;
    full.kit.draft(&full.seller, "b").await;
    assert_eq!(full.post("/lots", json!({"auction": "b"})).await, "show_full");
}

#[tokio::test]
async fn a_seller_has_at_most_20_shows_that_have_not_ended() {
    let show = TestShow::with_lots(&[]).await;
    let (kit, seller) = (&show.kit, &show.seller);
    let create = async |key: usize| {
        let request = kit.http.post(kit.url("/api/v1/shows")).bearer_auth(&seller.token);
        let request = request.header("idempotency-key", format!("key-{key}"));
        send_json(request.json(&json!({"title": "Tea"}))).await.1
    };
    let first = create(0).await["id"].as_str().unwrap().to_owned();
    let responses = join_all((1..25).map(&create)).await;
    let refused = responses.iter().filter(|body| body["code"] == "too_many_shows");
    assert_eq!(refused.count(), 6, "{responses:?}");
    assert_eq!(create(0).await["id"], first);

    let end = format!("/api/v1/shows/{first}/end");
    kit.call(Method::POST, &end, Some(seller), json!({})).await;
    assert_eq!(create(30).await["phase"], "upcoming");
    assert_eq!(create(31).await["code"], "too_many_shows");
    assert_eq!(create(0).await["phase"], "ended");
}

/// Each request takes two round trips from an edge that does not lead its shard.
#[tokio::test]
async fn adding_or_starting_a_lot_takes_three_sequential_requests() {
    let show = TestShow::on(TestEdge::new().await, &[]).await;
    let traffic = &show.kit.fake.traffic;
    let add = async |lot: &str, position: usize| {
        show.kit.draft(&show.seller, lot).await;
        let add = async {
            let added = show.post("/lots", json!({"auction": lot})).await;
            assert_eq!(added["lots"][position]["auction"], lot);
        };
        traffic.sequential_requests(add).await
    };
    let next = async { assert_eq!(show.next(None).await["current"], "a") };
    let counts = [
        add("a", 0).await,
        traffic.sequential_requests(next).await,
        add("b", 1).await,
    ];
    assert_eq!(counts, [3, 3, 3]);
}
