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

use std::fmt;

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
    pub fn has_site(self) -> bool {
        matches!(self, ClusterMode::Live | ClusterMode::Drill)
    }
}

/// What a cluster may do. The default is a live site.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RunState {
    /// The mode.
    pub mode: ClusterMode,
    /// Whether jobs and scheduled starts wait for an operator, after `restore --pause` or a rollback.
    pub is_paused: bool,
    /// In a drill: the operator has declared that the media stores, the archive and Redis are not the source's.
    pub owns_stores: bool,
    /// The backup location of the site that the cluster waits for, or is a copy of. Empty if it is live.
    pub source_url: String,
    /// If a rollback caused the pause: the backup history that has the lost writes.
    pub newer_history: Option<u64>,
    /// Whether jobs wait because the node has yet to rule out a rollback. Each shard node sets this in the map that it
    /// publishes. It is never stored, because a stored answer would be rolled back with the disk.
    pub is_unverified: bool,
    /// Whether data of an older release is being migrated, or waits for that. Users, jobs and the shard clocks wait.
    pub is_migrating: bool,
}

impl RunState {
    /// Whether the cluster serves its site.
    #[must_use]
    pub fn admits_users(&self) -> bool {
        self.mode.has_site() && !self.is_migrating
    }

    /// Whether all jobs but housekeeping must wait.
    #[must_use]
    pub fn holds_jobs(&self) -> bool {
        self.is_paused || self.is_unverified || !self.admits_users()
    }
}

/// A rollback of the cluster's disks, which each shard records like a restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SiteRollback {
    /// When it was found, in Unix milliseconds. It becomes each shard's feed epoch.
    pub epoch: u64,
    /// Whatever the shards hold from before this Unix time precedes the lost writes.
    pub cutoff_ms: u64,
}

impl SiteRollback {
    /// Whether a shard with this feed epoch has yet to record the rollback.
    #[must_use]
    pub fn is_due(self, feed_epoch: u64) -> bool {
        feed_epoch < self.epoch
    }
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
    /// A shard is being restored from the backup of an older release. Sent by a node.
    BeginMigration,
    /// All data has its current form. Sent by a node.
    FinishMigration,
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
            ModeChange::BeginMigration => "the migration of an older release's data begins",
            ModeChange::FinishMigration => "the migration has finished",
        })
    }
}
