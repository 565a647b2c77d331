//! Rewinds the archive after a restore, in the same way for every backend (docs/design/storage.md).
//!
//! A single write raises a shard's epoch. Readers then skip all its rows of other epochs, including those that a deposed
//! archiver writes later. Deleting them is garbage collection, and may be interrupted at any point.

use crate::epochs::{EPOCHS_LIST, EpochTable, FIRST_EPOCH, ShardEpoch, parse_key};
use crate::{Archive, ArchiveError, Checkpoint, Cursor, EPOCH_BITS, ListEntry, Record, failed};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The longest that a reader can miss another node's rewind.
const EPOCHS_TTL: Duration = Duration::from_secs(1);
/// The minimum size of a read that follows skipped rows.
const REFILL_ROWS: usize = 250;
/// Consecutive skipped rows after which a read fails. This bounds its cost during a rebuild.
const SKIPPED_ROWS_MAX: usize = 10_000;
/// The record list that identifies the epochs of the last complete sweep.
const SWEEPS_LIST: &str = "sweeps";
/// Marks a checkpoint whose rows have its epoch in their keys. A shard can be archived before it is rewound.
const REWOUND_FLAG: u64 = 1 << (EPOCH_BITS - 1);

/// The epoch table, and when its read began.
pub(crate) type CachedEpochs = Option<(Instant, Arc<EpochTable>)>;

/// A stored row whose id is a row key.
pub(crate) trait KeyedRow {
    fn key(&self) -> &str;
    fn position(&self) -> Cursor;
    /// Replaces the row key with the auction id.
    fn strip_epoch(&mut self);
}

impl KeyedRow for ListEntry {
    fn key(&self) -> &str {
        &self.auction
    }

    fn position(&self) -> Cursor {
        self.cursor()
    }

    fn strip_epoch(&mut self) {
        let (auction, epoch) = parse_key(&self.auction);
        if epoch != FIRST_EPOCH {
            self.auction = Arc::from(auction);
        }
    }
}

impl KeyedRow for Record {
    fn key(&self) -> &str {
        &self.id
    }

    fn position(&self) -> Cursor {
        (self.at_ms, self.id.clone())
    }

    fn strip_epoch(&mut self) {
        let length = parse_key(&self.id).0.len();
        self.id.truncate(length);
    }
}

impl Archive {
    /// The epoch whose rows readers see for a shard.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn epoch(&self, shard: u32) -> Result<u64, ArchiveError> {
        Ok(self.load_epochs().await?.of_shard(shard))
    }

    /// A number that changes with every rewind, for the keys of caches.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn history_version(&self) -> Result<u64, ArchiveError> {
        if self.is_recovering() {
            // The epochs are unknown, and no sum of them is this large.
            return Ok(u64::MAX);
        }
        Ok(self.epochs().await?.by_shard.values().sum::<u64>())
    }

    /// Atomically hides a shard's auctions and orders of earlier epochs. Has no effect unless the epoch is new.
    ///
    /// # Errors
    /// Fails if the archive is unavailable. The call can be repeated.
    #[erased::boxed]
    pub async fn rewind(&self, restored: ShardEpoch) -> Result<(), ArchiveError> {
        self.put_records(vec![restored.to_record()]).await?;
        self.load_epochs().await.map(drop)
    }

    /// An archiver's handle. Its summaries, auction writes and checkpoints stay in `epoch`, even after a rewind.
    #[must_use]
    pub fn writer(&self, epoch: u64) -> Archive {
        Archive {
            writer_epoch: Some(epoch),
            ..self.clone()
        }
    }

    /// Deletes the rows of earlier epochs, unless a sweep has completed since the last rewind. It scans the whole archive.
    ///
    /// # Errors
    /// Fails if the archive is unavailable. The next call starts over.
    #[erased::boxed]
    pub async fn sweep(&self) -> Result<(), ArchiveError> {
        let epochs = self.load_epochs().await?;
        let Some(latest) = epochs.by_shard.values().max().copied() else {
            return Ok(());
        };
        let done = Record {
            list: SWEEPS_LIST.into(),
            at_ms: 0,
            id: "last".into(),
            order: latest,
            // Every rewind raises the sum. It is padded because CQL breaks a tie of versions by comparing the text.
            body: format!("\"{:020}\"", epochs.by_shard.values().sum::<u64>()),
        };
        if self.store.records(SWEEPS_LIST, None, 1).await?.contains(&done) {
            return Ok(());
        }
        self.store.delete_obsolete(epochs).await?;
        self.store.put_records(vec![done]).await
    }

    pub(crate) async fn epochs(&self) -> Result<Arc<EpochTable>, ArchiveError> {
        let cached = self.cached_epochs.lock().clone();
        match cached {
            Some((read_at, epochs)) if read_at.elapsed() < EPOCHS_TTL => Ok(epochs),
            _ => self.load_epochs().await,
        }
    }

    async fn load_epochs(&self) -> Result<Arc<EpochTable>, ArchiveError> {
        let began = Instant::now();
        let records = self.store.records(EPOCHS_LIST, None, usize::MAX).await;
        let epochs = records.and_then(|records| EpochTable::from_records(&records));
        let epochs = Arc::new(self.track_read(epochs)?);
        let mut cached = self.cached_epochs.lock();
        if cached.as_ref().is_none_or(|(read_at, _)| *read_at <= began) {
            *cached = Some((began, epochs.clone()));
        }
        Ok(epochs)
    }

    /// Reads `limit` rows of current epochs. It returns fewer only at the end of the list, which callers rely on.
    pub(crate) async fn read_current<T: KeyedRow, F: Future<Output = Result<Vec<T>, ArchiveError>>>(
        &self,
        after: Option<Cursor>,
        limit: usize,
        read: impl Fn(Option<Cursor>, usize) -> F,
    ) -> Result<Vec<T>, ArchiveError> {
        let epochs = self.epochs().await?;
        let mut position = after.map(|cursor| epochs.stored_cursor(cursor));
        let mut batch_size = limit;
        let mut found = Vec::new();
        let mut skipped = 0;
        while skipped < SKIPPED_ROWS_MAX {
            let rows = self.track_read(read(position, batch_size).await)?;
            self.rows_read.add(rows.len());
            let is_last = rows.len() < batch_size;
            position = rows.last().map(T::position);
            for mut row in rows {
                if epochs.is_current(row.key()) {
                    row.strip_epoch();
                    found.push(row);
                    skipped = 0;
                } else {
                    skipped += 1;
                }
            }
            if is_last || found.len() >= limit {
                found.truncate(limit);
                return Ok(found);
            }
            batch_size = limit.max(REFILL_ROWS);
        }
        self.track_read(Err(failed("it is being rebuilt after a restore")))
    }

    fn rewound_epoch(&self) -> Option<u64> {
        self.writer_epoch.filter(|epoch| *epoch != FIRST_EPOCH)
    }

    pub(crate) fn encode_checkpoint(&self, mut checkpoint: Checkpoint) -> Checkpoint {
        if self.rewound_epoch() == Some(checkpoint.epoch) {
            checkpoint.epoch |= REWOUND_FLAG;
        }
        checkpoint
    }

    /// A rewound shard's writer starts over unless the checkpoint covers its own rows.
    pub(crate) fn decode_checkpoint(&self, stored: Checkpoint) -> Checkpoint {
        match self.rewound_epoch() {
            Some(epoch) if stored.epoch != (epoch | REWOUND_FLAG) => Checkpoint::default(),
            _ => Checkpoint {
                epoch: stored.epoch & !REWOUND_FLAG,
                ..stored
            },
        }
    }
}
