//! Sites with a commission of 10%, on which a lot costs 1,000 and its shipping 3,000.

use auction::Rights;
use fake_stripe::{Card, FakeStripe, SECRET_KEY, WEBHOOK_SECRET};
use reqwest::Method;
use router::{Ports, payments::Direct, ports::Records as _};
use router_testkit::{
    fake::Fake,
    harness::{SiteOptions, TestEdge, TestUser, options, send_json},
    shop::address,
    site::Site,
};
use serde_json::{Value, json};
use std::{ops::Deref, sync::Arc};
use stripe_client::{Secrets, Settings, Stripe};

pub(crate) const DAY_MS: u64 = 86_400_000;

/// A [`Site`] with a buyer and staff.
pub(crate) struct Books {
    site: Site,
    pub(crate) buyer: TestUser,
    pub(crate) operator: TestUser,
    pub(crate) auditor: TestUser,
}

impl Deref for Books {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl Books {
    pub(crate) async fn with(options: impl Into<SiteOptions>, wire: impl FnOnce(Ports) -> Ports) -> Books {
        let mut options = options.into();
        options.orders.commission_bps = 1_000;
        let fake = Fake::new();
        fake.run_jobs();
        let edge = TestEdge::over(fake, options, wire).await;
        Books {
            buyer: edge.member("ann"),
            operator: edge.staff("olga", Rights::OPERATOR),
            auditor: edge.staff("audrey", Rights::AUDITOR),
            site: Site::open(edge).await,
        }
    }

    pub(crate) async fn direct() -> Books {
        let payments = Arc::new(Direct);
        Books::with(options(), |ports| Ports { payments, ..ports }).await
    }

    /// The seller has a payout account, and the buyer a saved card.
    pub(crate) async fn with_cards() -> (Books, FakeStripe) {
        let stripe = FakeStripe::start(fake_stripe::Options::default()).await.unwrap();
        let client = Stripe::new(Settings {
            url: stripe.url().into(),
            secrets: Secrets {
                api_key: SECRET_KEY.into(),
                webhook_secrets: vec![WEBHOOK_SECRET.into()],
            },
            public_url: "https://shop.example".into(),
            site: "test".into(),
            currencies: Vec::new(),
            payout_countries: Vec::new(),
        });
        let payments = Arc::new(client.unwrap());
        let site = Books::with(options(), |ports| Ports { payments, ..ports }).await;
        let request = json!({"country": "US", "email": "sue@example.com", "return_path": "/"});
        let page = site.post("me/payout-account/onboarding", &site.seller, request).await;
        stripe.complete_onboarding(page["url"].as_str().unwrap()).unwrap();
        assert_eq!(site.get("me/payout-account", &site.seller).await["status"], "ready");
        site.ok(Method::PUT, "me/wallet/address", &site.buyer, address()).await;
        stripe
            .submit_page(&site.card_page(&site.buyer).await, Card::Success)
            .unwrap();
        assert!(site.get("me/wallet", &site.buyer).await["card"].is_object());
        (site, stripe)
    }

    pub(crate) async fn status_of(&self, path: &str, who: &TestUser) -> u16 {
        send_json(self.edge.request(Method::GET, path, who)).await.0.as_u16()
    }

    pub(crate) fn actions_path(&self) -> String {
        format!("admin/users/{}/balance/actions", self.seller.id)
    }

    /// Takes an operator's action on the seller's balance, and runs the jobs that follow.
    pub(crate) async fn decide(&self, action: &str, amount: Option<i64>) {
        let currency = amount.map(|_| "KRW");
        let body = json!({"action": action, "reason": "=Ticket 7", "currency": currency, "amount": amount});
        self.post(&self.actions_path(), &self.operator, body).await;
        self.settle().await;
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.edge.fake.wall_ms()
    }

    pub(crate) async fn deliver_webhooks(&self, stripe: &FakeStripe) {
        for webhook in stripe.take_webhooks() {
            let request = self.edge.http.post(self.edge.url("/api/v1/payments/stripe/webhook"));
            let request = request.header("stripe-signature", &webhook.signature);
            assert_eq!(send_json(request.body(webhook.body)).await.0, 204);
        }
        self.settle().await;
    }

    /// With cards, the win is also charged.
    pub(crate) async fn sell(&self, lot: &str) {
        self.site.sell(lot, &self.buyer).await;
    }

    pub(crate) async fn pay_directly(&self, lot: &str) {
        let (path, body) = (format!("orders/{lot}/checkout"), json!({"address": address()}));
        self.ok(Method::PUT, &path, &self.buyer, body).await;
        self.act(lot, &self.seller, json!({"action": "confirm_payment"})).await;
    }

    pub(crate) async fn act(&self, lot: &str, who: &TestUser, action: Value) {
        self.site.act(lot, who, action).await;
        self.settle().await;
    }

    pub(crate) async fn deliver(&self, lot: &str) {
        let ship = json!({"action": "ship", "carrier": "CJ", "tracking_number": "1"});
        self.act(lot, &self.seller, ship).await;
        self.act(lot, &self.buyer, json!({"action": "confirm_delivery"})).await;
    }

    /// The seller's pending, held, available, owed and commission owed.
    pub(crate) async fn balance(&self) -> [u64; 5] {
        let balance = self.get("balance", &self.seller).await;
        let names = ["pending", "held", "available", "owed", "commission_owed"];
        names.map(|name| balance["currencies"][0][name].as_u64().unwrap())
    }

    /// Reads every page of a statement, and joins their lists. `path` has a query string.
    pub(crate) async fn statement(&self, path: &str, who: &TestUser) -> Value {
        let mut all = self.get(path, who).await;
        while let Some(cursor) = all["next"].as_str() {
            let page = self.get(&format!("{path}&cursor={cursor}"), who).await;
            for (name, value) in page.as_object().unwrap() {
                match (&mut all[name], value) {
                    (Value::Array(list), Value::Array(more)) => list.extend(more.clone()),
                    (field, value) => *field = value.clone(),
                }
            }
        }
        all
    }

    /// The rows of a CSV file without commas in its cells, as objects.
    pub(crate) async fn csv(&self, path: &str, who: &TestUser) -> Vec<Value> {
        let text = String::from_utf8(self.edge.download(path, who).await).unwrap();
        let text = text.replace(['\u{feff}', '"'], "");
        let mut lines = text.lines().map(|line| Vec::from_iter(line.split(',')));
        let header = lines.next().unwrap();
        let object = |cells: Vec<&str>| {
            assert_eq!(cells.len(), header.len(), "{cells:?}");
            Value::from_iter(header.iter().copied().zip(cells))
        };
        lines.map(object).collect()
    }
}

/// An object without its fields that are 0.
pub(crate) fn non_zero(object: &Value) -> Value {
    let fields = object.as_object().unwrap().clone().into_iter();
    fields.filter(|(_, value)| *value != 0).collect()
}
