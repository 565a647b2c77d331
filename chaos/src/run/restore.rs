//! Restores each backup of a run into a new single-node cluster, and records what that cluster holds for C15.

use super::{
    marketplace::{OrderClient, SellerOrders},
    nemesis::Backup,
    plan::Topology,
    testbed::{Environment, Options, Testbed},
};
use anyhow::{Context as _, Result};
use client::{Api, ApiError, ApiOptions, wire::Event};
use judge::history::RestoredBackup;
use serde_json::Value;

/// `options` are those of the original cluster, whose secret keeps the sellers' tokens valid.
pub(crate) async fn restore(
    backup: &Backup,
    options: &Options,
    auctions: &[String],
    orders: &[SellerOrders],
) -> RestoredBackup {
    let mut restored = RestoredBackup {
        t: backup.began,
        name: backup.name.clone(),
        ..RestoredBackup::default()
    };
    let options = Options {
        dir: options.dir.join("restores").join(&backup.name),
        tls: false,
        ..options.clone()
    };
    let result = restore_and_read(backup, options, auctions, orders, &mut restored).await;
    restored.error = result.err().map(|error| format!("{error:#}"));
    restored
}

async fn restore_and_read(
    backup: &Backup,
    options: Options,
    auctions: &[String],
    orders: &[SellerOrders],
    restored: &mut RestoredBackup,
) -> Result<()> {
    let topology = Topology::try_from(Topology::default().nodes()[..1].to_vec())?;
    let testbed = Testbed::start(options, &topology, Environment::without_faults()).await?;
    restore_shards(&testbed, &backup.url).await?;
    testbed.wait_until_ready(1).await?;
    let api = testbed.api(&[1], ApiOptions::default())?;
    for a in auctions {
        let last = last_event(&api, a).await.with_context(|| format!("exporting {a}"))?;
        restored
            .auctions
            .extend(last.map(|event| (a.clone(), event.seq, event.h)));
    }
    let client = OrderClient::new(api.nodes())?;
    for seller in orders {
        for a in &seller.auctions {
            let order = client.read(&seller.token, a, 0).await?;
            restored.orders.push((order.a, order.status));
        }
    }
    Ok(())
}

/// A restore ends by repairing what its shards disagree on, so all of them must be restored at once.
async fn restore_shards(testbed: &Testbed, url: &str) -> Result<()> {
    let restore = ["restore", "--from", url, "--force", "a drill", "--all"];
    testbed.admin(&restore).await.map(drop)
}

/// The last event that came from the backup. A live auction resumes when it is restored, and gains events of its own.
async fn last_event(api: &Api, a: &str) -> Result<Option<Event>> {
    let text = match api.export(a, false).await {
        // The auction was created or started after the backup.
        Err(ApiError::Refused(problem)) if matches!(&*problem.code, "not_found" | "not_open") => return Ok(None),
        result => result?,
    };
    let mut lines = text.lines();
    let header: Value = serde_json::from_str(lines.next().context("the export is empty")?)?;
    let backed_up = header["cuts"][0]["after"].as_u64().unwrap_or(u64::MAX);
    let last = lines.take(backed_up as usize).last();
    Ok(last.map(serde_json::from_str).transpose()?)
}
