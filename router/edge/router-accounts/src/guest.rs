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
use router_users::vetting::standing;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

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
/// The guest's id starts with `guest-` and holds 14 characters of the name, or 20 ASCII letters and digits. Viewers who
/// have seen none of the guest's chat messages see a longer name shortened.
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
        let standing = Box::pin(standing::for_token(&state.options, &state.commerce, &id))
            .await
            .bits;
        return token(&state, &id, &name, rights, standing);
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
    let candidates = guest_tails().map_while(|tail| id_with_tail(&name, &tail));
    let id = first_in_market(&state.routes.map(), &state.options.region, candidates).or_else(|| guest_id(&name));
    let id = id.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    token(&state, &id, &name, rights, 0)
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

/// Generates `guest-NAME-XXXXXXXX` from the name's ASCII letters and digits and 40 random bits, which prevent
/// impersonation by requesting the same name repeatedly.
pub fn guest_id(name: &str) -> Option<Id> {
    id_with_tail(name, &base32(rand::random::<u64>(), 8))
}

/// Guests are not stored, so other viewers read the name from the id. A name with other characters therefore also
/// appears as hex-encoded UTF-8 before the random part, or packed if that does not fit.
fn id_with_tail(name: &str, random: &str) -> Option<Id> {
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
