//! Builds and verifies the state of every shard to restore, before anything in the cluster changes.
//!
//! A restore rewinds trade, but must not bring back an erased account or lift a ban. Those are read from the location's
//! latest state and applied to the older one here, so that the cluster never serves it without them.

use super::source::{Catalog, Source};
use crate::admin::args::RestoreArgs;
use crate::admin::timestamps::format_time;
use crate::print_stderr;
use anyhow::{Context as _, Result};
use placement::{ClusterMap, RegionLayout, ShardId};
use raft_store::recovery::pause::pause_open_auctions;
use raft_store::recovery::revocations::{Reapplied, Revocations};
use raft_store::{BackupFile, COMPRESSION_VERSION, ShardReplay};
use rushroom_storage::backup::continuous::LogReader;
use rushroom_storage::backup::{BackupError, BackupStore, Identities};

/// A shard's state, with the name and the time of its backup.
struct BackedUpShard {
    name: String,
    taken_ms: u64,
    replay: ShardReplay,
}

/// One shard, ready to be installed.
pub(super) struct PreparedShard {
    pub(super) shard: ShardId,
    /// The backup or snapshot that it is built from.
    pub(super) name: String,
    /// The time that it is restored to.
    pub(super) taken_ms: u64,
    pub(super) index: u64,
    pub(super) auctions: u64,
    pub(super) body: BackupFile,
}

/// The shards to install. Each waits in a temporary file.
pub(super) struct PreparedRestore {
    pub(super) shards: Vec<PreparedShard>,
    /// The moment of all shards. `None` if they were backed up one after another.
    pub(super) at_ms: Option<u64>,
    /// There is such a moment, and no step of the clock casts doubt on it.
    pub(super) is_consistent_cut: bool,
    /// The cluster whose continuous backup they come from.
    pub(super) source: Option<rushroom_storage::backup::ClusterId>,
    /// Differs from `source` if two histories wrote under that id. Neither then obeys its media tombstones.
    pub(super) history: Option<rushroom_storage::backup::ClusterId>,
    /// A failure to read the region policy does not prevent the restore.
    pub(super) regions: Result<Option<RegionLayout>>,
    pub(super) reapplied: Reapplied,
    pub(super) paused: u64,
    pub(super) identities: Identities,
}

impl PreparedRestore {
    pub(super) async fn new(request: &RestoreArgs, shards: &[ShardId], target: &ClusterMap) -> Result<PreparedRestore> {
        // Each shard has its own temporary file.
        rushroom_app::raise_open_file_limit();
        let identities = Identities::load(request.identity.as_deref())?;
        let store = BackupStore::open(&request.from)?.decrypt_with(identities.clone());
        let catalog = Catalog::read(&store, shards, target).await?;
        let source = catalog.choose(&store, request).await?;
        let at_ms = moment_of(&store, &source).await?;
        let has_clock_step = matches!(&source, Source::Continuous { store, .. } if store.has_unordered_times);
        let mut prepared = PreparedRestore {
            shards: Vec::new(),
            at_ms,
            is_consistent_cut: at_ms.is_some() && !has_clock_step,
            source: match &source {
                Source::Continuous { store, .. } => Some(store.cluster),
                Source::Manual(_) => None,
            },
            history: match &source {
                Source::Continuous { store, .. } => Some(store.history),
                Source::Manual(_) => None,
            },
            regions: catalog.regions(&store, &source).await,
            reapplied: Reapplied::default(),
            paused: 0,
            identities,
        };
        let mut reader = SourceReader { store, log: None };
        let mut revocations = Vec::new();
        if !request.skip_revocations {
            for later in catalog.later_than(&source) {
                revocations.push(reader.revocations(&later, shards).await.context(
                    "cannot read the latest backup, which is needed for its erasures and bans (see --skip-revocations)",
                )?);
            }
        }
        if let Source::Continuous { store, at_ms } = &source {
            let (cluster, at) = (store.history, format_time(*at_ms));
            print_stderr(&format!(
                "replaying the continuous backup of cluster {cluster} up to {at}"
            ));
            reader.log(&source).await?.prepare(shards, *at_ms).await?;
        }
        for (at, shard) in shards.iter().copied().enumerate() {
            let BackedUpShard {
                name,
                taken_ms,
                mut replay,
            } = reader.state(&source, shard).await?;
            for later in &revocations {
                prepared.reapplied.add(later[at].apply(&mut replay.state)?);
            }
            if request.pause {
                prepared.paused += pause_open_auctions(&mut replay.state);
            }
            let (summary, body) = encode(replay, &name, target).await?;
            prepared.shards.push(PreparedShard {
                shard,
                name,
                taken_ms,
                index: summary.index,
                auctions: summary.auctions,
                body,
            });
        }
        print_reapplied(prepared.reapplied);
        if request.pause {
            print_stderr(&format!("{} live auctions will come back paused", prepared.paused));
        }
        Ok(prepared)
    }
}

/// Verifies a shard, and encodes it in a format that all nodes of the `target` cluster read.
async fn encode(
    replay: ShardReplay,
    name: &str,
    target: &ClusterMap,
) -> Result<(raft_store::VerifiedBackup, BackupFile)> {
    let finished = tokio::task::spawn_blocking(|| replay.finish()).await?;
    let (summary, mut body) =
        finished.map_err(|error| BackupError::from_replay(format!("{name} failed verification"), error))?;
    if target.cluster_version() < COMPRESSION_VERSION {
        body = body.uncompressed().await?;
    }
    Ok((summary, body))
}

fn print_reapplied(reapplied: Reapplied) {
    let counts = [
        ("erasures", reapplied.erased),
        ("bans", reapplied.banned),
        ("lost roles", reapplied.demoted),
        ("sign-outs", reapplied.signed_out),
        ("revoked API tokens", reapplied.revoked_tokens),
    ];
    let counts = counts.iter().filter(|(_, count)| *count > 0);
    let counts: Vec<String> = counts.map(|(what, count)| format!("{what}: {count}")).collect();
    if !counts.is_empty() {
        print_stderr(&format!("applied again from after that time: {}", counts.join(", ")));
    }
}

/// The one moment that all of a source's shards are from, if there is one.
async fn moment_of(store: &BackupStore, source: &Source) -> Result<Option<u64>> {
    let at_ms = source.oldest_ms();
    let Source::Manual(backups) = source else {
        return Ok(Some(at_ms));
    };
    let run = match store.latest_cluster_backup(at_ms).await {
        Err(BackupError::Corrupt(_)) => None,
        run => run?,
    };
    let is_one_run = backups.values().all(|(_, manifest)| manifest.taken_ms == at_ms);
    let is_consistent = run.is_some_and(|run| run.consistent && run.taken_ms == at_ms);
    Ok(Some(at_ms).filter(|_| is_one_run && is_consistent))
}

/// Reads shards from any source in a location.
struct SourceReader {
    store: BackupStore,
    /// The log that was used last, so that no segment is downloaded twice.
    log: Option<LogReader>,
}

impl SourceReader {
    async fn log(&mut self, source: &Source) -> Result<&mut LogReader> {
        if let Source::Continuous { store, .. } = source
            && self.log.as_ref().is_none_or(|log| log.store.history != store.history)
        {
            self.log = Some(LogReader::open(store.clone()).await?);
        }
        self.log.as_mut().context("a manual backup has no log")
    }

    async fn state(&mut self, source: &Source, shard: ShardId) -> Result<BackedUpShard> {
        match source {
            Source::Continuous { at_ms, .. } => {
                let log = self.log(source).await?;
                let replay = log.state_at(shard, *at_ms).await?;
                let name = format!("continuous/{}/{}", log.cluster(), log.base(shard, *at_ms)?);
                Ok(BackedUpShard {
                    name,
                    taken_ms: *at_ms,
                    replay,
                })
            }
            Source::Manual(backups) => {
                let (name, manifest) = &backups[&shard];
                let (.., replay) = self.store.read(name).await?;
                Ok(BackedUpShard {
                    name: name.clone(),
                    taken_ms: manifest.taken_ms,
                    replay,
                })
            }
        }
    }

    /// Each shard's erasures and bans in the `latest` source. A damaged newer backup is a common reason to restore an
    /// older one, so damage only causes a warning.
    async fn revocations(&mut self, latest: &Source, shards: &[ShardId]) -> Result<Vec<Revocations>> {
        if matches!(latest, Source::Continuous { .. }) {
            self.log(latest).await?.prepare_newest(shards).await?;
        }
        let mut revocations = Vec::new();
        for shard in shards {
            revocations.push(match self.state(latest, *shard).await {
                Ok(shard) => Revocations::of(&shard.replay.state)?,
                Err(error)
                    if matches!(
                        error.downcast_ref(),
                        Some(BackupError::Corrupt(_) | BackupError::Missing(_))
                    ) =>
                {
                    let shard = shard.0;
                    print_stderr(&format!(
                        "warning: shard {shard} may lack later erasures and bans: {error:#}"
                    ));
                    Revocations::default()
                }
                Err(error) => return Err(error),
            });
        }
        Ok(revocations)
    }
}
