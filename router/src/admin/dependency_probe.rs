//! Whether those answer whom this edge needs now and then only: where pictures and films lie, and who vouches for people.
//!
//! They are asked every few seconds, so that an operator hears of it before anybody wants them in vain. (Redis and the archive are in use all the
//! time, and tell by themselves.) Nothing here waits for what it finds.

use crate::edge::State;
use std::{sync::Weak, time::Duration};
use tokio::time;

/// Between two looks.
const LOOK: Duration = Duration::from_secs(10);
/// Who takes longer doesn't answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// Looks as long as the edge lives.
pub(crate) async fn run(state: Weak<State>) {
    loop {
        let Some(state) = state.upgrade() else { return };
        let found = look(&state).await;
        *state.missed.lock() = found;
        drop(state);
        time::sleep(LOOK).await;
    }
}

/// What is missing, in words for operators.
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
