//! Warns about settings that the operator has pinned to a value that is too short for the measured distance.

use super::{HostInner, Options};
use crate::config::{loss_allowance, millis};
use std::collections::BTreeSet;

/// A pinned setting, and the least value that suits the distance.
#[derive(PartialEq, Eq, Debug)]
struct ShortSetting {
    key: &'static str,
    value: u64,
    needed: u64,
}

/// `quorum_ms` and `member_ms` are the allowances of the round trips to a quorum and to the farthest replica.
fn short_settings(options: &Options, quorum_ms: u64, member_ms: u64) -> Vec<ShortSetting> {
    let Options { raft, clock, queue, .. } = options;
    let (election_min, election_max) = (millis(raft.election_min), millis(raft.election_max));
    let (lease, lead) = (millis(loss_allowance(member_ms)), clock.tick_ms + quorum_ms);
    let (depth, ticks_in_flight) = (queue.pipeline_depth as u64, quorum_ms.div_ceil(clock.tick_ms.max(1)));
    let settings = [
        ("raft.election_min_ms", raft.adapt_stagger, election_min, 4 * member_ms),
        ("raft.election_max_ms", raft.adapt_lease, election_max, lease),
        ("clock.max_lead_ms", clock.adapt_lead, clock.max_lead_ms, lead),
        ("clock.grace_ms", clock.adapt_grace, clock.grace_ms, member_ms),
        (
            "proposer.pipeline_depth",
            queue.adapt_pipeline,
            depth,
            ticks_in_flight + 1,
        ),
    ];
    let pinned = settings.into_iter().filter(|(_, adapts, ..)| !adapts);
    let pinned = pinned.map(|(key, _, value, needed)| ShortSetting { key, value, needed });
    pinned.filter(|setting| setting.value < setting.needed).collect()
}

/// Logs each setting that is too short and not yet in `reported`.
pub(super) fn warn_once(inner: &HostInner, reported: &mut BTreeSet<&'static str>) {
    let round_trips = &inner.context.peers.round_trips;
    // Unconfirmed round trips may be due to load.
    if round_trips.is_lan() || round_trips.estimates().values().all(|estimate| estimate.is_lan()) {
        return;
    }
    let (mut quorum_ms, mut member_ms) = (0, 0);
    for local in inner.replicas().iter().filter(|local| local.proposer.is_some()) {
        quorum_ms = quorum_ms.max(local.group.quorum_allowance_ms());
        member_ms = member_ms.max(local.group.member_allowance_ms());
    }
    for ShortSetting { key, value, needed } in short_settings(&inner.options, quorum_ms, member_ms) {
        if reported.insert(key) {
            tracing::warn!(
                key,
                value,
                needed,
                "a setting is too low for the round trip between the replicas; remove it, and it follows the round trip"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pinned_values_below_the_need_are_reported() {
        let mut options = Options::default();
        assert_eq!(short_settings(&options, 151, 275), []);
        (options.raft.adapt_stagger, options.raft.adapt_lease) = (false, false);
        (options.clock.adapt_lead, options.clock.adapt_grace) = (false, false);
        options.queue.adapt_pipeline = false;
        assert_eq!(short_settings(&options, 0, 0), []);
        options.raft.election_max = std::time::Duration::from_secs(2);
        let short = short_settings(&options, 151, 275);
        let short: Vec<_> = short.iter().map(|setting| (setting.key, setting.needed)).collect();
        let expected = [
            ("raft.election_min_ms", 1_100),
            ("clock.max_lead_ms", 251),
            ("clock.grace_ms", 275),
            ("proposer.pipeline_depth", 3),
        ];
        assert_eq!(short, expected);
    }
}
