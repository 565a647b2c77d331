//! Account endpoints: read, rename and delete one's own account, look up names, and administer other accounts.

use super::{AccountsState, aliases};
use auction::{Id, Reason, Rights};
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use commerce::error::Cause;
use marketplace::account::{Account, AccountOp, TEXT_MAX};
use router_audit::PersonalData;
use router_auth::{AuthUser, TokenUser, User};
use router_core::{
    audit_text::Sentence,
    http::{
        IfMatch, Json, Peer,
        etag::{Etag, Precondition},
        problem::{EdgeCode, Problem, Problems},
    },
    sentence,
};
use router_outbound::unlink;
use router_site::social::user_directory;
use router_users::{account_store::handles, revocations::Reach};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// A linked login identity.
#[derive(Serialize, ToSchema)]
#[schema(as = Identity)]
struct IdentityBody {
    id: String,
    /// The identity provider.
    issuer: String,
    /// The user's id at that provider.
    subject: String,
    since_ms: u64,
}

impl IdentityBody {
    fn all(account: &Account) -> Vec<IdentityBody> {
        let one = |(id, linked): (&Id, &marketplace::account::LinkedIdentity)| IdentityBody {
            id: id.into(),
            issuer: linked.issuer.clone(),
            subject: linked.subject.clone(),
            since_ms: linked.since_ms,
        };
        // An entry without an issuer was erased and only keeps its link to this account.
        let known = account.linked.iter().filter(|(_, linked)| !linked.issuer.is_empty());
        known.map(one).collect()
    }
}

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
    /// The roles that the nodes' configuration grants besides `roles`, and that no request can remove. Only in the
    /// staff's view.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    configured_roles: Vec<&'static str>,
    sessions: Vec<SessionRow>,
    /// Additional linked identities.
    identities: Vec<IdentityBody>,
    /// The reason for the ban, if the account is banned.
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked: Option<String>,
    /// Send it as `If-Match` with a change of the name, the handle, the roles or the ban, to get 412 if any of them has
    /// changed since.
    etag: String,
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

impl From<&Account> for AccountBody {
    fn from(account: &Account) -> AccountBody {
        let session = |(id, session): (&Id, &marketplace::account::Session)| SessionRow {
            id: id.into(),
            device: session.device.clone(),
            since_ms: session.created_ms,
            used_ms: session.refreshed_ms,
            ends_ms: session.expires_ms,
        };
        AccountBody {
            id: (&account.id).into(),
            name: account.name.clone(),
            handle: account.handle.as_ref().map(handles::from_record_id),
            issuer: account.issuer.clone(),
            subject: account.subject.clone(),
            since_ms: account.created_ms,
            roles: router_auth::roles(account.rights),
            configured_roles: Vec::new(),
            sessions: account.sessions.iter().map(session).collect(),
            identities: IdentityBody::all(account),
            blocked: account.ban_reason.clone(),
            etag: etag_of(account).into(),
        }
    }
}

impl AccountBody {
    fn for_staff(state: &AccountsState, account: &Account) -> AccountBody {
        let is_configured = state.options.operators.contains(&account.id);
        AccountBody {
            configured_roles: if is_configured { vec!["operator"] } else { Vec::new() },
            ..AccountBody::from(account)
        }
    }
}

pub(crate) fn etag_of(account: &Account) -> Etag {
    Etag::of(&(&account.name, &account.handle, account.rights.0, &account.ban_reason))
}

/// Get the caller's account.
#[utoipa::path(get, path = "/api/v1/me", tag = "me",
    responses((status = 200, body = AccountBody), Problems<401, 403, 404>))]
pub(crate) async fn get(
    State(state): State<Arc<AccountsState>>,
    TokenUser(user): TokenUser,
) -> Result<axum::Json<AccountBody>, Problem> {
    let account = state.accounts.own_command(&user, AccountOp::Read).await?;
    Ok(axum::Json(AccountBody::from(&*account)))
}

/// The editable fields of an account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AccountChange)]
pub(crate) struct RenameRequest {
    #[schema(
        min_length = 1,
        max_length = 40,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
    )]
    name: String,
}

/// Change the caller's display name. Existing tokens keep the old name until they expire.
///
/// A name has 1 to 40 characters and is not unique. Direction marks and invisible characters are removed. A name with
/// nothing visible, or with a control character, is `invalid`, and one with a word of `chat.banned_words` is
/// `banned_name`. A new account starts with its name at the provider, or with a generated one if that is empty or has a
/// banned word.
#[utoipa::path(put, path = "/api/v1/me", tag = "me", request_body = RenameRequest,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = AccountBody), Problems<401, 403, 412, 422>))]
pub(crate) async fn change(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(command): Json<RenameRequest>,
) -> Result<axum::Json<AccountBody>, Problem> {
    let name = state.name_policy.chosen(&command.name)?.into_string();
    if precondition.is_set() {
        let before = state.accounts.own_command(&user, AccountOp::Read).await?;
        if before.name != name {
            precondition.check(&etag_of(&before))?;
        }
    }
    let account = state.accounts.own_command(&user, AccountOp::Rename { name }).await?;
    state.accounts.cache_name(&user.id, Some(account.name.clone()));
    user_directory::update(&state.social, &account, None).await;
    Ok(axum::Json(AccountBody::from(&*account)))
}

/// Delete the caller's account and end its sessions and shows. Bids and chat messages remain under an anonymous id.
/// Refused while the account has a scheduled or running auction, an unfinished sale, a charge in progress, a debt, an
/// unpaid balance, or sales that can still be charged back, and while it leads a live auction. Its unpaid purchases are
/// cancelled.
#[utoipa::path(delete, path = "/api/v1/me", tag = "me",
    responses((status = 204), Problems<401, 403, 404, 409>))]
pub(crate) async fn erase(
    State(state): State<Arc<AccountsState>>,
    TokenUser(user): TokenUser,
) -> Result<StatusCode, Problem> {
    let before = state.accounts.own_command(&user, AccountOp::Read).await?;
    commerce::accounts::check_erasable(&state.commerce, &before).await?;
    Box::pin(commerce::accounts::withdraw_pre_bids(&state.commerce, &before)).await?;
    Box::pin(commerce::shows::end_all(&state.commerce, &user.id)).await?;
    Box::pin(state.revoke_claimed_guests(&user.id)).await?;
    Box::pin(state.social.erase_report_notes(&user.id)).await?;
    state.redactions.erase_guest_names(&user.id).await?;
    Box::pin(commerce::accounts::erase_records(&state.commerce, &user.id)).await?;
    state.social.erase(&user.id).await?;
    state.redactions.erase_name(&user.id).await?;
    commerce::accounts::handles::detach_all(&state.commerce, &user.id, before.handle.as_ref()).await?;
    router_users::api_tokens::revoke_created_by(&state.social.commerce.records, &user.id).await?;
    commerce::accounts::erase_late_writes(&state.commerce, &user.id).await?;
    let identities = aliases::provider_users(&before);
    unlink::plan(&state.commerce, &identities).await?;
    let after = state
        .withdraw_access(&user.id, AccountOp::Erase, Reach::TokensAndStreams)
        .await?;
    // A banned account keeps its identities, so that they stay banned.
    let released: Vec<&Id> = before
        .linked
        .keys()
        .filter(|id| !after.linked.contains_key(*id))
        .collect();
    aliases::release(&state, &user.id, released).await;
    state.accounts.cache_name(&user.id, None);
    unlink::start(&state.commerce, &identities).await;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Deserialize)]
pub(crate) struct NamesQuery {
    id: String,
}

/// Display names.
#[derive(Serialize, ToSchema)]
pub(crate) struct Names {
    /// By id. Ids without an account are omitted.
    names: BTreeMap<String, String>,
}

/// Look up display names. `id` takes up to 50 comma-separated account ids.
#[utoipa::path(get, path = "/api/v1/users", tag = "me", params(("id" = String, Query)),
    responses((status = 200, body = Names), Problems<422, 429>))]
pub(crate) async fn names(
    State(state): State<Arc<AccountsState>>,
    Peer(peer): Peer,
    query: Result<Query<NamesQuery>, QueryRejection>,
) -> Result<axum::Json<Names>, Problem> {
    state.limits.check_names(peer)?;
    let invalid = || Problem::reason(Reason::Invalid).with_field("id", "must be 1 to 50 comma-separated ids");
    let Query(query) = query.map_err(|_| invalid())?;
    let ids: Option<Vec<Id>> = query.id.split(',').map(Id::parse).collect();
    let ids = ids.filter(|ids| ids.len() <= NAMES_MAX).ok_or_else(invalid)?;
    let names = state.accounts.names_of(ids).await;
    Ok(axum::Json(Names { names }))
}

/// Get any account. For operators and auditors. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/users/{id}", tag = "me", params(("id" = String, Path)),
    responses((status = 200, body = AccountBody), Problems<401, 403, 404>))]
pub(crate) async fn get_any(
    State(state): State<Arc<AccountsState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<AccountBody>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let id = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let account = state.accounts.command(&id, AccountOp::Read).await?;
    if id != user.id {
        let owner = vec![id.to_string()];
        state.audit.record_read(&user, PersonalData::Account, owner).await?;
    }
    Ok(axum::Json(AccountBody::for_staff(&state, &account)))
}

/// An operator's change to an account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AdminAccountChange)]
pub(crate) struct AdministerRequest {
    /// The complete set of roles: `bidder` and `seller` (the defaults), `moderator`, `auditor`, `operator`. An account
    /// without roles can only watch.
    roles: Option<Vec<String>>,
    /// Bans the account with this reason. An empty string lifts the ban.
    blocked: Option<String>,
}

impl AdministerRequest {
    fn rights(&self) -> Result<Option<Rights>, Problem> {
        let why = "bidder, seller, moderator, auditor, operator";
        let unknown = || Problem::reason(Reason::Invalid).with_field("roles", why);
        let rights = self
            .roles
            .as_ref()
            .map(|roles| router_auth::rights(roles).ok_or_else(unknown));
        rights.transpose()
    }

    fn ban_reason(&self) -> Option<&str> {
        self.blocked.as_deref().filter(|reason| !reason.is_empty())
    }

    /// An operator who banned themselves could not undo it, and may be the site's only one.
    fn check_ban(&self, operator: &User, target: &Id) -> Result<(), Problem> {
        let Some(reason) = self.ban_reason() else { return Ok(()) };
        if operator.token_creator().unwrap_or(&operator.id) == target {
            let problem = Problem::reason(Reason::Invalid).with_field("blocked", "you cannot ban yourself");
            return Err(problem.with_cause(Cause::OwnAccount));
        }
        if reason.len() > TEXT_MAX {
            let fitting = reason[..reason.floor_char_boundary(TEXT_MAX)].chars().count();
            let problem = Problem::edge(EdgeCode::TooLarge).with_field("blocked", format!("at most {TEXT_MAX} bytes"));
            return Err(problem.with_limit(fitting));
        }
        Ok(())
    }

    fn check_precondition(&self, precondition: &Precondition, account: &Account) -> Result<(), Problem> {
        let keeps_rights = self
            .rights()?
            .is_none_or(|rights| rights.and(Rights::MEMBER) == account.rights);
        let keeps_ban = self.blocked.is_none() || self.ban_reason() == account.ban_reason.as_deref();
        if keeps_rights && keeps_ban {
            return Ok(());
        }
        Ok(precondition.check(&etag_of(account))?)
    }
}

fn describe_roles(account: &Account, rights: Rights) -> Sentence {
    let names = |rights| match router_auth::roles(rights) {
        roles if roles.is_empty() => "none".to_owned(),
        roles => roles.join(", "),
    };
    let what = sentence!("Set the roles of user {} to {}", account.id, names(rights));
    what.with("previous_roles", names(Rights(account.rights.0 & !Rights::MEMBER.0)))
}

/// Set an account's roles or ban it. For operators, who cannot ban themselves. Recorded in the audit log.
///
/// A ban ends the user's sessions and shows, and cancels their open auctions and unpaid sales. The user sees its reason.
#[utoipa::path(put, path = "/api/v1/admin/users/{id}", tag = "me",
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)), request_body = AdministerRequest,
    responses((status = 200, body = AccountBody), Problems<401, 403, 404, 412, 422>))]
pub(crate) async fn administer(
    State(state): State<Arc<AccountsState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<AdministerRequest>,
) -> Result<axum::Json<AccountBody>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let target_id = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    // The body may have been held back until after a demotion, in order to undo it.
    state.authorizer.recheck(&user).await?;
    let mut account = state.accounts.command(&target_id, AccountOp::Read).await?;
    request.check_ban(&user, &target_id)?;
    request.check_precondition(&precondition, &account)?;
    let mut commands = Vec::new();
    if let Some(rights) = request.rights()? {
        let expected = account.rights;
        let command = match precondition.is_set() && state.commerce.has_release_formats() {
            true => AccountOp::ReplaceRights { expected, rights },
            false => AccountOp::SetRights { rights },
        };
        commands.push((command, describe_roles(&account, rights), None));
    }
    let blocked = request.blocked.as_ref().map(|reason| !reason.is_empty());
    if let Some(reason) = request.blocked {
        let reason = Some(reason).filter(|reason| !reason.is_empty());
        let what = match reason {
            Some(_) => sentence!("Banned user {}", target_id),
            None => sentence!("Unbanned user {}", target_id),
        };
        commands.push((AccountOp::Ban { reason: reason.clone() }, what, reason));
    }
    for (command, what, why) in commands {
        tracing::info!(who = %user.id, %target_id, ?command, "an operator is changing an account");
        let entry = state.audit.begin(&user, what, why.as_deref()).await?;
        let result = match revoked_by(&command, account.rights) {
            Some(reach) => state.withdraw_access(&target_id, command, reach).await,
            None => state.accounts.command(&target_id, command).await,
        };
        account = entry.finish(result).await?;
    }
    commerce::inbox::staff::enroll(&state.commerce, &target_id, account.rights).await;
    if let Some(blocked) = blocked {
        router_auctions::bidders::set_banned_everywhere(&state.auctions, &user, &target_id, blocked).await?;
    }
    Ok(axum::Json(AccountBody::for_staff(&state, &account)))
}

/// What an operator's command must revoke, because it does not read the account.
fn revoked_by(command: &AccountOp, held: Rights) -> Option<Reach> {
    let rights = match command {
        AccountOp::Ban { reason: Some(_) } => return Some(Reach::TokensAndStreams),
        AccountOp::SetRights { rights } | AccountOp::ReplaceRights { rights, .. } => rights,
        _ => return None,
    };
    if held.has(Rights::SELLER) && !rights.has(Rights::SELLER) {
        return Some(Reach::TokensAndStreams);
    }
    (!rights.and(Rights::MEMBER).has(held)).then_some(Reach::Tokens)
}
