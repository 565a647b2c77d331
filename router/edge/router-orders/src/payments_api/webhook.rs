//! The endpoints for payment providers' webhooks and forms.

use super::PaymentsState;
use axum::{
    extract::{Path, Request, State, rejection::PathRejection},
    http::{HeaderMap, StatusCode},
};
use commerce::{
    Error,
    ports::{FormSubmission, ProviderEvents, WebhookRequest},
    processor::events,
};
use router_auth::{AuthUser, User, extract::bearer};
use router_core::http::{
    extract::{Json, Peer, body},
    problem::{EdgeCode, Problem, Problems},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// Far above the size of the events that the endpoint subscribes to.
const MAX_EVENT_BYTES: usize = 256 * 1024;

/// Receive an event from Stripe. Its signature authenticates it. Stripe retries after any response but 204.
///
/// An event only schedules a read of the object that it names, so events may be repeated, late or out of order. The
/// response is 400 for an invalid signature, timestamp or body, 404 if the site does not use Stripe, and 413 above 256
/// KiB.
#[utoipa::path(post, path = "/api/v1/payments/stripe/webhook", tag = "payments",
    params(("Stripe-Signature" = String, Header)), request_body(content = Object, content_type = "application/json"),
    responses((status = 204), Problems<400, 404, 413, 503>))]
pub(crate) async fn receive(State(state): State<Arc<PaymentsState>>, request: Request) -> Result<StatusCode, Problem> {
    deliver(&state, "stripe", request).await
}

/// Receive an event from the payment provider with this name. Its headers authenticate it.
#[utoipa::path(post, path = "/api/v1/payments/{provider}/webhook", tag = "payments",
    params(("provider" = String, Path)), request_body(content = Object, content_type = "application/json"),
    responses((status = 204), Problems<400, 404, 413, 503>))]
pub(crate) async fn receive_by_name(
    State(state): State<Arc<PaymentsState>>,
    provider: ProviderPath,
    request: Request,
) -> Result<StatusCode, Problem> {
    deliver(&state, &name_in(provider), request).await
}

type ProviderPath = Result<Path<String>, PathRejection>;

/// A path that is not UTF-8 names no provider.
fn name_in(path: ProviderPath) -> String {
    path.map_or_else(|_| String::new(), |Path(name)| name)
}

fn reader_of<'a>(state: &'a PaymentsState, provider: &str) -> Result<&'a dyn ProviderEvents, Problem> {
    let unknown = || Problem::edge(EdgeCode::NoSuchPath).with_detail("this site does not use that payment provider");
    state.commerce.ports.payments.events(provider).ok_or_else(unknown)
}

async fn deliver(state: &PaymentsState, provider: &str, request: Request) -> Result<StatusCode, Problem> {
    let reader = reader_of(state, provider)?;
    let header_map = request.headers().clone();
    let body = body(request, MAX_EVENT_BYTES).await?;
    let headers: Vec<_> = header_map
        .iter()
        .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
        .collect();
    let webhook = WebhookRequest {
        headers: &headers,
        body: &body,
    };
    match Box::pin(events::receive(&state.commerce, reader, &webhook)).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(Error::Invalid { why, .. }) => Err(Problem::edge(EdgeCode::BadRequest).with_detail(why)),
        Err(error) => Err(Problem::edge(EdgeCode::Unavailable).with_detail(error.to_string())),
    }
}

/// What a page needs to run a provider's script.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProviderFormPage {
    /// The script to load.
    script_url: String,
    /// What to pass to the script. Its fields depend on the provider.
    #[schema(value_type = Object)]
    parameters: serde_json::Value,
    /// The path on this site to go to afterwards.
    return_path: String,
    /// Present if the script runs on a second origin, where it cannot read the caller's session.
    #[serde(skip_serializing_if = "Option::is_none")]
    isolation: Option<FormIsolation>,
}

/// How a form's page works on a second origin.
#[derive(Serialize, ToSchema)]
pub(crate) struct FormIsolation {
    /// The origin on which to open the form's path.
    origin: String,
    /// A bearer token that can only get and submit this form, for two hours. Absent if the request had such a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
    /// The origin of `return_path`.
    return_origin: String,
}

fn form_token_user(state: &PaymentsState, headers: &HeaderMap, form: &str) -> Option<User> {
    state.tokens.form_user(bearer(headers).ok()??, form)
}

/// Get one of the caller's open forms at a provider that does not host its own pages.
///
/// With such a provider, the `url` of a card setup or a payment is `/payments/{provider}/forms/{form}` on this site.
/// That page gets the form, runs the provider's script, and posts the result. A form that has ended or is another
/// user's gets 404.
#[utoipa::path(get, path = "/api/v1/payments/{provider}/forms/{form}", tag = "payments",
    params(("provider" = String, Path), ("form" = String, Path)),
    responses((status = 200, body = ProviderFormPage), Problems<401, 404, 429, 503>))]
pub(crate) async fn get_form(
    State(state): State<Arc<PaymentsState>>,
    path: Result<Path<(String, String)>, PathRejection>,
    session: Result<AuthUser, Problem>,
    headers: HeaderMap,
) -> Result<axum::Json<ProviderFormPage>, Problem> {
    let (provider, form) = path.map(|Path(names)| names).unwrap_or_default();
    let has_session = session.is_ok();
    let user = session.map(|AuthUser(user)| user);
    let user = user.or_else(|problem| form_token_user(&state, &headers, &form).ok_or(problem))?;
    let reader = reader_of(&state, &provider)?;
    state.limits.check_command(&user)?;
    let page = events::read_form(&state.commerce, &provider, reader, &user.id, &form).await?;
    Ok(axum::Json(ProviderFormPage {
        script_url: page.script_url,
        parameters: page.parameters,
        return_path: page.return_path,
        isolation: reader.form_origins().page.map(|origin| FormIsolation {
            origin,
            token: state.tokens.mint_form_token(&user.id, &form).filter(|_| has_session),
            return_origin: state.options.public_url.trim_end_matches('/').into(),
        }),
    }))
}

/// The result of a provider's form on this site.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProviderForm {
    /// The provider's id of the form, from the path of its page.
    form: String,
    /// What the user entered, or what the provider's script returned.
    fields: BTreeMap<String, String>,
}

/// Finish a card setup, a payment or an onboarding at a provider that does not host its own pages.
///
/// After 204, go to the form's `return_path`. After 404, the page has been paid or closed, so read the order. A 422 has
/// the provider's reason, and the user may try again. After 503 or 504 the outcome is unknown, so repeat the request.
/// PortOne may take over a minute to respond.
///
/// Money that arrives for a closed page, or with another amount, pays for nothing and is refunded in full.
#[utoipa::path(post, path = "/api/v1/payments/{provider}/forms", tag = "payments",
    params(("provider" = String, Path)), request_body = ProviderForm,
    responses((status = 204), Problems<400, 401, 404, 409, 422, 429, 503>))]
pub(crate) async fn submit_form(
    State(state): State<Arc<PaymentsState>>,
    provider: ProviderPath,
    session: Result<AuthUser, Problem>,
    headers: HeaderMap,
    Peer(peer): Peer,
    input: Result<Json<ProviderForm>, Problem>,
) -> Result<StatusCode, Problem> {
    let form = input.as_ref().map_or("", |Json(input)| input.form.as_str());
    let user = session.map(|AuthUser(user)| user);
    let user = user.or_else(|problem| form_token_user(&state, &headers, form).ok_or(problem))?;
    let Json(input) = input?;
    let provider = name_in(provider);
    let reader = reader_of(&state, &provider)?;
    state.limits.check_command(&user)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let submission = FormSubmission {
        user: &user.id,
        form: &input.form,
        fields: &input.fields,
    };
    let result = events::submit_form(&state.commerce, &provider, reader, &submission).await;
    // The quota is against card testing. It must not stop a buyer who pays many orders, or retries during an outage.
    let is_refused = matches!(result, Err(Error::Invalid { .. }));
    let is_payment = events::payment_of_form(&state.commerce, &provider, &input.form).is_some();
    if !is_refused && (is_payment || result.is_err()) {
        state.limits.give_back_provider_page(&user.id, peer);
    }
    result?;
    Ok(StatusCode::NO_CONTENT)
}
