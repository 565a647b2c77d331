//! C23: without a fault, distance causes no election attempt, no reported stall and no relay failover.
//!
//! A run with a stall never passes. If measured slow fsyncs at that time are long enough to explain it, the result is
//! unknown instead of a failure. They explain no election attempt and no relay failover.
//!
//! The result is also unknown unless the time without slow fsyncs is as long as planned, and every region followed the
//! show's clock and video through its own nodes for the whole period.
//!
//! A slow fsync counts as a fault from its start until 500 ms after its end. A region must not go 10 s without a
//! `clock` frame or video.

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
    out.figure("quiet_s", ms(quiet.until - quiet.t) / 1e3);
    out.figure("fault_free_s", ms(quiet.fault_free()) / 1e3);
    out.figure("election_attempts", quiet.campaigns as f64);
    out.figure("relay_failovers", quiet.relay_failovers as f64);
    check_stalls(index, quiet, out);
    check_coverage(index, setup, quiet, out);
}

fn check_stalls(index: &HistoryIndex<'_>, quiet: &QuietPeriod, out: &mut CheckResult) {
    let is_within = |t: Nanos| (quiet.t..=quiet.until).contains(&t);
    let (mut stall_frames, mut disk_stall_frames) = (0, 0);
    for (frame, at) in index
        .regions
        .clock_frames
        .iter()
        .filter(|(frame, _)| is_within(frame.t))
    {
        out.judged += 1;
        if !frame.held {
            continue;
        }
        stall_frames += 1;
        if quiet.disk_delay(frame.t, frame.t) > 0 {
            disk_stall_frames += 1;
        } else {
            out.fail(
                format!("a viewer in {} received a stall frame", frame.region),
                vec![*at],
            );
        }
    }
    for (stall, at) in index.stalls.iter().filter(|(stall, _)| is_within(stall.t)) {
        // A stall is observed after its end.
        let length = stall.dms as Nanos * 1_000_000;
        if quiet.disk_delay(stall.t - length, stall.t) < length.max(1) {
            let message = format!("shard {} stalled for {} ms without a fault", stall.shard, stall.dms);
            out.fail(message, vec![*at]);
        } else {
            out.unknown(format!(
                "shard {} stalled for {} ms during slow fsyncs",
                stall.shard, stall.dms
            ));
        }
    }
    if disk_stall_frames > 0 {
        out.unknown(format!(
            "viewers received {disk_stall_frames} stall frames during slow fsyncs"
        ));
    }
    out.figure("stall_frames", f64::from(stall_frames));
    out.figure("disk_stall_frames", f64::from(disk_stall_frames));
    out.figure("slow_fsyncs", quiet.slow_fsyncs.len() as f64);
}

fn check_coverage(index: &HistoryIndex<'_>, setup: &RegionSetup, quiet: &QuietPeriod, out: &mut CheckResult) {
    if ms(quiet.fault_free()) < setup.quiet_ms as f64 {
        out.unknown(format!(
            "less than {} ms of the quiet period were fault-free",
            setup.quiet_ms
        ));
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
