//! A page that shows the demo's e-mail. The nodes write it to a directory (`mail.directory`), so none leaves the machine.

use anyhow::{Context as _, Result};
use axum::{Json, Router, response::Html, routing::get};
use serde_json::Value;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use tokio_util::sync::{CancellationToken, DropGuard};

const MAX_LISTED: usize = 50;

/// Dropping it stops the server.
pub(crate) struct Mailbox {
    pub(crate) url: String,
    dir: PathBuf,
    _stop: DropGuard,
}

impl Mailbox {
    pub(crate) async fn start(dir: &Path) -> Result<Mailbox> {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.context("binding the demo's mailbox")?;
        let (url, dir) = (format!("http://{}", listener.local_addr()?), std::path::absolute(dir)?);
        let source = dir.clone();
        let list = move || async move {
            let read = erased::spawn_blocking(move || newest(&source));
            Json(read.await.unwrap_or_default())
        };
        let routes = Router::new()
            .route("/", get(Html(include_str!("../assets/mailbox.html"))))
            .route("/messages", get(list));
        let stop = CancellationToken::new();
        let server = axum::serve(listener, routes).with_graceful_shutdown(stop.clone().cancelled_owned());
        erased::spawn(server.into_future());
        Ok(Mailbox {
            url,
            dir,
            _stop: stop.drop_guard(),
        })
    }

    /// The nodes' environment variables, unless the environment has its own.
    pub(crate) fn node_variables(&self) -> Vec<(&'static str, String)> {
        let is_set = |name: &str| std::env::var_os(name).is_some();
        let mut variables = vec![
            ("RUSHROOM_MAIL_DIRECTORY", self.dir.display().to_string()),
            ("RUSHROOM_MAIL_FROM", "demo@example.com".into()),
            ("RUSHROOM_MAIL_DELAY_S", "1".into()),
        ];
        variables.retain(|(name, _)| !is_set(name) && !is_set("RUSHROOM_MAIL_SMTP_HOST"));
        variables
    }
}

/// A file's name starts with its time.
fn newest(dir: &Path) -> Vec<Value> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    paths.sort();
    let read = |path: &PathBuf| serde_json::from_slice(&std::fs::read(path).ok()?).ok();
    paths.iter().rev().take(MAX_LISTED).filter_map(read).collect()
}
