//! Lets staff find accounts by name, e-mail address or handle.
//!
//! Accounts are spread over all shards, so the directory keeps one entry for each in a single partition. A whole
//! address, an `@handle` or a word's prefix is looked up, and any other search scans it. The e-mail address is the one
//! that the identity provider reported. It never authenticates anyone.

use super::{
    Social,
    directory_store::{self, DirectoryEntry, PARTITION, fold},
};
use auction::{Id, Reason};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce_core::context::Context;
use commerce_core::records::{Page, Stored};
use marketplace::account::Account;
use router_audit::PersonalData;
use router_auth::AuthUser;
use router_core::http::{
    problem::{Problem, Problems},
    query,
    text::invalid_text,
};
use router_users::account_store::handles;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::{IntoParams, ToSchema};

const RESULTS_MAX: usize = 50;
const ENTRIES_PER_READ: usize = 2_000;
const EMAIL_MAX: usize = 254;
/// Signing in must not depend on the directory's shard.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

/// Records an account's current name and handle, and its e-mail address if one is given. Best effort.
#[erased::boxed]
pub async fn update(state: &Social, account: &Account, email: Option<&str>) {
    let entry = DirectoryEntry {
        name: account.name.clone(),
        email: email.filter(|email| email.len() <= EMAIL_MAX).map(String::from),
        handle: account.handle.as_ref().map(handles::from_record_id),
    };
    let updated = directory_store::set(&state.commerce, &account.id, Some(entry));
    if !matches!(tokio::time::timeout(UPDATE_TIMEOUT, updated).await, Ok(Ok(()))) {
        tracing::warn!(account = %account.id, "cannot update the user directory; the next sign-in tries again");
    }
}

pub(super) async fn remove(cx: &Context, account: &Id) -> Result<(), Problem> {
    Ok(directory_store::set(cx, account, None).await?)
}

/// The stored e-mail address of an account.
#[erased::boxed]
pub async fn email(state: &Social, account: &Id) -> Result<Option<String>, Problem> {
    let entry = state
        .commerce
        .records
        .get::<DirectoryEntry>(&PARTITION, account.as_str())
        .await?;
    Ok(entry.and_then(|entry| entry.value.email))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserQuery {
    /// Part of a name, e-mail address or handle, or a whole account id. A whole address, or `@` and a whole handle,
    /// returns only its owners if it has any.
    #[param(min_length = 2, max_length = 254)]
    q: String,
    /// `q` is a whole address or handle, with or without `@`, so skip the scan for others. Ignored for an address
    /// until an upgrade has indexed the older ones.
    exact: Option<bool>,
    /// `q` starts at a word of a name, a handle or an address's local part, so use the index instead of a scan. Ignored
    /// until an upgrade has indexed the older accounts.
    prefix: Option<bool>,
}

/// An account that matches a search.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserMatch {
    id: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    email: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    handle: Option<String>,
}

impl From<Stored<DirectoryEntry>> for UserMatch {
    fn from(entry: Stored<DirectoryEntry>) -> UserMatch {
        UserMatch {
            id: entry.name,
            name: router_auth::text::CleanText::new(&entry.value.name).into_string(),
            email: entry.value.email,
            handle: entry.value.handle,
        }
    }
}

/// Up to 50 accounts.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserMatches {
    items: Vec<UserMatch>,
}

/// Search the accounts. For operators and auditors. An account of release 0.1.0 is found from its next sign-in.
///
/// An account is known from its latest sign-in, with the e-mail address that the identity provider reported. `prefix`
/// matches at the first eight words, so `bri` finds Ann O'Brien. It considers up to 200 accounts that have the text's
/// longest word.
#[utoipa::path(get, path = "/api/v1/admin/users", tag = "user_directory", params(UserQuery),
    responses((status = 200, body = UserMatches), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn search(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    params: Result<Query<UserQuery>, QueryRejection>,
) -> Result<axum::Json<UserMatches>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let UserQuery { q: text, exact, prefix } = query(params)?;
    if !(2..=EMAIL_MAX).contains(&text.chars().count()) {
        return Err(invalid_text("q", "2 to 254 characters", &text, EMAIL_MAX));
    }
    let folded = fold(text.trim());
    let is_exact = exact == Some(true);
    let owners = match folded.split_once('@') {
        Some(("", handle)) => Some(find_handle(&state, handle).await?),
        None if is_exact => Some(find_handle(&state, &folded).await?),
        None => None,
        Some(_) => {
            let entries = directory_store::find_by_email(&state.commerce, &folded, RESULTS_MAX).await?;
            entries.map(|entries| entries.into_iter().map(UserMatch::from).collect())
        }
    };
    let items = match owners {
        Some(owners) if is_exact || !owners.is_empty() => owners,
        _ if prefix == Some(true) => find_prefix(&state, &folded).await?,
        _ => scan(&state, &folded).await?,
    };
    let shown = items
        .iter()
        .filter(|item| item.email.is_some() && item.id != user.id.as_str());
    let owners: Vec<String> = shown.map(|item| item.id.clone()).collect();
    state.audit.record_read(&user, PersonalData::Email, owners).await?;
    Ok(axum::Json(UserMatches { items }))
}

async fn find_handle(state: &Social, handle: &str) -> Result<Vec<UserMatch>, Problem> {
    match state.accounts.find_by_handle(handle).await {
        Ok(account) => Ok(vec![UserMatch {
            id: account.id.to_string(),
            name: account.name.clone(),
            email: email(state, &account.id).await?,
            handle: Some(handle.into()),
        }]),
        Err(problem) if problem.code == "no_account" => Ok(Vec::new()),
        Err(problem) => Err(problem),
    }
}

async fn find_prefix(state: &Social, folded: &str) -> Result<Vec<UserMatch>, Problem> {
    match directory_store::find_by_prefix(&state.commerce, folded, RESULTS_MAX).await? {
        Some(entries) => Ok(entries.into_iter().map(UserMatch::from).collect()),
        None => scan(state, folded).await,
    }
}

async fn scan(state: &Social, folded: &str) -> Result<Vec<UserMatch>, Problem> {
    let mut items = Vec::new();
    let mut after = None::<String>;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ENTRIES_PER_READ)
        };
        let mut entries = state.commerce.records.list::<DirectoryEntry>(&PARTITION, page).await?;
        after = entries.get(ENTRIES_PER_READ - 1).map(|entry| entry.name.clone());
        entries.retain(|entry| entry.name == folded || entry.value.contains(folded));
        items.extend(entries.into_iter().map(UserMatch::from));
        if after.is_none() || items.len() >= RESULTS_MAX {
            items.truncate(RESULTS_MAX);
            return Ok(items);
        }
    }
}
