//! A user's list of activities, and its badges.

use crate::{links, state::InboxState};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::{
    Context,
    inbox::{self, ActivityKind, Area, Inbox, InboxEntry, MarkRead},
};
use router_auth::AuthUser;
use router_core::http::{
    Json, Peer,
    problem::{Problem, Problems},
    query,
    text::invalid,
};
use router_core::user_summary::UnreadCounts;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{
    IntoParams, ToSchema,
    openapi::{ObjectBuilder, Type},
};

const PAGE_SIZE: usize = 50;

/// Something that happened to the caller's purchases, sales or account.
#[derive(Serialize, ToSchema)]
pub struct InboxItem {
    /// Increases in the order of arrival.
    number: u64,
    #[schema(schema_with = kind_schema)]
    kind: ActivityKind,
    /// `purchases`, `sales` or `account`.
    #[schema(value_type = String)]
    area: Area,
    /// Unix milliseconds.
    at_ms: u64,
    read: bool,
    /// The lot's title, or empty.
    title: String,
    /// The number of further lots that it is about.
    more_lots: u64,
    /// The lot whose order it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    auction: Option<String>,
    /// In minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    currency: Option<String>,
    /// The scheduled start of the show that it is about, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    starts_at_ms: Option<u64>,
    /// Its page in the web app.
    path: String,
}

fn kind_schema() -> ObjectBuilder {
    let description = "What happened. Later releases may add kinds, so a client must accept an unknown one.";
    let stored = ActivityKind::ALL.iter().filter(|kind| !kind.is_transient());
    let kinds = stored.map(|kind| serde_json::json!(kind));
    ObjectBuilder::new()
        .schema_type(Type::String)
        .description(Some(description))
        .enum_values(Some(kinds))
}

impl From<InboxEntry> for InboxItem {
    fn from(entry: InboxEntry) -> InboxItem {
        let activity = entry.activity;
        InboxItem {
            number: entry.number,
            kind: activity.shown_kind(),
            area: activity.area,
            at_ms: activity.at_ms,
            read: entry.is_read,
            more_lots: activity.order.as_ref().map_or(0, |order| order.more_lots as u64),
            auction: activity.order.as_ref().map(|order| (&order.auction).into()),
            amount: activity.amount.map(|(amount, _)| amount),
            currency: activity.amount.map(|(_, currency)| currency.as_str().into()),
            starts_at_ms: activity.show.as_ref().and_then(|show| show.starts_ms),
            path: links::path_of(&activity),
            title: activity.title,
        }
    }
}

/// A user's whole inbox, newest first.
#[erased::boxed]
pub async fn of_user(cx: &Context, user: &Id) -> Result<Vec<InboxItem>, Problem> {
    Ok(inbox::list(cx, user).await?.into_iter().map(InboxItem::from).collect())
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct InboxQuery {
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A page of an inbox.
#[derive(Serialize, ToSchema)]
pub(crate) struct InboxPage {
    items: Vec<InboxItem>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List the caller's activities, newest first. An inbox keeps 200 to 300 of them.
///
/// Nobody is notified of their own action on an order, except by a receipt or a refund. An activity never holds a
/// message's text, a name or an address. An account that claims a guest gets the guest's unread and later activities.
///
/// An activity reports one occasion, such as one refund with its own amount, and never changes. The exceptions follow
/// something that is still going on: an order has one entry for its wins, one for its messages, and one for each kind
/// of task, and a show has one for its start. A newer one replaces it, under a new number.
///
/// A bidder who left a maximum or a pre-bid and did not win gets `lot_lost`, `reserve_not_met` or `lot_canceled`. So
/// does the leader of a lot that did not sell. Being outbid, the start of a watched auction and a followed seller going
/// live reach open pages and devices, but are neither listed nor e-mailed.
#[utoipa::path(get, path = "/api/v1/me/activity", tag = "inbox", params(InboxQuery),
    responses((status = 200, body = InboxPage), Problems<400, 401, 403, 422>))]
pub(crate) async fn list(
    State(state): State<Arc<InboxState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    params: Result<Query<InboxQuery>, QueryRejection>,
) -> Result<axum::Json<InboxPage>, Problem> {
    state.limits.check_read(peer, Some(&user))?;
    let before = query(params)?.cursor.map_or(Ok(u64::MAX), |cursor| cursor.parse());
    let before = before.map_err(|_| invalid("cursor", "must be the previous page's next"))?;
    let mut items = of_user(&state.commerce, &user.id).await?;
    items.retain(|item| item.number < before);
    let next = (items.len() > PAGE_SIZE).then(|| items[PAGE_SIZE - 1].number.to_string());
    items.truncate(PAGE_SIZE);
    Ok(axum::Json(InboxPage { items, next }))
}

/// The badges of an inbox.
pub fn unread_counts(inbox: &Inbox) -> UnreadCounts {
    UnreadCounts {
        purchases: inbox.unread.purchases,
        sales: inbox.unread.sales,
        account: inbox.unread.account,
        latest: inbox.latest,
    }
}

/// Count the caller's unread activities. Watch `inbox` to learn of changes.
#[utoipa::path(get, path = "/api/v1/me/activity/unread", tag = "inbox",
    responses((status = 200, body = UnreadCounts), Problems<401, 403>))]
pub(crate) async fn unread(
    State(state): State<Arc<InboxState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<UnreadCounts>, Problem> {
    state.limits.check_read(peer, Some(&user))?;
    Ok(axum::Json(unread_counts(&Inbox::of(&state.commerce, &user.id).await?)))
}

/// Selects the activities that match every given field.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct InboxSelection {
    /// The highest number. Pass the newest that the user has seen, so that a later activity stays unread.
    up_to: u64,
    /// The lowest number.
    #[serde(default)]
    from: u64,
    #[schema(value_type = Option<String>, pattern = "^(purchases|sales|account)$")]
    area: Option<Area>,
    /// Only the activities about these lots' orders.
    auctions: Option<Vec<String>>,
}

/// Mark activities as read.
#[utoipa::path(post, path = "/api/v1/me/activity/read", tag = "inbox", request_body = InboxSelection,
    responses((status = 200, body = UnreadCounts), Problems<401, 403, 422>))]
pub(crate) async fn mark_read(
    State(state): State<Arc<InboxState>>,
    AuthUser(user): AuthUser,
    Json(selection): Json<InboxSelection>,
) -> Result<axum::Json<UnreadCounts>, Problem> {
    state.limits.check_command(&user)?;
    for (field, number) in [("from", selection.from), ("up_to", selection.up_to)] {
        i64::try_from(number).map_err(|_| invalid(field, "must fit in a signed 64-bit integer"))?;
    }
    let parse = |ids: Vec<String>| ids.iter().filter_map(|id| Id::parse(id)).collect();
    let operation = MarkRead {
        user: user.id,
        numbers: selection.from..=selection.up_to,
        area: selection.area,
        auctions: selection.auctions.map(parse),
    };
    Ok(axum::Json(unread_counts(&state.commerce.call(&operation).await?)))
}
