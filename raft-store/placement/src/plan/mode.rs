//! The transitions of a cluster's [`RunState`].

use crate::{ChangeRejection, ClusterMap, ClusterMode, ModeChange, RunState};

/// Maximum length of [`RunState::source_url`], in characters.
const URL_MAX: usize = 1_024;

impl ModeChange {
    /// The state after this change.
    pub(crate) fn apply(&self, map: &ClusterMap) -> Result<RunState, ChangeRejection> {
        use ClusterMode::{Checking, Drill, Live, Restoring, Waiting};
        let state = &map.run_state;
        let to = |mode, source_url: &str, owns_stores| RunState {
            mode,
            owns_stores,
            source_url: source_url.to_owned(),
            ..*state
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
                newer_history: state.newer_history.filter(|_| *self == ModeChange::Pause),
                ..state.clone()
            },
            (ModeChange::BeginMigration | ModeChange::FinishMigration, _) => RunState {
                is_migrating: *self == ModeChange::BeginMigration,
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
            Some(shard) if opens || *self == ModeChange::FinishMigration => Err(ChangeRejection::Recovering(*shard)),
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
        map.run_state.mode = mode;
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
    fn a_promotion_keeps_the_pause_and_opening_needs_every_shard() {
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
        assert_eq!(ModeChange::FinishMigration.apply(&map), refused);
    }
}
