//! Plays a year's sales through the API. The nodes restart for each month with their wall clocks set back, so orders
//! complete, are paid out and lose their addresses as they would over a real year.
//!
//! The nodes last stop ten seconds after a snapshot of each shard, so a start has no log to replay.

use super::{
    history::{self, BEST_BUYER, LARGE_SELLER, MONTHS, SELLERS, Sale},
    site::Site,
    user::{User, text_at},
};
use anyhow::{Context as _, Result, bail};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::{collections::BTreeSet, time::Duration};

pub(super) const OPERATOR_NAME: &str = "olga";
const CONCURRENCY: usize = 16;
/// The first month whose tracking numbers have not been erased.
const TRACKED_MONTH: usize = 6;
const PAYMENT_POLL_INTERVAL: Duration = Duration::from_millis(100);
const PAYMENT_POLLS: usize = 600;

/// What the measurements need to know about a filled site.
#[derive(Serialize, Deserialize)]
pub(super) struct Contents {
    pub(super) accounts: usize,
    pub(super) operator: String,
    pub(super) oldest_lot: String,
    pub(super) oldest_show: String,
    pub(super) oldest_order: String,
    pub(super) oldest_tracking: String,
}

/// Fills an empty site, and leaves it stopped.
pub(super) async fn fill(site: &mut Site, seed: u64, sales: usize) -> Result<Contents> {
    let plan = history::plan(seed, sales);
    let tracked = plan.iter().find(|sale| sale.month == TRACKED_MONTH);
    site.start_in_past(history::days_ago(0)).await?;
    let mut users = User::sign_in_all(site, 0..history::account_count(sales)).await?;
    let profiles =
        (0..history::active_accounts(sales)).map(|account| set_up_account(&users, account, &site.push.origin));
    run_all(profiles).await?;
    let oldest_show = sell_in_show(&users, &plan[0]).await?;
    let order = users[BEST_BUYER].get(&format!("orders/{}", plan[0].lot)).await?;
    let contents = Contents {
        accounts: users.len(),
        operator: User::sign_in(site, OPERATOR_NAME, 0).await?.id,
        oldest_lot: plan[0].lot.clone(),
        oldest_show,
        oldest_order: text_at(&order, "/number")?,
        oldest_tracking: tracked.context("too few sales for a year")?.tracking.clone(),
    };
    for sales in plan[1..].chunk_by(|a, b| a.month == b.month) {
        let month = sales[0].month;
        eprintln!("filling month {} of {MONTHS} with {} sales", month + 1, sales.len());
        if month > 0 {
            site.stop().await?;
            site.start_in_past(history::days_ago(month)).await?;
        }
        Box::pin(play_month(&mut users, sales)).await?;
        site.wait_until_quiet().await?;
    }
    site.stop().await?;
    site.start().await?;
    site.stop().await?;
    site.take_snapshots().await?;
    Ok(contents)
}

async fn run_all(steps: impl Iterator<Item = impl Future<Output = Result<()>>>) -> Result<()> {
    stream::iter(steps).buffer_unordered(CONCURRENCY).try_collect().await
}

/// Sellers have a handle. Buyers follow a seller, and every second one subscribes to push notifications.
async fn set_up_account(users: &[User], account: usize, push_origin: &str) -> Result<()> {
    let user = &users[account];
    if account < SELLERS {
        return user
            .put("me/handle", json!({"handle": history::account_name(account)}))
            .await;
    }
    if account.is_multiple_of(2) {
        user.subscribe(push_origin).await?;
    }
    user.put(&format!("me/following/{}", users[account % SELLERS].id), json!({}))
        .await
}

async fn play_month(users: &mut [User], sales: &[Sale]) -> Result<()> {
    let active: BTreeSet<usize> = sales.iter().flat_map(|sale| [sale.seller, sale.buyer]).collect();
    let returning = users
        .iter_mut()
        .enumerate()
        .filter(|(account, _)| active.contains(account));
    run_all(returning.map(|(_, user)| user.refresh())).await?;
    let users = &*users;
    sell_in_show(users, &sales[0]).await?;
    sell_all(users, &sales[1..]).await
}

pub(super) async fn sell_all(users: &[User], sales: &[Sale]) -> Result<()> {
    run_all(sales.iter().map(|sale| sell(users, sale))).await
}

async fn sell(users: &[User], sale: &Sale) -> Result<()> {
    let seller = &users[sale.seller];
    seller.list(&sale.lot, &sale.title, sale.price).await?;
    seller.start(&sale.lot).await?;
    buy_and_ship(users, sale).await
}

/// Returns the show's id.
async fn sell_in_show(users: &[User], sale: &Sale) -> Result<String> {
    let seller = &users[sale.seller];
    seller.list(&sale.lot, &sale.title, sale.price).await?;
    let show = seller.create_show(&sale.lot).await?;
    seller.post(&format!("shows/{show}/next"), json!({})).await?;
    buy_and_ship(users, sale).await?;
    seller.post(&format!("shows/{show}/end"), json!({})).await?;
    Ok(show)
}

async fn buy_and_ship(users: &[User], sale: &Sale) -> Result<()> {
    let buyer = &users[sale.buyer];
    let order = format!("orders/{}", sale.lot);
    let actions = format!("{order}/actions");
    buyer.bid(&sale.lot, sale.price).await?;
    let address = json!({
        "name": "김민지", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236",
        "line1": format!("서울 강남구 테헤란로 {}", sale.buyer),
    });
    buyer
        .put(
            &format!("{order}/checkout"),
            json!({"address": address, "lots": [sale.lot]}),
        )
        .await?;
    pay(buyer, &order, sale.price).await?;
    let ship = json!({"action": "ship", "carrier": "CJ대한통운", "tracking_number": sale.tracking});
    users[sale.seller].post(&actions, ship).await?;
    // The large seller's orders stay open until they complete by themselves.
    if sale.seller != LARGE_SELLER {
        buyer.post(&actions, json!({"action": "confirm_delivery"})).await?;
        if sale.is_rated {
            buyer.put(&format!("{order}/rating"), json!({"stars": 5})).await?;
        }
    }
    Ok(())
}

/// A busy node may respond before the provider has.
async fn pay(buyer: &User, order: &str, amount: u64) -> Result<()> {
    let mut page = buyer
        .post(&format!("{order}/actions"), json!({"action": "pay", "amount": amount}))
        .await?;
    for _ in 0..PAYMENT_POLLS {
        if page["paid_ms"].is_u64() {
            return Ok(());
        }
        tokio::time::sleep(PAYMENT_POLL_INTERVAL).await;
        page = buyer.get(order).await?;
    }
    bail!("{order} is still {} after its payment", page["state"])
}
