//! Chooses a subscriber's quality, and schedules the probes that raise it.
//!
//! A step down takes congestion, an estimate below the quality's rate, and video that is actually waiting. A step up
//! takes a chain of probes, each up to twice as fast as the last, and goes straight to the highest quality that fits.

use super::{CongestionController, ESTIMATE_MIN_BPS, RECENT_US, SECOND_US};
use crate::congestion::ladder::{Ladder, Quality};
use crate::congestion::probe::Probe;

/// The wait for a probe, which doubles after a failure and is reset by a success.
const PROBE_INTERVAL_MIN_US: i64 = SECOND_US / 2;
const PROBE_INTERVAL_MAX_US: i64 = 5 * SECOND_US / 2;
/// An upgrade that is reverted within this time has failed. Each failure in a row doubles the wait for the next.
const TRIAL_US: i64 = 10 * SECOND_US;
const TRIAL_INTERVAL_MAX_US: i64 = 30 * SECOND_US;
/// Without probes, the wait before trying a higher quality. Also the wait for a subscriber's first feedback.
const BLIND_INTERVAL_US: i64 = 5 * SECOND_US;
/// The backlog at which a subscriber steps down, pauses, and steps down whatever the estimate is.
const STEP_DOWN_BACKLOG_US: i64 = 150_000;
const PAUSE_BACKLOG_US: i64 = 600_000;
const BACKLOG_MAX_US: i64 = 3 * SECOND_US;
/// Pacing ends when the link has shown no limit for this long.
const LIMIT_EXPIRY_US: i64 = 30 * SECOND_US;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct UpgradeSchedule {
    due_us: i64,
    measured_bps: Option<i64>,
    probe_interval_us: i64,
    trial_interval_us: i64,
    upgraded_us: Option<i64>,
    downgraded_us: Option<i64>,
}

impl CongestionController {
    /// Returns the quality to send, and starts a probe if one is due. Call it a few times a second. `None` if the
    /// ladder has no layer.
    pub fn allocate(&mut self, ladder: &Ladder<'_>) -> Option<Quality> {
        if ladder.layers.is_empty() {
            self.probe = None;
            return None;
        }
        if self.quality.is_none() {
            self.started_us = self.now_us;
            self.schedule.due_us = self.now_us + PROBE_INTERVAL_MIN_US;
            self.request_full_feedback();
        }
        let known = match self.starts_at_top && self.limited_us.is_none() {
            true => Some(ladder.top()),
            false => self.quality.and_then(|quality| ladder.rung(quality)),
        };
        let current = known.unwrap_or(ladder.lowest_full()).min(ladder.top());
        self.needed_bps = self.rung_bps(ladder, current);
        self.floor_bps = 0;
        if self.protects_lowest && current > 0 {
            self.floor_bps = self.rung_bps(ladder, ladder.lowest_full()) * 3 / 2;
            self.set_estimate(self.estimate_bps);
        }
        let rung = if let Some(lower) = self.step_down(ladder, current) {
            lower
        } else if current == ladder.top() {
            self.probe = None;
            self.limited_us = self.limited_us.filter(|at_us| self.now_us < at_us + LIMIT_EXPIRY_US);
            current
        } else if self.has_feedback {
            self.step_up_by_probe(ladder, current)
        } else {
            self.step_up_blindly(ladder, current)
        };
        if rung > current {
            self.schedule.upgraded_us = Some(self.now_us);
        }
        self.needed_bps = self.rung_bps(ladder, rung);
        self.quality = Some(ladder.quality(rung));
        self.quality
    }

    /// The rate on the link, with packet overhead, the repair of random loss, and audio.
    fn rung_bps(&self, ladder: &Ladder<'_>, rung: usize) -> i64 {
        ladder.video_bps(rung) * (1_050 + self.link.random_loss_permille()) / 1_000 + self.audio.rate() as i64
    }

    /// The highest rung up to `top` that needs at most `bps`. A layer of unknown rate does not fit.
    fn highest_fit(&self, ladder: &Ladder<'_>, top: usize, bps: i64) -> usize {
        let fits = |rung: &usize| ladder.video_bps(*rung) > 0 && self.rung_bps(ladder, *rung) <= bps;
        (1..=top).rev().find(fits).unwrap_or(0)
    }

    fn step_down(&mut self, ladder: &Ladder<'_>, current: usize) -> Option<usize> {
        if current == 0 || self.limited_us.is_none() {
            return None;
        }
        let usable_bps = self.usable_bps();
        let is_short = self.is_within(self.congested_us, RECENT_US) && usable_bps < self.needed_bps;
        let backlog_limit_us = if current == 1 {
            PAUSE_BACKLOG_US
        } else {
            STEP_DOWN_BACKLOG_US
        };
        let is_stuck = self.backlog_us > BACKLOG_MAX_US && !self.is_within(self.schedule.downgraded_us, BACKLOG_MAX_US);
        if !(is_stuck || (is_short && self.backlog_us > backlog_limit_us)) {
            return None;
        }
        let least_us = if self.has_feedback {
            SECOND_US
        } else {
            BLIND_INTERVAL_US
        };
        let schedule = &mut self.schedule;
        schedule.trial_interval_us = match schedule.upgraded_us.take() {
            Some(at_us) if self.now_us < at_us + TRIAL_US => schedule.trial_interval_us * 2,
            Some(_) => 0,
            None => schedule.trial_interval_us,
        }
        .clamp(least_us, TRIAL_INTERVAL_MAX_US);
        schedule.due_us = self.now_us + schedule.trial_interval_us;
        schedule.downgraded_us = Some(self.now_us);
        self.probe = None;
        // Only the lowest quality can be paused.
        Some(
            self.highest_fit(ladder, current - 1, usable_bps)
                .max(usize::from(current > 1)),
        )
    }

    fn step_up_by_probe(&mut self, ladder: &Ladder<'_>, current: usize) -> usize {
        let goal_bps = (self.rung_bps(ladder, ladder.top()).max(self.needed_bps) * 7 / 5).max(ESTIMATE_MIN_BPS);
        let Some(probe) = self.probe.take_if(|probe| probe.is_finished(self.now_us)) else {
            let is_settled = !self.is_within(self.congested_us, SECOND_US) && self.backlog_us < STEP_DOWN_BACKLOG_US;
            if self.probe.is_none() && is_settled && self.now_us >= self.schedule.due_us {
                self.set_estimate(self.estimate_bps.max(self.needed_bps));
                let percent = if self.limited_us.is_some() { 150 } else { 300 };
                self.start_probe(goal_bps.min(self.estimate_bps * percent / 100));
            }
            return current;
        };
        let measured_bps = probe.measured_bps();
        // A bottleneck gives the same result each time. Results that differ come from jitter or a changing link.
        let previous_bps = core::mem::replace(&mut self.schedule.measured_bps, measured_bps);
        if measured_bps
            .zip(previous_bps)
            .is_some_and(|(bps, previous)| (bps - previous).abs() > previous / 8)
        {
            self.schedule.probe_interval_us = 0;
        }
        if let Some(bps) = measured_bps.filter(|bps| *bps >= probe.bps * 7 / 8) {
            self.set_estimate(self.estimate_bps.max(bps));
            self.schedule.probe_interval_us = 0;
            if probe.bps < goal_bps * 15 / 16 {
                self.start_probe(goal_bps.min(bps * 2));
                return current;
            }
        } else if let Some(bps) = measured_bps {
            // One disturbed probe must not undo a whole chain.
            self.apply_brief_measurement(bps.max(probe.bps / 3));
            self.limited_us = Some(self.now_us);
        }
        let schedule = &mut self.schedule;
        let factor = if probe.was_stalled() { 1 } else { 2 };
        schedule.probe_interval_us =
            (schedule.probe_interval_us * factor).clamp(PROBE_INTERVAL_MIN_US, PROBE_INTERVAL_MAX_US);
        schedule.due_us = self.now_us + schedule.probe_interval_us;
        current.max(self.highest_fit(ladder, ladder.top(), measured_bps.unwrap_or(0) * 9 / 10))
    }

    fn start_probe(&mut self, bps: i64) {
        self.probe = Some(Probe::new(bps, self.estimate_bps, self.now_us));
        self.budget.clear();
        self.history.forget_audio();
        self.request_full_feedback();
    }

    /// Without TWCC, the only test of a quality is to send it.
    fn step_up_blindly(&mut self, ladder: &Ladder<'_>, current: usize) -> usize {
        self.probe = None;
        let awaits_feedback = self.has_twcc && self.now_us < self.started_us + BLIND_INTERVAL_US;
        if awaits_feedback || self.now_us < self.schedule.due_us || self.is_within(self.congested_us, RECENT_US) {
            return current;
        }
        if self.limited_us.is_none() {
            return ladder.top();
        }
        self.schedule.due_us = self.now_us + BLIND_INTERVAL_US;
        self.set_estimate(self.estimate_bps.max(self.rung_bps(ladder, current + 1) * 3 / 2));
        current + 1
    }
}
