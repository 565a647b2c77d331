//! The accounts of the card workload: sellers with payout accounts, and buyers with an address and a card.

use super::CardServices;
use crate::run::marketplace::orders::{OrderClient, OrderRequest};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Session};
use fake_stripe::Card;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use serde_json::{Value, json};

pub(super) const SHIPPING_FEE: u64 = 3_000;
/// One seller in this many has no payout account until the sales are over, so their payouts pile up.
const LATE_SELLER_INTERVAL: usize = 10;
const CONCURRENT_SIGN_UPS: usize = 8;

pub(super) struct CardUsers {
    pub(super) sellers: Vec<Session>,
    pub(super) buyers: Vec<Session>,
}

impl CardUsers {
    pub(super) async fn sign_up(services: &CardServices, api: &Api, client: &OrderClient) -> Result<CardUsers> {
        let sellers = (0..services.spec.sellers).map(|n| new_seller(services, api, client, n));
        let sellers = all_of(sellers.collect()).await?;
        let buyers = (0..services.spec.buyers).map(|n| new_buyer(services, api, client, n));
        let buyers = all_of(buyers.collect()).await?;
        Ok(CardUsers { sellers, buyers })
    }

    pub(super) async fn onboard_late_sellers(&self, services: &CardServices, client: &OrderClient) -> Result<()> {
        for seller in self.sellers.iter().step_by(LATE_SELLER_INTERVAL) {
            onboard(services, client, seller).await?;
        }
        Ok(())
    }
}

async fn all_of(sign_ups: Vec<impl Future<Output = Result<Session>>>) -> Result<Vec<Session>> {
    stream::iter(sign_ups).buffered(CONCURRENT_SIGN_UPS).try_collect().await
}

async fn new_seller(services: &CardServices, api: &Api, client: &OrderClient, n: usize) -> Result<Session> {
    let seller = sign_in(services, api, &format!("seller{n}")).await?;
    let rate = json!({ "currency": "KRW", "fee": SHIPPING_FEE, "additional_fee": 0 });
    let settings = json!({ "shipping": [rate], "payment_instructions": "" });
    call(client, &seller, Method::PUT, "me/seller-settings", settings).await?;
    if !n.is_multiple_of(LATE_SELLER_INTERVAL) {
        onboard(services, client, &seller).await?;
    }
    Ok(seller)
}

async fn new_buyer(services: &CardServices, api: &Api, client: &OrderClient, n: usize) -> Result<Session> {
    let card = match n % 10 {
        0 => Card::Declined,
        1 => Card::Authentication,
        _ => Card::Success,
    };
    let name = format!("buyer{n}");
    fill_wallet(services, client, &sign_in(services, api, &name).await?, card).await?;
    // Only a new token says that the buyer is ready to pay.
    sign_in(services, api, &name).await
}

pub(super) async fn sign_in(services: &CardServices, api: &Api, name: &str) -> Result<Session> {
    let key = services.login.sign_in(&api.nodes()[0], name, name).await?;
    let session = api.with_refresh_token(&key).await?.session();
    Ok(session.context("the login gave no session")?.borrow().clone())
}

async fn call(client: &OrderClient, user: &Session, method: Method, path: &str, body: Value) -> Result<Value> {
    let request = OrderRequest {
        method,
        body: Some(body).filter(|body| !body.is_null()),
        ..OrderRequest::get(path.into(), &user.token)
    };
    client.call(&request, 0).await
}

async fn onboard(services: &CardServices, client: &OrderClient, seller: &Session) -> Result<()> {
    let request = json!({ "country": "US", "return_path": "/studio" });
    let page = call(client, seller, Method::POST, "me/payout-account/onboarding", request).await?;
    services
        .stripe
        .complete_onboarding(page["url"].as_str().unwrap_or_default())?;
    let account = call(client, seller, Method::GET, "me/payout-account", Value::Null).await?;
    ensure!(
        account["status"] == "ready",
        "after onboarding, the payout account is {account}"
    );
    Ok(())
}

async fn fill_wallet(services: &CardServices, client: &OrderClient, buyer: &Session, card: Card) -> Result<()> {
    let address = json!({
        "name": "Kim Minji", "phone": "010-1234-5678", "country": "KR", "postal_code": "04524",
        "line1": "110 Sejong-daero, Jung-gu, Seoul",
    });
    call(client, buyer, Method::PUT, "me/wallet/address", address).await?;
    let request = json!({ "return_path": "/" });
    let page = call(client, buyer, Method::POST, "me/wallet/card-setup", request).await?;
    services
        .stripe
        .submit_page(page["url"].as_str().unwrap_or_default(), card)?;
    let wallet = call(client, buyer, Method::GET, "me/wallet", Value::Null).await?;
    ensure!(wallet["card"].is_object(), "the card was not saved");
    Ok(())
}
