//! What an operator and a few customers do with a cluster beside the plan's.

use crate::run::{
    plan::Topology,
    testbed::{Environment, Options, Testbed},
};
use anyhow::{Result, ensure};
use client::{ApiOptions, Role, Session, wire::NewAuction};
use serde_json::Value;
use std::{path::Path, time::Duration};

pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
const PRICE: u64 = 2_000;

/// Starts up to three nodes with the binary, the shard count and the secret of `model`.
pub(super) async fn start(model: &Testbed, dir: &Path, nodes: usize, environment: Environment) -> Result<Testbed> {
    let options = Options {
        dir: dir.into(),
        tls: false,
        ..model.options.clone()
    };
    let topology = Topology::try_from(Topology::default().nodes()[..nodes].to_vec())?;
    Box::pin(Testbed::start(options, &topology, environment)).await
}

/// Kills all nodes, and fails if one has panicked.
pub(super) fn stop(site: &Testbed) -> Result<()> {
    site.shut_down();
    let panics = site.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    Ok(())
}

pub(super) async fn status(site: &Testbed) -> Result<Value> {
    Ok(serde_json::from_slice(
        &site.admin(&["--json", "status"]).await?.stdout,
    )?)
}

/// Empty if the command succeeds, and the whole error if that has no code.
pub(super) async fn refusal_code(site: &Testbed, args: &[&str]) -> String {
    let Err(error) = site.admin_within(COMMAND_TIMEOUT, args).await else {
        return String::new();
    };
    let text = format!("{error:#}");
    let code = text.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
    code.map_or(&*text, |(code, _)| code).to_owned()
}

/// Creates the draft `a`, and returns its seller.
pub(super) async fn list_a_lot(site: &Testbed, a: &str) -> Result<Session> {
    let api = site.api(&site.member_ids(), ApiOptions::default())?;
    let seller = api.guest("seller", Role::Seller).await?;
    let lot = NewAuction {
        id: Some(a.into()),
        title: format!("Lot {a}"),
        currency: "KRW".into(),
        start_price: 1_000,
        buy_now: Some(PRICE),
        duration_ms: 60_000,
        guests: Some(true),
        ..NewAuction::default()
    };
    api.with_token(&seller.token).create(&lot).await?;
    Ok(seller)
}

/// Starts the draft `a`, and closes it with a buy-now bid.
pub(super) async fn sell(site: &Testbed, seller: &Session, a: &str) -> Result<()> {
    let api = site.api(&site.member_ids(), ApiOptions::default())?;
    let buyer = api.guest("buyer", Role::Bidder).await?;
    api.with_token(&seller.token).start(a).await?;
    let verdict = api.with_token(&buyer.token).bid(a, PRICE, a).await?;
    ensure!(verdict.ok, "the bid on {a} was rejected: {verdict:?}");
    Ok(())
}

pub(super) async fn is_sold(site: &Testbed, a: &str) -> Result<bool> {
    match site.api(&site.member_ids(), ApiOptions::default())?.auction(a).await {
        Err(error) if error.code() == Some("not_found") => Ok(false),
        auction => Ok(auction?.price == PRICE),
    }
}
