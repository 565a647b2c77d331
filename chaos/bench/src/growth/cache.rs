//! The cache of filled sites. Measurements run on a copy, so a cached site never changes.
//!
//! A site is kept for a week in `target/aged-sites`, by binary, size and seed.

use super::{
    fill::{Contents, fill},
    site::{Layout, Site, wait_for},
};
use anyhow::{Context as _, Result, ensure};
use harness::clock::wall_ms;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

const MANIFEST: &str = "site.json";
/// An older site would have lost open orders and tracking numbers.
const MAX_AGE_MS: u64 = 7 * 86_400_000;
/// A change to these files outdates every cached site.
const SOURCES: [&str; 4] = [
    include_str!("fill.rs"),
    include_str!("history.rs"),
    include_str!("site.rs"),
    include_str!("user.rs"),
];

/// Options of `chaos bench aged-site`.
#[derive(Clone, clap::Args)]
pub(crate) struct SiteOptions {
    /// Sales in the site's year.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(24..=1_000_000))]
    pub(super) sales: u32,
    /// Seed of the titles, prices, sellers and buyers.
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Number of nodes.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=3))]
    pub(super) nodes: u8,
    /// Directory of the cached sites. Each binary gets its own, and they can be deleted between runs.
    #[arg(long, default_value = "target/aged-sites")]
    pub(super) cache: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    filled_at_ms: u64,
    pub(super) layout: Layout,
    pub(super) contents: Contents,
}

pub(super) struct CachedSite {
    pub(super) dir: PathBuf,
    pub(super) manifest: Manifest,
    pub(super) binary: PathBuf,
    pub(super) sales: u32,
}

impl CachedSite {
    /// Configures the site's nodes in `dir`, with whatever data that has.
    pub(super) async fn open_in(&self, dir: &Path) -> Result<Site> {
        let mut site = Site::create(dir, &self.manifest.layout, &self.binary).await?;
        site.operator.clone_from(&self.manifest.contents.operator);
        Ok(site)
    }

    /// A stopped copy. Copies share their ports, so only one can exist at a time.
    pub(super) async fn open_copy(&self) -> Result<(TempDir, Site)> {
        let copy = tempfile::tempdir_in(self.dir.parent().context("the cache has no directory")?)?;
        // Otherwise the copy would fill the WAL's unwritten space, and a start would read it at any size of site.
        let status = Command::new("cp")
            .args(["-a", "--sparse=always"])
            .arg(self.dir.join("."))
            .arg(copy.path())
            .status()?;
        ensure!(status.success(), "copying {} failed", self.dir.display());
        let site = self.open_in(copy.path()).await?;
        Ok((copy, site))
    }
}

fn site_name(options: &SiteOptions, binary: &Path) -> Result<String> {
    let program = fs::read(binary).with_context(|| format!("reading {}", binary.display()))?;
    let hash = Sha256::new_with_prefix(SOURCES.concat()).chain_update(program);
    let build = u64::from_be_bytes(hash.finalize()[..8].try_into()?);
    let SiteOptions { sales, seed, nodes, .. } = options;
    Ok(format!("{build:016x}-sales{sales}-seed{seed}-nodes{nodes}"))
}

fn read_fresh_manifest(dir: &Path) -> Option<Manifest> {
    let manifest: Manifest = serde_json::from_slice(&fs::read(dir.join(MANIFEST)).ok()?).ok()?;
    (wall_ms().saturating_sub(manifest.filled_at_ms) < MAX_AGE_MS).then_some(manifest)
}

/// The manifest is written last, so an interrupted fill starts over.
pub(super) async fn get_or_fill(options: &SiteOptions, binary: &Path) -> Result<CachedSite> {
    let dir = std::path::absolute(options.cache.join(site_name(options, binary)?))?;
    fs::create_dir_all(&dir).with_context(|| format!("creating {}", dir.display()))?;
    let lock = fs::File::create(dir.with_extension("lock"))?;
    let other_fill = format!("another run to fill {}", dir.display());
    wait_for(&other_fill, async || Ok(lock.try_lock().is_ok())).await?;
    let cached = |manifest| CachedSite {
        dir: dir.clone(),
        manifest,
        binary: binary.into(),
        sales: options.sales,
    };
    if let Some(manifest) = read_fresh_manifest(&dir) {
        return Ok(cached(manifest));
    }
    fs::remove_dir_all(&dir)?;
    let layout = Layout::random(options.nodes.into())?;
    let mut site = Site::create(&dir, &layout, binary).await?;
    let contents = Box::pin(fill(&mut site, options.seed, options.sales as usize)).await;
    let manifest = Manifest {
        filled_at_ms: wall_ms(),
        layout,
        contents: contents.with_context(|| format!("filling {}", dir.display()))?,
    };
    local_cluster::write_private(&dir.join(MANIFEST), &serde_json::to_string(&manifest)?)?;
    Ok(cached(manifest))
}
