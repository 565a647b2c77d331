//! An account's e-mail address and preferences, and one-click unsubscribe (RFC 8058).

use crate::{feedback::EmailProblem, links, preferences::TopicChannels, state::InboxState};
use auction::Id;
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode, header},
    response::Redirect,
};
use commerce::{
    Context,
    inbox::{
        Channel, NoticeTopic,
        contact::{self, Contact, Mailbox},
    },
    ports::mail::{Language, Locale},
};
use router_auth::{AuthUser, login::percent_encode};
use router_core::http::{
    Json, Peer,
    problem::{Problem, Problems},
    query,
    text::invalid,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const MAX_UTC_OFFSET_MINUTES: u16 = 14 * 60;

/// Whether each kind of e-mail is sent. In a change, an absent topic stays as it is.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailTopics {
    /// Payments that the user owes, second-chance offers and discarded pre-bids.
    payments: Option<bool>,
    /// Shipments, deliveries, cancellations and refunds.
    purchases: Option<bool>,
    /// Orders to confirm or ship, and the application to sell.
    sales: Option<bool>,
    messages: Option<bool>,
    disputes: Option<bool>,
}

impl EmailTopics {
    fn fields(&mut self) -> [(NoticeTopic, &mut Option<bool>); 5] {
        [
            (NoticeTopic::Payments, &mut self.payments),
            (NoticeTopic::Purchases, &mut self.purchases),
            (NoticeTopic::Sales, &mut self.sales),
            (NoticeTopic::Messages, &mut self.messages),
            (NoticeTopic::Disputes, &mut self.disputes),
        ]
    }
}

/// An account's e-mail address and preferences.
#[derive(Serialize, ToSchema)]
pub struct EmailSettings {
    /// The verified address.
    address: Option<String>,
    /// After a hard bounce or a complaint, `address` gets no e-mail until it is verified again.
    refused: bool,
    /// Why e-mail has not reached `address`.
    delivery_problem: Option<EmailProblem>,
    /// The address to which a code was sent.
    unverified_address: Option<String>,
    topics: EmailTopics,
    /// The channels of every topic. `topics` repeats a part of it.
    #[schema(required = false)]
    channels: Vec<TopicChannels>,
    /// `en` or `ko`.
    #[schema(value_type = String)]
    language: Language,
    /// Of the deadlines in e-mail.
    utc_offset_minutes: i16,
}

impl EmailSettings {
    /// Reads an account's settings.
    #[erased::boxed]
    pub async fn of(cx: &Context, user: &Id) -> Result<EmailSettings, Problem> {
        Ok(EmailSettings::new(cx, Contact::of(cx, user).await?))
    }

    fn new(cx: &Context, contact: Contact) -> EmailSettings {
        let (mut topics, locale) = (EmailTopics::default(), contact.locale.unwrap_or_default());
        for (topic, field) in topics.fields() {
            *field = Some(contact.preferences.is_on(topic, Channel::Email));
        }
        EmailSettings {
            unverified_address: contact.unverified_address(cx.now_ms()).map(String::from),
            refused: contact.mailbox.as_ref().is_some_and(|mailbox| mailbox.is_refused),
            delivery_problem: contact
                .mailbox
                .as_ref()
                .and_then(Mailbox::problem)
                .map(EmailProblem::from),
            address: contact.mailbox.map(|mailbox| mailbox.address),
            topics,
            channels: TopicChannels::rows(&contact.preferences),
            language: locale.language,
            utc_offset_minutes: locale.utc_offset_minutes,
        }
    }
}

type SettingsResult = Result<axum::Json<EmailSettings>, Problem>;

async fn update(cx: &Context, user: &Id, mut change: impl FnMut(&mut Contact) + Send) -> SettingsResult {
    let apply = move |contact: &mut Contact| {
        change(contact);
        Ok(())
    };
    Ok(axum::Json(EmailSettings::new(
        cx,
        Contact::update(cx, user, apply).await?,
    )))
}

/// The first language in `Accept-Language` that the site writes. Browsers list them by preference.
fn preferred_language(headers: &HeaderMap) -> Option<Language> {
    let list = headers.get(header::ACCEPT_LANGUAGE)?.to_str().ok()?;
    list.split(',')
        .find_map(|tag| match tag.trim().split(['-', ';']).next()? {
            "en" => Some(Language::En),
            "ko" => Some(Language::Ko),
            _ => None,
        })
}

/// Stores the address that an identity provider has verified. A failure must not fail the sign-in.
#[erased::boxed]
pub async fn adopt_at_sign_in(cx: &Context, user: &Id, address: &str, headers: &HeaderMap) {
    let locale = preferred_language(headers).map(|language| Locale {
        language,
        utc_offset_minutes: 0,
    });
    let adopt = |contact: &mut Contact| {
        contact.adopt(address);
        contact.locale = contact.locale.or(locale);
    };
    if let Err(problem) = update(cx, user, adopt).await {
        tracing::warn!(%user, code = problem.code, "cannot store an e-mail address; the next sign-in tries again");
    }
}

/// Get the caller's e-mail address and preferences.
#[utoipa::path(get, path = "/api/v1/me/email", tag = "inbox",
    responses((status = 200, body = EmailSettings), Problems<401, 403>))]
pub(crate) async fn get(State(state): State<Arc<InboxState>>, AuthUser(user): AuthUser) -> SettingsResult {
    state.admit_account(&user)?;
    EmailSettings::of(&state.commerce, &user.id).await.map(axum::Json)
}

/// An absent field stays as it is.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailPreferences {
    #[serde(default)]
    topics: EmailTopics,
    /// Applied after `topics`.
    #[serde(default)]
    channels: Vec<TopicChannels>,
    #[schema(value_type = Option<String>, pattern = "^(en|ko)$")]
    language: Option<Language>,
    /// Positive east of Greenwich.
    #[schema(minimum = -840, maximum = 840)]
    utc_offset_minutes: Option<i16>,
}

/// Change how the caller is told of each topic, and the language and time zone of their e-mail.
#[utoipa::path(post, path = "/api/v1/me/email/preferences", tag = "inbox", request_body = EmailPreferences,
    responses((status = 200, body = EmailSettings), Problems<401, 403, 422>))]
pub(crate) async fn change(
    State(state): State<Arc<InboxState>>,
    AuthUser(user): AuthUser,
    Json(mut request): Json<EmailPreferences>,
) -> SettingsResult {
    state.admit_account(&user)?;
    if request.utc_offset_minutes.unwrap_or(0).unsigned_abs() > MAX_UTC_OFFSET_MINUTES {
        return Err(invalid("utc_offset_minutes", "must be from -840 to 840"));
    }
    let apply = move |contact: &mut Contact| {
        for (topic, field) in request.topics.fields() {
            if let Some(is_on) = *field {
                contact.preferences.set(topic, Channel::Email, is_on);
            }
        }
        for row in &request.channels {
            row.apply(&mut contact.preferences);
        }
        let locale = contact.locale.get_or_insert_default();
        locale.language = request.language.unwrap_or(locale.language);
        locale.utc_offset_minutes = request.utc_offset_minutes.unwrap_or(locale.utc_offset_minutes);
    };
    update(&state.commerce, &user.id, apply).await
}

/// An address to verify.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewEmailAddress {
    #[schema(format = Email)]
    address: String,
}

/// Send a six-digit code to an address, which gets nothing else until it is verified. At most five a day.
#[utoipa::path(post, path = "/api/v1/me/email/address", tag = "inbox", request_body = NewEmailAddress,
    responses((status = 200, body = EmailSettings), Problems<401, 403, 409, 422, 429>))]
pub(crate) async fn set_address(
    State(state): State<Arc<InboxState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    Json(request): Json<NewEmailAddress>,
) -> SettingsResult {
    state.admit_account(&user)?;
    state.limits.check_email_code(peer)?;
    let contact = commerce::mail::send_code(&state.commerce, &user.id, request.address.trim()).await?;
    Ok(axum::Json(EmailSettings::new(&state.commerce, contact)))
}

/// Remove the caller's e-mail address. A later sign-in does not restore it.
#[utoipa::path(delete, path = "/api/v1/me/email/address", tag = "inbox",
    responses((status = 200, body = EmailSettings), Problems<401, 403>))]
pub(crate) async fn remove_address(State(state): State<Arc<InboxState>>, AuthUser(user): AuthUser) -> SettingsResult {
    state.admit_account(&user)?;
    update(&state.commerce, &user.id, Contact::remove_address).await
}

/// The code from the e-mail.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailCode {
    code: String,
}

/// Verify the new address. A code expires after 30 minutes or five wrong guesses.
#[utoipa::path(post, path = "/api/v1/me/email/verification", tag = "inbox", request_body = EmailCode,
    responses((status = 200, body = EmailSettings), Problems<401, 403, 409, 422>))]
pub(crate) async fn verify(
    State(state): State<Arc<InboxState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<EmailCode>,
) -> SettingsResult {
    state.admit_account(&user)?;
    let (cx, mut is_right) = (&state.commerce, false);
    let guess = |contact: &mut Contact| {
        is_right = contact.verify(request.code.trim(), cx.now_ms())?;
        Ok(())
    };
    let contact = Contact::update(cx, &user.id, guess).await?;
    if !is_right {
        return Err(invalid("code", "is not the one that was sent last"));
    }
    Ok(axum::Json(EmailSettings::new(cx, contact)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UnsubscribeQuery {
    /// From an e-mail's `List-Unsubscribe` header.
    token: String,
    /// Without it, every topic is turned off.
    #[param(value_type = Option<String>,
        pattern = "^(payments|purchases|sales|messages|disputes|bids|reminders|following|staff)$")]
    topic: Option<NoticeTopic>,
}

/// Turn off one topic, or all e-mail, for an address (RFC 8058). It needs no sign-in, and ignores the body.
///
/// This is the `List-Unsubscribe` URL of every e-mail except the verification code. It works until an address is
/// verified again or replaced.
#[utoipa::path(post, path = "/api/v1/email/unsubscribe", tag = "inbox", params(UnsubscribeQuery),
    responses((status = 204), Problems<400, 404, 429>))]
pub(crate) async fn unsubscribe(
    State(state): State<Arc<InboxState>>,
    Peer(peer): Peer,
    params: Result<Query<UnsubscribeQuery>, QueryRejection>,
) -> Result<StatusCode, Problem> {
    state.limits.check_read(peer, None)?;
    let UnsubscribeQuery { token, topic } = query(params)?;
    let topics = topic.map_or_else(|| NoticeTopic::ALL.to_vec(), |topic| vec![topic]);
    contact::unsubscribe(&state.commerce, &token, &topics).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Redirect (303) to the page with the unsubscribe button. It changes nothing, because mail scanners follow links.
#[utoipa::path(get, path = "/api/v1/email/unsubscribe", tag = "inbox", params(UnsubscribeQuery),
    responses((status = 303), Problems<400>))]
pub(crate) async fn unsubscribe_page(
    params: Result<Query<UnsubscribeQuery>, QueryRejection>,
) -> Result<Redirect, Problem> {
    let UnsubscribeQuery { token, topic } = query(params)?;
    let search = topic.map_or_else(String::new, |topic| format!("?topic={}", links::topic_name(topic)));
    Ok(Redirect::to(&format!(
        "/unsubscribe{search}#{}",
        percent_encode(&token)
    )))
}
