//! Periodically probes the item media store and the identity providers.
//!
//! The edge uses them only occasionally, so a probe lets operators see an outage before users do. Redis and the archive
//! are in constant use and report their own failures. The results only produce warnings and never block a request.

use crate::edge::State;
use std::{sync::Weak, time::Duration};
use tokio::time;

const LOOK: Duration = Duration::from_secs(10);
const PATIENCE: Duration = Duration::from_secs(3);

/// Runs until the edge is dropped.
pub(crate) async fn run(state: Weak<State>) {
    loop {
        let Some(state) = state.upgrade() else { return };
        let found = look(&state).await;
        *state.missed.lock() = found;
        drop(state);
        time::sleep(LOOK).await;
    }
}

/// Returns a warning for each unreachable dependency.
async fn look(state: &State) -> Vec<String> {
    let mut missing = Vec::new();
    if let Some(store) = &state.ports.goods {
        let told = time::timeout(PATIENCE, store.answers()).await;
        if !matches!(told, Ok(Ok(()))) {
            missing.push("the store of pictures and films gives no answer: none are taken in or shown".to_owned());
        }
    }
    for known in &state.providers {
        let told = time::timeout(PATIENCE, known.provider.answers()).await;
        if !matches!(told, Ok(Ok(()))) {
            missing.push(format!("{} gives no answer: nobody new signs in there", known.label));
        }
    }
    missing
}
