//! A watching bot: follows one auction and counts gaps and duplicates in its event feed.

use super::AuctionTracker;
use crate::{Socket, SocketEvent, SocketEvents, wire::Event};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// What a watcher observed.
#[derive(Clone, Debug, Default)]
pub struct WatcherReport {
    /// Events received.
    pub events: u64,
    /// Times that sequence numbers were skipped without a snapshot.
    pub gaps: u64,
    /// Duplicate events.
    pub repeats: u64,
    /// Snapshots received.
    pub snaps: u64,
    /// Connections lost.
    pub losses: u64,
    /// The latest sequence number.
    pub seq: u64,
    /// The close event and its arrival time.
    pub close: Option<(Event, Instant)>,
    /// How long after the deadline the close arrived. `None` if the countdown was not known.
    pub close_late: Option<Duration>,
}

/// A watching bot on its own socket.
pub struct Watcher {
    socket: Socket,
    notices: SocketEvents,
    auction: String,
    progress: watch::Sender<u64>,
}

impl Watcher {
    /// Creates a watcher of `auction`.
    #[must_use]
    pub fn new(socket: Socket, notices: SocketEvents, auction: String) -> Watcher {
        Watcher {
            socket,
            notices,
            auction,
            progress: watch::Sender::new(0),
        }
    }

    /// Watches the latest sequence number received.
    #[must_use]
    pub fn progress(&self) -> watch::Receiver<u64> {
        self.progress.subscribe()
    }

    /// Watches until the auction closes or `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) -> WatcherReport {
        let (mut view, mut report) = (AuctionTracker::default(), WatcherReport::default());
        self.socket.join(&self.auction).await;
        while !view.closed() {
            let notice = tokio::select! {
                () = stop.cancelled() => break,
                notice = self.notices.recv() => notice,
            };
            let Some(notice) = notice else { break };
            self.record(&notice, &mut report);
            view.take(&self.auction, &notice);
            self.progress.send_replace(report.seq);
        }
        report
    }

    fn record(&self, notice: &SocketEvent, report: &mut WatcherReport) {
        match notice {
            SocketEvent::Lost { .. } => report.losses += 1,
            SocketEvent::Snap { a, position, .. } if *a == self.auction => {
                report.snaps += 1;
                report.seq = position.offset;
            }
            SocketEvent::Event { a, event, at } if *a == self.auction => {
                report.events += 1;
                match event.seq {
                    seq if seq == report.seq + 1 => report.seq = seq,
                    seq if seq <= report.seq => report.repeats += 1,
                    seq => {
                        report.gaps += 1;
                        report.seq = seq;
                    }
                }
                if event.ty == "close" {
                    report.close_late = self.close_delay(event, *at);
                    report.close = Some((event.as_ref().clone(), *at));
                }
            }
            _ => {}
        }
    }

    /// How long the countdown had been at zero when the close arrived.
    fn close_delay(&self, close: &Event, at: Instant) -> Option<Duration> {
        let (countdown, edge) = self.socket.countdown(&self.auction)?;
        let then = self.socket.time() - at.elapsed().as_secs_f64() * 1e3;
        let (edge_then, _) = edge.edge_time(then)?;
        let shard_time = countdown.now as f64 + (edge_then - countdown.s);
        Some(Duration::from_secs_f64(
            (shard_time - close.ends_at as f64).max(0.0) / 1e3,
        ))
    }
}
