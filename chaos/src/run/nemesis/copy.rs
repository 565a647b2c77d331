//! Restores the running cluster's backup into a second cluster with its settings, and records what that does for C28.
//!
//! The copy shares the backup location. Its payment provider, webhook receiver and media store are its own, so that
//! whatever reaches them is known to come from the copy.

use super::effect::Effect;
use crate::run::{
    Recorder,
    plan::Topology,
    schedule::Step,
    testbed::{BACKUP_PREFIX, Options, Testbed},
};
use anyhow::{Context as _, Result};
use client::{ApiOptions, Role, wire::NewAuction};
use judge::history::{Record, RestoredCopy};
use serde_json::Value;
use std::{collections::BTreeSet, io::Read as _, net::TcpListener, path::Path, time::Duration};
use tokio::time::sleep;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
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
        let status: Value = serde_json::from_slice(&copy.admin(&["--json", "status"]).await?.stdout)?;
        seen.modes
            .push(status["run_state"]["mode"].as_str().unwrap_or_default().into());
    }
    seen.has_banner = copy.get(1, "/", REQUEST_TIMEOUT).await?.contains("drill-banner");
    seen.promote = refusal_code(&copy, &["cluster", "promote"]).await;
    copy.shut_down();
    let panics = copy.panics();
    anyhow::ensure!(panics.is_empty(), "the copy panicked: {panics:?}");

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
    let options = Options {
        dir: dir.into(),
        tls: false,
        ..source.options.clone()
    };
    let topology = Topology::try_from(Topology::default().nodes()[..1].to_vec())?;
    Testbed::start(options, &topology, environment).await
}

async fn backed_up_clusters(testbed: &Testbed, url: &str) -> Result<BTreeSet<String>> {
    let listing: Value = serde_json::from_slice(&testbed.admin(&["--json", "backup", "list", url]).await?.stdout)?;
    let clusters = listing["continuous"].as_array().context("`backup list` lists nothing")?;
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

/// Empty if the command succeeds, and the whole error if that has no code.
async fn refusal_code(copy: &Testbed, args: &[&str]) -> String {
    let Err(error) = copy.admin_within(COMMAND_TIMEOUT, args).await else {
        return String::new();
    };
    let text = format!("{error:#}");
    let code = text.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
    code.map_or(&*text, |(code, _)| code).to_owned()
}

/// Tries to add a photo to a new lot, and closes it with a sale.
async fn sell_a_lot(copy: &Testbed, a: &str) -> Result<()> {
    const PRICE: u64 = 2_000;
    let api = copy.api(&[1], ApiOptions::default())?;
    let (seller, buyer) = (api.guest("seller", Role::Seller).await?, api.guest("buyer", Role::Bidder).await?);
    let lot = NewAuction {
        id: Some(a.into()),
        title: "A lot of the drill".into(),
        currency: "KRW".into(),
        start_price: 1_000,
        buy_now: Some(PRICE),
        duration_ms: 60_000,
        guests: Some(true),
        ..NewAuction::default()
    };
    let selling = api.with_token(&seller.token);
    selling.create(&lot).await?;
    let http = client::tls::http().timeout(REQUEST_TIMEOUT).build()?;
    // The media store shows whether this was refused.
    let _ = harness::upload(&http, &api, &seller.token, a, &"photo".into(), 100).await;
    selling.start(a).await?;
    let verdict = api.with_token(&buyer.token).bid(a, PRICE, a).await?;
    anyhow::ensure!(verdict.ok, "the copy refused the bid on {a}");
    Ok(())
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
