//! The disk and memory of an aged site's first node.

use super::{site::Site, user::User};
use crate::resource_usage::{anonymous_mib, peak_rss_mib};
use anyhow::{Context as _, Result, ensure};
use std::{fs, os::unix::fs::MetadataExt as _, path::Path};

/// Above the numbers of any site's own accounts.
const FIRST_EXTRA_ACCOUNT: usize = 1_000_000_000;

pub(super) struct Footprint {
    pub(super) archive_bytes: f64,
    /// The archive, the snapshots, the packs and the cold store. The WAL is bounded, so it is left out.
    pub(super) disk_bytes: f64,
    pub(super) memory_bytes: f64,
}

/// Counts allocated blocks, because the archive's file is sparse.
fn allocated_bytes(path: &Path) -> Result<f64> {
    let metadata = path.metadata().with_context(|| format!("reading {}", path.display()))?;
    if metadata.is_dir() {
        return fs::read_dir(path)?.map(|entry| allocated_bytes(&entry?.path())).sum();
    }
    Ok(512.0 * metadata.blocks() as f64)
}

impl Footprint {
    /// Starts a stopped site, and leaves it running.
    pub(super) async fn after_start(site: &mut Site) -> Result<Footprint> {
        let data = site.nodes[0].home.join("data");
        let size = |name: &str| allocated_bytes(&data.join(name));
        let archive_bytes = size("archive")?;
        let disk_bytes = archive_bytes + size("raft")? - size("raft/wal")?;
        site.start().await?;
        Ok(Footprint {
            archive_bytes,
            disk_bytes,
            memory_bytes: anonymous_mib(site.first_pid()?)? * 1_048_576.0,
        })
    }

    /// What an account with one session adds to a stopped site, as the mean of `count` new ones.
    pub(super) async fn of_account(site: &mut Site, count: usize) -> Result<Footprint> {
        let before = Footprint::after_start(site).await?;
        User::sign_in_all(site, FIRST_EXTRA_ACCOUNT..FIRST_EXTRA_ACCOUNT + count).await?;
        site.wait_until_quiet().await?;
        site.stop().await?;
        site.take_snapshots().await?;
        let after = Footprint::after_start(site).await?;
        site.stop().await?;
        Ok(Footprint {
            archive_bytes: (after.archive_bytes - before.archive_bytes) / count as f64,
            disk_bytes: (after.disk_bytes - before.disk_bytes) / count as f64,
            memory_bytes: (after.memory_bytes - before.memory_bytes) / count as f64,
        })
    }
}

/// How much higher a stopped node's resident set peaks in a start without its archive than in a normal one.
pub(super) async fn rebuild_extra_mib(site: &mut Site) -> Result<f64> {
    site.start().await?;
    let normal_mib = peak_rss_mib(site.first_pid()?)?;
    site.stop().await?;
    fs::remove_dir_all(site.nodes[0].home.join("data/archive"))?;
    site.start().await?;
    site.wait_until_quiet().await?;
    let rebuild_mib = peak_rss_mib(site.first_pid()?)?;
    let visitor = User::sign_in(site, "visitor", 0).await?;
    let found = visitor.get("search?q=astrolabe").await?;
    ensure!(
        found["items"][0].is_object(),
        "the rebuilt archive lacks the oldest lot"
    );
    site.stop().await?;
    Ok(rebuild_mib - normal_mib)
}
