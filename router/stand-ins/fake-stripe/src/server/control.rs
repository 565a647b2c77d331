//! The control endpoint, which gives another process what `FakeStripe` gives its owner. Faults do not apply to it.
//!
//! `fake-provider` has the routes for faults, idempotency keys and webhook URLs.

use super::shared::Shared;
use crate::platform::books::Books;
use crate::platform::{AccountSettings, Action, DisputeStatus};
use crate::traffic::Traffic;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post, put};
use axum::{Json, Router};
use serde::Deserialize;

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/control/books", get(books))
        .route("/control/traffic", put(set_traffic))
        .route("/control/account", put(set_account))
        .route("/control/actions", post(perform))
        .route("/control/disputes", post(set_dispute))
}

async fn books(State(shared): State<Shared>) -> Json<Books> {
    Json(shared.lock().books())
}

async fn set_traffic(State(shared): State<Shared>, Json(traffic): Json<Traffic>) {
    shared.lock().meter.traffic = traffic;
}

#[derive(Deserialize)]
struct DisputeChange {
    payment_intent: String,
    status: DisputeStatus,
}

async fn set_dispute(
    State(shared): State<Shared>,
    Json(change): Json<DisputeChange>,
) -> Result<(), (StatusCode, String)> {
    let result = shared.update(|platform| platform.set_dispute(&change.payment_intent, change.status));
    result.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))
}

async fn set_account(State(shared): State<Shared>, Json(settings): Json<AccountSettings>) {
    shared.update(|platform| platform.settings = settings);
}

async fn perform(
    State(shared): State<Shared>,
    Json(action): Json<Action>,
) -> Result<Json<String>, (StatusCode, String)> {
    let result = shared.update(|platform| platform.perform(action));
    result
        .map(Json)
        .map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))
}
