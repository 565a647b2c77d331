//! Auctions that nobody bids on and that close during the overload, and how late viewers see each close.
//!
//! Lateness is wall time from the start request plus the duration, so it includes every stall of the shard clock. The
//! viewers have a thread of their own, so that a busy generator does not delay them.

use super::{
    http::Http,
    retry::{Requests, Retry},
    site::{Site, for_each, listing},
    socket::{PageSocket, shows_close},
};
use crate::setup::ids_in_shard;
use anyhow::{Context as _, Result, ensure};
use client::wire::NewAuction;
use futures_util::future::{join_all, try_join_all};
use std::time::Duration;
use tokio::{sync::oneshot, task::JoinHandle, time::Instant};
use tokio_util::sync::{CancellationToken, DropGuard};

const AUCTIONS: usize = 12;
/// The shortest duration that the auction rules allow.
const DURATION_MIN: Duration = Duration::from_secs(3);

struct Deadline {
    auction: String,
    at: Instant,
}

/// The running measurement.
pub(super) struct QuietAuctions {
    viewers: JoinHandle<Result<Vec<Option<Duration>>>>,
    stop: DropGuard,
}

impl QuietAuctions {
    /// Opens auctions on all shards that close during the `overload` from `start`, and a viewer of them on each node.
    pub(super) async fn open(site: &Site, shards: u32, start: Instant, overload: Duration) -> Result<QuietAuctions> {
        let seller = site.api.with_token(&site.sign_in("quiet-seller").await?);
        let token = site.sign_in("quiet-viewer").await?;
        let open = async |n: u32| {
            let auction = ids_in_shard(1 + n % shards, shards).nth((n / shards) as usize);
            let auction = auction.context("no id in the shard")?;
            let close = start + overload * (n + 1) / AUCTIONS as u32;
            let duration = close.duration_since(Instant::now()).max(DURATION_MIN);
            let draft = NewAuction {
                duration_ms: duration.as_millis() as u64,
                ..listing(&auction)
            };
            seller.create(&draft).await?;
            let at = Instant::now() + Duration::from_millis(draft.duration_ms);
            seller.start(&auction).await?;
            anyhow::Ok(Deadline { auction, at })
        };
        let mut deadlines = Vec::new();
        // One at a time, because the time that a start takes counts as lateness.
        for n in 0..AUCTIONS as u32 {
            deadlines.push(open(n).await?);
        }
        let (http, nodes) = (site.http.clone(), site.api.nodes().len());
        let (stop, (joined, has_joined)) = (CancellationToken::new(), oneshot::channel());
        let stopped = stop.clone();
        let viewers = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let sockets = for_each(nodes, |node| join_auctions(&http, node, &token, &deadlines)).await?;
                let _ = joined.send(());
                let viewers = sockets.into_iter().flatten();
                let seen = viewers.map(|(socket, deadline)| watch(socket, deadline, &stopped));
                Ok(join_all(seen).await)
            })
        });
        let quiet = QuietAuctions {
            viewers,
            stop: stop.drop_guard(),
        };
        if has_joined.await.is_err() {
            quiet.finish().await?;
            anyhow::bail!("the viewers of the quiet auctions did not join");
        }
        Ok(quiet)
    }

    /// The lateness of each close at each node. `None` if the viewer has not seen the close, or lost its socket.
    pub(super) async fn finish(self) -> Result<Vec<Option<Duration>>> {
        drop(self.stop);
        self.viewers.await?
    }
}

async fn join_auctions<'a>(
    http: &Http,
    node: usize,
    token: &str,
    deadlines: &'a [Deadline],
) -> Result<Vec<(PageSocket, Instant)>> {
    let join = async |deadline: &'a Deadline| {
        let enter = || PageSocket::enter(http, node, token, &deadline.auction);
        let socket = Requests::new(Retry::Refusals).send(enter).await?;
        ensure!(
            Instant::now() < deadline.at,
            "a quiet auction closed before its viewer joined"
        );
        Ok((socket, deadline.at))
    };
    try_join_all(deadlines.iter().map(join)).await
}

async fn watch(mut socket: PageSocket, deadline: Instant, stop: &CancellationToken) -> Option<Duration> {
    loop {
        match stop.run_until_cancelled(socket.next()).await? {
            Ok(frame) if shows_close(&frame) => return Some(deadline.elapsed()),
            Ok(_) => {}
            Err(failure) => {
                tracing::warn!(%failure, "the viewer of a quiet auction lost its socket");
                return None;
            }
        }
    }
}
