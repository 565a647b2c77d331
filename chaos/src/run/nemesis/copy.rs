//! Restores the running cluster's backup into a second cluster with its settings, and records what that does for C28.
//!
//! The copy shares the backup location. Its payment provider, webhook receiver and media store are its own, so that
//! whatever reaches them is known to come from the copy.

use super::{
    effect::Effect,
    site::{self, COMMAND_TIMEOUT, refusal_code},
};
use crate::run::{
    Recorder,
    schedule::Step,
    testbed::{BACKUP_PREFIX, Testbed},
};
use anyhow::{Context as _, Result};
use client::ApiOptions;
use judge::history::{Record, RestoredCopy};
use serde_json::Value;
use std::{collections::BTreeSet, io::Read as _, net::TcpListener, path::Path, time::Duration};
use tokio::time::sleep;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const WEBHOOK_SECRET: &str = "whsec_Y29weS1vZi1hLXJ1bm5pbmctY2x1c3Rlci0wMTIzNDU=";

pub(super) async fn restore_beside(source: &Testbed, recorder: &Recorder, id: u64, step: &Step) -> Result<Effect> {
    let store = source.environment.backup_store()?;
    let (url, identity) = (store.url(BACKUP_PREFIX), store.identity.display().to_string());
    let clusters_before = backed_up_clusters(source, &url).await?;
    let dir = source.options.dir.join("restores").join(format!("copy-{id}"));
    // It accepts nothing until the end, so connections wait in its backlog.
    let (world, items) = (TcpListener::bind("127.0.0.1:0")?, dir.join("items"));
    let copy = start(source, &dir, &format!("http://{}", world.local_addr()?), &items).await?;

    let restore = ["restore", "--all", "--from", &url, "--identity", &identity];
    let mut seen = RestoredCopy {
        sign_in: sign_in_code(&copy).await?,
        restore: refusal_code(&copy, &restore).await,
        ..RestoredCopy::default()
    };
    // A copy that is wrongly live has been restored already.
    if !seen.restore.is_empty() {
        let drill = [&restore[..], &["--drill"]].concat();
        copy.admin_within(COMMAND_TIMEOUT, &drill).await?;
    }
    for round in 0..2 {
        if round > 0 {
            copy.shut_down();
            copy.restart(1).await?;
        }
        sell_a_lot(&copy, &format!("drill-{id}-{round}")).await?;
        seen.closes += 1;
        sleep(step.length).await;
        let status = site::status(&copy).await?;
        seen.modes
            .push(status["run_state"]["mode"].as_str().unwrap_or_default().into());
    }
    seen.has_banner = copy.get(1, "/", REQUEST_TIMEOUT).await?.contains("drill-banner");
    seen.promote = refusal_code(&copy, &["cluster", "promote"]).await;
    site::stop(&copy)?;

    seen.effects = requests(&world)?;
    for entry in std::fs::read_dir(&items)? {
        seen.effects.push(format!("wrote {}", entry?.path().display()));
    }
    let clusters = backed_up_clusters(source, &url).await?;
    let new_clusters = clusters.difference(&clusters_before);
    seen.effects
        .extend(new_clusters.map(|cluster| format!("backed up as cluster {cluster}")));
    recorder.write(&Record::RestoredCopy(seen));
    Ok(Effect::Observed("a copy was restored, and sold two lots".into()))
}

async fn start(source: &Testbed, dir: &Path, world: &str, items: &Path) -> Result<Testbed> {
    let mut environment = source.environment.successor();
    environment.set_variable("RUSHROOM_PAYMENTS_STRIPE_URL", world);
    environment.set_variable("RUSHROOM_WEBHOOKS_ENDPOINTS", &format!("{world}/hook {WEBHOOK_SECRET}"));
    environment.set_variable("RUSHROOM_ITEMS_STORE", &format!("file://{}", items.display()));
    std::fs::create_dir_all(items)?;
    site::start(source, dir, 1, environment).await
}

async fn backed_up_clusters(testbed: &Testbed, url: &str) -> Result<BTreeSet<String>> {
    let listing: Value = serde_json::from_slice(&testbed.admin(&["--json", "backup", "list", url]).await?.stdout)?;
    let clusters = listing["continuous"]
        .as_array()
        .context("`backup list` lists nothing")?;
    Ok(clusters.iter().map(|one| one["cluster"].to_string()).collect())
}

/// Without the client's retries, which would wait for the restore.
async fn sign_in_code(copy: &Testbed) -> Result<String> {
    let request = client::tls::http().build()?.post(copy.url(1)? + "/api/v1/auth/guest");
    let request = request.header("content-type", "application/json");
    let body = request.body(r#"{"name": "early"}"#).send().await?.text().await?;
    let body: Value = serde_json::from_str(&body)?;
    Ok(body["code"].as_str().unwrap_or_default().into())
}

/// Tries to add a photo to a new lot, and closes it with a sale.
async fn sell_a_lot(copy: &Testbed, a: &str) -> Result<()> {
    let (api, seller) = (copy.api(&[1], ApiOptions::default())?, site::list_a_lot(copy, a).await?);
    let http = client::tls::http().timeout(REQUEST_TIMEOUT).build()?;
    // The media store shows whether this was refused.
    let _ = harness::upload(&http, &api, &seller.token, a, &"photo".into(), 100).await;
    site::sell(copy, &seller, a).await
}

/// The first line of each request in the listener's backlog.
fn requests(listener: &TcpListener) -> Result<Vec<String>> {
    listener.set_nonblocking(true)?;
    let mut lines = Vec::new();
    while let Ok((mut stream, _)) = listener.accept() {
        stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
        let mut head = [0; 200];
        let length = stream.read(&mut head).unwrap_or(0);
        let head = String::from_utf8_lossy(&head[..length]);
        lines.push(head.lines().next().unwrap_or("a connection").to_owned());
    }
    Ok(lines)
}
