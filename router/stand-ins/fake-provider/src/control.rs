//! The routes under `/control` that every stand-in has.

use crate::faults::{Faults, RequestFault as _};
use crate::provider::Provider;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{post, put};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde::Deserialize;
use std::sync::Arc;

type Shared<P> = State<Arc<Mutex<P>>>;

pub(crate) fn routes<P: Provider>(provider: Arc<Mutex<P>>) -> Router {
    Router::new()
        .route("/control/faults", put(set_faults::<P>))
        .route("/control/inject", post(inject::<P>))
        .route("/control/expire-keys", post(expire_keys::<P>))
        .route("/control/webhook-urls", put(set_webhook_urls::<P>))
        .with_state(provider)
}

async fn set_faults<P: Provider>(
    State(provider): Shared<P>,
    Json(faults): Json<Faults>,
) -> Result<(), (StatusCode, &'static str)> {
    if faults.require_authentication > 0.0 && !P::Fault::HAS_AUTHENTICATION {
        return Err((
            StatusCode::UNPROCESSABLE_ENTITY,
            "this stand-in has no fault `require_authentication`",
        ));
    }
    provider.lock().injector().faults = faults;
    Ok(())
}

#[derive(Deserialize)]
struct Injection<F> {
    fault: F,
    path: String,
}

async fn inject<P: Provider>(State(provider): Shared<P>, Json(injection): Json<Injection<P::Fault>>) {
    provider.lock().injector().script(injection.fault, &injection.path);
}

async fn expire_keys<P: Provider>(State(provider): Shared<P>) {
    provider.lock().expire_keys();
}

async fn set_webhook_urls<P: Provider>(State(provider): Shared<P>, Json(urls): Json<Vec<String>>) {
    *provider.lock().webhook_urls() = urls;
}
