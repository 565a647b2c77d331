//! Short auctions without bids, which start and close throughout the overload. Their viewers join beforehand.
//!
//! A clock stall delays every later close of the auctions that are open, so only short ones can show that closes are on
//! time again after a fault.

use super::crowd::listing;
use anyhow::{Context as _, Result};
use client::{Api, Role, Socket, SocketEvent, SocketEvents, SocketOptions, wire::NewAuction};
use futures_util::future::select_ok;
use harness::clock;
use judge::history::{Nanos, QuietClose};
use std::time::Duration;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};

const AUCTIONS: u32 = 24;
const DURATION: Duration = Duration::from_secs(3);
/// How long a viewer waits for its snapshot or its close.
const VIEWER_TIMEOUT: Duration = Duration::from_secs(30);

struct QuietAuction {
    id: String,
    seller: Api,
    /// One at each node. A viewer whose node is killed may not be admitted again until the overload ends.
    viewers: Vec<(Socket, SocketEvents)>,
}

/// Drafts, each with its viewers. They sign in as the seller, because nobody else may join a draft.
pub(super) struct QuietAuctions(Vec<QuietAuction>);

impl QuietAuctions {
    pub(super) async fn list(api: &Api) -> Result<QuietAuctions> {
        let token = api.guest("quiet", Role::Seller).await?.token;
        let mut auctions = Vec::new();
        for n in 0..AUCTIONS {
            let (id, seller) = (format!("quiet-{n}"), api.with_token(&token));
            let draft = NewAuction {
                duration_ms: DURATION.as_millis() as u64,
                ..listing(&id)
            };
            seller.create(&draft).await?;
            let mut viewers = Vec::new();
            for node in 0..api.nodes().len() {
                viewers.push(join(api, node, &token, &id).await?);
            }
            auctions.push(QuietAuction { id, seller, viewers });
        }
        Ok(QuietAuctions(auctions))
    }

    /// Starts the auctions so that their closes are spread evenly between `from` and `until`.
    pub(super) async fn run(self, from: Instant, until: Instant) -> Vec<Result<QuietClose>> {
        let mut closes = JoinSet::new();
        for (n, auction) in (1..).zip(self.0) {
            closes.spawn(auction.run(from + (until - from) * n / (AUCTIONS + 1) - DURATION));
        }
        closes.join_all().await
    }
}

impl QuietAuction {
    async fn run(mut self, start: Instant) -> Result<QuietClose> {
        sleep_until(start).await;
        let t = clock::now();
        let started = self.seller.start(&self.id).await;
        started.with_context(|| format!("starting {} during the overload", self.id))?;
        let due = clock::now() + DURATION.as_nanos() as Nanos;
        let close_time = |event| match event {
            SocketEvent::Event { event, at, .. } if event.ty == "close" => Some(clock::at(at)),
            SocketEvent::Snap { auction, at, .. } if auction.is_closed() => Some(clock::at(at)),
            _ => None,
        };
        let viewers = self.viewers.iter_mut();
        let sightings = viewers.map(|(_, events)| Box::pin(async { wait_for(events, close_time).await.ok_or(()) }));
        let seen = select_ok(sightings).await.ok().map(|(seen, _)| seen);
        let a = self.id;
        Ok(QuietClose { t, due, seen, a })
    }
}

async fn join(api: &Api, node: usize, token: &str, id: &str) -> Result<(Socket, SocketEvents)> {
    let (socket, mut events) = Socket::open(SocketOptions {
        nodes: api.nodes().into(),
        first: node,
        token: Some(token.into()),
        ..SocketOptions::default()
    });
    socket.join(id).await;
    let snapshot = |event| matches!(event, SocketEvent::Snap { .. }).then_some(());
    let joined = wait_for(&mut events, snapshot).await;
    joined.with_context(|| format!("cannot join {id}"))?;
    Ok((socket, events))
}

async fn wait_for<T>(events: &mut SocketEvents, select: impl Fn(SocketEvent) -> Option<T>) -> Option<T> {
    let found = async {
        loop {
            if let Some(found) = select(events.recv().await?) {
                return Some(found);
            }
        }
    };
    timeout(VIEWER_TIMEOUT, found).await.ok()?
}
