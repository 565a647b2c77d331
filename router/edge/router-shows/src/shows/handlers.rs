//! Endpoints that create, read, edit and end a show.

use super::{ShowPath, ShowsState};
use auction::{Id, Reason, Rights, rules::terms::TITLE_MAX};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use commerce_shows as shows;
use commerce_shows::{Show, ShowDetails, timing::Zone};
use commerce_types::ids::ShowId;
use router_auctions::{
    commands::{check_start_time, require_seller},
    new_id::{IdKind, ShardQuery, new_id},
};
use router_auth::{AuthUser, Caller};
use router_core::{
    http::{
        AuctionPath, IdempotencyKey, IfMatch, Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::invalid_text,
    },
    util::time::wall_ms,
};
use router_users::vetting::{gate, levels};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Maximum length of a description, in characters.
const DESCRIPTION_MAX: usize = 1_000;

/// A show's details.
#[derive(Deserialize, ToSchema)]
#[schema(as = NewShow)]
pub(crate) struct ShowInput {
    /// A single line.
    #[schema(
        min_length = 1,
        max_length = 120,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
    )]
    title: String,
    #[serde(default)]
    #[schema(max_length = 1000, pattern = r"^[^\x00-\x08\x0b-\x1f\x7f-\x9f]*$")]
    description: String,
    /// The announced start in Unix milliseconds, which lists the show as upcoming. Nothing starts automatically.
    #[schema(maximum = 253402300799999_u64)]
    start_at_ms: Option<u64>,
    /// The seller's IANA time zone, for weekly shows and link previews. An edit that omits it keeps the current one.
    #[schema(max_length = 64, example = "Asia/Seoul")]
    time_zone: Option<String>,
    /// Create next week's show, at the same local time, when this one goes live. It needs `start_at_ms` and
    /// `time_zone`. An edit that omits it keeps the current value.
    repeats_weekly: Option<bool>,
    /// The weakest bidder level of the lots that are added from now on.
    bidder_level: Option<api::BidderLevel>,
    /// The id of one of the `categories` in `GET /api/v1/site`, or empty for none. An edit that omits it keeps the
    /// current one.
    #[schema(pattern = "^[a-z0-9-]{0,32}$")]
    category: Option<String>,
}

impl ShowInput {
    fn check_schedule(&self) -> Result<(), Problem> {
        let invalid = |field: &str, why: &str| Err(Problem::reason(Reason::Invalid).with_field(field, why));
        if self
            .time_zone
            .as_deref()
            .is_some_and(|name| Zone::named(name).is_none())
        {
            return invalid("time_zone", "must be an IANA time zone, such as Asia/Seoul");
        }
        if self.repeats_weekly != Some(true) {
            return Ok(());
        }
        if self.start_at_ms.is_none() || self.time_zone.is_none() {
            return invalid("repeats_weekly", "needs start_at_ms and time_zone");
        }
        Ok(())
    }

    fn details(self, state: &ShowsState) -> Result<ShowDetails, Problem> {
        self.check_schedule()?;
        let (title, description) = (self.title, self.description);
        if title.trim().is_empty() || title.chars().count() > TITLE_MAX || title.contains(char::is_control) {
            return Err(invalid_text(
                "title",
                "one line of 1 to 120 characters",
                &title,
                TITLE_MAX,
            ));
        }
        let is_forbidden = |c: char| c.is_control() && c != '\n' && c != '\t';
        if description.chars().count() > DESCRIPTION_MAX || description.contains(is_forbidden) {
            let cause = "at most 1,000 characters, without control characters";
            return Err(invalid_text("description", cause, &description, DESCRIPTION_MAX));
        }
        self.start_at_ms.map(check_start_time).transpose()?;
        if let Some(level) = self.bidder_level {
            levels::check(&state.auctions.options, &state.commerce, level)?;
        }
        Ok(ShowDetails {
            bidder_level: self.bidder_level,
            category: self.category.filter(|id| !id.is_empty()),
            title,
            description,
            start_at_ms: self.start_at_ms,
            time_zone: self.time_zone,
            repeats_weekly: self.repeats_weekly.unwrap_or(false),
        })
    }
}

/// A show may keep its `current` category after the operator has removed it.
async fn check_category(state: &ShowsState, details: &ShowDetails, current: Option<&str>) -> Result<(), Problem> {
    if let Some(category) = details.category.as_deref().filter(|id| Some(*id) != current) {
        commerce_core::site::check_category(&state.commerce, category).await?;
    }
    Ok(())
}

/// Create a show. Its lobby is open at once to anyone who has the link.
///
/// A seller can have 20 shows that have not ended (`too_many_shows`). A repeat with the same `Idempotency-Key` returns
/// the first show, even then. The cover is the first image that is uploaded to `/api/v1/auctions/{id}/media` with the
/// show's id, or else that of a lot.
///
/// Followers learn of a scheduled show by a `show_scheduled` notice, at most one in 20 hours for each seller. They are
/// not told of a cancellation.
#[utoipa::path(post, path = "/api/v1/shows", tag = "shows", request_body = ShowInput,
    params(("Idempotency-Key" = Option<String>, Header), ShardQuery),
    responses((status = 201, body = api::Show), Problems<400, 401, 403, 409, 422>))]
pub(crate) async fn create(
    State(state): State<Arc<ShowsState>>,
    AuthUser(user): AuthUser,
    IdempotencyKey(key): IdempotencyKey,
    params: Result<Query<ShardQuery>, QueryRejection>,
    Json(input): Json<ShowInput>,
) -> Result<Response, Problem> {
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("only sellers create shows"));
    }
    state.auctions.limits.check_command(&user)?;
    gate::require_may_list(&state.commerce, &user).await?;
    let details = input.details(&state)?;
    check_category(&state, &details, None).await?;
    if details.start_at_ms.is_some() {
        gate::require_identity(&state.commerce, &user).await?;
    }
    let (map, shard) = (state.auctions.routes.map(), query(params)?.shard);
    let id = new_id(&map, IdKind::Show, &user.id, key.as_ref(), shard)?;
    let id = ShowId::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    let new = Show::new(id, user.id.clone(), details, wall_ms());
    let show = Box::pin(shows::create(&state.commerce, new)).await?;
    let location = format!("/api/v1/shows/{}", show.id);
    let body = state.respond(show).await?;
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], body).into_response())
}

/// Get a show with its lots.
#[utoipa::path(get, path = "/api/v1/shows/{id}", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = api::Show), Problems<404>))]
pub(crate) async fn get(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
) -> Result<axum::Json<api::Show>, Problem> {
    state.show_directory.get(&id).await.map(axum::Json)
}

/// Get the show of which an auction is a lot.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/show", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = api::Show), Problems<404>))]
pub(crate) async fn of_auction(
    State(state): State<Arc<ShowsState>>,
    AuctionPath(auction): AuctionPath,
) -> Result<axum::Json<api::Show>, Problem> {
    let show = shows::show_of(&state.commerce, &auction).await?;
    let missing = || Problem::reason(Reason::NotFound).with_detail("the auction is not in a show");
    state.respond(show.ok_or_else(missing)?).await
}

/// The seller whose shows to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SellerQuery {
    /// A user id. The default is the caller.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
}

/// A seller's shows.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShowList {
    items: Vec<api::Show>,
}

/// List a seller's latest 50 shows, newest first. Most lots lack their `cover` and `winner_name`.
#[utoipa::path(get, path = "/api/v1/shows", tag = "shows", params(SellerQuery),
    responses((status = 200, body = ShowList), Problems<400, 429>))]
pub(crate) async fn list(
    State(state): State<Arc<ShowsState>>,
    Peer(peer): Peer,
    Caller(caller): Caller,
    params: Result<Query<SellerQuery>, QueryRejection>,
) -> Result<axum::Json<ShowList>, Problem> {
    state.auctions.limits.check_read(peer, caller.as_ref())?;
    let invalid = || Problem::edge(EdgeCode::BadRequest).with_field("seller", "must be a user id");
    let seller = match (query(params)?.seller, &caller) {
        (Some(seller), _) => Id::parse(&seller).ok_or_else(invalid)?,
        (None, Some(caller)) => caller.id.clone(),
        (None, None) => return Err(Problem::unauthenticated("name a seller, or send a bearer token")),
    };
    let mut items = state.show_directory.of_seller(&seller).await?;
    let is_privileged = caller.is_some_and(|caller| caller.id == seller || caller.rights.has(Rights::OPERATOR));
    if !is_privileged && gate::awaits_identity(&state.commerce, &state.auctions.options, &seller).await? {
        items.retain(|show| show.start_at_ms.is_some() || show.live_at_ms.is_some());
    }
    Ok(axum::Json(ShowList { items }))
}

/// Replace a show's title, description, announced start and bidder level, and its category if one is given.
///
/// A new `bidder_level` does not change the lots in the queue. It applies to lots that are added or relisted later.
/// `If-Match` takes the show's `etag`.
#[utoipa::path(put, path = "/api/v1/shows/{id}", tag = "shows", request_body = ShowInput,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn edit(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(input): Json<ShowInput>,
) -> Result<axum::Json<api::Show>, Problem> {
    // Clients that predate categories must not clear one.
    let keeps_category = input.category.is_none();
    let keeps_repeat = input.repeats_weekly.is_none() && input.start_at_ms.is_some();
    let details = input.details(&state)?;
    let current = state.authorize(&id, &user, "edit").await?.value.details;
    check_category(&state, &details, current.category.as_deref()).await?;
    let announces_start = details.start_at_ms.is_some() && details.start_at_ms != current.start_at_ms;
    if announces_start || (details.repeats_weekly && !current.repeats_weekly) {
        gate::require_identity(&state.commerce, &user).await?;
    }
    let edit = |show: &mut Show| {
        let mut details = details.clone();
        if keeps_category {
            details.category.clone_from(&show.details.category);
        }
        if details.time_zone.is_none() {
            details.time_zone.clone_from(&show.details.time_zone);
        }
        details.repeats_weekly |= keeps_repeat && show.details.repeats_weekly;
        let before = show.etag();
        show.edit(details)?;
        precondition.check_change(&before, &show.etag())
    };
    state.respond(shows::update(&state.commerce, &id, edit).await?).await
}

/// End a show. Its stream stops, and its waiting lots become ordinary drafts. The seller must wait for a running lot or
/// cancel it first. An operator's request cancels it.
#[utoipa::path(post, path = "/api/v1/shows/{id}/end", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409>))]
pub(crate) async fn end(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<api::Show>, Problem> {
    let show = state.authorize(&id, &user, "end").await?.value;
    let cancels_lot = show.seller != user.id;
    state
        .respond(Box::pin(shows::end(&state.commerce, show, cancels_lot)).await?)
        .await
}

/// Rehearse a show. Returns its open rehearsal, or else a new one with copies of the first 50 queued lots. A rehearsal
/// is a show that only its link leads to, and in which nothing is sold.
///
/// The copies share the originals' media, numbers and labels, and have no reserve or bidder level. To add a lot, create
/// its draft with `rehearsal` set to this id. A rehearsal takes up to 100 such drafts.
///
/// It counts as one of the seller's open shows, and in operational metrics. It ends with the real show, or after 12
/// idle hours, which deletes its remaining drafts. Ids that start with `rehearsal-zq7x-` are reserved for rehearsals
/// and their lots.
#[utoipa::path(post, path = "/api/v1/shows/{id}/rehearsal", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409>))]
pub(crate) async fn rehearse(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<api::Show>, Problem> {
    require_seller(&user)?;
    gate::require_approval(&state.commerce, &user).await?;
    let real = state.authorize(&id, &user, "rehearse").await?.value;
    let rehearsal = shows::rehearsals::open(&state.commerce, &real, rand::random()).await?;
    state.respond(rehearsal).await
}
