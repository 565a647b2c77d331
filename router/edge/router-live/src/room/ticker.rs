//! A room's periodic work: clock and viewer count frames, and closing the room when it is idle.
//!
//! Viewers in state mode get routine updates with their next batch. Only a change that matters causes a batch.

use super::{
    Room,
    event_buffer::{Mode, Topic},
};
use router_core::{frames::ServerFrame, ports::ClockEstimate};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::time;

/// Polling interval for the clock and the viewer count.
const TICK: Duration = Duration::from_millis(100);
/// Drift, beyond the estimate's error, at which viewers get a clock correction.
const MAX_DRIFT_MS: u64 = 25;
/// Minimum interval between clock corrections.
const MIN_CORRECTION_INTERVAL: Duration = Duration::from_millis(50);
/// Interval of clock frames in state mode while nothing changes.
const STATE_HEARTBEAT: Duration = Duration::from_secs(30);
/// The change of the viewer count that is worth a batch of its own.
const NOTABLE_CHANGE_PERCENT: u64 = 5;
/// A batch writes to every socket, so the larger the audience, the longer a new count waits for another batch.
const COUNT_DELAY_PER_VIEWER: Duration = Duration::from_millis(10);
const COUNT_DELAY_MAX: Duration = Duration::from_secs(10);

fn is_stalled(estimate: Option<ClockEstimate>) -> bool {
    estimate.is_none_or(|c| c.stalled)
}

/// The shard time at which a bid that leaves this edge now reaches the leader. Viewers count down by it.
fn arrival_ms(estimate: ClockEstimate) -> u64 {
    estimate.now.0 + u64::from(estimate.delay_ms)
}

/// Publishes the current clock frame.
pub(super) fn publish_clock(room: &Room) {
    let estimate = room.registry.routes.clocks.clock(room.shard);
    let cached = room.cached_view.lock();
    let Some(view) = cached.as_ref().map(|v| &v.view) else {
        return;
    };
    let ends_at = match room.deadline.load(Ordering::Relaxed) {
        0 => view.ends_at.map(|s| s.0),
        ms => Some(ms),
    };
    let frame = room.encode(&ServerFrame::Clock {
        a: room.id.as_str(),
        // Without a clock sample, fall back to the latest event's time.
        now: estimate.map_or(view.shard_time.0, |c| c.now.0),
        ends_at,
        s: room.registry.uptime.fractional_ms(),
        err_ms: estimate.map_or(0, |c| c.err_ms),
        held: is_stalled(estimate),
        delay_ms: estimate.map(|c| c.delay_ms).filter(|ms| *ms > 0),
    });
    // Still under the view's lock, so that a frame with an older deadline cannot replace this one.
    let mut buffers = room.buffers.lock();
    buffers.frames.set(Topic::Clock, frame);
    room.is_clock_held.store(is_stalled(estimate), Ordering::Relaxed);
}

/// Why viewers need a clock frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClockUpdate {
    Heartbeat,
    /// The clock has stalled, resumed or drifted, or the delay to the leader has changed.
    Correction,
}

/// Decides when the viewers of one mode get a clock frame.
struct ClockSchedule {
    heartbeat: Duration,
    /// Minimum interval between corrections for drift that the shard has not announced.
    drift_interval: Duration,
    sent: Option<(Option<ClockEstimate>, Instant)>,
    /// A clock change was announced, and the schedule has not yet been free to pass it on.
    is_change_pending: bool,
}

impl ClockSchedule {
    fn new(mode: Mode, clock_interval: Duration) -> ClockSchedule {
        ClockSchedule {
            heartbeat: match mode {
                Mode::Events => clock_interval,
                Mode::State => clock_interval.max(STATE_HEARTBEAT),
            },
            drift_interval: clock_interval / 8,
            sent: None,
            is_change_pending: false,
        }
    }

    /// Returns the update that is due, and assumes that it is sent.
    fn poll(&mut self, estimate: Option<ClockEstimate>, now: Instant) -> Option<ClockUpdate> {
        let update = match self.sent {
            Some((sent, at)) => self.update_after(sent, estimate, now - at)?,
            None => ClockUpdate::Correction,
        };
        self.sent = Some((estimate, now));
        Some(update)
    }

    fn update_after(
        &mut self,
        sent: Option<ClockEstimate>,
        estimate: Option<ClockEstimate>,
        elapsed: Duration,
    ) -> Option<ClockUpdate> {
        // A stall may end before this edge notices it, which leaves viewers' countdowns ahead.
        let min_interval = if self.is_change_pending {
            MIN_CORRECTION_INTERVAL
        } else {
            self.drift_interval
        };
        let may_correct = elapsed >= min_interval;
        self.is_change_pending &= !may_correct;
        let has_drifted = sent.zip(estimate).is_some_and(|(sent, c)| {
            let predicted = arrival_ms(sent) + elapsed.as_millis() as u64;
            // An asymmetric path makes `now` and `delay_ms` wrong by opposite amounts, so their sum lacks that error.
            let err_ms = c.err_ms.saturating_sub(c.delay_ms);
            !c.stalled && arrival_ms(c).abs_diff(predicted) > MAX_DRIFT_MS + u64::from(err_ms)
        });
        if is_stalled(sent) != is_stalled(estimate) || (may_correct && has_drifted) {
            Some(ClockUpdate::Correction)
        } else {
            (elapsed >= self.heartbeat).then_some(ClockUpdate::Heartbeat)
        }
    }
}

/// Whether the running clock has passed `Room::clock_due_ms`, which is then cleared.
fn take_due_clock(due: &AtomicU64, estimate: Option<ClockEstimate>) -> bool {
    let due_ms = due.load(Ordering::Relaxed);
    estimate.is_some_and(|clock| !clock.stalled && clock.now.0 > due_ms)
        && due
            .compare_exchange(due_ms, u64::MAX, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
}

/// Publishes a clock frame if one is due, and wakes the viewers that need it.
fn update_clock(room: &Room, schedules: &mut [(Mode, ClockSchedule); 2], estimate: Option<ClockEstimate>) {
    // An event also publishes the clock, and may have caught a stall that began and ended between two ticks.
    let is_outdated = take_due_clock(&room.clock_due_ms, estimate)
        || room.is_clock_held.load(Ordering::Relaxed) != is_stalled(estimate);
    let now = Instant::now();
    let updates = schedules.each_mut().map(|(mode, schedule)| {
        if is_outdated {
            schedule.sent = None;
        }
        (*mode, schedule.poll(estimate, now))
    });
    if updates.iter().any(|(_, update)| update.is_some()) {
        publish_clock(room);
    }
    for (mode, update) in updates {
        match update {
            Some(ClockUpdate::Correction) => room.fanout.group(mode).wake_now(),
            Some(ClockUpdate::Heartbeat) => room.fanout.group(mode).wake(),
            None => {}
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    viewers: u64,
    unique_viewers: u64,
    reserve_met: Option<bool>,
}

impl Counts {
    fn of(room: &Room) -> Counts {
        Counts {
            viewers: room.total_viewers(),
            unique_viewers: room.unique_viewers.load(Ordering::Relaxed),
            reserve_met: *room.reserve_met.lock(),
        }
    }

    /// Whether these counts get a batch of their own, `elapsed` after `old` got one.
    fn need_batch(self, old: Counts, elapsed: Duration, mode: Mode) -> bool {
        let has_changed = match mode {
            Mode::Events => self != old,
            Mode::State => self.viewers.abs_diff(old.viewers) * 100 > old.viewers * NOTABLE_CHANGE_PERCENT,
        };
        let viewers = u32::try_from(self.viewers).unwrap_or(u32::MAX);
        let delay = COUNT_DELAY_PER_VIEWER.saturating_mul(viewers).min(COUNT_DELAY_MAX);
        self.reserve_met != old.reserve_met || has_changed && elapsed >= delay
    }
}

/// Publishes a room's counts when they change.
#[derive(Default)]
struct CountsPublisher {
    published: Counts,
    published_at: Option<Instant>,
    /// The counts that last caused a batch in events mode and in state mode, and when.
    batched: [(Counts, Option<Instant>); 2],
}

impl CountsPublisher {
    fn update(&mut self, room: &Room) {
        self.publish(room);
        for (mode, (batched, at)) in [Mode::Events, Mode::State].into_iter().zip(&mut self.batched) {
            let elapsed = at.map_or(Duration::MAX, |at| at.elapsed());
            if self.published.need_batch(*batched, elapsed, mode) {
                *batched = self.published;
                *at = Some(Instant::now());
                room.fanout.group(mode).wake();
            }
        }
    }

    /// Replaces the frame that the next batch includes.
    fn publish(&mut self, room: &Room) {
        let counts = Counts::of(room);
        let interval = Duration::from_millis(room.registry.options.counts_interval_ms);
        if counts == self.published || self.published_at.is_some_and(|at| at.elapsed() < interval) {
            return;
        }
        (self.published, self.published_at) = (counts, Some(Instant::now()));
        let unique_viewers = Some(counts.unique_viewers).filter(|count| *count > 0);
        let frame = room.encode(&ServerFrame::Counts {
            a: room.id.as_str(),
            viewers: counts.viewers,
            unique_viewers,
            came: unique_viewers,
            reserve_met: counts.reserve_met,
        });
        room.buffers.lock().frames.set(Topic::Counts, frame);
    }
}

/// Publishes clock and viewer count frames, and closes the room when it is idle.
pub(super) async fn tick(room: Arc<Room>) {
    let options = &room.registry.options;
    let mut clock_changes = room.registry.routes.clocks.clock_changes(room.shard);
    let clock_interval = Duration::from_millis(options.clock_interval_ms);
    let mut schedules = [Mode::Events, Mode::State].map(|mode| (mode, ClockSchedule::new(mode, clock_interval)));
    let mut counts = CountsPublisher::default();
    let mut idle_since = None;
    loop {
        let estimate = room.registry.routes.clocks.clock(room.shard);
        let is_live = room.live.load(Ordering::Relaxed);
        if is_live {
            update_clock(&room, &mut schedules, estimate);
        }
        counts.update(&room);
        if room.guards.load(Ordering::Relaxed) > 0 {
            idle_since = None;
        } else if idle_since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(options.room_linger_ms)
            && room.registry.close_idle(&room)
        {
            return;
        }
        let pause = if is_live && schedules.iter().any(|(_, schedule)| schedule.is_change_pending) {
            MIN_CORRECTION_INTERVAL
        } else {
            // Wake exactly when the clock would count as stalled, so that all edges report the stall together.
            let until_stall = estimate.and_then(|c| c.stalls_in_ms);
            until_stall.map_or(TICK, |ms| TICK.min(Duration::from_millis(ms.into())))
        };
        tokio::select! {
            () = time::sleep(pause) => {}
            changed = clock_changes.changed() => match changed {
                Ok(()) => schedules.iter_mut().for_each(|(_, schedule)| schedule.is_change_pending = true),
                Err(_) => return,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::ShardTime;
    use router_core::options::Options;

    /// The times of the updates over `ms`, for a clock given as `(shard time, stalled)` by real time.
    fn updates(mode: Mode, ms: u64, clock: impl Fn(u64) -> (u64, bool)) -> Vec<(u64, ClockUpdate)> {
        updates_at_distance(mode, ms, clock, |_| 0)
    }

    /// The same, with the one-way delay to the leader by real time.
    fn updates_at_distance(
        mode: Mode,
        ms: u64,
        clock: impl Fn(u64) -> (u64, bool),
        delay_ms: impl Fn(u64) -> u32,
    ) -> Vec<(u64, ClockUpdate)> {
        let interval = Duration::from_millis(Options::default().clock_interval_ms);
        let (mut schedule, began) = (ClockSchedule::new(mode, interval), Instant::now());
        let poll = |at: u64| {
            let (now, stalled) = clock(at);
            let estimate = ClockEstimate {
                now: ShardTime(now),
                err_ms: delay_ms(at),
                delay_ms: delay_ms(at),
                stalled,
                stalls_in_ms: None,
            };
            Some((at, schedule.poll(Some(estimate), began + Duration::from_millis(at))?))
        };
        // The first update is the initial reading.
        (0..=ms).step_by(100).filter_map(poll).skip(1).collect()
    }

    #[test]
    fn an_idle_viewer_in_state_mode_gets_at_most_one_frame_in_ten_seconds() {
        let steady = |at: u64| (at + at % 7, false);
        assert_eq!(updates(Mode::Events, 600_000, steady).len(), 300);
        let clocks = updates(Mode::State, 600_000, steady).len() as u64;
        let pings = 600_000 / Options::default().ping_interval_ms;
        assert_eq!(clocks, 20);
        assert!(clocks + pings <= 60, "{clocks} clock frames and {pings} pings");
    }

    #[test]
    fn a_stall_and_its_end_are_corrections_in_both_modes() {
        let stalling = |at: u64| match at {
            0..500 => (at, false),
            500..900 => (500, true),
            _ => (at - 400, false),
        };
        for mode in [Mode::Events, Mode::State] {
            let expected = [500, 900].map(|at| (at, ClockUpdate::Correction));
            assert_eq!(updates(mode, 1_500, stalling), expected);
        }
    }

    #[test]
    fn drift_that_accumulates_between_rare_heartbeats_is_corrected() {
        let slow = |at: u64| (at - at / 200, false);
        assert_eq!(updates(Mode::State, 6_000, slow), [(5_200, ClockUpdate::Correction)]);
    }

    #[test]
    fn a_leader_that_moves_away_is_a_correction_and_jitter_is_not() {
        let steady = |at: u64| (at, false);
        let moving = |at: u64| if at < 3_000 { 0 } else { 120 };
        let moved = updates_at_distance(Mode::State, 6_000, steady, moving);
        assert_eq!(moved, [(3_000, ClockUpdate::Correction)]);
        let jittery = |at: u64| 120 + (at % 23) as u32;
        assert!(updates_at_distance(Mode::State, 6_000, steady, jittery).is_empty());
    }

    #[test]
    fn a_removal_causes_one_frame_with_a_running_clock_past_its_due_time() {
        let due = AtomicU64::new(4_000);
        for (now, stalled, is_sent) in [
            (4_000, false, false),
            (4_001, true, false),
            (4_001, false, true),
            (4_100, false, false),
        ] {
            let estimate = ClockEstimate {
                now: ShardTime(now),
                err_ms: 0,
                delay_ms: 0,
                stalled,
                stalls_in_ms: None,
            };
            assert_eq!(take_due_clock(&due, Some(estimate)), is_sent, "at {now}");
        }
    }

    #[test]
    fn distance_does_not_hide_drift() {
        let fast = |at: u64| (at + at / 200, false);
        let corrections = updates_at_distance(Mode::State, 6_000, fast, |_| 150);
        assert_eq!(corrections, [(5_200, ClockUpdate::Correction)]);
    }

    #[test]
    fn churn_in_a_large_audience_causes_no_batch() {
        let counts = |viewers| Counts {
            viewers,
            ..Counts::default()
        };
        // old | new | ms since the last batch | whether they get one
        for (old, new, elapsed_ms, expected) in [
            (0, 1, 100, true),
            (3, 2, 100, true),
            (1_000, 1_050, 60_000, false),
            (1_000, 949, 1_000, false),
            (1_000, 949, 9_500, true),
            (10_000, 50_000, 9_999, false),
            (10_000, 50_000, 10_000, true),
        ] {
            let elapsed = Duration::from_millis(elapsed_ms);
            let needs_batch = counts(new).need_batch(counts(old), elapsed, Mode::State);
            assert_eq!(needs_batch, expected, "{old} to {new}");
        }
        let met = Counts {
            reserve_met: Some(true),
            ..counts(1_000)
        };
        assert!(met.need_batch(counts(1_000), Duration::ZERO, Mode::State));
    }
}
