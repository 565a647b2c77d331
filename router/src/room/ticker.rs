//! A room's periodic work: clock and viewer count frames, and closing the room when it is idle.

use super::Room;
use crate::frames::ServerFrame;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::time;

/// Polling interval for the clock and the viewer count.
const TICK: Duration = Duration::from_millis(100);
/// Drift, beyond the estimate's error, at which viewers get a clock correction.
const MAX_DRIFT_MS: u64 = 25;
/// Minimum interval between clock corrections.
const MIN_CORRECTION_INTERVAL: Duration = Duration::from_millis(50);

/// Publishes the current clock frame and returns whether the clock is stalled.
pub(super) fn publish_clock(room: &Arc<Room>) -> bool {
    let estimate = room.registry.routes.clocks.clock(room.shard);
    let stalled = estimate.is_none_or(|c| c.stalled);
    let cached = room.cached_view.lock();
    let Some(view) = cached.as_ref().map(|v| &v.view) else {
        return stalled;
    };
    let ends_at = match room.deadline.load(Ordering::Relaxed) {
        0 => view.ends_at.map(|s| s.0),
        ms => Some(ms),
    };
    let message = ServerFrame::Clock {
        a: room.id.as_str(),
        // Without a clock sample, fall back to the latest event's time.
        now: estimate.map_or(view.shard_time.0, |c| c.now.0),
        ends_at,
        s: room.registry.uptime.fractional_ms(),
        err_ms: estimate.map_or(0, |c| c.err_ms),
        held: stalled,
    };
    let frame = room.encode(&message);
    drop(cached);
    room.buffers.lock().clock.set(frame);
    stalled
}

fn publish_counts(room: &Room, (viewers, unique_viewers, reserve_met): (u64, u64, Option<bool>)) {
    let unique_viewers = Some(unique_viewers).filter(|count| *count > 0);
    let frame = room.encode(&ServerFrame::Counts {
        a: room.id.as_str(),
        viewers,
        unique_viewers,
        came: unique_viewers,
        reserve_met,
    });
    room.buffers.lock().counts.set(frame);
    room.fanout.wake();
}

/// Publishes clock and viewer count frames, and closes the room when it is idle.
pub(super) async fn tick(room: Arc<Room>) {
    let options = &room.registry.options;
    let mut clock_changes = room.registry.routes.clocks.clock_changes();
    let (mut was_stalled, mut last_sent_at) = (None, Instant::now());
    let mut sent: Option<(u64, Instant)> = None;
    let mut clock_changed = false;
    let (mut reported, mut counted) = ((0, 0, None), None::<Instant>);
    let mut idle_since = None;
    loop {
        let estimate = room.registry.routes.clocks.clock(room.shard);
        let stalled = estimate.is_none_or(|c| c.stalled);
        // A stall may end before this edge notices it, leaving viewers' countdowns ahead. An announced clock change is
        // passed on immediately. Unannounced drift is corrected at most eight times per `clock_interval_ms`.
        let min_interval = if clock_changed {
            MIN_CORRECTION_INTERVAL
        } else {
            Duration::from_millis(options.clock_interval_ms / 8)
        };
        let may_correct = last_sent_at.elapsed() >= min_interval;
        clock_changed &= !may_correct;
        let drifted = may_correct
            && sent.zip(estimate).is_some_and(|((now, at), c)| {
                let predicted = now + at.elapsed().as_millis() as u64;
                !c.stalled && c.now.0.abs_diff(predicted) > MAX_DRIFT_MS + u64::from(c.err_ms)
            });
        let due = drifted
            || was_stalled != Some(stalled)
            || last_sent_at.elapsed() >= Duration::from_millis(options.clock_interval_ms);
        if room.live.load(Ordering::Relaxed) && due {
            was_stalled = Some(publish_clock(&room));
            sent = estimate.map(|c| (c.now.0, Instant::now()));
            last_sent_at = Instant::now();
            room.fanout.wake_now();
        }
        let viewers = room.people() as u64 + room.remote_viewers.load(Ordering::Relaxed);
        let now = (
            viewers,
            room.unique_viewers.load(Ordering::Relaxed),
            *room.reserve_met.lock(),
        );
        if now != reported && counted.is_none_or(|at| at.elapsed() >= Duration::from_millis(options.counts_interval_ms))
        {
            publish_counts(&room, now);
            (reported, counted) = (now, Some(Instant::now()));
        }
        if room.guards.load(Ordering::Relaxed) > 0 {
            idle_since = None;
        } else if idle_since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(options.room_linger_ms)
            && room.registry.close_idle(&room)
        {
            return;
        }
        // Wake exactly when the clock would count as stalled, so that all edges report the stall together.
        let until_stall = estimate
            .and_then(|c| c.stalls_in_ms)
            .map_or(TICK, |ms| Duration::from_millis(ms.into()));
        tokio::select! {
            () = time::sleep(if clock_changed { MIN_CORRECTION_INTERVAL } else { TICK.min(until_stall) }) => {}
            changed = clock_changes.changed() => match changed {
                Ok(()) => clock_changed = true,
                Err(_) => return,
            },
        }
    }
}
