//! Reloads certificates and secrets: at once on SIGHUP, and when polling finds that their files have changed.
//!
//! The cluster certificates, the HTTPS certificate and the configuration are reloaded independently. Each stays as it
//! is if its files are invalid. Polling logs an error once, and SIGHUP logs it again.

use super::options::{providers, smtp_login, webhooks};
use super::payment_provider::ProviderClient;
use anyhow::{Context as _, Result};
use erased::spawn_blocking;
use router::{Edge, ServiceSecrets};
use rushroom_config::{Config, Update, secrets};
use rushroom_storage::backup::BackupLocation;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use rushroom_tls::Certificates;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::Signal;
use tokio::time::{MissedTickBehavior, interval};

/// Where a node's configuration comes from.
pub struct ConfigSource {
    pub file: Option<PathBuf>,
    /// Reads and validates the file, variables and flags again.
    pub read: Box<dyn Fn() -> Result<Config> + Send>,
}

/// The components that hold certificates and secrets.
pub(super) struct ReloadTargets {
    pub(super) backup: Option<BackupLocation>,
    pub(super) certificates: Certificates,
    pub(super) edge: Edge,
    pub(super) payments: ProviderClient,
    pub(super) settings: Arc<SettingsMonitor>,
}

pub(super) struct Reloader {
    /// The configuration in effect.
    running: Config,
    source: ConfigSource,
    targets: ReloadTargets,
    /// The contents of the config file and the secret files at the last poll, and at the last reload.
    polled: Vec<Vec<u8>>,
    loaded: Vec<Vec<u8>>,
    certificate_errors: Vec<String>,
}

impl Reloader {
    pub(super) fn new(running: Config, source: ConfigSource, targets: ReloadTargets) -> Reloader {
        Reloader {
            running,
            source,
            targets,
            polled: Vec::new(),
            loaded: Vec::new(),
            certificate_errors: Vec::new(),
        }
    }

    pub(super) async fn run(mut self, mut hangup: Signal) {
        let mut every = interval(Duration::from_millis(self.running.tls_reload_interval_ms));
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let step: fn(&mut Reloader) = tokio::select! {
                Some(()) = hangup.recv() => Reloader::reload_now,
                _ = every.tick() => Reloader::poll,
            };
            let stepped = spawn_blocking(move || {
                step(&mut self);
                self
            });
            let Ok(reloader) = stepped.await else { return };
            self = reloader;
        }
    }

    fn reload_now(&mut self) {
        tracing::info!("received SIGHUP; reloading certificates and secrets");
        self.certificate_errors.clear();
        self.reload_certificates();
        self.reload_config(self.read_files());
        tracing::info!("finished reloading");
    }

    fn poll(&mut self) {
        self.reload_certificates();
        let contents = self.read_files();
        // Require two identical reads in a row, because a file may be partially written.
        if contents == self.polled && contents != self.loaded {
            self.reload_config(contents.clone());
        }
        self.polled = contents;
    }

    fn read_files(&self) -> Vec<Vec<u8>> {
        let paths = self.source.file.iter().chain(&self.running.secret_files);
        paths.map(|path| std::fs::read(path).unwrap_or_default()).collect()
    }

    fn reload_certificates(&mut self) {
        let logged = std::mem::take(&mut self.certificate_errors);
        for (settings, error) in self.targets.certificates.reload() {
            let text = error.to_string();
            if !logged.contains(&text) {
                tracing::error!(settings, code = error.code, %error, "the new certificate files are invalid; keeping the current ones");
                rushroom_metrics::tls_failed("rotate", error.code);
            }
            self.certificate_errors.push(text);
        }
    }

    fn reload_config(&mut self, contents: Vec<Vec<u8>>) {
        self.loaded = contents;
        if let Err(why) = self.apply_config() {
            let why = format!("{why:#}");
            tracing::error!(%why, "the changed configuration is invalid; keeping the current secrets");
        }
    }

    fn apply_config(&mut self) -> Result<()> {
        let update = Update::between(&self.running, (self.source.read)()?)?;
        let (config, ReloadTargets { edge, settings, .. }) = (update.config, &self.targets);
        let (cluster, services): (Vec<&str>, Vec<&str>) =
            update.reloaded.iter().partition(|key| key.starts_with("cluster."));
        let (backup, services): (Vec<&str>, Vec<&str>) = services.iter().partition(|key| key.starts_with("backup."));
        // First, because only this step can fail after validation.
        if !services.is_empty() {
            let replaced = edge.replace_service_secrets(&ServiceSecrets {
                providers: &providers(&config),
                turn_secret: &config.turn_secret,
                webhook_endpoints: &webhooks(&config).endpoints,
                redis_url: &config.redis_url,
                smtp_login: &smtp_login(&config),
            });
            replaced.map_err(anyhow::Error::msg).context("redis.url")?;
            self.targets.payments.replace_secrets(&config);
            tracing::info!(
                settings = services.join(", "),
                "reloaded the secrets of external services"
            );
        }
        if let Some(location) = self.targets.backup.as_ref().filter(|_| !backup.is_empty()) {
            location.reconfigure(&config.backup_s3())?;
            tracing::info!(settings = backup.join(", "), "reloaded the access to the backup store");
        }
        if !cluster.is_empty() {
            let secrets = secrets::load(&config)?;
            edge.replace_secrets(&secrets);
            settings.set_secrets(&secrets);
            if let Some(location) = &self.targets.backup {
                location.set_secret(secrets[0].0);
            }
            tracing::info!(accepted = secrets.len(), "reloaded the cluster secrets");
        }
        if !update.needs_restart.is_empty() {
            let settings = update.needs_restart.join(", ");
            tracing::warn!(settings, "these changed settings take effect only after a restart");
        }
        self.running = config;
        Ok(())
    }
}
