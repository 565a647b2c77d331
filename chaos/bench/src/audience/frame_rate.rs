//! The WebSocket frames of any kind that a viewer in state mode receives, in a busy and then in an idle live room.

use super::{AUCTION, AudienceCluster, ONE_HOUR, fleet::Fleet, round2, viewers::Protocol};
use anyhow::{Context as _, Result};
use client::{Api, Role, Socket, SocketEvent, SocketOptions};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{
    task::JoinSet,
    time::{self, Instant},
};

const VIEWERS: usize = 1_000;
const BIDS_PER_S: u32 = 200;
const MESSAGES_PER_S: f64 = 500.0;
/// Just under the limit of ten messages per user in ten seconds.
const SEND_INTERVAL: Duration = Duration::from_millis(1_100);
const BUSY_SECONDS: u32 = 15;
/// Long enough for the last chat messages and counts to arrive.
const SETTLE: Duration = Duration::from_secs(5);
const IDLE: Duration = Duration::from_secs(60);

pub(super) async fn run() -> Result<Value> {
    let mut site = AudienceCluster::open(1, ONE_HOUR).await?;
    site.seller.start(AUCTION).await?;
    let mut fleet = Fleet::join(&site.edge_urls(), VIEWERS, &[Protocol::State]).await?;
    let senders = (MESSAGES_PER_S * SEND_INTERVAL.as_secs_f64()).ceil() as u32;
    let mut sockets = Vec::new();
    for n in 0..senders {
        sockets.push(connect_sender(&site.seller, n as usize).await?);
    }

    fleet.stats().await?;
    let began = Instant::now();
    let mut chatters = JoinSet::new();
    for (n, socket) in (0..).zip(sockets) {
        chatters.spawn(chat(socket, began + SEND_INTERVAL * n / senders));
    }
    site.bid(BIDS_PER_S * BUSY_SECONDS, Duration::from_secs(1) / BIDS_PER_S)
        .await?;
    let (busy, busy_s) = (fleet.stats().await?, began.elapsed().as_secs_f64());
    drop(chatters);

    time::sleep(SETTLE).await;
    fleet.stats().await?;
    time::sleep(IDLE).await;
    let idle = fleet.stats().await?;
    drop(fleet);
    site.finish()?;
    let idle_rate = |frames: f64| (frames / IDLE.as_secs_f64() * 1e3).round() / 1e3;
    Ok(json!({
        "busy_bids_per_s": round2(f64::from(BIDS_PER_S * BUSY_SECONDS) / busy_s),
        "busy_messages_per_s": MESSAGES_PER_S,
        "busy_frames_per_s_max": round2(busy.frames_max as f64 / busy_s),
        "busy_kbit_per_s": round2(busy.bytes as f64 * 8e-3 / busy_s / VIEWERS as f64),
        "idle_frames_per_s": idle_rate(idle.frames as f64 / VIEWERS as f64),
        "idle_frames_per_s_max": idle_rate(idle.frames_max as f64),
    }))
}

async fn connect_sender(api: &Api, n: usize) -> Result<Socket> {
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

/// Sends messages just under the per-user rate limit, from `first` on.
async fn chat(socket: Socket, first: Instant) {
    let mut ticks = time::interval_at(first, SEND_INTERVAL);
    for n in 0..=u64::MAX {
        ticks.tick().await;
        let text = format!("Could you show the base again? ({n})");
        socket.chat(AUCTION, &format!("m{n}"), &text).await;
    }
}
