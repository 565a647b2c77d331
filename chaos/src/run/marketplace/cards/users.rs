//! The accounts of the card workload: an operator, sellers with payout accounts, and buyers with an address and a card.

use super::CardServices;
use crate::run::marketplace::orders::{OrderClient, OrderRequest};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Session};
use fake_stripe::Card;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use serde_json::{Value, json};

pub(super) const SHIPPING_FEE: u64 = 3_000;
/// One seller in this many is on hold until the sales are over, so their payouts pile up.
pub(super) const HELD_SELLER_INTERVAL: usize = 10;
const CONCURRENT_SIGN_UPS: usize = 8;
pub(super) const OPERATOR: &str = "operator";

/// How a seller starts out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SellerStanding {
    /// The operator has ended their delay as a new seller, which no run could wait for.
    Established,
    New,
    WithoutAccount,
}

pub(super) struct CardUsers {
    pub(super) operator: Session,
    pub(super) sellers: Vec<Session>,
    pub(super) buyers: Vec<Session>,
    /// The seller and the buyer of each scheme. They have no other sales, whose income could hide a loss.
    pub(super) pairs: Vec<(Session, Session)>,
}

impl CardUsers {
    /// The sellers of the pairs take `standings` in turn.
    pub(super) async fn sign_up<const N: usize>(
        services: &CardServices,
        api: &Api,
        client: &OrderClient,
        standings: [SellerStanding; N],
    ) -> Result<CardUsers> {
        let (spec, operator) = (&services.spec, sign_in(services, api, OPERATOR).await?);
        let standing = |n: usize| {
            n.checked_sub(spec.sellers)
                .map_or(SellerStanding::Established, |pair| standings[pair % N])
        };
        let sellers =
            (0..spec.sellers + spec.schemes).map(|n| new_seller(services, api, client, &operator, n, standing(n)));
        let mut sellers = all_of(sellers.collect()).await?;
        let buyers = (0..spec.buyers + spec.schemes).map(|n| new_buyer(services, api, client, n));
        let mut buyers = all_of(buyers.collect()).await?;
        let pairs = sellers.drain(spec.sellers..).zip(buyers.drain(spec.buyers..)).collect();
        for seller in sellers.iter().step_by(HELD_SELLER_INTERVAL) {
            change_balance(client, &operator, seller, "hold").await?;
        }
        Ok(CardUsers {
            operator,
            sellers,
            buyers,
            pairs,
        })
    }

    pub(super) fn all_sellers(&self) -> Vec<&Session> {
        self.sellers
            .iter()
            .chain(self.pairs.iter().map(|pair| &pair.0))
            .collect()
    }

    pub(super) fn all_buyers(&self) -> Vec<&Session> {
        self.buyers
            .iter()
            .chain(self.pairs.iter().map(|pair| &pair.1))
            .collect()
    }
}

pub(super) async fn change_balance(
    client: &OrderClient,
    operator: &Session,
    seller: &Session,
    action: &str,
) -> Result<()> {
    let path = format!("admin/users/{}/balance/actions", seller.user.id);
    let body = json!({ "action": action, "reason": "Review" });
    call(client, operator, Method::POST, &path, body).await.map(drop)
}

async fn all_of(sign_ups: Vec<impl Future<Output = Result<Session>>>) -> Result<Vec<Session>> {
    stream::iter(sign_ups).buffered(CONCURRENT_SIGN_UPS).try_collect().await
}

async fn new_seller(
    services: &CardServices,
    api: &Api,
    client: &OrderClient,
    operator: &Session,
    n: usize,
    standing: SellerStanding,
) -> Result<Session> {
    let seller = sign_in(services, api, &format!("seller{n}")).await?;
    let rate = json!({ "currency": "KRW", "fee": SHIPPING_FEE, "additional_fee": 0 });
    let settings = json!({ "shipping": [rate], "payment_instructions": "" });
    call(client, &seller, Method::PUT, "me/seller-settings", settings).await?;
    if standing != SellerStanding::WithoutAccount {
        onboard(services, client, &seller).await?;
    }
    if standing == SellerStanding::Established {
        change_balance(client, operator, &seller, "end_delay").await?;
    }
    Ok(seller)
}

async fn new_buyer(services: &CardServices, api: &Api, client: &OrderClient, n: usize) -> Result<Session> {
    let card = match n % 10 {
        _ if n >= services.spec.buyers => Card::Success,
        0 => Card::Declined,
        1 if services.spec.is_portone() => Card::Declined,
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

pub(super) async fn call(
    client: &OrderClient,
    user: &Session,
    method: Method,
    path: &str,
    body: Value,
) -> Result<Value> {
    let request = OrderRequest {
        method,
        body: Some(body).filter(|body| !body.is_null()),
        ..OrderRequest::get(path.into(), &user.token)
    };
    client.call(&request, 0).await
}

async fn onboard(services: &CardServices, client: &OrderClient, seller: &Session) -> Result<()> {
    services.provider.onboard(client, seller).await?;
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
    let url = page["url"].as_str().unwrap_or_default();
    services.provider.submit_page(client, buyer, url, card).await?;
    let wallet = call(client, buyer, Method::GET, "me/wallet", Value::Null).await?;
    ensure!(wallet["card"].is_object(), "the card was not saved");
    Ok(())
}
