//! Guest tokens. A guest has no account, only a token that the cluster signed. For registered users see
//! [`super::login`].

use super::AccountsState;
use auction::{Id, Reason, Rights};
use axum::extract::State;
use router_auth::{Caller, User, text::generated_name};
use router_core::{
    http::{
        Json, Peer,
        problem::{EdgeCode, Problem, Problems},
    },
    util::{
        home_shard::{first_in_market, guest_tails},
        ids::{base32, is_guest, pack_name},
    },
};
use router_users::{account_store::UserName, vetting::standing};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::ToSchema;

/// How long a new guest waits for their name to be stored. Bidding must not depend on that shard.
const STORE_NAME_WAIT: Duration = Duration::from_secs(1);

/// A request for a guest token.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default)]
pub(crate) struct Guest {
    /// Display name. Generated if absent.
    #[schema(max_length = 40, pattern = r"^[^\x00-\x1f\x7f-\x9f]*$")]
    name: Option<String>,
    /// `bidder` (default) or `seller`.
    #[schema(pattern = "^(bidder|seller)$")]
    role: Option<String>,
}

/// A guest token and its user.
#[derive(Serialize, ToSchema)]
#[schema(as = GuestSession)]
pub(crate) struct TokenBody {
    token: String,
    user: api::User,
    expires_at_ms: u64,
}

/// Issue a guest token. A request with a valid guest token renews it for the same guest.
///
/// The role `seller` needs `auth.guest_sellers`. A guest who gives no name gets a generated one, such as `Otter482135`.
///
/// The guest's id starts with `guest-`. Look the name up with `GET /api/v1/users`.
#[utoipa::path(post, path = "/api/v1/auth/guest", tag = "signin", request_body = Guest,
    responses((status = 200, body = TokenBody), Problems<422, 429>))]
pub(crate) async fn guest(
    State(state): State<Arc<AccountsState>>,
    Peer(peer): Peer,
    Caller(caller): Caller,
    Json(request): Json<Guest>,
) -> Result<axum::Json<TokenBody>, Problem> {
    state.limits.check_guest(peer)?;
    // Auctions outlast tokens, and the leading bidder must keep the same id until the close.
    if let Some(User { id, name, rights, .. }) = caller.filter(|caller| is_guest(&caller.id)) {
        let standing = Box::pin(standing::for_token(&state.options, &state.commerce, &id));
        let (standing, ()) = tokio::join!(standing, store_name(&state, &id, &name, false));
        return token(&state, &id, &name, rights, standing.bits);
    }
    let invalid = |detail: &str| Problem::reason(Reason::Invalid).with_detail(detail);
    let mut rights = Rights::BIDDER;
    match request.role.as_deref() {
        None | Some("bidder") => {}
        Some("seller") if state.options.guest_sellers => rights = rights.and(Rights::SELLER),
        Some("seller") => return Err(Problem::reason(Reason::Auth).with_detail("guests may not sell here")),
        Some(_) => return Err(invalid("role must be bidder or seller")),
    }
    let name = match request.name.as_deref().filter(|name| !name.trim().is_empty()) {
        Some(name) => state.name_policy.chosen(name)?.into_string(),
        None => generated_name::random().into_string(),
    };
    let id = new_id(&state, &name).ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    store_name(&state, &id, &name, true).await;
    token(&state, &id, &name, rights, 0)
}

fn new_id(state: &AccountsState, name: &str) -> Option<Id> {
    let map = state.routes.map();
    // An edge without a map does not know the cluster version.
    let needs_name = map.shards > 0 && !state.commerce.has_release_formats();
    let with_tail = |tail: &str| match needs_name {
        true => id_with_name(name, tail),
        false => anonymous_id(tail),
    };
    let candidates = guest_tails().map_while(|tail| with_tail(&tail));
    first_in_market(&map, &state.options.region, candidates).or_else(|| with_tail(&base32(rand::random(), 8)))
}

/// Stores a guest's name. If that fails, others see no name on the guest's bids until a renewal has stored it.
async fn store_name(state: &AccountsState, id: &Id, name: &str, is_new: bool) {
    if !state.commerce.has_release_formats() {
        return;
    }
    let (accounts, id, name) = (state.accounts.clone(), id.clone(), name.to_owned());
    let write = erased::spawn(async move {
        let is_missing = |known: UserName| known.current.is_none() && known.erased_ms.is_none();
        if (is_new || accounts.user_name(&id).await.is_ok_and(is_missing))
            && let Err(problem) = accounts.store_guest_name(&id, &name).await
        {
            tracing::debug!(guest = %id, code = problem.code, "failed to store a guest's name");
        }
    });
    drop(tokio::time::timeout(STORE_NAME_WAIT, write).await);
}

fn token(
    state: &AccountsState,
    id: &Id,
    name: &str,
    rights: Rights,
    standing: u16,
) -> Result<axum::Json<TokenBody>, Problem> {
    let minted = state
        .tokens
        .mint_for(id, name, rights, standing, state.options.token_ttl_ms);
    let (token, user) = minted.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    Ok(axum::Json(TokenBody {
        token,
        expires_at_ms: user.expires_at_ms,
        user: api::User::from(&user),
    }))
}

/// `guest-anon-` and 59 random bits. At 23 bytes, it is the longest id that needs no allocation.
fn anonymous_id(tail: &str) -> Option<Id> {
    // This letter is no hex digit, so the rest cannot be mistaken for an encoded name.
    let letter = char::from(rand::random_range(b'g'..=b'z'));
    Id::parse(&format!("guest-anon-{letter}{}{tail}", base32(rand::random(), 3)))
}

/// Below cluster version 9, names cannot be stored, and nodes read them from the id. That has the name's ASCII letters
/// and digits. A name with other characters also appears as hex-encoded UTF-8, or packed if that does not fit.
fn id_with_name(name: &str, random: &str) -> Option<Id> {
    let mut plain: String = name.chars().filter(char::is_ascii_alphanumeric).take(20).collect();
    let is_complete = plain == name;
    plain.make_ascii_lowercase();
    if plain.is_empty() {
        plain.push_str("anon");
    }
    let encoded = (!is_complete).then(|| format!("guest-{plain}-{}{random}", hex::encode(name)));
    let with_full_name = encoded.and_then(|id| Id::parse(&id));
    if with_full_name.is_none() && !name.is_ascii() {
        return Id::parse(&format!("guest-anon-{}{random}", pack_name(name)));
    }
    with_full_name.or_else(|| Id::parse(&format!("guest-{plain}-{random}")))
}
