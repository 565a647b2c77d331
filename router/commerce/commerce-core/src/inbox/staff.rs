//! Notices for the operators. Roles are stored with the accounts, so an index lists who may have that one.

use super::{Activity, deliver};
use crate::{
    context::Context,
    records::{Erasure, Export, Page, RecordKind, Retention},
};
use auction::{Id, Rights};
use commerce_types::{error::Result, ids::fixed_id};
use marketplace::account::AccountOp;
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

/// Tells every current operator. One unavailable shard does not stop the others, and a repeat changes nothing.
#[erased::boxed]
pub async fn tell_operators(cx: &Context, activity: &Activity) -> Result<()> {
    let listed = cx
        .records
        .list::<StaffMember>(&fixed_id(PARTITION), Page::first(MAX_MEMBERS))
        .await?;
    let mut users: BTreeSet<Id> = listed.iter().filter_map(|member| Id::parse(&member.name)).collect();
    users.extend(cx.options.operators.iter().cloned());
    let mut result = Ok(());
    for user in &users {
        result = tell_if_operator(cx, user, activity).await.and(result);
    }
    result
}

async fn tell_if_operator(cx: &Context, user: &Id, activity: &Activity) -> Result<()> {
    let Ok(account) = cx.ports.cluster.account(user, AccountOp::Read).await? else {
        return Ok(());
    };
    let is_operator = account.rights.has(Rights::OPERATOR) || cx.options.operators.contains(user);
    if is_operator && account.ban_reason.is_none() {
        deliver(cx, user, activity.clone()).await?;
    }
    Ok(())
}
