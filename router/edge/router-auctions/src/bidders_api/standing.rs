//! The levels that sellers may choose, and a bidder's paid orders and strikes.

use super::BiddersState;
use auction::Id;
use axum::extract::{Path, State};
use commerce_core::{
    bidders::{guest_bans, history},
    context::Context,
    guest_owner::own_ids,
};
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch,
        etag::Etag,
        problem::{Problem, Problems},
    },
    options::BidderPolicy,
    sentence,
    util::ids::is_guest,
};
use router_users::vetting::{levels, standing};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The site's rules for bidders.
#[derive(Serialize, ToSchema)]
pub(crate) struct BiddingRules {
    /// The levels that sellers may choose, weakest first.
    bidder_levels: Vec<api::BidderLevel>,
}

/// Get the site's rules for bidders.
///
/// `card` needs a card processor. A site without an identity provider offers only `anyone`. Levels below
/// `bidders.min_level` are left out.
///
/// The access token's `bidding` claim has the values `address`, `card`, `established` (exempt from the limit for new
/// bidders) and `suspended`. A token without the claim counts as that of a new bidder with an empty wallet, and so may
/// one that was issued while the bidder's shard was unreadable.
#[utoipa::path(get, path = "/api/v1/bidding", tag = "bidders", responses((status = 200, body = BiddingRules)))]
pub(crate) async fn rules(State(state): State<Arc<BiddersState>>) -> axum::Json<BiddingRules> {
    let bidder_levels = levels::offered(&state.auctions.options, &state.auctions.commerce);
    axum::Json(BiddingRules { bidder_levels })
}

/// A win that its bidder did not pay for, or whose payment their bank took back.
#[derive(Serialize, ToSchema)]
pub(crate) struct Strike {
    auction: String,
    /// Unix milliseconds.
    at_ms: u64,
    /// When it stops counting.
    expires_ms: u64,
    /// Present and true if it is for a lost chargeback.
    #[serde(skip_serializing_if = "Option::is_none")]
    chargeback: Option<bool>,
}

/// What counts against a bidder because other accounts have saved the same card.
#[derive(Serialize, ToSchema)]
pub(crate) struct SharedCard {
    /// The number of those accounts' strikes.
    strikes: u64,
    /// The bidder cannot bid with this card: one of the accounts is banned or has a failed charge, or there are ten.
    blocked: bool,
    /// For staff: the accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    accounts: Option<Vec<String>>,
}

/// A bidder's present standing. Their token has it from its next refresh.
#[derive(Serialize, ToSchema)]
pub struct BidderRecord {
    /// Counted up to 50, without very small, refunded and charged-back orders.
    paid_orders: u64,
    /// The paid orders that an account needs to be established.
    paid_orders_needed: u64,
    /// Whether the bidder is exempt from the limit for new bidders.
    established: bool,
    /// The strikes that count, oldest first.
    strikes: Vec<Strike>,
    /// The end of the suspension in Unix milliseconds, if the bidder is suspended.
    #[serde(skip_serializing_if = "Option::is_none")]
    suspended_until_ms: Option<u64>,
    /// The won lots whose charge has failed. The bidder cannot bid until each is paid or has ended. Absent if empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_charges: Option<Vec<String>>,
    /// Present if the bidder's card counts against them. Staff get it for any shared card.
    #[serde(skip_serializing_if = "Option::is_none")]
    shared_card: Option<SharedCard>,
    /// For staff, about a guest: whether the guest is banned.
    #[serde(skip_serializing_if = "Option::is_none")]
    banned: Option<bool>,
    /// Staff send it as `If-Match` when they clear the strikes, to get 412 if one has been added since.
    etag: String,
}

fn strikes_etag(history: &history::BidderHistory) -> Etag {
    let strikes: Vec<_> = history
        .strikes
        .iter()
        .map(|strike| (&strike.auction, strike.at_ms))
        .collect();
    Etag::of(&strikes)
}

impl BidderRecord {
    #[erased::boxed]
    pub async fn read(policy: &BidderPolicy, cx: &Context, user: &Id) -> Result<BidderRecord, Problem> {
        let history = standing::history(cx, user).await?;
        Ok(BidderRecord::new(policy, user, &history, false))
    }

    fn new(policy: &BidderPolicy, user: &Id, history: &history::BidderHistory, is_for_staff: bool) -> BidderRecord {
        let strike = |strike: &history::Strike| Strike {
            auction: String::from(&strike.auction),
            at_ms: strike.at_ms,
            expires_ms: strike.expires_ms,
            chargeback: strike.is_chargeback.then_some(true),
        };
        let (card, failed) = (&history.shared_card, history.failed_charges.iter());
        let failed: Vec<String> = failed.map(|win| String::from(&win.auction)).collect();
        let counts = card.is_blocked || !card.strike_expiries_ms.is_empty();
        let shared_card = (counts || is_for_staff && !card.accounts.is_empty()).then(|| SharedCard {
            strikes: card.strike_expiries_ms.len() as u64,
            blocked: card.is_blocked,
            accounts: is_for_staff.then(|| card.accounts.iter().map(String::from).collect()),
        });
        BidderRecord {
            paid_orders: history.paid_orders as u64,
            paid_orders_needed: policy.paid_orders as u64,
            established: history.is_established(user, policy.paid_orders),
            strikes: history.strikes.iter().map(strike).collect(),
            suspended_until_ms: history.suspended_until_ms(policy.suspension_strikes),
            failed_charges: (!failed.is_empty()).then_some(failed),
            shared_card,
            banned: None,
            etag: strikes_etag(history).into(),
        }
    }

    pub(super) async fn for_staff(state: &BiddersState, user: &Id) -> Result<axum::Json<BidderRecord>, Problem> {
        let cx = &state.auctions.commerce;
        let history = standing::history(cx, user).await?;
        let mut record = BidderRecord::new(&state.auctions.options.bidders, user, &history, true);
        if is_guest(user) {
            record.banned = Some(guest_bans::list(cx).await?.contains(user));
        }
        Ok(axum::Json(record))
    }
}

/// Get the caller's paid orders and strikes.
///
/// An order counts as paid while the buyer has paid prices of at least 2% of its currency's limit for new bidders, less
/// refunds. A lost chargeback undoes it. An order does not count if its seller shares a card with the buyer, or if its
/// currency has no limit while others have one.
///
/// A chargeback earns no strike if any lot of that payment was unshipped after its deadline, had a banned seller, had a
/// complaint that staff had not taken up, or had a refund that had not been sent. Its strike is removed if the bank
/// changes its decision, or the seller is banned later.
///
/// A cancellation by the seller earns a strike only if the card was declined or removed. A cancellation by an operator
/// earns none, nor does an unpaid second-chance offer, or a win that the site or the seller kept the buyer from paying.
/// The lots of one order earn one strike together, but a lot that is won after that strike can earn another.
#[utoipa::path(get, path = "/api/v1/me/bidding", tag = "bidders",
    responses((status = 200, body = BidderRecord), Problems<401, 403>))]
pub(crate) async fn own_record(
    State(state): State<Arc<BiddersState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let auctions = &state.auctions;
    auctions.limits.check_command(&user)?;
    let record = BidderRecord::read(&auctions.options.bidders, &auctions.commerce, &user.id).await?;
    Ok(axum::Json(record))
}

/// Get the paid orders and strikes of an account or a guest. For moderators and operators.
#[utoipa::path(get, path = "/api/v1/admin/bidders/{id}", tag = "bidders", params(("id" = String, Path)),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 422>))]
pub(crate) async fn any_record(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let bidder = state.authorize_staff(&user, &id)?;
    BidderRecord::for_staff(&state, &bidder).await
}

/// Clear all strikes of an account or a guest. For moderators and operators. Recorded in the audit log.
///
/// Staff cannot clear their own strikes.
#[utoipa::path(delete, path = "/api/v1/admin/bidders/{id}/strikes", tag = "bidders", params(("id" = String, Path),
        ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 412, 422>))]
pub(crate) async fn clear_strikes(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let (bidder, cx) = (state.authorize_staff(&user, &id)?, &state.auctions.commerce);
    if precondition.is_set() {
        let before = standing::history(cx, &bidder).await?;
        if !before.strikes.is_empty() {
            precondition.check(&strikes_etag(&before))?;
        }
    }
    let ids = own_ids(cx, &bidder).await?;
    let what = sentence!("Cleared the strikes of user {}", bidder);
    let entry = state.auctions.audit.begin(&user, what, None).await?;
    entry.finish(history::clear_strikes(cx, &user.id, &ids).await).await?;
    BidderRecord::for_staff(&state, &bidder).await
}
