//! Applies the server's messages to the task's state, and passes them on as socket events.

use super::Task;
use crate::{
    clock::Countdown,
    retry_after,
    socket::{
        BidError, Position, RoomClock, SocketEvent,
        link::{BatchItem, Link, Pong},
        ms,
    },
    wire::{Event, Problem, ServerFrame, Verdict},
};
use std::time::{Duration, Instant};

/// Delay before a join that failed with a retryable error is sent again.
const JOIN_RETRY_MS: std::ops::Range<u64> = 1_000..2_000;
/// How long a join is repeated while the edge refuses it as `busy`.
const JOIN_PATIENCE: Duration = Duration::from_secs(60);

/// Most doublings of a bid's retry backoff.
const RETRY_DOUBLINGS_MAX: u32 = 5;
/// Upper bound on a bid's retry backoff.
const RETRY_DELAY_MAX_MS: u64 = 4_000;

impl Task {
    /// Handles a server message. Returns false if the connection is dead.
    pub(super) async fn on_frame(&mut self, frame: ServerFrame, at: Instant, link: &mut Link) -> bool {
        match frame {
            ServerFrame::Hello {
                node,
                region,
                user,
                s: _,
            } => {
                self.user = user.map(|user| user.id);
                let first = self.shared.lock().node.replace(node) != Some(node);
                if first {
                    self.notify(SocketEvent::Opened { node, region, at }).await;
                }
            }
            ServerFrame::Verdict {
                a,
                id,
                verdict,
                problem,
            } => self.on_verdict(a, id, verdict, problem),
            ServerFrame::Problem { problem, a, id } => self.problem(problem, a, id).await,
            ServerFrame::Event { a, event } => return self.event(a, event, at, link).await,
            ServerFrame::Snap {
                a,
                epoch,
                offset,
                auction,
                recent,
            } => {
                let position = Position { epoch, offset };
                self.set_position(&a, position);
                self.notify(SocketEvent::Snap {
                    a,
                    position,
                    auction,
                    recent,
                    at,
                })
                .await;
            }
            ServerFrame::Resumed { a, epoch, offset } => {
                let position = Position { epoch, offset };
                self.set_position(&a, position);
                self.notify(SocketEvent::Resumed { a, position, at }).await;
            }
            other => self.forward(other, 0, at).await,
        }
        true
    }

    pub(super) fn on_pong(&self, pong: &Pong, at: Instant) {
        if let Some((_, sent)) = self.pinged.filter(|(n, _)| *n == pong.c) {
            let edge = &mut self.shared.lock().edge;
            edge.pong(ms(self.t0, sent), pong.s, ms(self.t0, at));
            edge.reserve_ms = pong.reserve_ms;
        }
    }

    /// Forwards the messages that do not move the feed position. `delay_ms` is that field of a `clock` frame.
    async fn forward(&mut self, frame: ServerFrame, delay_ms: u32, at: Instant) {
        match frame {
            ServerFrame::Changed { a, auction } => self.notify(SocketEvent::Changed { a, auction }).await,
            ServerFrame::State {
                a,
                price,
                min_next_bid,
                seq,
                ..
            } => {
                self.notify(SocketEvent::State {
                    a,
                    price,
                    min_next_bid,
                    seq,
                })
                .await;
            }
            ServerFrame::Chat { a, chat } => {
                self.on_chat(&a, &chat, at);
                self.notify(SocketEvent::Chat { a, line: chat, at }).await;
            }
            ServerFrame::Counts { a, viewers } => self.notify(SocketEvent::Counts { a, viewers }).await,
            ServerFrame::Clock {
                a,
                now,
                ends_at,
                s,
                err_ms,
                held,
            } => {
                let countdown = Countdown {
                    ends_at,
                    now,
                    s,
                    err_ms,
                    held,
                };
                // A stalled reading may date from the edge's last contact with a leader.
                if let Some(room) = self.rooms.get_mut(&a).filter(|_| !held) {
                    room.clock_reading = Some((now, at));
                }
                let delay_ms = Some(delay_ms);
                let clock = RoomClock { countdown, delay_ms };
                self.shared.lock().countdowns.insert(a.clone(), clock);
                self.notify(SocketEvent::Clock { a, countdown, at }).await;
            }
            _ => {}
        }
    }

    /// Handles the frames of a batch. The events of a `state` frame may skip bids, which is not a gap.
    pub(super) async fn on_batch(&mut self, items: Vec<BatchItem>, at: Instant) {
        for BatchItem {
            frame,
            events,
            delay_ms,
        } in items
        {
            if let ServerFrame::State { a, seq, .. } = &frame {
                for event in events {
                    self.move_deadline(a, &event);
                    let (a, event) = (a.clone(), Box::new(event));
                    self.notify(SocketEvent::Event { a, event, at }).await;
                }
                if let Some(position) = self.rooms.get_mut(a).and_then(|room| room.position.as_mut()) {
                    position.offset = position.offset.max(*seq);
                }
            }
            self.forward(frame, delay_ms, at).await;
        }
    }

    fn move_deadline(&self, a: &str, event: &Event) {
        let counting = !matches!(event.ty.as_str(), "pause" | "close");
        if let Some(clock) = self.shared.lock().countdowns.get_mut(a) {
            clock.countdown.ends_at = counting.then_some(event.ends_at);
        }
    }

    fn set_position(&mut self, a: &str, position: Position) {
        if let Some(room) = self.rooms.get_mut(a) {
            (room.position, room.resuming, room.busy_since) = (Some(position), false, None);
        }
    }

    /// Completes a bid on a verdict or a final error, and schedules a retry on a retryable one.
    fn on_verdict(&mut self, a: String, id: String, verdict: Option<Verdict>, problem: Option<Problem>) {
        let key = (a, id);
        match (verdict, problem) {
            (Some(verdict), _) => self.complete_bid(&key, Ok(verdict)),
            (None, Some(problem)) if problem.is_open() => self.schedule_retry(&key, problem.retry_after_ms),
            (None, Some(mut problem)) => match problem.verdict.take() {
                Some(verdict) => self.complete_bid(&key, Ok(verdict)),
                None => self.complete_bid(&key, Err(BidError::Refused(Box::new(problem)))),
            },
            (None, None) => {}
        }
    }

    /// Schedules a bid's retry with jittered exponential backoff, starting from the edge's `retry_after_ms`.
    fn schedule_retry(&mut self, key: &(String, String), retry_after_ms: Option<u64>) {
        let Some(pending) = self.bids.get_mut(key) else { return };
        let asked_ms = retry_after_ms.unwrap_or(40);
        let min_ms = asked_ms.clamp(1, RETRY_DELAY_MAX_MS);
        // The edge's hint reflects its load. The doubling adds how often this bid has failed.
        let top = (min_ms << pending.retries.min(RETRY_DOUBLINGS_MAX)).clamp(min_ms, RETRY_DELAY_MAX_MS);
        pending.retries += 1;
        let pause = self
            .rng
            .between(min_ms, (min_ms + top).min(RETRY_DELAY_MAX_MS).max(min_ms + 1));
        pending.send_at = Instant::now() + Duration::from_millis(pause.max(asked_ms));
        self.due = self.due.min(pending.send_at);
    }

    async fn problem(&mut self, problem: Problem, a: Option<String>, id: Option<String>) {
        if let (Some(a), Some(id)) = (&a, &id) {
            if self.bids.contains_key(&(a.clone(), id.clone())) {
                return self.on_verdict(a.clone(), id.clone(), None, Some(problem));
            }
            if !self.on_chat_problem(a, id, &problem) {
                return;
            }
        }
        if let Some(a) = a.as_ref().filter(|_| id.is_none() && problem.is_open())
            && !self.schedule_rejoin(a, &problem)
        {
            return self
                .report_timeout(a.clone(), None, "the edge is too busy for the join")
                .await;
        }
        self.notify(SocketEvent::Problem {
            problem: Box::new(problem),
            a,
            id,
        })
        .await;
    }

    /// Schedules a join that failed with a retryable error. The connection stays up, so nothing else would retry it.
    /// Returns false if the edge has been busy for too long.
    fn schedule_rejoin(&mut self, a: &str, problem: &Problem) -> bool {
        let (now, busy_delay) = (Instant::now(), retry_after::busy_delay(problem));
        let Some(room) = self.rooms.get_mut(a) else { return true };
        room.busy_since = busy_delay.map(|_| room.busy_since.unwrap_or(now));
        if room.busy_since.take_if(|since| now - *since >= JOIN_PATIENCE).is_some() {
            return false;
        }
        let usual = Duration::from_millis(self.rng.between(JOIN_RETRY_MS.start, JOIN_RETRY_MS.end));
        let at = now + busy_delay.unwrap_or_else(|| usual.max(retry_after::delay(problem)));
        room.join_at = Some(at);
        self.due = self.due.min(at);
        true
    }

    /// Forwards an event. If it is in order, advances the position. After a gap, keeps the position and resumes from
    /// it.
    async fn event(&mut self, a: String, event: Box<Event>, at: Instant, link: &mut Link) -> bool {
        let room = self.rooms.get(&a).copied().unwrap_or_default();
        let seq = event.seq;
        let gap = room.position.filter(|p| seq > p.offset + 1);
        if room.position.is_none_or(|p| seq == p.offset + 1) {
            let epoch = room.position.map_or(0, |p| p.epoch);
            self.set_position(&a, Position { epoch, offset: seq });
            self.move_deadline(&a, &event);
        }
        self.notify(SocketEvent::Event {
            a: a.clone(),
            event,
            at,
        })
        .await;
        let Some(from) = gap.filter(|_| !room.resuming) else {
            return true;
        };
        if let Some(room) = self.rooms.get_mut(&a) {
            room.resuming = true;
        }
        self.notify(SocketEvent::Gap {
            a: a.clone(),
            have: from.offset,
            got: seq,
        })
        .await;
        self.send_join(&a, Some(from), link).await
    }
}
