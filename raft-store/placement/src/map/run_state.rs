//! Whether a cluster is the site itself, a copy of it, or still undecided. Only the site may act on the outside world.
//!
//! ```text
//!   checking --backup.url is empty------------------------------------> live
//!      '--> waiting --start afresh------------------------------------> live
//!              |--restore----------> restoring --all shards installed-> live
//!              '--restore --drill--> drill --promote------------------> live
//! ```
//!
//! The state is part of the cluster map, which no restore replaces. A node opens a restored replica only under a map
//! that is newer than the restore's first step, so it knows the state before any restored job can run.

use crate::{ChangeRejection, ClusterMap};
use std::fmt;

/// The first cluster version with a [`RunState`].
pub const RUN_STATE_VERSION: u32 = 7;
/// Maximum length of [`RunState::source_url`], in characters.
const URL_MAX: usize = 1_024;

/// A cluster's relation to the site in its backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ClusterMode {
    /// It is the site.
    #[default]
    Live,
    /// It is new, and has not read its backup location yet.
    Checking,
    /// It is new, and its backup location holds a site. An operator must restore that, or start afresh.
    Waiting,
    /// It was waiting, and a restore has begun.
    Restoring,
    /// It is a copy of a site that may still be running.
    Drill,
}

impl ClusterMode {
    /// Every mode.
    pub const ALL: [ClusterMode; 5] = [
        ClusterMode::Live,
        ClusterMode::Checking,
        ClusterMode::Waiting,
        ClusterMode::Restoring,
        ClusterMode::Drill,
    ];

    /// The mode's name in the API and in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            ClusterMode::Live => "live",
            ClusterMode::Checking => "checking",
            ClusterMode::Waiting => "waiting",
            ClusterMode::Restoring => "restoring",
            ClusterMode::Drill => "drill",
        }
    }

    /// Whether the cluster has a site to show. Otherwise a sign-in would put data where a restore expects none.
    #[must_use]
    pub fn admits_users(self) -> bool {
        matches!(self, ClusterMode::Live | ClusterMode::Drill)
    }
}

/// What a cluster may do. The default is a live site.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RunState {
    /// The mode.
    pub mode: ClusterMode,
    /// Whether jobs and scheduled starts wait for an operator, after `restore --pause`.
    pub is_paused: bool,
    /// In a drill: the operator has declared that the media stores, the archive and Redis are not the source's.
    pub owns_stores: bool,
    /// The backup location of the site that the cluster waits for, or is a copy of. Empty if it is live.
    pub source_url: String,
}

/// A change of the [`RunState`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ModeChange {
    /// The result of a new cluster's check: its backup location, if that holds a site. Sent by a node.
    Checked(Option<String>),
    /// Opens a new cluster as an empty site.
    StartFresh,
    /// A restore from this location begins. A live cluster stays live, and a drill stays a drill.
    BeginRestore(String),
    /// All shards of a restore are installed.
    FinishRestore,
    /// A drill begins.
    BeginDrill {
        /// The backup location.
        source_url: String,
        /// See [`RunState::owns_stores`].
        owns_stores: bool,
    },
    /// Makes a copy the site.
    Promote,
    /// Holds jobs and scheduled starts.
    Pause,
    /// Releases them.
    Resume,
}

impl fmt::Display for ModeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ModeChange::Checked(None) => "the backup location holds no site, so the cluster is live",
            ModeChange::Checked(Some(_)) => "the backup location holds a site, so the cluster waits",
            ModeChange::StartFresh => "the cluster starts afresh",
            ModeChange::BeginRestore(_) => "a restore begins",
            ModeChange::FinishRestore => "the restore has finished, and the cluster is live",
            ModeChange::BeginDrill { owns_stores: false, .. } => "a restore drill begins",
            ModeChange::BeginDrill { owns_stores: true, .. } => "a restore drill begins, with stores of its own",
            ModeChange::Promote => "the cluster is promoted, and is live",
            ModeChange::Pause => "jobs and scheduled starts are paused",
            ModeChange::Resume => "jobs and scheduled starts resume",
        })
    }
}

impl ModeChange {
    /// The state after this change.
    pub(crate) fn apply(&self, map: &ClusterMap) -> Result<RunState, ChangeRejection> {
        use ClusterMode::{Checking, Drill, Live, Restoring, Waiting};
        let (current, required) = (map.cluster_version(), RUN_STATE_VERSION);
        if current < required {
            return Err(ChangeRejection::VersionTooLow { current, required });
        }
        let state = &map.run_state;
        let to = |mode, source_url: &str, owns_stores| RunState {
            mode,
            is_paused: state.is_paused,
            owns_stores,
            source_url: source_url.to_owned(),
        };
        let next = match (self, state.mode) {
            (ModeChange::Checked(Some(url)), Checking) => to(Waiting, url, false),
            (ModeChange::Checked(None), Checking)
            | (ModeChange::StartFresh, Checking | Waiting)
            | (ModeChange::FinishRestore, Restoring)
            | (ModeChange::Promote, Waiting | Restoring | Drill) => to(Live, "", false),
            (ModeChange::BeginRestore(url), Checking | Waiting | Restoring) => to(Restoring, url, false),
            (ModeChange::BeginRestore(_), Live | Drill) => state.clone(),
            (
                ModeChange::BeginDrill {
                    source_url,
                    owns_stores,
                },
                _,
            ) => to(Drill, source_url, *owns_stores),
            (ModeChange::Pause | ModeChange::Resume, _) => RunState {
                is_paused: *self == ModeChange::Pause,
                ..state.clone()
            },
            (_, mode) => return Err(ChangeRejection::WrongMode(mode)),
        };
        if next.source_url.chars().nth(URL_MAX).is_some() {
            let (field, max) = ("backup URL", URL_MAX);
            return Err(ChangeRejection::TooLong { field, max });
        }
        // Jobs must not start on a part of the site.
        let opens = next.mode == Live && (state.mode != Live || *self == ModeChange::Resume);
        match map.rebalance.fenced.keys().next() {
            Some(shard) if opens => Err(ChangeRejection::Recovering(*shard)),
            _ => Ok(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ClusterMode::{Checking, Drill, Live, Restoring, Waiting};
    use super::*;
    use crate::{NodeId, RecoveryFence, RecoverySource, ReplicaId, ShardId};

    fn map_in(mode: ClusterMode) -> ClusterMap {
        let mut map = ClusterMap::default();
        (map.rebalance.cluster_version, map.run_state.mode) = (RUN_STATE_VERSION, mode);
        map
    }

    fn drill() -> ModeChange {
        ModeChange::BeginDrill {
            source_url: "s3://b".into(),
            owns_stores: false,
        }
    }

    #[test]
    fn only_a_promotion_ends_a_drill() {
        // The mode after each change, from live, checking, waiting, restoring and drill.
        let (live, restoring) = (Some(Live), Some(Restoring));
        for (change, expected) in [
            (ModeChange::Checked(None), [None, live, None, None, None]),
            (
                ModeChange::Checked(Some("s3://b".into())),
                [None, Some(Waiting), None, None, None],
            ),
            (ModeChange::StartFresh, [None, live, live, None, None]),
            (
                ModeChange::BeginRestore("s3://b".into()),
                [live, restoring, restoring, restoring, Some(Drill)],
            ),
            (ModeChange::FinishRestore, [None, None, None, live, None]),
            (drill(), [Some(Drill); 5]),
            (ModeChange::Promote, [None, None, live, live, live]),
            (
                ModeChange::Resume,
                [Live, Checking, Waiting, Restoring, Drill].map(Some),
            ),
        ] {
            let after = ClusterMode::ALL.map(|mode| change.apply(&map_in(mode)).ok().map(|state| state.mode));
            assert_eq!(after, expected, "{change}");
        }
    }

    #[test]
    fn a_promotion_keeps_the_pause_and_needs_every_shard() {
        let mut map = map_in(Drill);
        map.run_state = ModeChange::Pause.apply(&map).unwrap();
        assert!(ModeChange::Promote.apply(&map).unwrap().is_paused);
        let fence = RecoveryFence {
            node: NodeId(1),
            replica: ReplicaId(9),
            source: RecoverySource::Backup,
            reason: String::new(),
            since_ms: 0,
        };
        map.rebalance.fenced.insert(ShardId(2), fence);
        let refused = Err(ChangeRejection::Recovering(ShardId(2)));
        assert_eq!(ModeChange::Promote.apply(&map), refused);
    }

    #[test]
    fn a_cluster_with_older_nodes_cannot_be_a_drill() {
        let mut map = map_in(Live);
        map.rebalance.cluster_version = RUN_STATE_VERSION - 1;
        assert_eq!(drill().apply(&map).unwrap_err().code(), "version_too_low");
    }
}
