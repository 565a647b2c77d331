//! Event viewers. Each follows one auction on its own WebSocket, reconnects at random and records what it receives.

use super::{Plan, Recorder, plan::WorkloadSpec, workload::SharedAuctions};
use client::{SeededRng, Socket, SocketEvent, SocketOptions, wire::Event};
use harness::clock;
use judge::history::{Nanos, Record, Subscription, ViewerEvent};
use std::{sync::Arc, time::Duration};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// How long viewers stay connected after the dump, to receive the last events.
const LINGER: Duration = Duration::from_secs(1);
/// The same after an overload, which may have told a viewer to return this much later.
const OVERLOAD_LINGER: Duration = Duration::from_secs(450);

/// The tasks of all viewers. Clones share them.
#[derive(Clone)]
pub(crate) struct EventViewers {
    workload: WorkloadSpec,
    nodes: Vec<String>,
    auctions: Arc<SharedAuctions>,
    recorder: Arc<Recorder>,
    seed: u64,
    linger: Duration,
    tasks: TaskTracker,
    /// Ends the random reconnects.
    stop: CancellationToken,
    /// Ends the viewers.
    done: CancellationToken,
}

impl EventViewers {
    pub(crate) fn new(
        plan: &Plan,
        auctions: &Arc<SharedAuctions>,
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
        stop: &CancellationToken,
    ) -> EventViewers {
        EventViewers {
            workload: plan.workload.clone(),
            nodes: nodes.into(),
            auctions: auctions.clone(),
            recorder: recorder.clone(),
            seed,
            linger: if plan.overload.is_some() {
                OVERLOAD_LINGER
            } else {
                LINGER
            },
            tasks: TaskTracker::new(),
            stop: stop.clone(),
            done: CancellationToken::new(),
        }
    }

    /// Starts the viewers of `a`, the run's `n`th auction.
    pub(crate) fn follow(&self, n: u64, a: &str) {
        for v in 0..self.workload.viewers {
            let rng = SeededRng::new(self.seed).fork(1_000 + n * 100 + v);
            self.tasks
                .spawn(self.clone().run_viewer(a.into(), (n + v) as usize, rng));
        }
    }

    /// Waits for the last events, then stops the viewers that have not left.
    pub(crate) async fn finish(self) {
        self.tasks.close();
        let _ = tokio::time::timeout(self.linger, self.tasks.wait()).await;
        self.done.cancel();
        self.tasks.wait().await;
    }

    async fn run_viewer(self, a: String, first: usize, mut rng: SeededRng) {
        let (socket, mut notices) = Socket::open(SocketOptions {
            nodes: self.nodes.clone(),
            first,
            seed: rng.next_u64(),
            ..SocketOptions::default()
        });
        socket.join(&a).await;
        let mut viewer = ViewerRecorder {
            p: self.recorder.new_process(),
            a,
            sub: None,
            has_seen_close: false,
            recorder: self.recorder.clone(),
            auctions: self.auctions.clone(),
        };
        let [min, max] = self.workload.reconnect_ms;
        let mut next_reconnect = || tokio::time::Instant::now() + Duration::from_millis(rng.between(min, max));
        let mut next = next_reconnect();
        // With relisting, viewers who stayed would pile up.
        while !(self.workload.relist && viewer.has_seen_close) {
            tokio::select! {
                () = self.done.cancelled() => return,
                () = tokio::time::sleep_until(next), if !self.stop.is_cancelled() => {
                    next = next_reconnect();
                    socket.reconnect().await;
                }
                notice = notices.recv() => match notice {
                    Some(notice) => viewer.handle(&notice),
                    None => return,
                },
            }
        }
        viewer.close(clock::now());
    }
}

/// Turns one viewer's socket notifications into history records.
struct ViewerRecorder {
    p: u64,
    a: String,
    sub: Option<u64>,
    has_seen_close: bool,
    recorder: Arc<Recorder>,
    auctions: Arc<SharedAuctions>,
}

impl ViewerRecorder {
    /// Records the end of the connection. `t` is when the socket closed, not when the notification was read.
    fn close(&mut self, t: Nanos) {
        if let Some(sub) = self.sub.take() {
            let (p, a) = (self.p, self.a.clone());
            self.recorder.write(&Record::Subscription(Subscription {
                t,
                p,
                sub,
                a,
                ev: "close".into(),
                ..Subscription::default()
            }));
        }
    }

    fn handle(&mut self, notice: &SocketEvent) {
        match notice {
            SocketEvent::Joining { from, at, .. } => {
                let t = clock::at(*at);
                self.close(t);
                let sub = self.recorder.new_connection();
                let (p, a) = (self.p, self.a.clone());
                let from = from.map_or(0, |position| position.offset);
                self.recorder.write(&Record::Subscription(Subscription {
                    t,
                    p,
                    sub,
                    a,
                    ev: "open".into(),
                    from,
                    node: None,
                }));
                self.sub = Some(sub);
            }
            SocketEvent::Lost { at, .. } => self.close(clock::at(*at)),
            // Version 0 is an auction that has not opened yet, and is not recorded.
            SocketEvent::Snap {
                position, auction, at, ..
            } if position.offset > 0 => {
                self.auctions.observe_snapshot(auction);
                self.has_seen_close |= auction.is_closed();
                let (h, ct, dl) = (auction.h.clone(), Some(auction.ct), auction.ends_at);
                let evt = ViewerEvent {
                    seq: position.offset,
                    ty: "snap".into(),
                    h,
                    ct,
                    dl,
                    ..ViewerEvent::default()
                };
                self.write(clock::at(*at), evt);
            }
            SocketEvent::Event { event, at, .. } => self.event(event, clock::at(*at)),
            SocketEvent::Chat { line, at, .. } => {
                let (chat_epoch, cseq) = (Some(line.chat_epoch), Some(line.cseq));
                let (bidder, idem) = (Some(line.from.clone()), Some(line.id.clone()));
                let evt = ViewerEvent {
                    ty: "chat".into(),
                    chat_epoch,
                    cseq,
                    bidder,
                    idem,
                    ..ViewerEvent::default()
                };
                self.write(clock::at(*at), evt);
            }
            _ => {}
        }
    }

    fn event(&mut self, event: &Event, t: Nanos) {
        self.auctions.observe_event(&self.a, event);
        self.has_seen_close |= event.ty == "close";
        if event.ty == "held" {
            self.recorder
                .record_stall(t, self.auctions.shard(&self.a), event.ct, event.dms.unwrap_or(0));
        }
        let log = super::dump::log(event);
        let (amt, bidder) = (log.amt, Some(log.bidder));
        let (ct, dl, dms) = (Some(log.ct), Some(log.dl), log.dms);
        self.write(
            t,
            ViewerEvent {
                seq: log.seq,
                ty: log.ty,
                h: log.h,
                amt,
                bidder,
                ct,
                dl,
                dms,
                ..ViewerEvent::default()
            },
        );
    }

    fn write(&mut self, t: i64, evt: ViewerEvent) {
        // Ignore events that arrive after the connection was closed.
        let Some(sub) = self.sub else { return };
        self.recorder.write(&Record::ViewerEvent(ViewerEvent {
            t,
            p: self.p,
            sub,
            a: self.a.clone(),
            ..evt
        }));
    }
}
