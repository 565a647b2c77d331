//! Reads a seller's sales, orders and ledger at the end of a run, for C20.

use super::{
    POLL_INTERVAL, TIMEOUT,
    orders::{OrderClient, OrderRequest},
};
use anyhow::{Context as _, Result};
use client::Api;
use judge::history::{BookedOrder, Postings, Sale, SellerBooks};
use serde_json::Value;
use std::time::Instant;

/// `auctions` are all that the seller has started. Reading an order would create it on demand and so hide a lost job.
/// This therefore reads only the list, until it is complete or the time is up.
pub(crate) async fn read_books(api: &Api, token: &str, auctions: &[String]) -> Result<SellerBooks> {
    let (client, mut books) = (OrderClient::new(api.nodes())?, SellerBooks::default());
    for a in auctions {
        let lot = api.auction(a).await.with_context(|| format!("reading {a}"))?;
        if let Some(winner) = lot.leader.clone().filter(|_| lot.outcome.is_some()) {
            let (a, price, rules) = (a.clone(), lot.price, lot.rules);
            books.sales.push(Sale {
                a,
                winner,
                price,
                rules,
            });
        }
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let pages = read_pages(&client, token, "me/sales?limit=50").await?;
        books.orders = items(&pages).map(order).collect();
        if books.orders.len() >= books.sales.len() || Instant::now() > deadline {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let pages = read_pages(&client, token, "ledger?limit=100").await?;
    books.entries = items(&pages).map(|entry| postings(&entry["postings"])).collect();
    // The workload has one currency.
    books.balances = postings(&pages[0]["balances"][0]["accounts"]);
    Ok(books)
}

/// Returns at least one page.
pub(crate) async fn read_pages(client: &OrderClient, token: &str, path: &str) -> Result<Vec<Value>> {
    let (mut pages, mut next) = (Vec::new(), Some(path.to_owned()));
    while let Some(url) = next {
        let page = client.call(&OrderRequest::get(url, token), pages.len()).await?;
        next = page["next"].as_str().map(|cursor| format!("{path}&cursor={cursor}"));
        pages.push(page);
    }
    Ok(pages)
}

pub(crate) fn items(pages: &[Value]) -> impl Iterator<Item = &Value> {
    pages.iter().filter_map(|page| page["items"].as_array()).flatten()
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

fn order(row: &Value) -> BookedOrder {
    let money = |field: &str| row[field].as_i64().unwrap_or_default();
    BookedOrder {
        a: text(&row["auction"]),
        buyer: text(&row["buyer"]["id"]),
        status: text(&row["state"]),
        amount: money("amount"),
        shipping_fee: money("shipping_fee"),
        commission: money("commission"),
    }
}

pub(super) fn postings(list: &Value) -> Postings {
    let posting = |one: &Value| (text(&one["account"]), one["amount"].as_i64().unwrap_or_default());
    list.as_array().into_iter().flatten().map(posting).collect()
}
