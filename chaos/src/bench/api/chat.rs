//! A room full of people who talk: how long a line takes from who says it to everybody.
//!
//! Each speaker says a line as often as one person may; viewers are plain sockets, spread over three edges, who look for the
//! time that a line bears. Speakers and viewers share this process, and the machine with the nodes: so the CPU of both is told.

use crate::{
    bench::{fresh, open},
    harness::resource_usage::Usage,
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Notice, Role, Socket, SocketOptions};
use futures_util::{SinkExt as _, StreamExt as _, TryStreamExt as _};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::Message;

/// How many, how much.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ChatOptions {
    /// Sockets that follow the auction, spread over three edges.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=20_000))]
    viewers: u64,
    /// Lines that all speakers say together in a second.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=5_000))]
    lines_per_s: u64,
    /// Measured time.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

const AUCTION: &str = "salon";
/// The talk goes on for this long before it is measured.
const WARM: Duration = Duration::from_secs(2);
/// What was said last has this long to be heard.
const LAST: Duration = Duration::from_secs(2);
/// Sockets that are opened at a time.
const SETUP: usize = 32;
/// One person may say ten lines in ten seconds: a little less is never refused.
const SPEAKER_EVERY: Duration = Duration::from_millis(1_100);

/// Whoever hears notes how old each line is, µs, if it was said in the measured time.
struct Heard {
    start: Instant,
    micros: Mutex<Histogram<u64>>,
    measured: (Duration, Duration),
}

impl Heard {
    /// A line's text is the time at which it was said, µs.
    fn note(&self, frame: &str, own: &mut Histogram<u64>) {
        if !frame.starts_with("{\"t\":\"chat\"") {
            return;
        }
        let said = frame
            .split_once("\"text\":\"")
            .and_then(|(_, text)| text.split_once('"'));
        let Some(said) = said.and_then(|(text, _)| text.parse().ok()).map(Duration::from_micros) else {
            return;
        };
        if (self.measured.0..self.measured.1).contains(&said) {
            let age = self.start.elapsed().saturating_sub(said);
            own.saturating_record((age.as_micros() as u64).max(1));
        }
    }
}

/// Follows the auction until the test is over.
async fn view(node: String, heard: Arc<Heard>, ready: tokio::sync::mpsc::Sender<()>) -> Result<()> {
    let url = format!("{}/ws", node.replacen("http", "ws", 1));
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await?;
    socket
        .send(Message::text(json!({"t": "join", "a": AUCTION}).to_string()))
        .await?;
    let mut own = Histogram::new_with_bounds(1, 60_000_000, 3)?;
    let end = tokio::time::Instant::from_std(heard.start) + heard.measured.1 + LAST;
    let mut ready = Some(ready);
    while let Ok(Some(frame)) = tokio::time::timeout_at(end, socket.next()).await {
        let frame = frame.context("a viewer was let go")?;
        let Message::Text(text) = frame else { continue };
        if text.starts_with("{\"t\":\"snap\"") {
            ready.take();
        }
        heard.note(&text, &mut own);
    }
    ensure!(tokio::time::Instant::now() >= end, "a viewer's socket ended");
    heard.micros.lock().add(own)?;
    Ok(())
}

/// Says the time, now and then, until it is over.
async fn speak(socket: Socket, n: u32, of: u32, heard: Arc<Heard>) -> u64 {
    let mut said = 0;
    let mut at = tokio::time::Instant::now() + SPEAKER_EVERY * n / of;
    loop {
        tokio::time::sleep_until(at).await;
        let now = heard.start.elapsed();
        if now >= heard.measured.1 {
            return said;
        }
        socket
            .chat(AUCTION, &format!("l{}", now.as_micros()), &now.as_micros().to_string())
            .await;
        said += u64::from(now >= heard.measured.0);
        at += SPEAKER_EVERY;
    }
}

async fn speaker(api: &Api, n: usize) -> Result<Socket> {
    let token = Some(api.guest(&format!("s{n}"), Role::Bidder).await?.token);
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: api.nodes().to_vec(),
        first: n,
        token,
        seed: n as u64,
        ..SocketOptions::default()
    });
    while !matches!(
        notices.recv().await.context("a speaker can't connect")?,
        Notice::Opened { .. }
    ) {}
    tokio::spawn(async move { while notices.recv().await.is_some() {} });
    Ok(socket)
}

/// Runs it; the figures as JSON.
pub(crate) async fn chat(options: &ChatOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh(8).await?;
    let seller = api.with_token(&api.guest("seller", Role::Seller).await?.token);
    open(&seller, AUCTION, options.seconds + 600).await?;
    let speakers = (options.lines_per_s as f64 * SPEAKER_EVERY.as_secs_f64()).ceil() as usize;
    let sockets = futures_util::stream::iter((0..speakers).map(|n| speaker(&api, n)));
    let sockets: Vec<Socket> = sockets.buffer_unordered(SETUP).try_collect().await?;

    // Everybody is let in first; how long that takes is no part of it.
    let setup = Duration::from_millis(1_000 + options.viewers * 10);
    let from = setup + WARM;
    let heard = Arc::new(Heard {
        start: Instant::now(),
        micros: Mutex::new(Histogram::new_with_bounds(1, 60_000_000, 3)?),
        measured: (from, from + Duration::from_secs(options.seconds)),
    });
    let (ready, mut all_in) = tokio::sync::mpsc::channel(1);
    let mut viewers = JoinSet::new();
    for n in 0..options.viewers as usize {
        viewers.spawn(view(
            api.nodes()[n % api.nodes().len()].clone(),
            heard.clone(),
            ready.clone(),
        ));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop(ready);
    tokio::time::timeout(setup, all_in.recv())
        .await
        .context("the viewers take too long to come in")?;
    ensure!(heard.start.elapsed() < setup, "the viewers took too long to come in");

    let mut talk = JoinSet::new();
    for (n, socket) in sockets.into_iter().enumerate() {
        talk.spawn(speak(socket, n as u32, speakers as u32, heard.clone()));
    }
    tokio::time::sleep_until((heard.start + from).into()).await;
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let before = Usage::now(&[&nodes, &me])?;
    let mut lines = 0;
    while let Some(said) = talk.join_next().await {
        lines += said?;
    }
    let spent = before.since(&[&nodes, &me])?;
    while let Some(viewer) = viewers.join_next().await {
        viewer??;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let micros = heard.micros.lock();
    let ms = |quantile| micros.value_at_quantile(quantile) as f64 / 1e3;
    let due = lines * options.viewers;
    let cores = |group: usize| (spent.groups[group] / spent.seconds * 100.0).round() / 100.0;
    Ok(json!({
        "bench": "chat", "viewers": options.viewers, "lines_per_s": lines / options.seconds, "heard_p50_ms": ms(0.5), "heard_p99_ms": ms(0.99),
        "heard_max_ms": ms(1.0), "heard_percent": (micros.len() as f64 / due as f64 * 1e4).round() / 1e2, "server_cpu_cores": cores(0),
        "client_cpu_cores": cores(1), "others_percent": spent.others_percent(), "seconds": options.seconds,
    }))
}
