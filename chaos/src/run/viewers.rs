//! Event viewers. Each follows one auction on its own WebSocket, reconnects at random and records what it receives.

use super::{Plan, Recorder, workload::SharedAuctions};
use crate::harness::clock;
use client::{SeededRng, Socket, SocketEvent, SocketEvents, SocketOptions, wire::Event};
use judge::history::{Nanos, Record, Subscription, ViewerEvent};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// How long viewers stay connected after the dump, to receive the last events.
const LINGER: Duration = Duration::from_secs(1);

/// The tasks of all viewers.
pub(crate) struct EventViewers {
    tasks: JoinSet<()>,
    done: CancellationToken,
}

impl EventViewers {
    /// Waits for the last events, then stops the viewers.
    pub(crate) async fn finish(mut self) {
        tokio::time::sleep(LINGER).await;
        self.done.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}

pub(crate) fn start(
    plan: &Plan,
    auctions: &Arc<SharedAuctions>,
    nodes: Vec<String>,
    recorder: &Arc<Recorder>,
    seed: u64,
    stop: &CancellationToken,
) -> EventViewers {
    let (mut tasks, done) = (JoinSet::new(), CancellationToken::new());
    let rng = SeededRng::new(seed);
    for (n, a) in auctions.ids().into_iter().enumerate() {
        for v in 0..plan.people.viewers {
            let mut rng = rng.fork(1_000 + n as u64 * 100 + v);
            let options = SocketOptions {
                nodes: nodes.clone(),
                first: (n as u64 + v) as usize,
                seed: rng.next_u64(),
                ..SocketOptions::default()
            };
            let (socket, notices) = Socket::open(options);
            let viewer = ViewerRecorder {
                p: recorder.new_process(),
                a: a.clone(),
                sub: None,
                seen: 0,
                recorder: recorder.clone(),
                auctions: auctions.clone(),
            };
            let reconnect_ms = plan.people.reconnect_ms;
            tasks.spawn(follow(
                socket,
                notices,
                viewer,
                reconnect_ms,
                rng,
                stop.clone(),
                done.clone(),
            ));
        }
    }
    EventViewers { tasks, done }
}

async fn follow(
    socket: Socket,
    mut notices: SocketEvents,
    mut viewer: ViewerRecorder,
    reconnect_ms: [u64; 2],
    mut rng: SeededRng,
    stop: CancellationToken,
    done: CancellationToken,
) {
    socket.join(&viewer.a).await;
    let mut next = tokio::time::Instant::now() + Duration::from_millis(rng.between(reconnect_ms[0], reconnect_ms[1]));
    loop {
        tokio::select! {
            () = done.cancelled() => return,
            () = tokio::time::sleep_until(next), if !stop.is_cancelled() => {
                next = tokio::time::Instant::now() + Duration::from_millis(rng.between(reconnect_ms[0], reconnect_ms[1]));
                socket.reconnect().await;
            }
            notice = notices.recv() => match notice {
                Some(notice) => viewer.handle(&notice),
                None => return,
            },
        }
    }
}

/// Turns one viewer's socket notifications into history records.
struct ViewerRecorder {
    p: u64,
    a: String,
    sub: Option<u64>,
    seen: u64,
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
        self.seen = self.seen.max(evt.seq);
        self.recorder.write(&Record::ViewerEvent(ViewerEvent {
            t,
            p: self.p,
            sub,
            a: self.a.clone(),
            ..evt
        }));
    }
}
