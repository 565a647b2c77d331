//! The shard node's end of the clock stream: responds to pings, and pushes readings to subscribed peers.

use super::delta::ReadingHistory;
use crate::grpc::backend::{ClockReading, ShardBackend};
use crate::grpc::convert;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use proto::shard::v1 as pb;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// Bounds of the push interval that a peer can ask for.
const INTERVAL_MS: (u32, u32) = (10, 1_000);

type Pings = BoxStream<'static, Result<pb::Ping, Status>>;
type Pongs = BoxStream<'static, Result<pb::Pong, Status>>;

/// The clocks of the shards that this node leads.
pub(in crate::grpc) trait ClockSource: Send + Sync + 'static {
    fn readings(&self) -> Vec<ClockReading>;
    /// If all local shards are quiesced, returns a receiver that changes when one wakes.
    fn wakeups(&self) -> Option<watch::Receiver<u64>>;
}

impl<B: ShardBackend + ?Sized> ClockSource for Arc<B> {
    fn readings(&self) -> Vec<ClockReading> {
        self.clock_readings()
    }

    fn wakeups(&self) -> Option<watch::Receiver<u64>> {
        self.quiesced()
    }
}

/// Serves one stream, in the mode that its first ping chooses. Streams with the same `origin` share their wake-ups.
pub(in crate::grpc) fn serve(source: impl ClockSource, pings: Pings, long_poll: Duration, origin: Instant) -> Pongs {
    let pongs = async move {
        let mut pings = pings.fuse();
        let first = pings.next().await;
        let wants_pushes = matches!(&first, Some(Ok(ping)) if ping.interest.is_some());
        let pings = stream::iter(first).chain(pings).boxed();
        if !wants_pushes {
            return answer_pings(source, pings, long_poll);
        }
        let pusher = Pusher {
            source,
            pings,
            origin,
            interest: pb::ClockInterest::default(),
            history: ReadingHistory::default(),
        };
        stream::unfold(pusher, |mut pusher| async move { Some((pusher.next().await?, pusher)) }).boxed()
    };
    stream::once(pongs).flatten().boxed()
}

/// Produces a message only when the transport polls for one, so nothing queues up here for a slow peer.
struct Pusher<S> {
    source: S,
    pings: Pings,
    origin: Instant,
    interest: pb::ClockInterest,
    history: ReadingHistory,
}

impl<S: ClockSource> Pusher<S> {
    async fn next(&mut self) -> Option<Result<pb::Pong, Status>> {
        loop {
            let interval_us = u64::from(self.interest.interval_ms.clamp(INTERVAL_MS.0, INTERVAL_MS.1)) * 1_000;
            let until_push = Duration::from_micros(interval_us - self.now_us() % interval_us);
            let wakeups = self.history.is_empty().then(|| self.source.wakeups()).flatten();
            let ping = tokio::select! {
                biased;
                ping = self.pings.next() => match ping? {
                    Ok(ping) => Some(ping),
                    Err(status) => return Some(Err(status)),
                },
                () = push_due(wakeups, until_push) => None,
            };
            let (n, interest) = ping.map(|ping| (ping.n, ping.interest)).unzip();
            if let Some(interest) = interest.flatten() {
                self.interest = interest;
            }
            if let Some(pong) = self.read(n) {
                return Some(Ok(pong));
            }
        }
    }

    /// The pong for ping `n`, or a push. A node without a running shard reports that once, and then sends only pongs.
    fn read(&mut self, n: Option<u64>) -> Option<pb::Pong> {
        let began_us = self.now_us();
        let mut readings = match self.source.wakeups() {
            None => self.source.readings(),
            Some(_) => Vec::new(),
        };
        let (at_us, pushed) = (self.now_us(), n.is_none());
        if pushed && readings.is_empty() && self.history.is_empty() {
            return None;
        }
        let partial = pushed
            && self
                .history
                .omit_predictable(&mut readings, &self.interest.shards, at_us);
        self.history.record(&readings, partial, at_us);
        Some(pb::Pong {
            n: n.unwrap_or(0),
            readings: readings.iter().map(convert::encode_reading).collect(),
            taken_at_us: Some(at_us),
            duration_us: at_us - began_us,
            pushed,
            partial,
        })
    }

    fn now_us(&self) -> u64 {
        self.origin.elapsed().as_micros() as u64
    }
}

/// Waits until a quiesced node wakes, or otherwise for `delay`.
async fn push_due(wakeups: Option<watch::Receiver<u64>>, delay: Duration) {
    if let Some(mut wakeups) = wakeups
        && wakeups.changed().await.is_ok()
    {
        return;
    }
    sleep(delay).await;
}

/// Serves a peer that has not subscribed to pushes. A quiesced node long-polls: it responds when it wakes, or after
/// `delay`, and sends no readings, because the long RTT would make them imprecise.
///
/// A pong is delayed only after one without readings, which tells the peer to extend its liveness timeout.
fn answer_pings(source: impl ClockSource, pings: Pings, delay: Duration) -> Pongs {
    let mut peer_expects_delay = false;
    let pongs = pings.then(move |ping| {
        let woken = source.wakeups();
        let readings: Vec<_> = match woken {
            None => source.readings().iter().map(convert::encode_reading).collect(),
            Some(_) => Vec::new(),
        };
        let long_poll = woken.filter(|_| peer_expects_delay);
        peer_expects_delay = readings.is_empty();
        async move {
            let n = ping?.n;
            if let Some(mut woken) = long_poll {
                let _ = timeout(delay, woken.changed()).await;
            }
            Ok(pb::Pong {
                n,
                readings,
                ..pb::Pong::default()
            })
        }
    });
    pongs.boxed()
}
