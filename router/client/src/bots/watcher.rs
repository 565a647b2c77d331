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

impl WatcherReport {
    /// Counts an event as the next one, a duplicate, or the first after a gap.
    fn count_event(&mut self, seq: u64) {
        self.events += 1;
        if seq <= self.seq {
            self.repeats += 1;
            return;
        }
        if seq > self.seq + 1 {
            self.gaps += 1;
        }
        self.seq = seq;
    }
}

/// A watching bot on its own socket.
pub struct Watcher {
    socket: Socket,
    events: SocketEvents,
    auction: String,
    progress: watch::Sender<u64>,
}

impl Watcher {
    /// Creates a watcher of `auction`.
    #[must_use]
    pub fn new(socket: Socket, events: SocketEvents, auction: String) -> Watcher {
        Watcher {
            socket,
            events,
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
        let (mut tracker, mut report) = (AuctionTracker::default(), WatcherReport::default());
        self.socket.join(&self.auction).await;
        while !tracker.closed() {
            let socket_event = tokio::select! {
                () = stop.cancelled() => break,
                socket_event = self.events.recv() => socket_event,
            };
            let Some(socket_event) = socket_event else { break };
            self.record(&socket_event, &mut report);
            tracker.take(&self.auction, &socket_event);
            self.progress.send_replace(report.seq);
        }
        report
    }

    fn record(&self, socket_event: &SocketEvent, report: &mut WatcherReport) {
        match socket_event {
            SocketEvent::Lost { .. } => report.losses += 1,
            SocketEvent::Snap {
                a: auction, position, ..
            } if *auction == self.auction => {
                report.snaps += 1;
                report.seq = position.offset;
            }
            SocketEvent::Event {
                a: auction,
                event,
                at: arrived,
            } if *auction == self.auction => {
                report.count_event(event.seq);
                if is_close(event) {
                    report.close_late = self.close_delay(event, *arrived);
                    report.close = Some((event.as_ref().clone(), *arrived));
                }
            }
            _ => {}
        }
    }

    /// How long the countdown had been at zero when the close arrived. The arrival is converted from the local clock
    /// to the edge's, and then to the shard's.
    fn close_delay(&self, close: &Event, arrived: Instant) -> Option<Duration> {
        let (countdown, edge_clock) = self.socket.countdown(&self.auction)?;
        let local_time_ms = self.socket.time() - arrived.elapsed().as_secs_f64() * 1e3;
        let (edge_time_ms, _) = edge_clock.edge_time(local_time_ms)?;
        let delay_ms = countdown.shard_time_at(edge_time_ms) - close.ends_at as f64;
        Some(Duration::from_secs_f64(delay_ms.max(0.0) / 1e3))
    }
}

fn is_close(event: &Event) -> bool {
    event.ty == "close"
}

#[cfg(test)]
mod tests {
    use super::WatcherReport;

    #[test]
    fn gaps_and_duplicates_are_counted() {
        let mut report = WatcherReport::default();
        for seq in [1, 2, 2, 5, 3, 6] {
            report.count_event(seq);
        }
        assert_eq!((report.events, report.gaps, report.repeats, report.seq), (6, 1, 2, 6));
    }
}
