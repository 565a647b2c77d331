//! The control endpoint, which gives another process what `FakePortOne` gives its owner. Faults do not apply to it.
//!
//! `fake-provider` has the routes for faults, idempotency keys and webhook URLs.

use super::shared::Shared;
use crate::actions::{self, Action};
use crate::books::Books;
use crate::browser::{self, WindowKind};
use crate::error::ApiResult;
use crate::model::channel::Method;
use crate::model::payment::DisputeStatus;
use crate::model::settings::StoreSettings;
use crate::webhooks::SignedWebhook;
use axum::extract::State;
use axum::routing::{get, post, put};
use axum::{Json, Router};
use fake_provider::wall_ms;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/control/books", get(read_books))
        .route("/control/store", put(set_store))
        .route("/control/take-webhooks", post(take_webhooks))
        .route("/control/release-held", post(release_held))
        .route("/control/advance-clock", post(advance_clock))
        .route("/control/actions", post(perform))
        .route("/control/disputes", post(set_dispute))
        .route("/control/payments", post(request_payment))
        .route("/control/billing-keys", post(request_billing_key))
        .route("/control/forms", post(submit_form))
}

async fn read_books(State(shared): State<Shared>) -> Json<Books> {
    Json(shared.lock().books())
}

async fn set_store(State(shared): State<Shared>, Json(settings): Json<StoreSettings>) {
    shared.update(|store| store.settings = settings);
}

async fn take_webhooks(State(shared): State<Shared>) -> Json<Vec<SignedWebhook>> {
    Json(shared.lock().take_webhooks(wall_ms()))
}

async fn release_held(State(shared): State<Shared>) {
    shared.release_held();
}

#[derive(Deserialize)]
struct ClockStep {
    ms: u64,
}

async fn advance_clock(State(shared): State<Shared>, Json(step): Json<ClockStep>) {
    shared.update(|store| store.clock_offset_ms += step.ms);
}

async fn perform(State(shared): State<Shared>, Json(action): Json<Action>) -> ApiResult<Json<String>> {
    shared.update(|store| actions::perform(store, action)).map(Json)
}

#[derive(Deserialize)]
struct DisputeChange {
    payment_id: String,
    status: DisputeStatus,
}

async fn set_dispute(State(shared): State<Shared>, Json(change): Json<DisputeChange>) -> ApiResult<()> {
    shared.update(|store| actions::set_dispute(store, &change.payment_id, change.status))
}

#[derive(Deserialize)]
struct BrowserCall {
    request: Value,
    method: Method,
}

async fn request_payment(State(shared): State<Shared>, Json(call): Json<BrowserCall>) -> ApiResult<Json<Value>> {
    shared
        .update(|store| browser::complete(store, WindowKind::Payment, &call.request, call.method))
        .map(Json)
}

async fn request_billing_key(State(shared): State<Shared>, Json(call): Json<BrowserCall>) -> ApiResult<Json<Value>> {
    shared
        .update(|store| browser::complete(store, WindowKind::IssueBillingKey, &call.request, call.method))
        .map(Json)
}

async fn submit_form(
    State(shared): State<Shared>,
    Json(call): Json<BrowserCall>,
) -> ApiResult<Json<BTreeMap<String, String>>> {
    shared
        .update(|store| browser::submit_form(store, &call.request, call.method))
        .map(Json)
}
