//! A seller with direct payments, and the steps of a sale.

use crate::{
    fake::{
        Fake,
        archives::{NodeArchives, seen},
    },
    harness::{SiteOptions, TestEdge, TestUser, item, options},
};
use archive::{Archive, AuctionState, OrderRow, Phase, project};
use auction::Rights;
use reqwest::Method;
use router::{Ports, WebhookConfig, payments::Direct, ports::Records as _};
use serde_json::{Value, json};
use std::sync::Arc;

pub const STREET: &str = "서울 강남구 테헤란로 152";

pub fn address() -> Value {
    json!({"name": "김민지", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": STREET})
}

pub fn jeju_address() -> Value {
    json!({"name": "김민지", "phone": "010-1234-5678", "country": "KR", "postal_code": "63122", "line1": "제주 제주시 문연로 6"})
}

pub fn tokyo_address() -> Value {
    json!({"name": "Minji", "phone": "03-5550-0142", "country": "JP", "postal_code": "100-0001", "line1": "1-1", "region": "Tokyo"})
}

/// A site whose sellers ship within Korea, for 3,000 more to Jeju.
pub fn korean_shipping() -> Value {
    let jeju = json!({"currency": "KRW", "countries": ["KR"], "postal_prefixes": ["63"], "fee": 3_000});
    json!({"enabled": true, "home_countries": ["KR"], "excluded_countries": [], "surcharges": [jeju]})
}

/// An edge with direct payments, and a seller who charges 3,000 for shipping and 500 for each further lot.
pub struct Shop {
    pub edge: TestEdge,
    pub seller: TestUser,
    pub archive: Archive,
    _dir: tempfile::TempDir,
}

impl Shop {
    pub async fn new() -> Shop {
        Shop::with(options()).await
    }

    pub async fn with(options: impl Into<SiteOptions>) -> Shop {
        Shop::over(Fake::new(), options, WebhookConfig::default()).await
    }

    pub async fn over(fake: Fake, options: impl Into<SiteOptions>, webhooks: WebhookConfig) -> Shop {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(dir.path()).unwrap();
        let wire = |ports| Ports {
            archive: Some(archive.clone()),
            chats: Arc::new(NodeArchives((1..=3).map(|node| (node, archive.clone())).collect())),
            payments: Arc::new(Direct),
            webhooks,
            ..ports
        };
        fake.run_jobs();
        let edge = TestEdge::over(fake, options, wire).await;
        let seller = edge.guest("seller").await;
        let shop = Shop {
            edge,
            seller,
            archive,
            _dir: dir,
        };
        shop.save_seller_settings().await;
        shop
    }

    /// Gives the current seller a shipping rate and payment instructions.
    pub async fn save_seller_settings(&self) {
        let rate = json!({"currency": "KRW", "fee": 3_000, "additional_fee": 500});
        let settings = json!({"shipping": [rate], "payment_instructions": "Bank 123-456"});
        self.ok(Method::PUT, "me/seller-settings", &self.seller, settings).await;
    }

    pub async fn send(&self, method: Method, path: &str, who: &TestUser, body: Value) -> (u16, Value) {
        self.edge.send(method, path, who, body).await
    }

    pub async fn ok(&self, method: Method, path: &str, who: &TestUser, body: Value) -> Value {
        self.edge.ok(method, path, who, body).await
    }

    pub async fn get(&self, path: &str, who: &TestUser) -> Value {
        self.ok(Method::GET, path, who, json!({})).await
    }

    /// Downloads the seller's sales as `csv` or `xlsx`.
    pub async fn export(&self, extension: &str) -> Vec<u8> {
        self.edge.download(&format!("me/sales.{extension}"), &self.seller).await
    }

    /// Closes a live auction with a winning bid of 1,000.
    pub async fn win(&self, id: &str, buyer: &TestUser) {
        assert_eq!(self.edge.bid(id, buyer, "k", 1_000).await.0, 200);
        self.close_all().await;
    }

    pub async fn close_all(&self) {
        self.edge.fake.advance(60_000);
        self.edge.fake.finish_jobs().await;
    }

    /// Sells a lot for 1,100, after the runner-up has bid 1,000.
    pub async fn sell_over(&self, id: &str, buyer: &TestUser, runner_up: &TestUser) {
        self.edge.live(&self.seller, id).await;
        for (who, amount) in [(runner_up, 1_000), (buyer, 1_100)] {
            assert_eq!(self.edge.bid(id, who, "k", amount).await.0, 200);
        }
        self.close_all().await;
    }

    pub async fn sell_in_show(&self, lots: &[(&str, &TestUser)]) {
        let seller = &self.seller;
        let show = self
            .ok(Method::POST, "shows", seller, json!({"title": "Pottery"}))
            .await;
        let show = format!("shows/{}", show["id"].as_str().unwrap());
        for (id, buyer) in lots {
            self.ok(Method::POST, "auctions", seller, item(id)).await;
            self.ok(Method::POST, &format!("{show}/lots"), seller, json!({"auction": id}))
                .await;
            self.ok(Method::POST, &format!("{show}/next"), seller, json!({})).await;
            self.win(id, buyer).await;
        }
    }

    /// Sells a lot with this title, and lists it in the archive.
    pub async fn sell_and_archive(&self, id: &str, title: &str, buyer: &TestUser, minute: u64) {
        let mut lot = item(id);
        lot["title"] = json!(title);
        self.ok(Method::POST, "auctions", &self.seller, lot).await;
        self.ok(Method::POST, &format!("auctions/{id}/start"), &self.seller, json!({}))
            .await;
        self.win(id, buyer).await;
        self.archive_sale(id, title, buyer, minute).await;
    }

    pub async fn sell(&self, id: &str, buyer: &TestUser) {
        self.edge.live(&self.seller, id).await;
        self.win(id, buyer).await;
    }

    /// Lists a sale in the archive, as the node's archiver would.
    pub async fn archive_sale(&self, id: &str, title: &str, buyer: &TestUser, minute: u64) {
        let body = json!({"auction": id, "title": title, "seller": self.seller.id, "to": buyer.id, "amount": 1_000,
            "currency": "KRW", "stage": "open", "offer": 1, "changed_ms": 0});
        let state = AuctionState {
            seller: self.seller.id.clone(),
            order: Some(OrderRow {
                buyer: buyer.id.clone(),
                changed_ms: 0,
                body: body.to_string(),
            }),
            ..seen(id, Phase::Closed, title, 1_000, minute)
        };
        self.archive.put(vec![project(None, state, 0).unwrap()]).await.unwrap();
    }

    pub async fn check_out(&self, id: &str, buyer: &TestUser) -> Value {
        let path = format!("orders/{id}/checkout");
        self.ok(Method::PUT, &path, buyer, json!({"address": address()})).await
    }

    /// Takes an action, and checks the resulting state or the error code.
    pub async fn act(&self, id: &str, who: &TestUser, action: &str, expected: &str) -> Value {
        let request = match action {
            "ship" => json!({"action": action, "carrier": "CJ대한통운", "tracking_number": "6889-1234"}),
            _ => json!({"action": action}),
        };
        let (_, body) = self
            .send(Method::POST, &format!("orders/{id}/actions"), who, request)
            .await;
        assert_eq!(body.get("code").unwrap_or(&body["state"]), expected, "{action}: {body}");
        body
    }

    pub fn staff(&self, rights: Rights) -> TestUser {
        self.edge.staff("olga", rights)
    }

    pub async fn post(&self, path: &str, who: &TestUser, body: Value) -> Value {
        self.send(Method::POST, path, who, body).await.1
    }

    /// A seller's balances, as an object.
    pub async fn balances(&self) -> Value {
        let ledger = self.get("ledger", &self.seller).await;
        let accounts = ledger["balances"][0]["accounts"].as_array().unwrap().iter();
        let entry = |posting: &Value| {
            (
                posting["account"].as_str().unwrap().to_owned(),
                posting["amount"].clone(),
            )
        };
        Value::Object(accounts.map(entry).collect())
    }

    /// Makes a registered user the seller.
    pub fn with_registered_seller(mut self) -> Shop {
        self.seller = self.edge.seller("sue");
        self
    }

    /// Makes the site collect identities, and the registered seller declare that they are private.
    pub async fn declare_private_seller(&self) {
        let rules = json!({"sellers": {"require": {"when": "never"}, "disclose": {"when": "never"}, "grace_days": 9,
            "needs_verification": false, "trader_fields": [], "private_fields": [], "retention_days": 30}});
        let operator = self.staff(Rights::OPERATOR);
        self.ok(Method::PUT, "admin/site/identity", &operator, rules).await;
        let identity = json!({"kind": "private", "details": {"legal_name": "Sue", "country": "KR"}});
        self.ok(Method::PUT, "me/seller-identity", &self.seller, identity).await;
    }

    pub async fn skip(&self, ms: u64) {
        self.edge.skip(ms).await;
    }

    pub async fn skip_days(&self, days: u64) {
        self.skip(days * 86_400_000).await;
    }

    /// Checks a lot out, and has the seller confirm its payment.
    pub async fn pay(&self, lot: &str, buyer: &TestUser) {
        self.check_out(lot, buyer).await;
        self.act(lot, &self.seller, "confirm_payment", "paid").await;
    }

    /// Erases a user's account, and runs the jobs that follow.
    pub async fn erase(&self, user: &TestUser) {
        self.edge.erase(user).await;
        self.edge.fake.finish_jobs().await;
    }

    pub fn stores(&self, text: &str) -> bool {
        let records = ["order", "fulfillment", "job"].map(|kind| self.edge.fake.led_records(kind));
        let mut records = records.iter().flatten();
        records.any(|record| String::from_utf8_lossy(&record.value).contains(text))
    }
}
