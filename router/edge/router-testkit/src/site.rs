//! A site with a registered seller, whatever its payment provider. Every request has a new idempotency key.

use crate::harness::{TestEdge, TestUser, item, send_json};
use auction::Rights;
use reqwest::Method;
use serde_json::{Value, json};

/// An order reads the processor's fee this long after its charge.
pub const FEE_DELAY_MS: u64 = 2_000;

/// The seller charges 3,000 for shipping and 500 for each further lot.
pub struct Site {
    pub edge: TestEdge,
    pub seller: TestUser,
}

impl Site {
    pub async fn open(edge: TestEdge) -> Site {
        let seller = edge.staff(&edge.member("sue").id, marketplace::account::DEFAULT_RIGHTS);
        let site = Site { edge, seller };
        let rate = json!({"currency": "KRW", "fee": 3_000, "additional_fee": 500});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        site.ok(Method::PUT, "me/seller-settings", &site.seller, settings).await;
        site
    }

    pub async fn send(&self, method: Method, path: &str, who: &TestUser, body: Value) -> (u16, Value) {
        let key = rand::random::<u64>().to_string();
        let request = self.edge.request(method, path, who).header("idempotency-key", key);
        let (status, body) = send_json(request.json(&body)).await;
        (status.as_u16(), body)
    }

    pub async fn ok(&self, method: Method, path: &str, who: &TestUser, body: Value) -> Value {
        let (status, body) = self.send(method, path, who, body).await;
        assert!((200..300).contains(&status), "{path}: {status} {body}");
        body
    }

    pub async fn get(&self, path: &str, who: &TestUser) -> Value {
        self.ok(Method::GET, path, who, json!({})).await
    }

    pub async fn post(&self, path: &str, who: &TestUser, body: Value) -> Value {
        self.ok(Method::POST, path, who, body).await
    }

    /// Moves the wall clock, and runs the jobs that become due.
    pub async fn skip(&self, ms: u64) {
        self.edge.skip(ms).await;
    }

    /// Returns the URL of a new page that saves a card.
    pub async fn card_page(&self, who: &TestUser) -> String {
        let request = json!({"return_path": "/wallet?from=show"});
        let page = self.post("me/wallet/card-setup", who, request).await;
        page["url"].as_str().unwrap().into()
    }

    pub async fn onboarding_page(&self) -> String {
        let request = json!({"country": "us", "return_path": "/studio"});
        let page = self.post("me/payout-account/onboarding", &self.seller, request).await;
        page["url"].as_str().unwrap().into()
    }

    /// Creates a show with these lots, and returns its path.
    pub async fn show(&self, lots: &[&str]) -> String {
        let show = self.post("shows", &self.seller, json!({"title": "Pottery"})).await;
        let show = format!("shows/{}", show["id"].as_str().unwrap());
        for id in lots {
            self.post("auctions", &self.seller, item(id)).await;
            self.post(&format!("{show}/lots"), &self.seller, json!({"auction": id}))
                .await;
        }
        show
    }

    /// Closes a live lot with a winning bid of 1,000, without waiting for its jobs.
    pub async fn win(&self, lot: &str, buyer: &TestUser) {
        let (status, verdict) = self.edge.bid(lot, buyer, "k", 1_000).await;
        assert_eq!(status, 200, "{verdict}");
        self.edge.fake.advance(60_000);
    }

    /// Runs the jobs of a close or an action, including those that leave the request a head start.
    pub async fn settle(&self) {
        self.edge.fake.finish_jobs().await;
        self.skip(1_000).await;
    }

    /// Sells a lot outside a show, for 4,000 with shipping.
    pub async fn sell(&self, lot: &str, buyer: &TestUser) {
        self.edge.live(&self.seller, lot).await;
        self.win(lot, buyer).await;
        self.settle().await;
    }

    pub async fn act(&self, lot: &str, who: &TestUser, action: Value) -> Value {
        self.post(&format!("orders/{lot}/actions"), who, action).await
    }

    /// Returns the status of an action that may be refused.
    pub async fn try_act(&self, lot: &str, who: &TestUser, action: Value) -> u16 {
        self.send(Method::POST, &format!("orders/{lot}/actions"), who, action)
            .await
            .0
    }

    /// Returns the URL of a new payment page.
    pub async fn payment_page(&self, lot: &str, buyer: &TestUser) -> String {
        let order = self.act(lot, buyer, json!({"action": "pay", "method": "page"})).await;
        order["charge"]["url"].as_str().unwrap().into()
    }

    /// Ships a lot's parcel, and has `who` confirm its delivery.
    pub async fn ship_and_confirm(&self, lot: &str, who: &TestUser) {
        let ship = json!({"action": "ship", "carrier": "CJ", "tracking_number": "1"});
        self.act(lot, &self.seller, ship).await;
        self.act(lot, who, json!({"action": "confirm_delivery"})).await;
    }

    pub async fn order(&self, lot: &str) -> Value {
        self.get(&format!("orders/{lot}"), &self.seller).await
    }

    /// The values of all records of one kind.
    pub fn stored(&self, kind: &str) -> Vec<Value> {
        self.edge.fake.stored(kind)
    }

    pub fn operator(&self) -> TestUser {
        self.edge.staff("otto", Rights::OPERATOR)
    }

    /// Makes an account an operator. A token alone cannot, because the account's roles are checked.
    pub async fn promote(&self, who: &TestUser) -> TestUser {
        let path = format!("admin/users/{}", who.id);
        let roles = json!({"roles": ["bidder", "seller", "operator"]});
        self.ok(Method::PUT, &path, &self.operator(), roles).await;
        self.edge.staff(&who.id, Rights::OPERATOR)
    }

    /// Takes an operator's action on the seller's balance.
    pub async fn decide(&self, action: &str) {
        let path = format!("admin/users/{}/balance/actions", self.seller.id);
        self.post(&path, &self.operator(), json!({"action": action, "reason": "Reviewed"}))
            .await;
    }

    /// One figure of the seller's balance.
    pub async fn balance(&self, figure: &str) -> Value {
        self.get("balance", &self.seller).await["currencies"][0][figure].take()
    }

    /// Reconciles once the orders have read their fees.
    pub async fn reconcile(&self, since_ms: u64) -> Value {
        self.skip(FEE_DELAY_MS).await;
        self.reconcile_now(since_ms).await
    }

    /// Reads all pages of a reconciliation, and merges them.
    pub async fn reconcile_now(&self, since_ms: u64) -> Value {
        let auditor = self.edge.staff("olga", Rights::AUDITOR);
        let mut all = json!({"charges": 0, "payments": 0, "ledgers": 0, "differences": [], "in_flight": []});
        let mut cursor = String::new();
        loop {
            let path = format!("admin/payments/reconciliation?since_ms={since_ms}&cursor={cursor}");
            let page = self.get(&path, &auditor).await;
            for (name, sum) in all.as_object_mut().unwrap() {
                match sum {
                    Value::Array(list) => list.extend(page[name].as_array().unwrap().clone()),
                    count => *count = json!(count.as_u64().unwrap() + page[name].as_u64().unwrap()),
                }
            }
            let Some(next) = page["next"].as_str() else { return all };
            cursor = next.into();
        }
    }
}
