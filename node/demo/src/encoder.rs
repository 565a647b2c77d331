//! Lets a visitor stream from OBS: runs `rushroom gateway` on loopback, and starts an auction to stream to.
//!
//! The gateway is a process of its own, so that its failure cannot stop a node, and OBS outlasts a killed node.

use crate::guests::ClientFactory;
use crate::items::MICROPHONE;
use crate::scenario::wall_ms;
use crate::sellers::Sellers;
use anyhow::{Context as _, Result, bail, ensure};
use reqwest::Method;
use serde_json::json;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};

/// The variable that makes the studio offer RTMP.
pub(crate) const RTMP_URL_VARIABLE: &str = "RUSHROOM_MEDIA_RTMP_URL";
const RTMP_PORT: u16 = 1935;
const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The lifetime of a stream key.
const AUCTION_DURATION_MS: u64 = 12 * 3_600_000;

/// A gateway process, which is killed on drop.
pub(crate) struct DemoGateway {
    pub(crate) rtmp_url: String,
    _child: Child,
}

impl DemoGateway {
    /// Prefers the standard port, so that the server in OBS's settings stays valid between demos.
    pub(crate) async fn start(dir: &Path, cluster_url: &str) -> Result<DemoGateway> {
        let log_file = dir.join("gateway.log");
        match DemoGateway::start_on(RTMP_PORT, &log_file, cluster_url).await {
            Ok(gateway) => Ok(gateway),
            Err(_) => DemoGateway::start_on(0, &log_file, cluster_url).await,
        }
    }

    async fn start_on(port: u16, log_file: &Path, cluster_url: &str) -> Result<DemoGateway> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(["gateway", "--url", cluster_url, "--srt=false", "--rtmp-encryption=no"])
            .arg(format!("--rtmp-address=127.0.0.1:{port}"))
            .arg(format!("--die-with={}", std::process::id()))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(log_file)?)
            .kill_on_drop(true)
            .spawn()?;
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let has_exited = child.try_wait()?.is_some();
            let log = std::fs::read_to_string(log_file)?;
            if has_exited {
                let last_line = log.lines().next_back().unwrap_or("the gateway exited");
                bail!("{}", last_line.trim_start_matches("rushroom: "));
            }
            if let Some(address) = listening_address(&log) {
                return Ok(DemoGateway {
                    rtmp_url: format!("rtmp://{address}"),
                    _child: child,
                });
            }
            ensure!(
                Instant::now() < deadline,
                "the gateway did not start; see {}",
                log_file.display()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn listening_address(log: &str) -> Option<&str> {
    Some(log.split_once("listening for RTMP on ")?.1.split_once('\n')?.0)
}

/// Returns the settings for OBS, or why there are none, for the terminal.
pub(crate) async fn instructions(gateway: &Result<DemoGateway>, clients: &ClientFactory, sellers: &Sellers) -> String {
    let unavailable = |error: &anyhow::Error| format!("  OBS cannot stream to this demo: {error:#}\n\n");
    match gateway {
        Ok(_) => Box::pin(start_auction(clients, sellers))
            .await
            .unwrap_or_else(|error| unavailable(&error)),
        Err(error) => unavailable(error),
    }
}

async fn start_auction(clients: &ClientFactory, sellers: &Sellers) -> Result<String> {
    let seller = sellers.sign_in("Hongdae").await?;
    let api = clients.api().with_token(&seller.token);
    // The timestamp keeps the id unique when the demo runs again in the same directory.
    let id = format!("obs-{}", wall_ms() / 1000);
    let auction = MICROPHONE.auction(&id, AUCTION_DURATION_MS);
    api.create(&auction).await.context("creating an auction")?;
    MICROPHONE.upload_photo(&api, &seller.token, &id).await;
    api.start(&id).await.context("starting an auction")?;
    let path = format!("auctions/{id}/stream-key");
    let settings = sellers.call(&seller, Method::POST, &path, Some(json!({}))).await?;
    let server = settings["rtmp_url"].as_str().context("the node offers no RTMP")?;
    let key = settings["rtmp_key"].as_str().context("the node gave no RTMP key")?;
    let site = &clients.urls()[0];
    Ok(format!(
        "  To stream from OBS to {site}/a/{id}, choose Settings > Stream > Service: Custom.\n  \
         server   {server}\n  key      {key}\n\n"
    ))
}
