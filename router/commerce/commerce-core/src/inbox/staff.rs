//! Notices for the operators. Roles are stored with the accounts, so an index lists who may have that one.

use super::{Activity, deliver, emit, emitting_write};
use crate::{
    context::{Context, Transaction},
    records::{Erasure, Export, Page, RecordKind, Retention},
};
use auction::{Id, Rights};
use commerce_types::{error::Result, ids::fixed_id};
use marketplace::{account::AccountOp, record::RecordWrite};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const PARTITION: &str = "staff-members";
const MAX_MEMBERS: usize = 1_000;

/// Named after an account that has had the operator role.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StaffMember {}

impl RecordKind for StaffMember {
    const KIND: &'static str = "staff_member";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the accounts' roles");
    const ERASURE: Erasure = Erasure::Keep("only an id, like the audit entry of the appointment");
    const RETENTION: Retention = Retention::Permanent;
}

/// Lists an account if these rights make it an operator. A failure must not fail a sign-in or an appointment.
#[erased::boxed]
pub async fn enroll(cx: &Context, user: &Id, rights: Rights) {
    if rights.has(Rights::OPERATOR)
        && let Err(error) = cx
            .records
            .put(&fixed_id(PARTITION), user.as_str(), &StaffMember {})
            .await
    {
        tracing::warn!(%user, %error, "cannot list an operator for staff notices; their next sign-in tries again");
    }
}

async fn candidates(cx: &Context) -> Result<BTreeSet<Id>> {
    let members = Page::first(MAX_MEMBERS);
    let listed = cx.records.list::<StaffMember>(&fixed_id(PARTITION), members).await?;
    let enrolled = listed.iter().filter_map(|member| Id::parse(&member.name));
    Ok(enrolled.chain(cx.options.operators.iter().cloned()).collect())
}

async fn is_operator(cx: &Context, user: &Id) -> Result<bool> {
    let Ok(account) = cx.ports.cluster.account(user, AccountOp::Read).await? else {
        return Ok(false);
    };
    let has_role = account.rights.has(Rights::OPERATOR) || cx.options.operators.contains(user);
    Ok(has_role && account.ban_reason.is_none())
}

/// Tells every current operator. One unavailable shard does not stop the others, and a repeat changes nothing.
#[erased::boxed]
pub async fn tell_operators(cx: &Context, activity: &Activity) -> Result<()> {
    let mut result = Ok(());
    for user in &candidates(cx).await? {
        let told = match is_operator(cx, user).await {
            Ok(true) => deliver(cx, user, activity.clone()).await,
            other => other.map(drop),
        };
        result = told.and(result);
    }
    result
}

/// An unavailable shard must not keep work out of a queue. The notice reveals nothing, so it is also sent to an
/// operator whose role cannot be checked.
#[erased::boxed]
async fn likely_operators(cx: &Context) -> Vec<Id> {
    let configured = |_| cx.options.operators.iter().cloned().collect();
    let mut operators = Vec::new();
    for user in candidates(cx).await.unwrap_or_else(configured) {
        if is_operator(cx, &user).await.unwrap_or(true) {
            operators.push(user);
        }
    }
    operators
}

/// Tells the operators if a queue of `T` has been empty. Call it in the transaction that adds an entry.
pub async fn note_arrival<T: RecordKind>(tx: &mut Transaction<'_>) -> Result<()> {
    if tx.list::<T>(Page::first(1)).await?.is_empty() {
        for user in likely_operators(tx.context()).await {
            emit(tx, &user, Activity::of_staff_queue(tx.partition(), tx.now_ms()))?;
        }
    }
    Ok(())
}

/// Like [`note_arrival`], for a commit outside a transaction.
pub async fn arrival_writes<T: RecordKind>(cx: &Context, queue: &Id) -> Result<Vec<RecordWrite>> {
    if cx.records.count::<T>(queue).await? > 0 {
        return Ok(Vec::new());
    }
    let write = |user: &Id| emitting_write(cx, user, Activity::of_staff_queue(queue, cx.now_ms()));
    likely_operators(cx).await.iter().map(write).collect()
}
