//! Reads back, through the public API, which of the crowd's writes took effect.

use super::crowd::{AUCTIONS, Crowd, Sent, auction_id, idempotency_key};
use crate::run::marketplace::{OrderClient, OrderRequest};
use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use judge::history::CrowdRequest;
use reqwest::StatusCode;
use serde_json::Value;
use std::collections::HashSet;

const CONCURRENT_READS: usize = 8;

/// The records of `sent`, with `applied` set for each write that left the harness.
pub(super) async fn look_up(crowd: &Crowd, sent: Vec<Sent>) -> Result<Vec<CrowdRequest>> {
    let (client, bids) = (&OrderClient::new(crowd.api.nodes())?, &logged_keys(crowd).await?);
    let look_up = |Sent { mut record, n }| async move {
        let a = &record.a;
        let auction = || read(client, format!("auctions/{a}"), crowd.seller(n), n);
        record.applied = match record.f.as_str() {
            _ if record.st == "unsent" => None,
            "bid" => Some(bids.contains(&idempotency_key("bid", n))),
            "create" => Some(auction().await?.is_some()),
            "open" => Some(auction().await?.is_some_and(|it| it["phase"] != "draft")),
            "buy" => Some(auction().await?.is_some_and(|it| it["phase"] == "closed")),
            "checkout" => {
                let order = read(client, format!("orders/{a}"), crowd.bidder(n), n).await?;
                Some(order.is_some_and(|it| it["state"] != "awaiting_checkout"))
            }
            _ => None,
        };
        Ok(record)
    };
    let records = stream::iter(sent).map(look_up).buffer_unordered(CONCURRENT_READS);
    records.try_collect().await
}

/// The idempotency keys in the logs of the crowd's auctions.
async fn logged_keys(crowd: &Crowd) -> Result<HashSet<String>> {
    let mut keys = HashSet::new();
    for n in 0..AUCTIONS {
        let seller = crowd.api.with_token(crowd.seller(n));
        for line in seller.export(&auction_id(n), false).await?.lines() {
            let event: Value = serde_json::from_str(line)?;
            keys.extend(event["id"].as_str().map(String::from));
        }
    }
    Ok(keys)
}

/// The object at `path`, or `None` if it does not exist.
async fn read(client: &OrderClient, path: String, token: &str, node: usize) -> Result<Option<Value>> {
    let request = OrderRequest::get(path, token);
    let (status, body) = client.send(&request, node).await?;
    ensure!(
        status.is_success() || status == StatusCode::NOT_FOUND,
        "GET /api/v1/{} was refused: {body}",
        request.path
    );
    Ok(status.is_success().then_some(body))
}
