//! Lets staff find accounts by name, e-mail address or handle.
//!
//! Accounts are spread over all shards, so the directory keeps one entry for each in a single partition, and a search
//! scans it. The e-mail address is the one that the identity provider reported. It never authenticates anyone.

use super::{Social, site_partition};
use auction::{Id, Reason};
use axum::extract::{Query, State, rejection::QueryRejection};
use icu_normalizer::ComposingNormalizerBorrowed;
use marketplace::account::Account;
use router_audit::PersonalData;
use router_auth::AuthUser;
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    record_store::{Erasure, Export, Page, RecordKind, RecordStore, Retention},
};
use router_users::account_store::handles;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::{IntoParams, ToSchema};

const PARTITION: &str = "user-directory";
const RESULTS_MAX: usize = 50;
const ENTRIES_PER_READ: usize = 2_000;
const EMAIL_MAX: usize = 254;
/// Signing in must not depend on the directory's shard.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

/// Named after the account.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct DirectoryEntry {
    name: String,
    email: Option<String>,
    handle: Option<String>,
}

impl RecordKind for DirectoryEntry {
    const KIND: &'static str = "user";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("email");
    const ERASURE: Erasure = Erasure::Custom("deleted from the site's directory");
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl DirectoryEntry {
    fn contains(&self, folded: &str) -> bool {
        let fields = [Some(&self.name), self.email.as_ref(), self.handle.as_ref()];
        fields.into_iter().flatten().any(|field| fold(field).contains(folded))
    }
}

fn fold(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).to_lowercase()
}

/// Records an account's current name and handle, and its e-mail address if one is given. Best effort.
#[erased::boxed]
pub async fn update(state: &Social, account: &Account, email: Option<&str>) {
    let (true, Ok(partition)) = (state.records.is_available(), site_partition(PARTITION)) else {
        return;
    };
    let email = email.filter(|email| email.len() <= EMAIL_MAX);
    let change = |before: Option<DirectoryEntry>| {
        Ok(DirectoryEntry {
            name: account.name.clone(),
            email: email.map(String::from).or(before.and_then(|before| before.email)),
            handle: account.handle.as_ref().map(handles::from_record_id),
        })
    };
    let updated = state.records.update(&partition, account.id.as_str(), change);
    if !matches!(tokio::time::timeout(UPDATE_TIMEOUT, updated).await, Ok(Ok(_))) {
        tracing::warn!(account = %account.id, "cannot update the user directory; the next sign-in tries again");
    }
}

pub(super) async fn remove(records: &RecordStore, account: &Id) -> Result<(), Problem> {
    let partition = site_partition(PARTITION)?;
    records.delete::<DirectoryEntry>(&partition, account.as_str()).await
}

/// The stored e-mail address of an account.
#[erased::boxed]
pub async fn email(state: &Social, account: &Id) -> Result<Option<String>, Problem> {
    let partition = site_partition(PARTITION)?;
    let entry = state
        .records
        .get::<DirectoryEntry>(&partition, account.as_str())
        .await?;
    Ok(entry.and_then(|entry| entry.value.email))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserQuery {
    /// Part of a name, e-mail address or handle, or a whole account id.
    #[param(min_length = 2, max_length = 254)]
    q: String,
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

/// Up to 50 accounts.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserMatches {
    items: Vec<UserMatch>,
}

/// Search the accounts that have signed in since cluster version 5. For operators and auditors.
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
    let text = query(params)?.q;
    if !(2..=EMAIL_MAX).contains(&text.chars().count()) {
        return Err(Problem::reason(Reason::Invalid).with_detail("q: 2 to 254 characters"));
    }
    let (partition, folded) = (site_partition(PARTITION)?, fold(text.trim()));
    let (mut items, mut after, mut has_more) = (Vec::new(), None, true);
    while has_more && items.len() < RESULTS_MAX {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ENTRIES_PER_READ)
        };
        let entries = state.records.list::<DirectoryEntry>(&partition, page).await?;
        has_more = entries.len() == ENTRIES_PER_READ;
        after = entries.last().map(|entry| entry.name.clone());
        for entry in entries {
            if entry.name == folded || entry.value.contains(&folded) {
                let (id, DirectoryEntry { name, email, handle }) = (entry.name, entry.value);
                items.push(UserMatch {
                    id,
                    name,
                    email,
                    handle,
                });
            }
        }
    }
    items.truncate(RESULTS_MAX);
    let shown = items
        .iter()
        .filter(|item| item.email.is_some() && item.id != user.id.as_str());
    let owners: Vec<String> = shown.map(|item| item.id.clone()).collect();
    state.audit.record_read(&user, PersonalData::Email, owners).await?;
    Ok(axum::Json(UserMatches { items }))
}
