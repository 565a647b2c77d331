//! The hosted pages: save a card, pay, onboard, and a seller's dashboard.
//! Each has one button per outcome, and no field for a card number.

use super::shared::Shared;
use crate::error::{ApiError, ApiResult};
use crate::platform::{Card, CheckoutPage};
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::get;
use axum::{Form, Router};
use html_escape::encode_double_quoted_attribute as escape;
use serde::Deserialize;

const STYLE: &str = include_str!("pages.css");

/// Each card with its label, and what it does on a page that saves it and on one that takes a payment.
#[rustfmt::skip]
const CARDS: [(Card, &str, &str, &str, &str); 3] = [
    (Card::Success, "success", "Working card", "Every charge succeeds.", "The payment succeeds."),
    (Card::Declined, "declined", "Declined card", "It is saved, but every charge fails.", "The payment fails."),
    (Card::Authentication, "authentication", "3-D Secure card", "Every charge needs your approval.",
     "You approve the payment with your bank."),
];

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/pay/{id}", get(show_checkout).post(submit_checkout))
        .route("/onboard/{id}", get(show_onboarding).post(submit_onboarding))
        .route("/dashboard/{id}", get(show_dashboard))
}

async fn show_checkout(State(shared): State<Shared>, Path(id): Path<String>) -> Response {
    let page = shared.update(|platform| platform.checkout_page(&id));
    page.map_or_else(not_found, |page| checkout(&page, None))
}

#[derive(Deserialize)]
struct CheckoutForm {
    card: Option<Card>,
    method: Option<String>,
    /// As in `FakeStripe::submit_page_with_number`. The page has no field for it.
    number: Option<u64>,
}

async fn submit_checkout(
    State(shared): State<Shared>,
    Path(id): Path<String>,
    Form(form): Form<CheckoutForm>,
) -> Response {
    let response: ApiResult<Response> = shared.update(|platform| {
        let submitted = match (form.card, &form.method) {
            (Some(card), None) => platform.submit_card(&id, card, form.number),
            (None, Some(method)) => platform.submit_method(&id, method),
            _ => Err(ApiError::invalid("Choose either a card or another method.")),
        };
        match submitted {
            Ok(url) => Ok(Redirect::to(&url).into_response()),
            Err(error) => Ok(checkout(&platform.checkout_page(&id)?, Some(&error))),
        }
    });
    response.unwrap_or_else(not_found)
}

async fn show_onboarding(State(shared): State<Shared>, Path(id): Path<String>) -> Response {
    let content = r#"<p>A real payment provider would now verify your identity and your bank account.</p>
<form method="post"><button class="primary" data-action="complete">Complete the simulated setup</button></form>"#;
    match shared.update(|platform| platform.link_refresh_url(&id)) {
        Ok(None) => document(200, "Set up payouts", content),
        Ok(Some(refresh_url)) => Redirect::to(&refresh_url).into_response(),
        Err(error) => not_found(error),
    }
}

async fn submit_onboarding(State(shared): State<Shared>, Path(id): Path<String>) -> Response {
    let url = shared.update(|platform| platform.complete_onboarding(&id));
    url.map_or_else(not_found, |url| Redirect::to(&url).into_response())
}

async fn show_dashboard(State(shared): State<Shared>, Path(id): Path<String>) -> Response {
    match shared.update(|platform| platform.describe_balance(&id)) {
        Ok(balance) => document(200, "Your payouts", &format!("<p>Balance: {}</p>", escape(&balance))),
        Err(error) => not_found(error),
    }
}

fn checkout(page: &CheckoutPage, error: Option<&ApiError>) -> Response {
    let back = page.back_url.as_deref().map(escape);
    let back = back.map_or_else(String::new, |url| {
        format!(r#"<a data-action="back" href="{url}">Go back</a>"#)
    });
    if !page.is_open {
        let content = format!("<p>It has been completed, or it has expired.</p>{back}");
        return document(410, "This page is closed", &content);
    }
    let (title, summary) = match &page.total {
        Some(total) => (format!("Pay {total}"), page.item_names.join(", ")),
        None => ("Save a card".into(), "It is charged when you win a lot.".into()),
    };
    let alert = error.map(|error| format!(r#"<p role="alert">{}</p>"#, escape(&error.to_string())));
    let buttons = CARDS.map(|(card, value, label, when_saved, when_paying)| {
        let effect = if page.total.is_some() { when_paying } else { when_saved };
        format!(
            r#"<button name="card" value="{value}" data-card="{value}">
<b>{label}</b><span>•••• {}</span><small>{effect}</small></button>"#,
            card.last4()
        )
    });
    let others = page.methods.iter().filter(|method| *method != "card").map(|method| {
        let method = escape(method);
        format!(r#"<button name="method" value="{method}"><b>Pay with {method} instead</b></button>"#)
    });
    let buttons: Vec<String> = buttons.into_iter().chain(others).collect();
    let content = format!(
        r#"<p>{}</p>{}<h2>Choose a test card</h2><form method="post">{}</form>{back}"#,
        escape(&summary),
        alert.unwrap_or_default(),
        buttons.concat()
    );
    document(error.map_or(200, |error| error.status), &title, &content)
}

fn not_found(error: ApiError) -> Response {
    document(404, "Page not found", &format!("<p>{}</p>", escape(&error.to_string())))
}

/// `content` is HTML, and `title` is text.
fn document(status: u16, title: &str, content: &str) -> Response {
    let title = escape(title);
    let html = format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} (simulated)</title><link rel="icon" href="data:,"><style>{STYLE}</style></head>
<body><header><b>Simulated payments.</b> No money moves, and this is not Stripe.</header>
<main><h1>{title}</h1>{content}</main></body></html>"#
    );
    let policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (
        StatusCode::from_u16(status).unwrap_or(StatusCode::OK),
        headers,
        Html(html),
    )
        .into_response()
}
