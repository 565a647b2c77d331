//! C23: without a fault, distance causes no election attempt, no reported stall and no relay failover.
//!
//! The result is unknown unless the period lasted as long as planned, and every region followed the show's clock and
//! video through its own nodes for all of it.

use super::super::{CheckResult, ms};
use crate::{
    history::{Nanos, QuietPeriod, RegionSetup},
    index::HistoryIndex,
};

/// The longest time in which a region may see no clock frame or no video. It covers the pause between two lots.
const UNWATCHED_MAX: Nanos = 10_000_000_000;

pub(super) fn check(index: &HistoryIndex<'_>, setup: &RegionSetup, out: &mut CheckResult) {
    let Some((quiet, at)) = index.regions.quiet else {
        return out.unknown("the run has no quiet period".into());
    };
    let is_within = |t: Nanos| (quiet.t..=quiet.until).contains(&t);
    if quiet.campaigns > 0 {
        out.fail(
            format!("{} election attempts without a fault", quiet.campaigns),
            vec![at],
        );
    }
    if quiet.relay_failovers > 0 {
        out.fail(
            format!("{} relay failovers without a fault", quiet.relay_failovers),
            vec![at],
        );
    }
    let mut stall_frames = 0;
    for (frame, at) in index
        .regions
        .clock_frames
        .iter()
        .filter(|(frame, _)| is_within(frame.t))
    {
        out.judged += 1;
        if frame.held {
            stall_frames += 1;
            out.fail(
                format!("a viewer in {} received a stall frame", frame.region),
                vec![*at],
            );
        }
    }
    for (stall, at) in index.stalls.iter().filter(|(stall, _)| is_within(stall.t)) {
        let message = format!("shard {} stalled for {} ms without a fault", stall.shard, stall.dms);
        out.fail(message, vec![*at]);
    }
    out.figure("quiet_s", ms(quiet.until - quiet.t) / 1e3);
    out.figure("election_attempts", quiet.campaigns as f64);
    out.figure("stall_frames", f64::from(stall_frames));
    out.figure("relay_failovers", quiet.relay_failovers as f64);
    check_coverage(index, setup, quiet, out);
}

fn check_coverage(index: &HistoryIndex<'_>, setup: &RegionSetup, quiet: &QuietPeriod, out: &mut CheckResult) {
    if ms(quiet.until - quiet.t) < setup.quiet_ms as f64 {
        out.unknown(format!("the quiet period was shorter than {} ms", setup.quiet_ms));
    }
    for (region, nodes) in &setup.nodes {
        let clock_frames = index.regions.clock_frames.iter();
        let clock_frames = clock_frames.filter(|(frame, _)| frame.region == *region);
        if !covers(quiet, clock_frames.map(|(frame, _)| frame.t)) {
            out.unknown(format!("{region} did not follow the clock throughout the quiet period"));
        }
        let video = index.frames.iter().filter(|(frame, _)| nodes.contains(&frame.node));
        if !covers(quiet, video.map(|(frame, _)| frame.t)) {
            out.unknown(format!("{region} did not serve video throughout the quiet period"));
        }
    }
}

/// Whether `times` fall into the period and leave no long gap in it.
fn covers(quiet: &QuietPeriod, times: impl Iterator<Item = Nanos>) -> bool {
    let within = times.filter(|t| (quiet.t..=quiet.until).contains(t));
    let mut times: Vec<Nanos> = within.chain([quiet.t, quiet.until]).collect();
    times.sort_unstable();
    times.len() > 2 && times.windows(2).all(|pair| pair[1] - pair[0] <= UNWATCHED_MAX)
}
