//! Measures fsync latency on the disk that the nodes share.
//!
//! A slow fsync there delays every replica at once, so the clock really stalls. That is a fault of the machine, and
//! C23 needs to tell it from a stall that distance has caused.

use anyhow::{Context as _, Result};
use harness::clock;
use judge::history::SlowFsync;
use std::{fs::File, io, os::unix::fs::FileExt as _, path::Path, sync::Arc, time::Duration};

const INTERVAL: Duration = Duration::from_millis(20);

/// An unnamed file that is overwritten and synced as a WAL is.
pub(super) struct DiskProbe(Arc<File>);

impl DiskProbe {
    pub(super) fn create(dir: &Path) -> Result<Self> {
        let file = tempfile::tempfile_in(dir).with_context(|| format!("creating a file in {}", dir.display()))?;
        Ok(Self(Arc::new(file)))
    }

    /// Waits for one interval and syncs once. Returns that fsync if it was slow.
    pub(super) async fn sample(&self) -> Result<Option<SlowFsync>> {
        tokio::time::sleep(INTERVAL).await;
        let file = self.0.clone();
        let timed = tokio::task::spawn_blocking(move || -> io::Result<_> {
            let t = clock::now();
            file.write_all_at(&t.to_le_bytes(), 0)?;
            file.sync_data()?;
            Ok(SlowFsync::new(t, clock::now()))
        });
        timed.await?.context("probing the disk")
    }
}
