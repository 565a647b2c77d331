//! Records the sellers' orders and ledgers, read through the public API, and the provider's books.

use super::{Shop, sale::auction_id};
use crate::run::{
    marketplace::{
        books::{items, postings, read_pages, text},
        orders::OrderRequest,
    },
    testbed::retry,
};
use anyhow::{Result, ensure};
use fake_stripe::{BookedCharge, DisputeStatus, Movement};
use judge::history::{CardLedger, CardOrder, ProviderCharge, ProviderFaults, ProviderTransfer, Record};
use serde_json::Value;
use std::time::Duration;

/// Several times the longest backoff of a job.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn record(shop: &Shop) -> Result<()> {
    if let Err(error) = retry(SETTLE_TIMEOUT, POLL_INTERVAL, || check_settled(shop)).await {
        tracing::warn!("recording payments that have not settled: {error:#}");
    }
    for seller in &shop.users.sellers {
        let pages = read_pages(&shop.client, &seller.token, "me/sales?limit=50").await?;
        items(&pages).for_each(|row| shop.recorder.write(&Record::CardOrder(order(row))));
        let pages = read_pages(&shop.client, &seller.token, "ledger?limit=100").await?;
        shop.recorder.write(&Record::CardLedger(CardLedger {
            seller: seller.user.id.clone(),
            entries: items(&pages).map(|entry| postings(&entry["postings"])).collect(),
            balances: postings(&pages[0]["balances"][0]["accounts"]),
        }));
    }
    let books = shop.services.stripe.books();
    tracing::info!(faults = ?books.faults, errors = ?books.errors, "the provider's counts");
    for booked in &books.charges {
        shop.recorder.write(&Record::ProviderCharge(charge(booked)));
    }
    let counts = books.faults;
    shop.recorder.write(&Record::ProviderFaults(ProviderFaults { counts }));
    Ok(())
}

/// Only decides when to stop waiting. A pending reversal shows nowhere in the API, so the provider is consulted too.
async fn check_settled(shop: &Shop) -> Result<()> {
    let (mut booked, mut sellers) = (0, &shop.users.sellers[..]);
    if !shop.interrupted.is_empty() {
        let first;
        (first, sellers) = sellers.split_at(shop.first_sellers().end);
        for seller in first {
            check_orders_settled(shop, &seller.token).await?;
        }
    }
    for seller in sellers {
        let request = OrderRequest::get("ledger?limit=1".into(), &seller.token);
        let balances = postings(&shop.client.call(&request, 0).await?["balances"][0]["accounts"]);
        let is_pending = ["escrow", "refunds_owed"]
            .iter()
            .any(|name| balances.contains_key(*name));
        ensure!(!is_pending, "{} has {balances:?}", seller.user.id);
        booked += balances.get("seller_cash").copied().unwrap_or(0);
    }
    let charges = shop.services.stripe.books().charges;
    let transfers = charges.iter().flat_map(|booked| charge(booked).transfers);
    let transfers = transfers.filter(|transfer| sellers.iter().any(|seller| seller.user.id == transfer.to));
    let paid: i64 = transfers.map(|it| it.amount - it.reversals.iter().sum::<i64>()).sum();
    ensure!(paid == booked, "the sellers have received {paid}, and booked {booked}");
    Ok(())
}

/// An interrupted sale stays in escrow, so the ledger of its seller does not show whether the other sales have settled.
async fn check_orders_settled(shop: &Shop, token: &str) -> Result<()> {
    let charges: Vec<_> = shop.services.stripe.books().charges.iter().map(charge).collect();
    for order in items(&read_pages(&shop.client, token, "me/sales?limit=50").await?).map(order) {
        // Each sale has its own total.
        let own_charges = charges.iter().filter(|charge| charge.amount == order.total);
        let refunded: i64 = own_charges.flat_map(|charge| &charge.refunds).sum();
        let is_ended = ["canceled", "refunded"].contains(&order.state.as_str());
        let is_settled = is_ended || (order.paid_out.is_some() && refunded >= order.refunded);
        let is_interrupted = shop.interrupted.iter().any(|number| auction_id(*number) == order.a);
        ensure!(is_settled || is_interrupted, "{} is {}", order.a, order.state);
    }
    Ok(())
}

fn order(row: &Value) -> CardOrder {
    let payout = &row["payout"];
    CardOrder {
        a: text(&row["auction"]),
        state: text(&row["state"]),
        total: row["total"].as_i64().unwrap_or_default(),
        refunded: row["refunded"].as_i64().unwrap_or_default(),
        paid_out: payout["amount"].as_i64().filter(|_| payout["status"] == "paid"),
        chargeback: row["chargeback"].as_str().map(String::from),
    }
}

fn charge(booked: &BookedCharge) -> ProviderCharge {
    let amounts = |movements: &[Movement]| movements.iter().map(|it| it.amount as i64).collect();
    let transfers = booked.transfers.iter().map(|transfer| ProviderTransfer {
        to: transfer
            .destination_metadata
            .get("rushroom_user")
            .cloned()
            .unwrap_or_default(),
        amount: transfer.movement.amount as i64,
        reversals: amounts(&transfer.reversals),
    });
    let chargeback = booked.dispute.map(|status| match status {
        DisputeStatus::NeedsResponse => "open",
        DisputeStatus::Won => "won",
        DisputeStatus::Lost => "lost",
    });
    ProviderCharge {
        id: booked.payment_intent.clone(),
        amount: booked.amount as i64,
        refunds: amounts(&booked.refunds),
        transfers: transfers.collect(),
        chargeback: chargeback.map(String::from),
    }
}
