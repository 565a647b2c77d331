//! Loads the cluster's secrets, which sign tokens and other values, and hot-reloads them for rotation.
//!
//! ```text
//!   config and secret files: cluster.secret, cluster.secrets_old --polled--> Edge: signs with the first, accepts all
//! ```
//!
//! A rotation rejects no valid token if all nodes accept the new secret before any signs with it, and accept the old
//! one until everything signed with it has expired. The operator must keep that order (docs/operations/security.md).
//!
//! Only the secrets are reloaded. Other settings take effect at the next start.

use crate::config::{Config, split_list};
use anyhow::{Context as _, Result};
use router::Secret;
use std::{
    iter::once,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    task::spawn_blocking,
    time::{MissedTickBehavior, interval},
};

/// The configured secrets. The first one signs, and all are accepted for verification.
pub(crate) fn load(config: &Config) -> Result<Vec<Secret>> {
    let newest = match config.cluster_secret.as_str() {
        "" => Secret::of(&load_or_generate(&config.node_dir)?),
        seed => Secret::of(seed.as_bytes()),
    };
    let old = split_list(&config.cluster_secrets_old).map(|seed| Secret::of(seed.as_bytes()));
    Ok(once(newest).chain(old).collect())
}

/// Polls `file` and the secret files, and calls `replace` when the secrets change. `read` reloads the whole configuration.
pub(crate) async fn watch_for_changes(
    replace: impl Fn(&[Secret]),
    config: Config,
    file: Option<PathBuf>,
    read: impl Fn() -> Result<Config> + Send + Sync + 'static,
) {
    // A generated secret is never reloaded.
    if config.cluster_secret.is_empty() {
        return;
    }
    let mut secret_files = config.secret_files.clone();
    let (mut used, read) = (load(&config).unwrap_or_default(), Arc::new(read));
    let (mut seen, mut applied) = (Vec::<Vec<u8>>::new(), Vec::<Vec<u8>>::new());
    let mut every = interval(Duration::from_millis(config.tls_reload_interval_ms));
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        let mut text = Vec::new();
        for path in file.iter().chain(&secret_files) {
            text.push(tokio::fs::read(path).await.unwrap_or_default());
        }
        // Require two identical reads in a row, because the file may be partially written.
        if text == seen && text != applied {
            applied.clone_from(&text);
            let read = read.clone();
            match spawn_blocking(move || load_configured(&read()?)).await {
                Ok(Ok((found, files))) => {
                    secret_files = files;
                    if found != used {
                        replace(&found);
                        tracing::info!(accepted = found.len(), "reloaded the cluster secrets");
                        used = found;
                    }
                }
                Ok(Err(why)) => {
                    let why = format!("{why:#}");
                    tracing::error!(%why, "the changed configuration is invalid; keeping the current secrets");
                }
                Err(_) => {}
            }
        }
        seen = text;
    }
}

/// The secrets of a reloaded configuration, and its secret files. It must set `cluster.secret`, because a running node never generates one.
fn load_configured(config: &Config) -> Result<(Vec<Secret>, Vec<PathBuf>)> {
    anyhow::ensure!(!config.cluster_secret.is_empty(), "cluster.secret is no longer set");
    Ok((load(config)?, config.secret_files.clone()))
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
