//! Pre-bids over HTTP: a waiting lot's details, the opening, and what withdraws or discards a pre-bid.

use super::{Member, lot, strict_options};
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::harness::{TestEdge, TestUser, item, send_json};
use router_testkit::wait::wait_until;
use serde_json::{Value, json};

/// A show whose queue holds the lot `pot`.
struct Queue {
    edge: TestEdge,
    seller: TestUser,
    show: String,
}

impl Queue {
    async fn new() -> Queue {
        Queue::on(TestEdge::new().await, item("pot")).await
    }

    async fn on(edge: TestEdge, lot: Value) -> Queue {
        let (seller, show) = (edge.guest("seller").await, String::new());
        let mut queue = Queue { edge, seller, show };
        queue.as_seller(Method::POST, "auctions", lot).await;
        queue.show = queue.add_to_new_show().await;
        queue
    }

    async fn as_seller(&self, method: Method, path: &str, body: Value) -> Value {
        self.edge.ok(method, path, &self.seller, body).await
    }

    async fn add_to_new_show(&self) -> String {
        let show = self.as_seller(Method::POST, "shows", json!({"title": "Tea"})).await;
        let id = show["id"].as_str().unwrap();
        let path = format!("shows/{id}/lots");
        self.as_seller(Method::POST, &path, json!({"auction": "pot"})).await;
        id.into()
    }

    async fn start_next(&self, show: &str) {
        let path = format!("shows/{show}/next");
        self.as_seller(Method::POST, &path, json!({"after": null})).await;
    }

    /// Returns the pre-bid's amount, or the problem's code.
    async fn call(&self, method: Method, who: &TestUser, body: Value) -> Value {
        let (status, mut body) = self
            .edge
            .call(method, "/api/v1/auctions/pot/pre-bid", Some(who), body)
            .await;
        body[if status.is_success() { "amount" } else { "code" }].take()
    }

    async fn place(&self, who: &TestUser, amount: u64) -> Value {
        self.call(Method::PUT, who, json!({"amount": amount})).await
    }

    async fn own(&self, who: &TestUser) -> Value {
        self.call(Method::GET, who, json!({})).await
    }

    async fn withdraw(&self, who: &TestUser) -> u16 {
        let request = self.edge.http.delete(self.edge.url("/api/v1/auctions/pot/pre-bid"));
        request.bearer_auth(&who.token).send().await.unwrap().status().as_u16()
    }

    fn bids(&self) -> u64 {
        self.edge.fake.view("pot").unwrap().bids
    }
}

#[tokio::test]
async fn pre_bids_take_effect_when_the_show_starts_the_lot() {
    let queue = Queue::new().await;
    let (edge, details) = (&queue.edge, format!("/api/v1/shows/{}/lots/pot", queue.show));
    let (ann, bob, cyd) = (edge.member("ann"), edge.guest("bidder").await, edge.member("cyd"));
    let (_, before) = edge.get(&details).await;
    assert_eq!(
        [&before["auction"]["title"], &before["auction"]["phase"]],
        ["A teapot", "draft"]
    );
    assert_eq!(before["media"], json!([]));
    let place_with_key = || {
        let request = edge.http.put(edge.url("/api/v1/auctions/pot/pre-bid"));
        let request = request.bearer_auth(&ann.token).header("idempotency-key", "k");
        send_json(request.json(&json!({"amount": 5_000, "version": before["auction"]["version"]})))
    };
    assert_eq!(place_with_key().await.1, json!({"amount": 5_000}));
    assert_eq!(queue.place(&bob, 3_000).await, 3_000);
    assert_eq!(queue.place(&cyd, 9_000).await, 9_000);
    assert_eq!([queue.withdraw(&cyd).await, queue.withdraw(&cyd).await], [204, 204]);
    assert_eq!(
        [queue.own(&ann).await, queue.own(&cyd).await],
        [json!(5_000), Value::Null]
    );
    assert_eq!(edge.get(&details).await.1["auction"]["price"], 1_000);

    queue.start_next(&queue.show).await;
    let view = edge.fake.view("pot").unwrap();
    assert_eq!((view.leader.unwrap().as_str(), view.price), (ann.id.as_str(), 3_100));
    assert_eq!(view.ends_at.unwrap().since(view.shard_time), 60_000);
    let standing = edge.call(Method::GET, "/api/v1/auctions/pot/standing", Some(&ann), json!({}));
    assert_eq!(
        standing.await.1,
        json!({"seq": 3, "status": "leading", "max_bid": 5_000})
    );
    assert_eq!(place_with_key().await.0, 200, "a retry gets its first result");
    assert_eq!(queue.place(&cyd, 9_000).await, "wrong_phase");
    assert_eq!((queue.withdraw(&ann).await, queue.bids()), (409, 2));
}

#[tokio::test]
async fn a_pre_bid_is_refused_with_its_cause() {
    let mut terms = lot("pot", "address");
    terms["buy_now"] = json!(8_000);
    let queue = Queue::on(TestEdge::with(strict_options()).await, terms).await;
    let mut ann = Member::sign_in(&queue.edge, "ann").await;
    assert_eq!(queue.place(&ann.user, 2_000).await, "needs_address");
    let address = json!({"name": "A", "phone": "5550100", "country": "KR", "postal_code": "06236", "line1": "B"});
    let saved = queue
        .edge
        .call(Method::PUT, "/api/v1/me/wallet/address", Some(&ann.user), address);
    assert_eq!(saved.await.0, 200);
    ann.refresh(&queue.edge).await;
    assert_eq!(queue.place(&ann.user, 2_000).await, 2_000);
    for (body, code) in [
        (json!({"amount": 999}), "low"),
        (json!({"amount": 8_000}), "too_big"),
        (json!({"amount": 3_000, "version": 7}), "stale"),
    ] {
        assert_eq!(queue.call(Method::PUT, &ann.user, body).await, code);
    }
    assert_eq!(queue.own(&ann.user).await, 2_000);
    assert_eq!(queue.place(&queue.seller, 2_000).await, "own");
}

#[tokio::test]
async fn a_pre_bid_does_not_follow_its_lot_out_of_the_show() {
    for (then, bids) in [("same show", 1), ("other show", 0), ("alone", 0)] {
        let queue = Queue::new().await;
        let (ann, lots) = (queue.edge.member("ann"), format!("shows/{}/lots", queue.show));
        assert_eq!(queue.place(&ann, 5_000).await, 5_000);
        queue.as_seller(Method::DELETE, &format!("{lots}/pot"), json!({})).await;
        assert_eq!(queue.place(&ann, 6_000).await, "not_open");
        assert_eq!(queue.edge.get(&format!("/api/v1/{lots}/pot")).await.0, 404);
        match then {
            "same show" => {
                queue.as_seller(Method::POST, &lots, json!({"auction": "pot"})).await;
                queue.start_next(&queue.show).await;
            }
            "other show" => queue.start_next(&queue.add_to_new_show().await).await,
            _ => drop(queue.as_seller(Method::POST, "auctions/pot/start", json!({})).await),
        }
        let view = queue.edge.fake.view("pot").unwrap();
        assert_eq!((view.phase.as_str(), view.bids), ("live", bids), "{then}");
    }
}

#[tokio::test]
async fn a_ban_from_the_show_drops_a_pre_bid() {
    let queue = Queue::new().await;
    let ann = queue.edge.member("ann");
    assert_eq!(queue.place(&ann, 5_000).await, 5_000);
    let path = format!("shows/{}/bidders/{}", queue.show, ann.id);
    queue.as_seller(Method::PUT, &path, json!({"status": "barred"})).await;
    assert_eq!(queue.place(&ann, 6_000).await, "barred");
    queue.start_next(&queue.show).await;
    assert_eq!(queue.edge.fake.view("pot").unwrap().seq, 1);
}

#[tokio::test]
async fn shipping_costs_no_more_than_any_pre_bidder_was_shown() {
    let queue = Queue::new().await;
    let (ann, bob) = (queue.edge.member("ann"), queue.edge.member("bob"));
    let details = format!("/api/v1/shows/{}/lots/pot", queue.show);
    let fees = |body: &Value| json!([body["shipping_fee"], body["additional_shipping_fee"]]);
    // the seller's new fees | the lot's fees | who then pre-bids
    for ([fee, additional_fee], shown, bidder) in [
        ([1_000, 100], [1_000, 100], None),
        ([3_000, 500], [3_000, 500], Some(&ann)),
        ([2_000, 900], [2_000, 500], Some(&bob)),
        ([90_000, 90_000], [2_000, 500], None),
    ] {
        let rate = json!({"currency": "KRW", "fee": fee, "additional_fee": additional_fee});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        queue.as_seller(Method::PUT, "me/seller-settings", settings).await;
        assert_eq!(fees(&queue.edge.get(&details).await.1), json!(shown));
        if let Some(bidder) = bidder {
            assert_eq!(queue.place(bidder, 5_000).await, 5_000);
        }
    }
    queue.start_next(&queue.show).await;
    let (_, terms) = queue.edge.get("/api/v1/auctions/pot/sale-terms").await;
    assert_eq!(fees(&terms), json!([2_000, 500]));
    assert_eq!(terms["frozen"], true);
}

#[tokio::test]
async fn an_account_replaces_or_withdraws_the_pre_bid_of_its_guest() {
    for replaces in [true, false] {
        let queue = Queue::new().await;
        let (edge, ann) = (&queue.edge, queue.edge.member("ann"));
        let guest = edge.guest("bidder").await;
        assert_eq!(queue.place(&guest, 5_000).await, 5_000);
        assert_eq!(queue.own(&ann).await, Value::Null);
        let claim = edge.call(
            Method::POST,
            "/api/v1/me/guests",
            Some(&ann),
            json!({"token": guest.token}),
        );
        assert_eq!(claim.await.0, 204);
        assert_eq!(queue.own(&ann).await, 5_000);
        if replaces {
            assert_eq!(queue.place(&ann, 4_000).await, 4_000);
        } else {
            assert_eq!(queue.withdraw(&ann).await, 204);
        }
        queue.start_next(&queue.show).await;
        let view = edge.fake.view("pot").unwrap();
        let leader = view.leader.as_ref().map(auction::Id::as_str);
        assert_eq!((leader, view.price), (replaces.then_some(ann.id.as_str()), 1_000));
    }
}

#[tokio::test]
async fn erasing_an_account_withdraws_its_pre_bids() {
    let queue = Queue::new().await;
    let (edge, ann) = (&queue.edge, queue.edge.member("ann"));
    assert_eq!(queue.place(&ann, 5_000).await, 5_000);
    // The account's index of auctions is updated in the background.
    let account = auction::Id::parse(&ann.id).unwrap();
    let read = || {
        edge.fake
            .accounts
            .apply(&account, marketplace::account::AccountOp::Read)
            .unwrap()
    };
    wait_until("the pre-bid is indexed", async || !read().auctions.is_empty()).await;
    let listed = edge.call(Method::GET, "/api/v1/me/auctions", Some(&ann), json!({}));
    assert_eq!(listed.await.1["items"], json!([]), "the draft stays private");
    let erased = edge.http.delete(edge.url("/api/v1/me")).bearer_auth(&ann.token).send();
    assert_eq!(erased.await.unwrap().status(), 204);
    queue.start_next(&queue.show).await;
    assert_eq!(edge.fake.view("pot").unwrap().seq, 1);
}

#[tokio::test]
async fn withdrawing_or_lowering_a_pre_bid_leaves_evidence_for_a_restore() {
    let queue = Queue::new().await;
    let [ann, bob, cyd] = ["ann", "bob", "cyd"].map(|name| queue.edge.member(name));
    for (who, amount) in [
        (&ann, 5_000),
        (&bob, 5_000),
        (&bob, 4_000),
        (&cyd, 5_000),
        (&cyd, 6_000),
    ] {
        assert_eq!(queue.place(who, amount).await, amount);
    }
    assert_eq!(queue.withdraw(&ann).await, 204);
    let records = queue.edge.fake.led_records("pre_bid_withdrawal");
    let keys = records
        .iter()
        .map(|record| (record.partition.as_str(), record.name.as_str()));
    assert_eq!(Vec::from_iter(keys), [("pot", "m-ann"), ("pot", "m-bob")]);
}

#[tokio::test]
async fn a_low_pre_bid_is_told_about_the_start_price() {
    let queue = Queue::new().await;
    let (ann, path) = (queue.edge.member("ann"), "/api/v1/auctions/pot/pre-bid");
    let (_, problem) = queue
        .edge
        .call(Method::PUT, path, Some(&ann), json!({"amount": 999}))
        .await;
    assert_eq!(problem["code"], "low");
    assert_eq!(problem["title"], "A pre-bid must be at least the start price.");
}
