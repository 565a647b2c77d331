//! An edge whose seller and buyer have a history of finished sales, and the counts that a request causes on it.

use crate::access::{account, fixture::ModeratedChats};
use archive::{Archive, AuctionState, OrderRow, Phase, project};
use auction::Rights;
use marketplace::account::DEFAULT_RIGHTS;
use reqwest::Method;
use router::{Options, Ports};
use router_testkit::{
    fake::{Fake, archives::seen},
    harness::{TestEdge, TestUser, item, options, send_json},
    shop::address,
};
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) const COUNTERS: [&str; 3] = ["records", "archive rows", "calls to shards"];
type Counts = [usize; COUNTERS.len()];

const PRICE: u64 = 5_000;
/// Puts the sales before the periods that reports cover by default, but keeps their tracking numbers.
const AGE_MS: u64 = 70 * 86_400_000;
const REPEATS: usize = 3;

/// Repeats of one request. Their counts can differ, because the edge's periodic tasks use the same ports.
pub(super) struct Sample {
    pub(super) status: u16,
    /// The size of the response in JSON objects, and at least 1.
    pub(super) objects: usize,
    pub(super) least: Counts,
    pub(super) most: Counts,
}

pub(super) struct AgedSite {
    edge: TestEdge,
    archive: Archive,
    seller: TestUser,
    buyer: TestUser,
    staff: TestUser,
    /// The values of the placeholders in `requests.txt`.
    names: Value,
    _dir: tempfile::TempDir,
}

fn count_objects(value: &Value) -> usize {
    match value {
        Value::Object(fields) => 1 + fields.values().map(count_objects).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_objects).sum(),
        _ => 0,
    }
}

fn title_of(lot: &str) -> &'static str {
    match lot {
        "lot-000" => "Vintage astrolabe 조선 혼천의",
        _ => "Vintage camera 필름 카메라",
    }
}

impl AgedSite {
    async fn empty() -> AgedSite {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(dir.path()).unwrap().without_copies();
        archive.enable_index().await.unwrap();
        let fake = Fake::new();
        fake.run_jobs();
        let chats = Arc::new(ModeratedChats::new(&fake));
        let wire = |ports| Ports {
            chats,
            archive: Some(archive.clone()),
            ..ports
        };
        let options = Options {
            admin: true,
            list_cache_ms: 0,
            // Nobody subscribes, so nothing is sent.
            push: router::PushOptions::allowing(["http://127.0.0.1"]),
            ..options()
        };
        let edge = TestEdge::over(fake, options, wire).await;
        AgedSite {
            seller: account(&edge, "sue", DEFAULT_RIGHTS),
            buyer: account(&edge, "ann", DEFAULT_RIGHTS),
            staff: account(&edge, "olga", DEFAULT_RIGHTS.and(Rights::OPERATOR)),
            edge,
            archive,
            names: Value::Null,
            _dir: dir,
        }
    }

    pub(super) async fn with_sales(sales: usize) -> AgedSite {
        let mut site = AgedSite::empty().await;
        site.put(&site.seller, "me/handle", json!({"handle": "antiques"})).await;
        let show = site.create_show("lot-000").await;
        site.post(&site.seller, &format!("shows/{show}/next"), json!({})).await;
        let order = site.sell("lot-000").await;
        site.post(&site.seller, &format!("shows/{show}/end"), json!({})).await;
        let mut archived = vec![site.archived_sale("lot-000", 0)];
        for n in 1..sales {
            let lot = format!("lot-{n:03}");
            site.start(&lot).await;
            site.sell(&lot).await;
            site.add_follower(n).await;
            archived.push(site.archived_sale(&lot, n as u64));
        }
        site.edge.fake.finish_jobs().await;
        site.edge.fake.skip_wall_time(AGE_MS);
        site.edge.fake.finish_jobs().await;

        site.start("live").await;
        archived.push(seen("live", Phase::Live, title_of("live"), 1_000, sales as u64));
        site.start("unpaid").await;
        site.buy("unpaid").await;
        let next_show = site.create_show("queued").await;
        site.edge.fake.finish_jobs().await;
        let writes = archived.into_iter().map(|state| project(None, state, 0).unwrap());
        site.archive.put(writes.collect()).await.unwrap();
        site.archive.update_index().await.unwrap();
        site.names = json!({
            "lot": "lot-000", "show": show, "order": order["number"], "tracking": order["tracking_number"],
            "live": "live", "unpaid": "unpaid", "next_show": next_show, "handle": "antiques",
            "seller": site.seller.id, "buyer": site.buyer.id, "shard": "1", "document": "terms",
        });
        site
    }

    async fn send(&self, method: Method, user: &TestUser, path: &str, body: Value) -> Value {
        Box::pin(self.edge.ok(method, path, user, body)).await
    }

    async fn post(&self, user: &TestUser, path: &str, body: Value) -> Value {
        self.send(Method::POST, user, path, body).await
    }

    async fn put(&self, user: &TestUser, path: &str, body: Value) {
        self.send(Method::PUT, user, path, body).await;
    }

    async fn list(&self, lot: &str) {
        let mut body = item(lot);
        body["title"] = json!(title_of(lot));
        body["buy_now"] = json!(PRICE);
        self.post(&self.seller, "auctions", body).await;
    }

    async fn start(&self, lot: &str) {
        self.list(lot).await;
        self.post(&self.seller, &format!("auctions/{lot}/start"), json!({}))
            .await;
    }

    async fn create_show(&self, lot: &str) -> String {
        self.list(lot).await;
        let show = self.post(&self.seller, "shows", json!({"title": "Vintage"})).await;
        let id = show["id"].as_str().unwrap();
        self.post(&self.seller, &format!("shows/{id}/lots"), json!({"auction": lot}))
            .await;
        id.to_owned()
    }

    async fn buy(&self, lot: &str) {
        assert_eq!(self.edge.bid(lot, &self.buyer, "buy", PRICE).await.0, 200);
        self.edge.fake.finish_jobs().await;
    }

    /// Takes a live lot through to its rating, and returns its order.
    async fn sell(&self, lot: &str) -> Value {
        self.buy(lot).await;
        let checkout = json!({"address": address()});
        self.put(&self.buyer, &format!("orders/{lot}/checkout"), checkout).await;
        let actions = format!("orders/{lot}/actions");
        self.post(&self.buyer, &actions, json!({"action": "pay", "amount": PRICE}))
            .await;
        self.edge.fake.finish_jobs().await;
        let ship = json!({"action": "ship", "carrier": "CJ", "tracking_number": lot.replace("lot-", "688912345")});
        self.post(&self.seller, &actions, ship).await;
        let order = self
            .post(&self.buyer, &actions, json!({"action": "confirm_delivery"}))
            .await;
        self.put(&self.buyer, &format!("orders/{lot}/rating"), json!({"stars": 5}))
            .await;
        order
    }

    /// The new name puts the account into the user directory.
    async fn add_follower(&self, n: usize) {
        let user = account(&self.edge, &format!("fan{n}"), DEFAULT_RIGHTS);
        self.put(&user, "me", json!({"name": format!("Fan {n}")})).await;
        self.put(&user, &format!("me/following/{}", self.seller.id), json!({}))
            .await;
    }

    /// A sale as the node's archiver would report it.
    fn archived_sale(&self, lot: &str, minute: u64) -> AuctionState {
        let body = json!({
            "auction": lot, "title": title_of(lot), "seller": self.seller.id, "to": self.buyer.id, "amount": PRICE,
            "currency": "KRW", "stage": "open", "offer": 1, "changed_ms": 0,
        });
        AuctionState {
            seller: self.seller.id.clone(),
            bidders: [self.buyer.id.clone()].into(),
            order: Some(OrderRow {
                buyer: self.buyer.id.clone(),
                changed_ms: 0,
                body: body.to_string(),
            }),
            ..seen(lot, Phase::Closed, title_of(lot), PRICE, minute)
        }
    }

    fn counts(&self) -> Counts {
        let traffic = &self.edge.fake.traffic;
        let calls = traffic.requests() + traffic.operations();
        [traffic.rows_read(), self.archive.rows_read() as usize, calls]
    }

    pub(super) async fn sample(&self, caller: &str, path: &str) -> Sample {
        let user = match caller {
            "buyer" => &self.buyer,
            "seller" => &self.seller,
            "staff" => &self.staff,
            other => panic!("{path} has the unknown caller {other}"),
        };
        let mut url = self.edge.url(path);
        for (name, value) in self.names.as_object().unwrap() {
            url = url.replace(&format!("{{{name}}}"), value.as_str().unwrap());
        }
        assert!(!url.contains('{'), "{path} has an unknown placeholder");
        let mut sample = Sample {
            status: 0,
            objects: 0,
            least: [usize::MAX; COUNTERS.len()],
            most: Counts::default(),
        };
        for _ in 0..REPEATS {
            let before = self.counts();
            let (status, body) = send_json(self.edge.http.get(&url).bearer_auth(&user.token)).await;
            sample.status = status.as_u16();
            sample.objects = count_objects(&body).max(1);
            for (counter, after) in self.counts().into_iter().enumerate() {
                sample.least[counter] = sample.least[counter].min(after - before[counter]);
                sample.most[counter] = sample.most[counter].max(after - before[counter]);
            }
        }
        sample
    }
}
