//! Chat fan-out latency: the time from sending a message until each viewer of a full room receives it.
//!
//! Each sender stays just under the per-user rate limit, and puts the send time in the message. Viewers are plain
//! WebSockets spread over three edges. Clients share the machine with the nodes, so the CPU use of both is reported.
//! From 200 viewers on, the edges sample the chat, which `heard_percent` shows.

use crate::{
    resource_usage::CpuSnapshot,
    setup::{open_auction, start_cluster},
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, Socket, SocketEvent, SocketOptions};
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

/// Options of `chaos bench chat`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ChatOptions {
    /// Sockets that follow the auction, spread over three edges.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=20_000))]
    viewers: u64,
    /// Total chat messages per second.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=5_000))]
    lines_per_s: u64,
    /// Seconds to measure.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

const AUCTION: &str = "salon";
const WARM_UP: Duration = Duration::from_secs(2);
/// How long viewers wait for the last messages.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Sockets opened concurrently.
const SETUP_CONCURRENCY: usize = 32;
/// Just under the limit of ten messages per user in ten seconds.
pub(crate) const SEND_INTERVAL: Duration = Duration::from_millis(1_100);

/// Delivery latencies, in microseconds, of the messages sent within the `measured` interval after `start`.
struct Latencies {
    start: Instant,
    micros: Mutex<Histogram<u64>>,
    measured: (Duration, Duration),
}

impl Latencies {
    /// Records a frame's latency if it is a chat message. Its text is the send time in microseconds.
    fn record(&self, frame: &str, local: &mut Histogram<u64>) {
        if !frame.starts_with("{\"t\":\"chat\"") {
            return;
        }
        let sent = frame
            .split_once("\"text\":\"")
            .and_then(|(_, text)| text.split_once('"'));
        let Some(sent) = sent.and_then(|(text, _)| text.parse().ok()).map(Duration::from_micros) else {
            return;
        };
        if (self.measured.0..self.measured.1).contains(&sent) {
            let age = self.start.elapsed().saturating_sub(sent);
            local.saturating_record((age.as_micros() as u64).max(1));
        }
    }
}

/// Follows the auction until the end of the run. Drops `ready` once it has joined.
async fn view(node: String, latencies: Arc<Latencies>, ready: tokio::sync::mpsc::Sender<()>) -> Result<()> {
    let url = format!("{}/ws", node.replacen("http", "ws", 1));
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await?;
    socket
        .send(Message::text(json!({"t": "join", "a": AUCTION}).to_string()))
        .await?;
    let mut local = Histogram::new_with_bounds(1, 60_000_000, 3)?;
    let end = tokio::time::Instant::from_std(latencies.start) + latencies.measured.1 + DRAIN_TIME;
    let mut ready = Some(ready);
    while let Ok(Some(frame)) = tokio::time::timeout_at(end, socket.next()).await {
        let frame = frame.context("a viewer was disconnected")?;
        let Message::Text(text) = frame else { continue };
        if text.starts_with("{\"t\":\"snap\"") {
            ready.take();
        }
        latencies.record(&text, &mut local);
    }
    ensure!(tokio::time::Instant::now() >= end, "a viewer's socket ended");
    latencies.micros.lock().add(local)?;
    Ok(())
}

/// Sends timestamps as messages until the end of the run. Returns how many were in the measured interval.
async fn send_messages(socket: Socket, n: u32, total: u32, latencies: Arc<Latencies>) -> u64 {
    let mut sent = 0;
    let mut at = tokio::time::Instant::now() + SEND_INTERVAL * n / total;
    loop {
        tokio::time::sleep_until(at).await;
        let now = latencies.start.elapsed();
        if now >= latencies.measured.1 {
            return sent;
        }
        socket
            .chat(AUCTION, &format!("l{}", now.as_micros()), &now.as_micros().to_string())
            .await;
        sent += u64::from(now >= latencies.measured.0);
        at += SEND_INTERVAL;
    }
}

pub(crate) async fn connect_sender(api: &Api, n: usize) -> Result<Socket> {
    let token = Some(api.guest(&format!("s{n}"), Role::Bidder).await?.token);
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: api.nodes().to_vec(),
        first: n,
        token,
        seed: n as u64,
        ..SocketOptions::default()
    });
    while !matches!(
        notices.recv().await.context("a sender failed to connect")?,
        SocketEvent::Opened { .. }
    ) {}
    tokio::spawn(async move { while notices.recv().await.is_some() {} });
    Ok(socket)
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn chat(options: &ChatOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster(8).await?;
    let seller = api.with_token(&api.guest("seller", Role::Seller).await?.token);
    open_auction(&seller, AUCTION, options.seconds + 600).await?;
    let senders = (options.lines_per_s as f64 * SEND_INTERVAL.as_secs_f64()).ceil() as usize;
    let sockets = futures_util::stream::iter((0..senders).map(|n| connect_sender(&api, n)));
    let sockets: Vec<Socket> = sockets.buffer_unordered(SETUP_CONCURRENCY).try_collect().await?;

    // Time allowed for all viewers to join, which is not measured.
    let setup = Duration::from_millis(1_000 + options.viewers * 10);
    let from = setup + WARM_UP;
    let latencies = Arc::new(Latencies {
        start: Instant::now(),
        micros: Mutex::new(Histogram::new_with_bounds(1, 60_000_000, 3)?),
        measured: (from, from + Duration::from_secs(options.seconds)),
    });
    let (ready, mut all_joined) = tokio::sync::mpsc::channel(1);
    let mut viewers = JoinSet::new();
    for n in 0..options.viewers as usize {
        viewers.spawn(view(
            api.nodes()[n % api.nodes().len()].clone(),
            latencies.clone(),
            ready.clone(),
        ));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop(ready);
    tokio::time::timeout(setup, all_joined.recv())
        .await
        .context("timed out waiting for the viewers to join")?;
    ensure!(latencies.start.elapsed() < setup, "the viewers took too long to join");

    let mut sender_tasks = JoinSet::new();
    for (n, socket) in sockets.into_iter().enumerate() {
        sender_tasks.spawn(send_messages(socket, n as u32, senders as u32, latencies.clone()));
    }
    tokio::time::sleep_until((latencies.start + from).into()).await;
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let before = CpuSnapshot::now(&[&nodes, &me])?;
    let mut lines = 0;
    while let Some(sent) = sender_tasks.join_next().await {
        lines += sent?;
    }
    let spent = before.since(&[&nodes, &me])?;
    while let Some(viewer) = viewers.join_next().await {
        viewer??;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let micros = latencies.micros.lock();
    let ms = |quantile| micros.value_at_quantile(quantile) as f64 / 1e3;
    let due = lines * options.viewers;
    let cores = |group: usize| (spent.groups[group] / spent.seconds * 100.0).round() / 100.0;
    Ok(json!({
        "bench": "chat", "viewers": options.viewers, "lines_per_s": lines / options.seconds, "heard_p50_ms": ms(0.5), "heard_p99_ms": ms(0.99),
        "heard_max_ms": ms(1.0), "heard_percent": (micros.len() as f64 / due as f64 * 1e4).round() / 1e2, "server_cpu_cores": cores(0),
        "client_cpu_cores": cores(1), "others_percent": spent.others_percent(), "seconds": options.seconds,
    }))
}
