//! The process's tally of stored data that was found damaged or was repaired. `/metrics` exports it as
//! `rushroom_damage_total`.
//!
//! The tally does not depend on a metrics recorder, so any crate can add to it, at any point of the startup.

use std::sync::atomic::{AtomicU64, Ordering};

/// The kind of stored data that is corrupt, missing or stale.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DamageKind {
    /// Records of the write-ahead log. A torn tail after a crash is not damage.
    Wal,
    /// Log entries that a replica had acknowledged, and no longer has.
    Rollback,
    /// A small file of the data directory, such as the cached cluster map.
    StateFile,
    /// A replica's snapshot, or the head of its block trees.
    Snapshot,
    /// A block, or a whole pack of blocks.
    Block,
    /// The record of a cold auction.
    ColdRecord,
    /// The index or the lookup trees of cold auctions.
    ColdIndex,
    /// The archive's rows or its search index.
    Archive,
    /// The archive's chat logs.
    ChatLog,
    /// An object in the backup.
    Backup,
    /// A file of item media or of a recording.
    Media,
}

/// What happened to the damaged data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DamageEvent {
    /// A read, a startup or a background pass detected it.
    Found,
    /// A good copy replaced it, or it was rebuilt.
    Repaired,
}

static TALLY: [[AtomicU64; DamageEvent::ALL.len()]; DamageKind::ALL.len()] =
    [const { [const { AtomicU64::new(0) }; DamageEvent::ALL.len()] }; DamageKind::ALL.len()];

impl DamageKind {
    /// Every kind.
    pub const ALL: [Self; 11] = [
        Self::Wal,
        Self::Rollback,
        Self::StateFile,
        Self::Snapshot,
        Self::Block,
        Self::ColdRecord,
        Self::ColdIndex,
        Self::Archive,
        Self::ChatLog,
        Self::Backup,
        Self::Media,
    ];

    /// Counts a detection. The same damage may be detected, and counted, more than once.
    pub fn count_found(self) {
        self.tally(DamageEvent::Found).fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a completed repair.
    pub fn count_repaired(self) {
        self.tally(DamageEvent::Repaired).fetch_add(1, Ordering::Relaxed);
    }

    /// The number of events since the process started.
    pub fn total(self, event: DamageEvent) -> u64 {
        self.tally(event).load(Ordering::Relaxed)
    }

    /// The value of the `kind` label.
    pub fn label(self) -> &'static str {
        match self {
            Self::Wal => "wal",
            Self::Rollback => "rollback",
            Self::StateFile => "state_file",
            Self::Snapshot => "snapshot",
            Self::Block => "block",
            Self::ColdRecord => "cold_record",
            Self::ColdIndex => "cold_index",
            Self::Archive => "archive",
            Self::ChatLog => "chat_log",
            Self::Backup => "backup",
            Self::Media => "media",
        }
    }

    fn tally(self, event: DamageEvent) -> &'static AtomicU64 {
        &TALLY[self as usize][event as usize]
    }
}

impl DamageEvent {
    /// Every event.
    pub const ALL: [Self; 2] = [Self::Found, Self::Repaired];

    /// The value of the `event` label.
    pub fn label(self) -> &'static str {
        match self {
            Self::Found => "found",
            Self::Repaired => "repaired",
        }
    }
}
