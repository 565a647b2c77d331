//! Account endpoints: read, rename and delete one's own account, look up names, and administer other accounts.

use super::{
    guest::shown_name,
    handles,
    identities::{self, IdentityBody},
    name_cache::is_member,
};
use crate::{
    edge::State,
    http::{
        Json, Peer, Signed,
        problem::{EdgeCode, Problem},
    },
};
use auction::{
    Id, Reason, Rights,
    people::{Person, Wish},
};
use axum::{
    extract::{Path, Query, State as FromState, rejection::QueryRejection},
    http::StatusCode,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// Maximum ids per name lookup.
const NAMES_MAX: usize = 50;

/// An account, as its owner sees it.
#[derive(Serialize, ToSchema)]
#[schema(as = Account)]
pub(crate) struct AccountBody {
    id: String,
    name: String,
    /// The unique handle. The profile page is at `/u/{handle}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    handle: Option<String>,
    /// The identity provider.
    issuer: String,
    /// The user's id at that provider.
    subject: String,
    /// Creation time, in Unix milliseconds.
    since_ms: u64,
    roles: Vec<&'static str>,
    sessions: Vec<SessionRow>,
    /// Additional linked identities.
    identities: Vec<IdentityBody>,
    /// The reason for the ban, if the account is banned.
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked: Option<String>,
}

/// A login session.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountSession)]
pub(crate) struct SessionRow {
    id: String,
    device: String,
    since_ms: u64,
    used_ms: u64,
    ends_ms: u64,
}

impl From<&Person> for AccountBody {
    fn from(person: &Person) -> AccountBody {
        let session = |(id, session): (&Id, &auction::people::Session)| SessionRow {
            id: id.into(),
            device: session.device.clone(),
            since_ms: session.since_ms,
            used_ms: session.turned_ms,
            ends_ms: session.ends_ms,
        };
        AccountBody {
            id: (&person.id).into(),
            name: person.name.clone(),
            handle: person.handle.as_ref().map(handles::shown),
            issuer: person.issuer.clone(),
            subject: person.subject.clone(),
            since_ms: person.since_ms,
            roles: crate::auth::roles(person.rights),
            sessions: person.sessions.iter().map(session).collect(),
            identities: IdentityBody::all(person),
            blocked: person.blocked.clone(),
        }
    }
}

pub(crate) async fn ask(state: &Arc<State>, user: &crate::auth::User, wish: Wish) -> Result<Arc<Person>, Problem> {
    state.limit_command(user)?;
    if !user.rights.has(Rights::MEMBER) {
        return Err(Problem::reason(Reason::Auth).because("guests have no account"));
    }
    state.person(&user.id, wish).await
}

/// Get the caller's account.
#[utoipa::path(get, path = "/api/v1/me",
    responses((status = 200, body = AccountBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem)))]
pub(crate) async fn look(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
) -> Result<axum::Json<AccountBody>, Problem> {
    let person = ask(&state, &user, Wish::Look).await?;
    Ok(axum::Json(AccountBody::from(&*person)))
}

/// The editable fields of an account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AccountChange)]
pub(crate) struct Changed {
    #[schema(
        min_length = 1,
        max_length = 40,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
    )]
    name: String,
}

/// Change the caller's display name. Existing tokens keep the old name until they expire.
#[utoipa::path(put, path = "/api/v1/me", request_body = Changed,
    responses((status = 200, body = AccountBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn change(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    Json(wish): Json<Changed>,
) -> Result<axum::Json<AccountBody>, Problem> {
    let name = shown_name(&wish.name)?;
    let person = ask(&state, &user, Wish::Rename { name }).await?;
    state.renamed(&user.id, Some(person.name.clone()));
    Ok(axum::Json(AccountBody::from(&*person)))
}

/// Delete the caller's account and end its sessions. Bids and chat messages remain under an anonymous id.
#[utoipa::path(delete, path = "/api/v1/me",
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn erase(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
) -> Result<StatusCode, Problem> {
    let before = ask(&state, &user, Wish::Look).await?;
    let after = ask(&state, &user, Wish::Erase).await?;
    // A banned account keeps its identities, so that they stay banned.
    let let_go: Vec<&Id> = before
        .linked
        .keys()
        .filter(|id| !after.linked.contains_key(*id))
        .chain(&before.handle)
        .collect();
    identities::release(&state, &user.id, let_go).await;
    state.renamed(&user.id, None);
    state.deny(&user.id);
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Deserialize)]
pub(crate) struct Asked {
    id: String,
}

/// Display names.
#[derive(Serialize, ToSchema)]
pub(crate) struct Names {
    /// By id. Ids without an account are omitted.
    names: BTreeMap<String, String>,
}

/// Look up display names. `id` takes up to 50 comma-separated account ids.
#[utoipa::path(get, path = "/api/v1/people", params(("id" = String, Query)),
    responses((status = 200, body = Names), (status = 422, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn names(
    FromState(state): FromState<Arc<State>>,
    Peer(peer): Peer,
    asked: Result<Query<Asked>, QueryRejection>,
) -> Result<axum::Json<Names>, Problem> {
    state.limit_names(peer)?;
    let wrong = || Problem::reason(Reason::Invalid).because("id: 1 to 50 ids with commas between them");
    let Query(asked) = asked.map_err(|_| wrong())?;
    let ids: Option<Vec<Id>> = asked.id.split(',').map(Id::parse).collect();
    let ids = ids.filter(|ids| ids.len() <= NAMES_MAX).ok_or_else(wrong)?;
    let names = state.names_of(ids).await;
    Ok(axum::Json(Names { names }))
}

/// Get any account. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/people/{id}", operation_id = "person", params(("id" = String, Path)),
    responses((status = 200, body = AccountBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem)))]
pub(crate) async fn person(
    FromState(state): FromState<Arc<State>>,
    Path(id): Path<String>,
    Signed(user): Signed,
) -> Result<axum::Json<AccountBody>, Problem> {
    state.limit_command(&user)?;
    if !user.oversees() {
        return Err(Problem::reason(Reason::Auth).because("for operators and auditors"));
    }
    let id = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let person = state.person(&id, Wish::Look).await?;
    Ok(axum::Json(AccountBody::from(&*person)))
}

/// An operator's change to an account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AccountJudgement)]
pub(crate) struct Judged {
    /// The complete set of roles: `bidder` and `seller` (the defaults), `moderator`, `auditor`, `operator`. An account
    /// without roles can only watch.
    roles: Option<Vec<String>>,
    /// Bans the account with this reason. An empty string lifts the ban.
    blocked: Option<String>,
}

/// Set an account's roles or ban it. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/people/{id}", params(("id" = String, Path)), request_body = Judged,
    responses((status = 200, body = AccountBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn judge(
    FromState(state): FromState<Arc<State>>,
    Path(id): Path<String>,
    Signed(user): Signed,
    Json(judged): Json<Judged>,
) -> Result<axum::Json<AccountBody>, Problem> {
    state.limit_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).because("for operators"));
    }
    let person = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    // A token outlives a revoked role. Check the stored account, so that a demoted operator cannot restore the role.
    if is_member(&user.id) {
        let own = state.person(&user.id, Wish::Look).await?;
        if own.blocked.is_some() || !state.rights_of(&own).has(Rights::OPERATOR) {
            return Err(Problem::reason(Reason::Auth).because("for operators"));
        }
    }
    let mut wishes = Vec::new();
    if let Some(roles) = &judged.roles {
        let known = "roles: bidder, seller, moderator, auditor, operator";
        let unknown = || Problem::reason(Reason::Invalid).because(known);
        let rights = crate::auth::rights(roles).ok_or_else(unknown)?;
        let what = format!("roles of {person}: {}", crate::auth::roles(rights).join(" "));
        wishes.push((Wish::Grant { rights }, what, None));
    }
    let blocked = judged.blocked.as_ref().map(|reason| !reason.is_empty());
    if let Some(reason) = judged.blocked {
        let reason = Some(reason).filter(|reason| !reason.is_empty());
        let what = match reason {
            Some(_) => format!("shut out {person}"),
            None => format!("let {person} in again"),
        };
        wishes.push((Wish::Block { reason: reason.clone() }, what, reason));
    }
    let mut now = None;
    for (wish, what, why) in wishes {
        tracing::info!(who = %user.id, %person, ?wish, "an operator's word on an account");
        now = Some(state.person(&person, wish).await?);
        state.deed(&user, &what, why.as_deref());
    }
    let now = match now {
        Some(now) => now,
        None => state.person(&person, Wish::Look).await?,
    };
    if blocked == Some(true) {
        state.deny(&person);
    }
    if let Some(blocked) = blocked {
        crate::auctions::bidders::everywhere(&state, &user, &person, blocked).await?;
    }
    Ok(axum::Json(AccountBody::from(&*now)))
}
