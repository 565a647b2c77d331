//! The seller's counts of pre-bids, a shopper's list, and the notice when one is discarded.

use super::{TestShow, id};
use auction::Action;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::harness::{TestUser, item, wait_for_records};
use serde_json::{Value, json};

impl TestShow {
    pub(super) async fn pre_bid(&self, method: Method, user: &TestUser, lot: &str, amount: u64) {
        let path = format!("/api/v1/auctions/{lot}/pre-bid");
        let (status, body) = self
            .kit
            .call(method, &path, Some(user), json!({"amount": amount}))
            .await;
        assert!(status.is_success(), "{body}");
    }

    /// Sends an edit that sets one field, and returns the status.
    pub(super) async fn edit_field(&self, lot: &str, version: u32, field: &str, value: Value) -> u16 {
        let (mut edit, path) = (item(lot), format!("/api/v1/auctions/{lot}"));
        (edit["version"], edit[field]) = (json!(version), value);
        self.kit
            .call(Method::PUT, &path, Some(&self.seller), edit)
            .await
            .0
            .as_u16()
    }

    async fn counts(&self, query: &str) -> Value {
        self.kit.fake.finish_jobs().await;
        self.call(Method::GET, &format!("/pre-bids{query}"), json!({})).await["counts"].take()
    }

    /// A user's pre-bids, as pairs of the lot's number and the amount.
    pub(super) async fn listed(&self, user: &TestUser) -> Value {
        let (_, list) = self
            .kit
            .call(Method::GET, "/api/v1/me/pre-bids", Some(user), json!({}))
            .await;
        let items = list["items"].as_array().unwrap_or_else(|| panic!("{list}")).iter();
        items
            .map(|item| json!([item["lot"]["number"], item["amount"]]))
            .collect()
    }

    /// The number of notices of a discarded pre-bid in a user's inbox.
    async fn notices(&self, user: &TestUser) -> usize {
        self.kit.fake.finish_jobs().await;
        let mut entries = self.kit.fake.led_records("inbox_entry");
        entries.retain(|entry| entry.partition == id(&user.id));
        entries.retain(|entry| String::from_utf8_lossy(&entry.value).contains("pre_bid_discarded"));
        entries.len()
    }
}

#[tokio::test]
async fn an_edit_notifies_exactly_the_bidders_whose_pre_bids_it_discards() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    let [ann, bob, cyd] = ["ann", "bob", "cyd"].map(|name| show.kit.member(name));
    for (user, lot, amount) in [
        (&ann, "b", 7_000),
        (&ann, "a", 5_000),
        (&bob, "a", 2_000),
        (&cyd, "a", 3_000),
    ] {
        show.pre_bid(Method::PUT, user, lot, amount).await;
    }
    assert_eq!(show.counts("").await, json!({"a": 3, "b": 1}));
    assert_eq!(show.listed(&ann).await, json!([[1, 5_000], [2, 7_000]]));
    show.pre_bid(Method::DELETE, &cyd, "a", 0).await;
    assert_eq!(show.counts("").await, json!({"a": 2, "b": 1}));

    assert_eq!(show.edit_field("a", 1, "start_price", json!(4_000)).await, 200);
    assert_eq!([show.notices(&ann).await, show.notices(&bob).await], [0, 1]);
    assert_eq!(show.edit_field("a", 2, "title", json!("A teapot.")).await, 200);
    show.kit.fake.skip_wall_time(61_000);
    assert_eq!(
        [
            show.notices(&ann).await,
            show.notices(&bob).await,
            show.notices(&cyd).await
        ],
        [1, 1, 0]
    );
    assert_eq!(show.counts("").await, json!({"b": 1}));
    assert_eq!(show.listed(&ann).await, json!([[2, 7_000]]));
}

#[tokio::test]
async fn a_pre_bid_is_discarded_when_its_lot_leaves_the_show_but_not_when_it_runs() {
    let show = TestShow::with_lots(&["runs", "removed", "left-over"]).await;
    let ann = show.kit.member("ann");
    for lot in ["runs", "removed", "left-over"] {
        show.pre_bid(Method::PUT, &ann, lot, 2_000).await;
    }
    show.next(None).await;
    show.post("/lot-removals", json!({"lots": ["removed"]})).await;
    assert_eq!(show.notices(&ann).await, 1);
    assert_eq!(show.listed(&ann).await, json!([[3, 2_000]]));
    // The notice stays true if the lot returns.
    show.post("/lots", json!({"auction": "removed"})).await;
    assert_eq!(show.counts("?lot=removed").await, json!({}));

    show.close_lot();
    show.post("/end", json!({})).await;
    assert_eq!(show.notices(&ann).await, 2);
    for kind in ["placed_pre_bid", "lot_pre_bidders"] {
        wait_for_records(&show.kit, kind, 0).await;
    }
}

#[tokio::test]
async fn a_bidder_is_notified_although_the_edge_never_learns_of_the_edit() {
    let show = TestShow::with_lots(&["a"]).await;
    let (ann, fake) = (show.kit.member("ann"), &show.kit.fake);
    show.pre_bid(Method::PUT, &ann, "a", 2_000).await;
    fake.finish_jobs().await;
    // A rejected request stops where a crash would, and the command then reaches the shard directly.
    assert_eq!(show.edit_field("a", 9, "title", json!("A jug")).await, 409);
    let mut definition = Box::new(fake.view("a").unwrap().definition);
    definition.title = "A jug".into();
    assert!(
        fake.act("a", &show.seller.id, Action::Edit { version: 1, definition })
            .outcome
            .is_ok()
    );
    assert_eq!((show.notices(&ann).await, show.listed(&ann).await), (0, json!([])));
    fake.skip_wall_time(61_000);
    assert_eq!(show.notices(&ann).await, 1);
}

#[tokio::test]
async fn a_pre_bid_from_before_the_upgrade_is_counted_and_gets_its_notice() {
    let show = TestShow::with_lots(&["a"]).await;
    let (ann, fake) = (show.kit.member("ann"), &show.kit.fake);
    show.pre_bid(Method::PUT, &ann, "a", 2_000).await;
    fake.finish_jobs().await;
    // Release 0.3.0 stored a pre-bid only in its auction.
    fake.remove_records(&["placed_pre_bid", "lot_pre_bidders"]);
    assert_eq!(show.counts("?lot=a").await, json!({"a": 1}));
    assert_eq!(show.edit_field("a", 1, "title", json!("A jug")).await, 200);
    assert_eq!(show.notices(&ann).await, 1);
}

#[tokio::test]
async fn deleting_a_photo_discards_the_pre_bids_on_every_lot_that_shows_it() {
    let show = TestShow::with_lots(&["a"]).await;
    let (kit, ann) = (&show.kit, show.kit.member("ann"));
    for copy in ["copy", "own"] {
        kit.draft(&show.seller, copy).await;
        show.post("/lot-batches", json!({"lots": [{"auction": copy, "media_of": "a"}]}))
            .await;
    }
    for lot in ["a", "own"] {
        kit.fake.media.add_ready(lot, &show.seller.id, "photo");
    }
    for lot in ["a", "copy", "own"] {
        show.pre_bid(Method::PUT, &ann, lot, 2_000).await;
    }
    for (who, media, notices) in [
        (&ann, "photo", 0),
        (&show.seller, "unknown", 0),
        (&show.seller, "photo", 2),
    ] {
        let path = format!("/api/v1/auctions/a/media/{media}");
        kit.call(Method::DELETE, &path, Some(who), json!({})).await;
        assert_eq!(show.notices(&ann).await, notices);
    }
    assert_eq!(show.counts("").await, json!({"own": 1}));
}
