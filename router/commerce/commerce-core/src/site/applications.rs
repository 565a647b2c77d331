//! Applications to sell, and operators' decisions on them.
//!
//! An application is in its user's partition, so checking a seller needs no other shard. The staff's lists are an
//! index with one partition per status. An entry is written before the change that it describes and deleted after the
//! next one, so the index never misses an application. Readers skip an entry that its application does not confirm.

use super::{Selling, parse_partition, refresh};
use crate::{
    context::Context,
    inbox::{self, Activity, ActivityKind, Area},
    ports::Consistency,
    records::{Erasure, Export, MAX_ATTEMPTS, Page, RecordKind, Retention, back_off, contention, put_at},
    registry::Registry,
};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    etag::{Etag, Precondition},
};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

const PAGE_SIZE: usize = 50;
/// No request that wrote an entry is still in flight after this long.
const ORPHAN_AGE_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<SellerApplication>().kind::<ApplicationEntry>();
}

/// Where an application stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApplicationStatus {
    /// It awaits a decision.
    Pending,
    /// The user may sell.
    Approved,
    /// It was declined, or its approval was revoked. The user may apply again.
    Rejected,
}

impl ApplicationStatus {
    /// The partition that lists the applications with this status.
    pub fn index(self) -> Result<Id> {
        parse_partition(match self {
            ApplicationStatus::Pending => "applications-pending",
            ApplicationStatus::Approved => "applications-approved",
            ApplicationStatus::Rejected => "applications-rejected",
        })
    }
}

/// A user's application to sell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerApplication {
    /// Where it stands.
    pub status: ApplicationStatus,
    /// The user's name when the application was made.
    pub name: String,
    /// What the user wrote. Empty if an operator decided without being asked.
    pub message: String,
    /// What the operator wrote to the user.
    pub note: String,
    /// The time of the last change. It increases with each one.
    pub changed_ms: u64,
}

impl SellerApplication {
    /// Its tag. A user without an application has `Etag::none`.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(self)
    }
}

impl RecordKind for SellerApplication {
    const KIND: &'static str = "seller_application";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("seller_application");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

#[derive(Clone, Serialize, Deserialize)]
struct ApplicationEntry {
    user: Id,
    changed_ms: u64,
}

impl RecordKind for ApplicationEntry {
    const KIND: &'static str = "seller_application_entry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the applications");
    const ERASURE: Erasure = Erasure::Keep("it holds only an id, and is deleted when staff next list it");
    const RETENTION: Retention = Retention::Until("its application changes");
}

fn entry_name(user: &Id, changed_ms: u64) -> String {
    format!("{changed_ms:016}-{user}")
}

/// Reads a user's application.
#[erased::boxed]
pub async fn of(cx: &Context, user: &Id) -> Result<Option<SellerApplication>> {
    let stored = cx.records.get::<SellerApplication>(user, "").await?;
    Ok(stored.map(|stored| stored.value))
}

/// Submits an application, or replaces one that is not approved.
#[erased::boxed]
pub async fn submit(cx: &Context, user: &Id, name: &str, message: &str) -> Result<SellerApplication> {
    submit_if(cx, user, name, message, &Precondition::default()).await
}

/// Like [`submit`], unless the application has changed since it was read.
#[erased::boxed]
pub async fn submit_if(
    cx: &Context,
    user: &Id,
    name: &str,
    message: &str,
    precondition: &Precondition,
) -> Result<SellerApplication> {
    if refresh(cx, Consistency::Leader).await?.settings.selling == Selling::Open {
        return Err(Error::WrongState("selling on this site needs no approval".into()));
    }
    let apply = |before: Option<&SellerApplication>| match before {
        Some(before) if before.status == ApplicationStatus::Approved => Ok(before.clone()),
        _ => Ok(SellerApplication {
            status: ApplicationStatus::Pending,
            name: name.into(),
            message: message.into(),
            note: String::new(),
            changed_ms: before.map_or(0, |before| before.changed_ms),
        }),
    };
    Box::pin(change(cx, user, precondition, apply)).await
}

/// Sets the status of a user's application. A user who has not applied needs an account, whose name is `account_name`.
#[erased::boxed]
pub async fn decide(
    cx: &Context,
    user: &Id,
    account_name: Option<&str>,
    status: ApplicationStatus,
    note: &str,
) -> Result<SellerApplication> {
    decide_if(cx, user, account_name, status, note, &Precondition::default()).await
}

/// Like [`decide`], unless the application has changed since it was read.
#[erased::boxed]
pub async fn decide_if(
    cx: &Context,
    user: &Id,
    account_name: Option<&str>,
    status: ApplicationStatus,
    note: &str,
    precondition: &Precondition,
) -> Result<SellerApplication> {
    let apply = |before: Option<&SellerApplication>| match (before, account_name) {
        (Some(before), _) => Ok(SellerApplication {
            status,
            note: note.into(),
            ..before.clone()
        }),
        (None, Some(name)) => Ok(SellerApplication {
            status,
            name: name.into(),
            message: String::new(),
            note: note.into(),
            changed_ms: 0,
        }),
        (None, None) => Err(Error::NotFound("no account or applicant has this id".into())),
    };
    Box::pin(change(cx, user, precondition, apply)).await
}

/// Changes an application and its index entry. `apply` must be idempotent, and leave `changed_ms` as it is.
async fn change(
    cx: &Context,
    user: &Id,
    precondition: &Precondition,
    apply: impl Fn(Option<&SellerApplication>) -> Result<SellerApplication> + Send + Sync,
) -> Result<SellerApplication> {
    for attempt in 0..MAX_ATTEMPTS {
        let stored = cx.records.get::<SellerApplication>(user, "").await?;
        let (version, before) = stored.map_or((0, None), |stored| (stored.version, Some(stored.value)));
        let mut after = apply(before.as_ref())?;
        if before.as_ref() == Some(&after) {
            return Ok(after);
        }
        precondition.check(&before.as_ref().map_or_else(Etag::none, SellerApplication::etag))?;
        after.changed_ms = cx.now_ms().max(after.changed_ms + 1);
        let entry = ApplicationEntry {
            user: user.clone(),
            changed_ms: after.changed_ms,
        };
        let (index, name) = (after.status.index()?, entry_name(user, after.changed_ms));
        let mut listing = vec![put_at(&name, &entry, 0)?];
        if after.status == ApplicationStatus::Pending {
            listing.extend(inbox::staff::arrival_writes::<ApplicationEntry>(cx, &index).await?);
        }
        // After a conflict, the entry exists.
        cx.records.commit(&index, listing).await?;
        let mut writes = vec![put_at("", &after, version)?];
        if let Some(activity) = decision_activity(&after) {
            writes.push(inbox::emitting_write(cx, user, activity)?);
        }
        if cx.records.commit(user, writes).await? {
            if let Some(before) = before {
                let name = entry_name(user, before.changed_ms);
                delete_entry(cx, &before.status.index()?, &name).await;
            }
            return Ok(after);
        }
        back_off(&*cx.ports.cluster, attempt).await;
    }
    Err(contention())
}

fn decision_activity(application: &SellerApplication) -> Option<Activity> {
    let kind = match application.status {
        ApplicationStatus::Pending => return None,
        ApplicationStatus::Approved => ActivityKind::ApplicationApproved,
        ApplicationStatus::Rejected => ActivityKind::ApplicationRejected,
    };
    Some(Activity {
        area: Area::Account,
        ..Activity::new(kind, application.changed_ms.to_string(), application.changed_ms)
    })
}

/// The length of the index of pending applications, which includes outdated entries until a listing deletes them.
#[erased::boxed]
pub async fn pending_count(cx: &Context) -> Result<u64> {
    let index = ApplicationStatus::Pending.index()?;
    cx.records.count::<ApplicationEntry>(&index).await
}

/// Best effort: an entry that stays is skipped, and deleted by a later listing.
async fn delete_entry(cx: &Context, index: &Id, name: &str) {
    if let Err(error) = cx.records.delete::<ApplicationEntry>(index, name).await {
        tracing::debug!(%error, "cannot delete an outdated entry of the seller applications' index");
    }
}

/// A part of the applications that have one status.
pub struct ApplicationPage {
    /// The applications with their users. There may be none, even if a page follows.
    pub items: Vec<(Id, SellerApplication)>,
    /// The `after` of the next page, unless this is the last.
    pub next: Option<String>,
}

/// Lists pending applications oldest first, and decided ones newest first.
#[erased::boxed]
pub async fn list(cx: &Context, status: ApplicationStatus, after: Option<&str>) -> Result<ApplicationPage> {
    let page = Page {
        after,
        limit: PAGE_SIZE,
        descending: status != ApplicationStatus::Pending,
    };
    let index = status.index()?;
    let entries = cx.records.list::<ApplicationEntry>(&index, page).await?;
    let next = entries.get(PAGE_SIZE - 1).map(|last| last.name.clone());
    let mut reads = Vec::new();
    for entry in &entries {
        reads.push(of(cx, &entry.value.user));
    }
    let applications = try_join_all(reads).await?;
    let mut items = Vec::new();
    for (entry, application) in entries.into_iter().zip(applications) {
        let changed_ms = entry.value.changed_ms;
        match application {
            Some(application) if application.status == status && application.changed_ms == changed_ms => {
                items.push((entry.value.user, application));
            }
            _ if changed_ms + ORPHAN_AGE_MS < cx.now_ms() => delete_entry(cx, &index, &entry.name).await,
            _ => {}
        }
    }
    Ok(ApplicationPage { items, next })
}
