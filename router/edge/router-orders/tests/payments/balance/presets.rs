//! One sale by card with a return, under each preset. The commission is 10%.

use super::immediate_policy;
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS};
use fake_stripe::Card;
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestUser, item, site_options},
    shop::jeju_address,
};
use serde_json::{Value, json};
use std::sync::Arc;

struct Market {
    site: CardSite,
    buyer: TestUser,
    country: Value,
    currency: &'static str,
}

impl Market {
    /// The operator, the seller and the buyer are all in the country of `address`.
    async fn open(preset: &str, currency: &'static str, address: Value) -> Market {
        let mut options = site_options();
        options.orders.balance_policy = Some(immediate_policy());
        let site = CardSite::over(Fake::new(), options).await;
        // The processor keeps its fee after a refund.
        let top_up = fake_stripe::Action::TopUp {
            currency: currency.to_lowercase(),
            amount: 100_000,
        };
        site.stripe.perform(top_up).unwrap();
        site.onboard_seller().await;
        site.deliver_webhooks().await;
        let country = address["country"].clone();
        let buyer = site.buyer("ann", Card::Success).await;
        site.ok(Method::PUT, "me/wallet/address", &buyer, address).await;
        site.post(
            "admin/site/preset",
            &site.operator(),
            json!({"preset": preset, "country": country}),
        )
        .await;
        site.skip(MINUTE_MS).await;
        Market {
            site,
            buyer,
            country,
            currency,
        }
    }

    async fn set_rates(&self, rates: Value, commission_ppm: u32) {
        let operator = self.site.operator();
        let mut tax = self.site.get("admin/site/tax", &operator).await;
        tax["rates"] = rates;
        tax["commission_rate_ppm"] = json!(commission_ppm);
        self.site.ok(Method::PUT, "admin/site/tax", &operator, tax).await;
    }

    async fn verify_trader(&self) {
        let site = &self.site;
        let details = json!({"legal_name": "Kiln", "country": self.country, "representative": "Sue",
            "address": "1 Kiln Road", "phone": "031-555-0100", "email": "kiln@example.com",
            "register_number": "123-45-67891"});
        let identity = json!({"kind": "trader", "details": details, "tax_number": "123-45-67891",
            "tax_country": self.country, "bank_account": "Test Bank 123456"});
        let saved = site.ok(Method::PUT, "me/seller-identity", &site.seller, identity).await;
        let decision = json!({"revision": saved["latest"]["revision"], "verified": true});
        let path = format!("admin/seller-identities/{}", site.seller.id);
        site.ok(Method::PUT, &path, &site.operator(), decision).await;
    }

    /// Returns the sale's amounts and periods.
    async fn sell(&self, price: u64, shipping_fee: u64) -> Value {
        let site = &self.site;
        let rate = json!({"currency": self.currency, "fee": shipping_fee, "additional_fee": 0});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        site.ok(Method::PUT, "me/seller-settings", &site.seller, settings).await;
        let mut lot = item("jar");
        lot["currency"] = json!(self.currency);
        lot["start_price"] = json!(price);
        site.post("auctions", &site.seller, lot).await;
        site.post("auctions/jar/start", &site.seller, json!({})).await;
        let (status, verdict) = site.edge.bid("jar", &self.buyer, "k", price).await;
        assert_eq!(status, 200, "{verdict}");
        site.edge.fake.advance(MINUTE_MS);
        site.settle().await;
        assert_eq!(site.reconcile(0).await["differences"], json!([]));

        let order = site.order("jar").await;
        assert_eq!(order["state"], "paid", "{order}");
        let receipt = site.get("orders/jar/receipt", &self.buyer).await;
        let parcel = &receipt["parcel"];
        let ship_ms = order["ship_by_ms"].as_u64().unwrap() - receipt["charges"][0]["at_ms"].as_u64().unwrap();
        json!({
            "shipping": parcel["shipping_fee"], "included_tax": parcel["included_tax"],
            "added_tax": parcel["added_tax"], "earned": site.balance("pending").await, "tax_owed": self.tax_owed(),
            "ship_days": ship_ms / DAY_MS, "withdrawal_days": order["withdrawal_days"],
        })
    }

    fn tax_owed(&self) -> i64 {
        -self.site.stored("ledger_balance")[0]["tax_owed"].as_i64().unwrap_or(0)
    }

    /// Returns the lot `days` after its delivery, and checks that the whole sale is undone.
    async fn return_after(&self, days: u64, total: u64) {
        let site = &self.site;
        let earned = site.balance("pending").await;
        site.ship_and_confirm("jar", &self.buyer).await;
        site.skip(days * DAY_MS).await;
        assert_eq!(site.balance("pending").await, earned);
        assert_eq!(site.amounts(), [[total, 0, 0]]);

        let order = site.act("jar", &self.buyer, json!({"action": "withdraw"})).await;
        let is_trader = order["seller_identity"]["kind"] == "trader";
        assert_eq!(order["return_address"].to_string().contains("1 Kiln Road"), is_trader);
        let shipment = json!({"action": "ship_return", "carrier": "Post", "tracking_number": "R1"});
        site.act("jar", &self.buyer, shipment).await;
        site.act("jar", &site.seller, json!({"action": "accept_return"})).await;
        site.settle().await;
        let order = site.order("jar").await;
        assert_eq!(order["state"], "refunded", "{order}");
        assert_eq!(order["tax"]["refunded"], order["tax"]["amount"]);
        let inbox = site.get("me/activity", &self.buyer).await;
        let has_kind = |kind: &str| inbox["items"].as_array().unwrap().iter().any(|one| one["kind"] == kind);
        assert!(has_kind("return_accepted") && !has_kind("canceled"), "{inbox}");
        assert_eq!(site.amounts(), [[total, total, 0]]);
        assert_eq!(site.balance("pending").await, 0);
        assert_eq!(self.tax_owed(), 0);
        assert_eq!(site.reconcile(0).await["differences"], json!([]));
    }
}

#[tokio::test]
async fn a_korean_return_refunds_jejus_surcharge_and_the_included_vat() {
    let market = Market::open("kr", "KRW", jeju_address()).await;
    market.verify_trader().await;
    assert_eq!(
        market.sell(22_000, 2_500).await,
        json!({"shipping": 5_500, "included_tax": 2_500, "added_tax": 0, "earned": 27_500 - 2_200 - 220,
            "tax_owed": 220, "ship_days": 3, "withdrawal_days": 7})
    );
    market.return_after(7, 27_500).await;
}

#[tokio::test]
async fn a_us_return_refunds_the_sales_tax_that_the_site_withheld() {
    let address = json!({"name": "Ann", "phone": "415-555-0100", "country": "US", "postal_code": "94103",
        "line1": "1 Main St", "city": "San Francisco", "region": "CA"});
    let market = Market::open("us", "USD", address).await;
    let rate = json!({"country": "US", "region": "CA", "rate_ppm": 72_500, "taxes_shipping": false});
    market.set_rates(json!([rate]), 0).await;
    assert_eq!(
        market.sell(4_000, 500).await,
        json!({"shipping": 500, "included_tax": 0, "added_tax": 290, "earned": 4_500 - 400, "tax_owed": 290,
            "ship_days": 14, "withdrawal_days": 14})
    );
    market.return_after(14, 4_790).await;
}

#[tokio::test]
async fn an_eu_return_refunds_shipping_and_the_vat_on_the_commission() {
    let address = json!({"name": "Ann", "phone": "030 5550100", "country": "DE", "postal_code": "10115",
        "line1": "Hauptstraße 1", "city": "Berlin"});
    let market = Market::open("eu", "EUR", address).await;
    let rate = json!({"country": "DE", "rate_ppm": 190_000, "taxes_shipping": true});
    market.set_rates(json!([rate]), 190_000).await;
    market.verify_trader().await;
    assert_eq!(
        market.sell(4_760, 595).await,
        json!({"shipping": 595, "included_tax": 855, "added_tax": 0, "earned": 5_355 - 476 - 90, "tax_owed": 90,
            "ship_days": 14, "withdrawal_days": 14})
    );
    market.return_after(14, 5_355).await;
}

/// A site whose Stripe account is in this country.
async fn site_in(country: &str) -> CardSite {
    let mut options = site_options();
    options.orders.balance_policy = Some(commerce::balance_policy::BalancePolicy::default());
    let mut client = None;
    let keep = |stripe: stripe_client::Stripe| {
        let shared = client.insert(Arc::new(stripe));
        shared.clone() as Arc<dyn router::payments::Payments>
    };
    let site = CardSite::with_provider(Fake::new(), options, keep).await;
    site.stripe.change_account(|account| account.country = country.into());
    client.unwrap().read_account().await.unwrap();
    site
}

#[tokio::test]
async fn a_reserve_ends_within_stripes_holding_period() {
    for (country, expected) in [("US", 90..=90), ("DE", 37..=37), ("TH", 0..=0)] {
        let site = site_in(country).await;
        let reserve_ms = site.get("balance", &site.seller).await["payout_schedule"]["reserve_ms"].as_u64();
        assert!(
            expected.contains(&(reserve_ms.unwrap() / DAY_MS)),
            "{country}: {reserve_ms:?}"
        );
    }
}

#[tokio::test]
async fn a_site_in_brazil_takes_no_money_that_it_could_not_pay_out() {
    let site = site_in("BR").await;
    let (status, problem) = site.send(Method::POST, "auctions", &site.seller, item("jar")).await;
    assert!(status == 409 && problem.to_string().contains("Brazil"), "{problem}");
}
