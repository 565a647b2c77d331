//! The part of `config check` that uses the node's own parsers and reads the files that the settings name. It finds what
//! would stop the node at startup. It creates no file and opens no connection.

use super::{Config, ConfigError};
use anyhow::{Context as _, Result, ensure};
use rushroom_storage::location;
use rushroom_tls::{HttpsCertificate, PairFiles};
use tracing_subscriber::EnvFilter;

type Check = fn(&Config) -> Result<()>;

const CHECKS: [(&str, Check); 9] = [
    ("node.dir", data_directory),
    ("http.tls_cert", https_certificate),
    ("gateway.tls_cert", rtmps_certificate),
    ("tls.cert", certificates),
    ("mail.smtp_ca", |config| config.smtp_ca_certificates().map(drop)),
    ("items.store", item_store),
    ("archive.url", archive),
    ("redis.url", redis),
    ("telemetry.log", log_filter),
];

/// All errors that would stop a node with this configuration on this machine.
pub fn preflight(config: &Config) -> Result<Vec<ConfigError>> {
    // Clients spawn their connection tasks when they are built. This runtime is never driven, so the tasks never run.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _context = runtime.enter();
    let error = |(key, check): (&str, Check)| {
        let message = format!("{:#}", check(config).err()?);
        Some(ConfigError::new(key, config.origin(key), message))
    };
    Ok(CHECKS.into_iter().filter_map(error).collect())
}

fn data_directory(config: &Config) -> Result<()> {
    let dir = &config.node_dir;
    ensure!(dir.is_dir() || !dir.exists(), "{} is not a directory", dir.display());
    Ok(())
}

fn https_certificate(config: &Config) -> Result<()> {
    if !config.http_tls_cert.is_empty() {
        HttpsCertificate::open(config.https_files())?.check_expiry()?;
    }
    Ok(())
}

fn rtmps_certificate(config: &Config) -> Result<()> {
    if config.gateway_enabled && config.gateway_rtmps_listen.is_some() {
        HttpsCertificate::open(PairFiles::new(&config.gateway_tls_cert, &config.gateway_tls_key))?.check_expiry()?;
    }
    Ok(())
}

fn certificates(config: &Config) -> Result<()> {
    config
        .open_tls()
        .context("fix tls.ca, tls.cert and tls.key, or issue the files with `rushroom node cert`")?;
    Ok(())
}

fn item_store(config: &Config) -> Result<()> {
    if !config.items_store.is_empty() {
        location::validate_url(&config.items_store)?;
    }
    Ok(())
}

fn archive(config: &Config) -> Result<()> {
    if !config.archive_url.is_empty() {
        archive::Archive::cql(&config.archive_url)?;
    }
    Ok(())
}

fn redis(config: &Config) -> Result<()> {
    let is_valid =
        config.redis_url.is_empty() || router_ephemeral::redis_state::RedisState::open(&config.redis_url).is_ok();
    ensure!(
        is_valid,
        "must be redis://HOST:PORT or rediss://HOST:PORT, or several separated by commas"
    );
    Ok(())
}

fn log_filter(config: &Config) -> Result<()> {
    EnvFilter::try_new(&config.telemetry_log).context("must be a filter such as `info,router=debug`")?;
    Ok(())
}
