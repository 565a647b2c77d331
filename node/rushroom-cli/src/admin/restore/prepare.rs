//! Builds and verifies the state of every shard to restore, before anything in the cluster changes.
//!
//! A restore rewinds trade, but must not bring back an erased account or lift a ban. Those are read from the location's
//! latest state and applied to the older one here, so that the cluster never serves it without them.

use super::reader::{BackedUpShard, SourceReader};
use super::source::{Catalog, Source};
use crate::admin::args::RestoreArgs;
use crate::print_stderr;
use anyhow::Result;
use placement::{ClusterMap, RegionLayout, ShardId};
use raft_store::BackupFile;
use raft_store::metrics::{DamageEvent, DamageKind};
use raft_store::recovery::checkpoint::LostRange;
use raft_store::recovery::pause::pause_open_auctions;
use raft_store::recovery::replay::ReplayedShard;
use raft_store::recovery::revocations::Reapplied;
use rushroom_storage::backup::{BackupError, BackupStore, Identities};
use serde_json::{Value, json};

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
    /// What it lacks because of `--give-up-unreadable`.
    given_up: Vec<LostRange>,
}

impl PreparedShard {
    pub(super) fn given_up_json(&self) -> Value {
        let range = |lost: &LostRange| {
            let [after, last] = [&lost.after, &lost.last].map(|key| key.as_deref().map(LostRange::format_key));
            json!({"table": lost.table, "after": after, "last": last, "count": lost.count})
        };
        self.given_up.iter().map(range).collect()
    }
}

/// The shards to install. Each waits in a temporary file.
pub(super) struct PreparedRestore {
    pub(super) shards: Vec<PreparedShard>,
    /// The moment of all shards. `None` if they were backed up one after another.
    pub(super) at_ms: Option<u64>,
    /// There is such a moment, no step of the clock casts doubt on it, and nothing is given up.
    pub(super) is_consistent_cut: bool,
    /// The cluster whose continuous backup they come from.
    pub(super) source: Option<rushroom_storage::backup::ClusterId>,
    /// Differs from `source` if two histories wrote under that id. Neither then obeys its media tombstones.
    pub(super) history: Option<rushroom_storage::backup::ClusterId>,
    /// A failure to read the region policy does not prevent the restore.
    pub(super) regions: Result<Option<RegionLayout>>,
    pub(super) reapplied: Reapplied,
    pub(super) paused: u64,
    /// Whether the cluster comes back paused.
    pub(super) holds_jobs: bool,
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
            holds_jobs: request.pause,
            identities,
        };
        let later = match request.skip_revocations {
            true => Vec::new(),
            false => catalog.later_than(&source),
        };
        let mut reader = SourceReader::open(store, &source, &later, shards, request.give_up_unreadable).await?;
        for shard in shards.iter().copied() {
            let backed_up = Box::pin(reader.shard(shard)).await?;
            prepared.add(shard, backed_up, request.pause).await?;
        }
        if DamageKind::Backup.total(DamageEvent::Found) > 0 {
            print_stderr("warning: some objects were read from their second copies. `backup verify` lists the damage");
        }
        print_reapplied(prepared.reapplied);
        if request.pause {
            print_stderr(&format!("{} live auctions will come back paused", prepared.paused));
        } else if prepared.holds_jobs {
            print_stderr("jobs and payments will wait for `admin cluster resume`, because a paid order may be lost");
        }
        Ok(prepared)
    }

    async fn add(&mut self, shard: ShardId, backed_up: BackedUpShard, pauses: bool) -> Result<()> {
        let BackedUpShard {
            name,
            taken_ms,
            mut replay,
            reapplied,
            given_up,
        } = backed_up;
        for lost in &given_up {
            print_stderr(&format!("shard {} gives up {lost}", shard.0));
        }
        // A past sale may now lack its order. The check must find it, and its new order must not be charged unseen.
        self.is_consistent_cut &= given_up.is_empty();
        self.holds_jobs |= !given_up.is_empty();
        self.reapplied.add(reapplied);
        if pauses {
            self.paused += pause_open_auctions(&mut replay.state);
        }
        let (summary, body) = encode(replay, &name).await?;
        self.shards.push(PreparedShard {
            shard,
            name,
            taken_ms,
            index: summary.index,
            auctions: summary.auctions,
            body,
            given_up,
        });
        Ok(())
    }
}

/// Verifies a shard, and encodes it.
async fn encode(replay: ReplayedShard, name: &str) -> Result<(raft_store::VerifiedBackup, BackupFile)> {
    let finished = erased::spawn_blocking(|| replay.finish()).await?;
    Ok(finished.map_err(|error| BackupError::from_replay(format!("{name} failed verification"), error))?)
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
    Ok((is_one_run && is_consistent).then_some(at_ms))
}
