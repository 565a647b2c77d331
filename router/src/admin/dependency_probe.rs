//! Periodically probes the item media store and the identity providers.
//!
//! The edge uses them only occasionally, so a probe lets operators see an outage before users do. Redis and the archive
//! are in constant use and report their own failures. The results only produce warnings and never block a request.

use crate::edge::AppState;
use std::{sync::Weak, time::Duration};
use tokio::time;

const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until the edge is dropped.
pub(crate) async fn run(state: Weak<AppState>) {
    loop {
        let Some(state) = state.upgrade() else { return };
        let warnings = probe(&state).await;
        *state.probe_warnings.lock() = warnings;
        drop(state);
        time::sleep(PROBE_INTERVAL).await;
    }
}

/// Returns a warning for each unreachable dependency.
async fn probe(state: &AppState) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(store) = &state.ports.media_store {
        let result = time::timeout(PROBE_TIMEOUT, store.ping()).await;
        if !matches!(result, Ok(Ok(()))) {
            warnings.push("the item media store gives no answer: uploads and downloads fail".to_owned());
        }
    }
    for entry in &state.providers {
        let result = time::timeout(PROBE_TIMEOUT, entry.provider.probe()).await;
        if !matches!(result, Ok(Ok(()))) {
            warnings.push(format!("{} gives no answer: new logins fail", entry.label));
        }
    }
    warnings
}
