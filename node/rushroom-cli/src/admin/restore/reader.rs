//! Reads one shard at a time from the source of a restore, and applies the revocations of the later sources to it.

use super::source::Source;
use crate::admin::timestamps::format_time;
use crate::print_stderr;
use anyhow::{Context as _, Result};
use placement::ShardId;
use raft_store::ShardReplay;
use raft_store::recovery::checkpoint::LostRange;
use raft_store::recovery::replay::ReplayedShard;
use raft_store::recovery::revocations::{Reapplied, Revocations};
use rushroom_storage::backup::continuous::{ContinuousStore, LogReader};
use rushroom_storage::backup::{BackupError, BackupStore};

const LATEST_IS_UNREADABLE: &str =
    "cannot read the latest backup, which is needed for its erasures and bans (see --skip-revocations)";

/// A shard's state, with the name and the time of its backup.
pub(super) struct BackedUpShard {
    pub(super) name: String,
    pub(super) taken_ms: u64,
    pub(super) replay: ReplayedShard,
    pub(super) reapplied: Reapplied,
    pub(super) given_up: Vec<LostRange>,
}

pub(super) struct SourceReader<'a> {
    store: BackupStore,
    source: &'a Source,
    later: &'a [Source],
    /// One for each history, so that no segment is downloaded twice.
    logs: Vec<LogReader>,
    gives_up_unreadable: bool,
}

impl<'a> SourceReader<'a> {
    /// Downloads the logs of these shards.
    pub(super) async fn open(
        store: BackupStore,
        source: &'a Source,
        later: &'a [Source],
        shards: &[ShardId],
        gives_up_unreadable: bool,
    ) -> Result<SourceReader<'a>> {
        let logs = Vec::new();
        let mut reader = SourceReader {
            store,
            source,
            later,
            logs,
            gives_up_unreadable,
        };
        for latest in later {
            if let Source::Continuous { store, .. } = latest {
                let log = reader.log(store).await.context(LATEST_IS_UNREADABLE)?;
                log.prepare_newest(shards).await.context(LATEST_IS_UNREADABLE)?;
            }
        }
        if let Source::Continuous { store, at_ms } = source {
            let (cluster, at) = (store.history, format_time(*at_ms));
            print_stderr(&format!(
                "replaying the continuous backup of cluster {cluster} up to {at}"
            ));
            reader.log(store).await?.prepare(shards, *at_ms).await?;
        }
        Ok(reader)
    }

    pub(super) async fn shard(&mut self, shard: ShardId) -> Result<BackedUpShard> {
        let source = self.source;
        let replay = Box::pin(self.state(source, shard)).await?;
        let given_up = replay.lost_ranges().to_vec();
        let (name, taken_ms) = self.name_and_time(shard).await?;
        let (mut replay, mut at_own_end) = self.stop(shard, replay)?;
        let mut reapplied = Reapplied::default();
        for latest in self.later {
            let revocations = match at_own_end.take_if(|_| is_same_history(source, latest)) {
                Some(revocations) => Ok(revocations),
                None => Box::pin(self.state(latest, shard))
                    .await
                    .map(|latest| revocations_of(shard, &latest)),
            };
            match revocations {
                Ok(revocations) => reapplied.add(revocations.apply(&mut replay.state)?),
                // A damaged newer backup is a common reason to restore an older one.
                Err(error @ (BackupError::Corrupt(_) | BackupError::Missing(_))) => {
                    print_stderr(&format!(
                        "warning: shard {} may lack later erasures and bans: {error}",
                        shard.0
                    ));
                }
                Err(error) => return Err(error).context(LATEST_IS_UNREADABLE),
            }
        }
        Ok(BackedUpShard {
            name,
            taken_ms,
            replay,
            reapplied,
            given_up,
        })
    }

    /// Also returns the revocations at the end of the shard's own log, if they are wanted and the replay can simply go
    /// on to there. That saves reading the whole shard a second time.
    fn stop(&self, shard: ShardId, replay: ShardReplay) -> Result<(ReplayedShard, Option<Revocations>)> {
        let is_wanted = self.later.iter().any(|latest| is_same_history(self.source, latest));
        let (true, Source::Continuous { store, at_ms }) = (is_wanted, self.source) else {
            return Ok((replay.stop(), None));
        };
        Ok(replay.stop_and(|later| {
            let log = self.logs.iter().find(|log| log.store.history == store.history)?;
            // After a failure, the caller reads the latest state by itself, and reports the cause.
            let has_reached_end = log.replay_to_end(shard, *at_ms, later).ok()?;
            has_reached_end.then(|| revocations_of(shard, later))
        })?)
    }

    async fn log(&mut self, store: &ContinuousStore) -> Result<&mut LogReader, BackupError> {
        let known = self.logs.iter().position(|log| log.store.history == store.history);
        if known.is_none() {
            self.logs.push(LogReader::open(store.clone()).await?);
        }
        let position = known.unwrap_or(self.logs.len() - 1);
        Ok(&mut self.logs[position])
    }

    async fn state(&mut self, source: &Source, shard: ShardId) -> Result<ShardReplay, BackupError> {
        match source {
            Source::Continuous { store, at_ms } if self.gives_up_unreadable => {
                self.log(store).await?.salvage_at(shard, *at_ms).await
            }
            Source::Continuous { store, at_ms } => self.log(store).await?.state_at(shard, *at_ms).await,
            Source::Manual(backups) => self.store.read(&backups[&shard].0).await.map(|(.., replay)| replay),
        }
    }

    /// Valid after `state`, which falls back to an older snapshot if one is corrupt.
    async fn name_and_time(&mut self, shard: ShardId) -> Result<(String, u64), BackupError> {
        match self.source {
            Source::Continuous { store, at_ms } => {
                let log = self.log(store).await?;
                Ok((
                    format!("continuous/{}/{}", log.cluster(), log.base(shard, *at_ms)?),
                    *at_ms,
                ))
            }
            Source::Manual(backups) => {
                let (name, manifest) = &backups[&shard];
                Ok((name.clone(), manifest.taken_ms))
            }
        }
    }
}

fn revocations_of(shard: ShardId, latest: &ShardReplay) -> Revocations {
    if !latest.lost_ranges().is_empty() {
        print_stderr(&format!(
            "warning: shard {} may lack later erasures and bans, because its latest state has unreadable blocks",
            shard.0
        ));
    }
    Revocations::of(&latest.state)
}

fn is_same_history(one: &Source, other: &Source) -> bool {
    match (one, other) {
        (Source::Continuous { store: one, .. }, Source::Continuous { store: other, .. }) => {
            one.history == other.history
        }
        _ => false,
    }
}
