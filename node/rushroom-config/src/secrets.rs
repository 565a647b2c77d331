//! Loads the cluster's secrets, which sign tokens and other values.
//!
//! ```text
//!   config and secret files: cluster.secret, cluster.secrets_old --reload--> Edge: signs with the first, accepts all
//! ```
//!
//! A rotation rejects no valid token if all nodes accept the new secret before any signs with it, and accept the old
//! one until everything signed with it has expired. The operator must keep that order (docs/operations/security.md).

use crate::{Config, split_list};
use anyhow::{Context as _, Result};
use router_core::options::Secret;
use std::{iter::once, path::Path};

/// The configured secrets. The first one signs, and all are accepted for verification.
pub fn load(config: &Config) -> Result<Vec<Secret>> {
    let newest = match config.cluster_secret.as_str() {
        "" => Secret::of(&load_or_generate(&config.node_dir)?),
        seed => Secret::of(seed.as_bytes()),
    };
    let old = split_list(&config.cluster_secrets_old).map(|seed| Secret::of(seed.as_bytes()));
    Ok(once(newest).chain(old).collect())
}

/// Loads or generates the secret of a single-node cluster, in a file that only its owner can read.
fn load_or_generate(dir: &Path) -> Result<Vec<u8>> {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let path = dir.join("secret");
    let read_or_create = || -> std::io::Result<Vec<u8>> {
        match std::fs::read(&path) {
            Ok(bytes) if bytes.len() == 32 => return Ok(bytes),
            Ok(_) => std::fs::remove_file(&path)?,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) => return Err(e),
        }
        std::fs::create_dir_all(dir)?;
        let bytes: [u8; 32] = rand::random();
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        Ok(bytes.to_vec())
    };
    read_or_create().with_context(|| format!("reading or creating {}", path.display()))
}
