//! Endpoints that change a show's queue and start its next lot. All can be repeated safely.

use super::{ShowPath, ShowsState};
use api::LotStatus;
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Definition, Id, Outcome, Phase, Reason, Reserve, Rights,
};
use axum::{
    extract::{FromRequestParts, Path, State},
    http::request::Parts,
};
use commerce_shows as shows;
use commerce_shows::{After, Lot, Show, rehearsals};
use commerce_types::ids::{RoomId, ShowId, stable_hash};
use futures_util::future::{join, try_join};
use router_auctions::{
    commands::opening_terms::OpeningTerms,
    new_id::{IdKind, new_lot_id},
    reserves,
};
use router_auth::AuthUser;
use router_core::{
    http::{
        IdempotencyKey, IfMatch, Json,
        problem::{Problem, Problems},
    },
    ports::Freshness,
    routing::RouteError,
    util::time::wall_ms,
};
use router_users::vetting::levels;
use serde::{Deserialize, Deserializer};
use std::sync::Arc;
use utoipa::{
    ToSchema,
    openapi::{ArrayBuilder, ObjectBuilder, Type},
};

type ShowResponse = Result<axum::Json<api::Show>, Problem>;

/// The show and the lot in the path. A malformed id is a 404.
pub(crate) struct LotPath(ShowId, AuctionId);

impl<S: Send + Sync> FromRequestParts<S> for LotPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<LotPath, Problem> {
        let path = Path::<(String, String)>::from_request_parts(parts, state).await.ok();
        let ids =
            path.and_then(|Path((show, lot))| Some(LotPath(ShowId::parse(&Id::parse(&show)?)?, Id::parse(&lot)?)));
        ids.ok_or_else(|| Problem::reason(Reason::NotFound))
    }
}

pub(super) fn auction_id(field: &str, text: &str) -> Result<AuctionId, Problem> {
    let invalid = || Problem::reason(Reason::Invalid).with_field(field, "must be an auction id");
    Id::parse(text)
        .and_then(|id| RoomId::of(&id).auction())
        .ok_or_else(invalid)
}

/// Checks that a draft belongs to the show's seller and, unless the show already has it, meets the show's bidder level.
pub(super) fn check_draft(show: &Show, draft: &AuctionView) -> commerce_types::error::Result<()> {
    if draft.definition.seller != show.seller {
        return Err(commerce_types::error::Error::Forbidden(
            "auction: must belong to the show's seller".into(),
        ));
    }
    let is_new = show.lot(&draft.id).is_none();
    if is_new && Some(levels::effective(&draft.definition.terms)) < show.details.bidder_level {
        let why = "its bidder_level is below the show's; edit the draft first";
        return Err(commerce_types::error::Error::invalid("auction", why));
    }
    Ok(())
}

/// A draft to add to a show.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NewLot {
    /// The id of one of the seller's drafts.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    auction: String,
    /// The index in the queue, where 0 is next. The default is the end.
    #[schema(maximum = 65_535)]
    position: Option<u16>,
}

/// Add a draft to a show's queue. From then on only the show can start it.
///
/// Starting the draft directly then fails with `in_show`. A show has at most 1,000 lots, closed ones included
/// (`show_full`). A new lot's `number` is one more than the show's highest. A draft that has left a show keeps its
/// number or label. If this show already uses that, the lot gets a label with a suffix, such as `4-2`.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots", tag = "shows", params(("id" = String, Path)), request_body = NewLot,
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn add(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    Json(input): Json<NewLot>,
) -> ShowResponse {
    let auction = auction_id("auction", &input.auction)?;
    state.auctions.limits.check_command(&user)?;
    let cx = &state.commerce;
    let (stored, draft) = Box::pin(join(shows::get(cx, &id), shows::read_draft(cx, &auction))).await;
    let stored = stored?;
    state.check_access(&stored.value, &user, "add a lot to").await?;
    state.check_addition(&stored.value, &user).await?;
    let draft = draft?;
    check_draft(&stored.value, &draft.view)?;
    let (lot, before) = (draft.lot(), stored.value.clone());
    let add = |show: &mut Show| show.add(lot.clone(), input.position.map(usize::from));
    // The running lot is read for the response meanwhile, which saves a sequential request.
    let running = state.show_directory.read_running(&before);
    let (added, running) = Box::pin(join(shows::add_lot(cx, stored, draft, add), running)).await;
    let mut show = added?;
    if let Some((lot, view)) = running {
        show.observe(&lot, view.as_ref(), wall_ms());
    }
    Ok(axum::Json(state.show_directory.describe_observed(&show).await))
}

/// A new order of the queue.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LotOrder {
    #[schema(schema_with = order_schema)]
    order: Vec<String>,
}

fn order_schema() -> ArrayBuilder {
    auction_ids_schema("These lots move to the front in this order, and the others follow. Started lots are ignored.")
}

pub(super) fn auction_ids_schema(description: &str) -> ArrayBuilder {
    let id = ObjectBuilder::new()
        .schema_type(Type::String)
        .pattern(Some("^[A-Za-z0-9_-]{1,64}$"));
    ArrayBuilder::new().items(id).description(Some(description))
}

/// Reorder a show's queue. `If-Match` takes the show's `queue_etag`.
#[utoipa::path(put, path = "/api/v1/shows/{id}/lots", tag = "shows", request_body = LotOrder,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn reorder(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(input): Json<LotOrder>,
) -> ShowResponse {
    let order: Result<Vec<AuctionId>, Problem> = input.order.iter().map(|lot| auction_id("order", lot)).collect();
    let order = order?;
    let reorder = |show: &mut Show| show.reorder(&order);
    state.change_queue(&id, &user, "reorder", &precondition, reorder).await
}

/// Remove a waiting lot from a show. It becomes an ordinary draft.
#[utoipa::path(delete, path = "/api/v1/shows/{id}/lots/{lot}", tag = "shows",
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409>))]
pub(crate) async fn remove(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
) -> ShowResponse {
    let remove = |show: &mut Show| show.remove(&lot);
    state.change(&id, &user, "remove a lot from", remove).await
}

/// Skip a waiting lot. It stays in the queue, but is passed over.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots/{lot}/skip", tag = "shows",
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409>))]
pub(crate) async fn skip(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
) -> ShowResponse {
    let skip = |show: &mut Show| show.set_waiting(&lot, LotStatus::Skipped);
    state.change(&id, &user, "skip a lot of", skip).await
}

/// Return a skipped lot to the queue.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots/{lot}/requeue", tag = "shows",
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409>))]
pub(crate) async fn requeue(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
) -> ShowResponse {
    let requeue = |show: &mut Show| show.set_waiting(&lot, LotStatus::Queued);
    state.change(&id, &user, "requeue a lot of", requeue).await
}

/// The seller's own lot number.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LotLabel {
    /// Such as `1a`, and unique in the show. `null` returns to the lot's `number`.
    #[schema(min_length = 1, max_length = 12)]
    label: Option<String>,
}

/// Set or clear the label of a waiting lot. Its pre-bids stand.
///
/// A label has up to 12 letters, digits, spaces and `- . / _`, and starts with a letter or digit. It fails with
/// `label_taken` if another item of the show is called the same, ignoring case. The lot's order has it as `lot_label`.
/// `If-Match` takes the show's `queue_etag`.
#[utoipa::path(put, path = "/api/v1/shows/{id}/lots/{lot}/label", tag = "shows", request_body = LotLabel,
    params(("id" = String, Path), ("lot" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn set_label(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(input): Json<LotLabel>,
) -> ShowResponse {
    let label = input.label.map(|text| shows::parse_label(&text)).transpose()?;
    let set = |show: &mut Show| show.set_label(&lot, label.clone());
    state
        .change_queue(&id, &user, "label a lot of", &precondition, set)
        .await
}

/// Where to queue a relisted lot.
#[derive(Deserialize, ToSchema)]
pub(crate) struct Relist {
    /// The index in the queue, where 0 is next. The default is the end.
    #[schema(maximum = 65_535)]
    position: Option<u16>,
}

/// Queue a closed lot's item again, as a new auction with the same terms. Each lot is relisted at most once.
///
/// The new lot keeps the number unless the item was sold. Its bidder level is raised to the show's.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots/{lot}/relist", tag = "shows", request_body = Relist,
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn relist(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
    Json(input): Json<Relist>,
) -> ShowResponse {
    let mut show = state.authorize_sale(&id, &user, "relist a lot of").await?.value;
    let Lot {
        media_of,
        number,
        label,
        ..
    } = show.lot_mut(&lot)?.clone();
    let view = state.auctions.routes.read(&lot, Freshness::Linearizable).await?;
    // An item that did not sell still has its label. After a sale, that number belongs to an order.
    let is_unsold = view.phase != Phase::Closed(Outcome::Sold);
    let mut definition = relisted(&state, view).await?;
    // The show's level and the operator's policy may have changed since the lot was listed.
    levels::raise(
        &state.auctions.options,
        &state.commerce,
        show.details.bidder_level,
        &mut definition.terms,
    )?;
    let map = state.auctions.routes.map();
    let copy = if id.is_rehearsal() {
        rehearsals::reserve_draft(&state.commerce, &id, &show.seller, &format!("relist {lot}")).await?
    } else {
        new_lot_id(&state.commerce, &map, IdKind::Relisting, &show.seller, Some(&lot)).await?
    };
    let add = |show: &mut Show| {
        show.lot_mut(&lot)?.relisted_as = Some(String::from(&copy));
        // An earlier relisting may have been removed, and its label given to another lot.
        let shown = show.lot(&lot).and_then(Lot::shown_number).unwrap_or_default();
        let keeps_number = is_unsold && show.count_items_called(&shown) == 0;
        let queued = Lot {
            number: number.filter(|_| keeps_number),
            label: label.clone().filter(|_| keeps_number),
            media_of: Some(media_of.clone().unwrap_or_else(|| String::from(&lot))),
            ..Lot::queued(copy.clone(), &definition)
        };
        show.add(queued, input.position.map(usize::from))
    };
    if show.lot(&copy).is_none() {
        commerce_core::chargeable::check_terms(&state.commerce, &definition.terms)?;
        // A dry run, so that a full or ended show leaves no draft behind.
        add(&mut show)?;
        Box::pin(create_draft(&state, &copy, definition.clone())).await?;
    }
    let cx = &state.commerce;
    let (stored, draft) = Box::pin(try_join(shows::get(cx, &id), shows::read_draft(cx, &copy))).await?;
    state
        .respond(Box::pin(shows::add_lot(cx, stored, draft, add)).await?)
        .await
}

/// The definition that relists a closed auction.
async fn relisted(state: &ShowsState, view: AuctionView) -> Result<Definition, Problem> {
    if !matches!(view.phase, Phase::Closed(_)) {
        return Err(Problem::reason(Reason::WrongPhase).with_detail("only a closed lot can be relisted"));
    }
    let (amount, salt) = (reserves::amount(&state.auctions, &view).await?, rand::random());
    let mut definition = view.definition;
    definition.terms.reserve = amount.map(|amount| Reserve { amount, salt });
    definition.relist_of = Some(view.id);
    Ok(definition)
}

/// Creates a draft, unless an earlier attempt already has.
async fn create_draft(state: &ShowsState, id: &AuctionId, definition: Definition) -> Result<(), Problem> {
    let (auctions, seller) = (&state.auctions, definition.seller.clone());
    let command = Command {
        auction: id.clone(),
        actor: Actor {
            id: seller.clone(),
            rights: Rights::SELLER,
        },
        id: Some(id.clone()),
        first_sent: None,
        action: Action::Create(Box::new(definition)),
    };
    // A repeat has another salt and is rejected, so the outcome is read instead.
    auctions.submitter.submit(command).await?;
    match auctions.routes.read(id, Freshness::Linearizable).await {
        Ok(view) if view.definition.seller == seller && view.phase == Phase::Draft => {}
        Ok(_) | Err(RouteError::NotFound) => {
            return Err(Problem::reason(Reason::Taken).with_detail("this lot has already been relisted"));
        }
        Err(why) => return Err(why.into()),
    }
    auctions.accounts.index_listing(&seller, id).await
}

/// The precondition for starting a lot.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NextLot {
    /// The show's `last`: the lot that started most recently, or `null` if none has. If a later lot has started, the
    /// request succeeds and starts nothing.
    #[serde(default, deserialize_with = "parse_after")]
    #[schema(value_type = Option<String>, pattern = "^[A-Za-z0-9_-]{1,64}$")]
    after: After,
}

fn parse_after<'de, D: Deserializer<'de>>(from: D) -> Result<After, D::Error> {
    let Some(text) = Option::<String>::deserialize(from)? else {
        return Ok(After::Nothing);
    };
    let invalid = || <D::Error as serde::de::Error>::custom("after: must be an auction id or null");
    Id::parse(&text).map(After::Lot).ok_or_else(invalid)
}

/// Start the first queued lot. While a lot is running, a request with `after` is refused and one without does nothing.
///
/// If a later lot than `after` has started, the request succeeds and starts nothing. It fails with `lot_running` if the
/// lot in `after` is still running, with `stale` if the show has not started that lot, with `queue_empty` if no lot is
/// queued, and with `show_ended` after the end. An `Idempotency-Key` can replace `after`: a repeat with the same key
/// starts nothing.
#[utoipa::path(post, path = "/api/v1/shows/{id}/next", tag = "shows", request_body = NextLot,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422, 504>))]
pub(crate) async fn next(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    IdempotencyKey(key): IdempotencyKey,
    Json(input): Json<NextLot>,
) -> ShowResponse {
    let stored = state.authorize_sale(&id, &user, "start the next lot of").await?;
    let key = key.map_or_else(rand::random, |key| stable_hash(key.as_str()));
    let show = Box::pin(shows::start_next(&state.commerce, stored, &input.after, key)).await?;
    Ok(axum::Json(state.show_directory.describe_observed(&show).await))
}

/// Start a queued or skipped lot now, ahead of the queue. Does nothing if that lot has already started.
///
/// Fails with `lot_running` while another lot runs.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots/{lot}/start", tag = "shows",
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 504>))]
pub(crate) async fn start(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
) -> ShowResponse {
    let stored = state.authorize_sale(&id, &user, "start a lot of").await?;
    let show = shows::start_chosen(&state.commerce, stored, &lot).await?;
    Ok(axum::Json(state.show_directory.describe_observed(&show).await))
}

/// Start a queued or skipped lot now, with another start price or duration. Does nothing if it has started with them.
///
/// An omitted field keeps its value, and so does the reserve. If the lot has pre-bids, a higher price is `invalid`
/// whatever their amounts, so that the refusal reveals none. Otherwise they stand, and bid from the new price. A lot
/// that has started with other terms returns `wrong_phase`.
///
/// If the request is interrupted, the lot may be waiting with its new terms, and a repeat starts it.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lots/{lot}/start-with", tag = "shows", request_body = OpeningTerms,
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422, 504>))]
pub(crate) async fn start_with(
    State(state): State<Arc<ShowsState>>,
    LotPath(id, lot): LotPath,
    AuthUser(user): AuthUser,
    Json(terms): Json<OpeningTerms>,
) -> ShowResponse {
    let mut show = state.authorize_sale(&id, &user, "start a lot of").await?.value;
    // A dry run, so that a lot that cannot start keeps its terms. The previous one may have closed a moment ago.
    if let Some(running) = show.running().map(|running| running.auction.clone()) {
        let view = shows::read_lot(&state.commerce, &running).await?;
        show.observe(&running, view.as_ref(), wall_ms());
    }
    show.choose(&lot, wall_ms())?;
    terms.apply(&state.auctions, &user, &lot).await?;
    let stored = shows::get(&state.commerce, &id).await?;
    let show = shows::start_chosen(&state.commerce, stored, &lot).await?;
    Ok(axum::Json(state.show_directory.describe_observed(&show).await))
}
