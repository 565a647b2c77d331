//! Keeps a restore from bringing back an erased user's credential at their identity provider.
//!
//! An erasure rewrites the grant and then deletes it. So each grant that changed later gets its job, which does nothing
//! if the identity has an account.

use super::tables::{counterpart, for_each_record, write};
use crate::state::ReplicatedState;
use auction::Id;
use marketplace::{
    outbox::{IDENTITY_UNLINK, JOB_KIND, PROVIDER_GRANT_KIND, UNLINK_QUEUE, job_name, job_value},
    record::Change,
};
use std::{collections::BTreeSet, io};

/// Schedules the job of each grant of `older` that `latest` has changed or deleted.
pub(super) fn review_changed(
    state: &mut ReplicatedState,
    older: &ReplicatedState,
    latest: &ReplicatedState,
) -> io::Result<()> {
    let name = job_name(UNLINK_QUEUE, IDENTITY_UNLINK, "");
    let jobs = state.records.of_kind(JOB_KIND).filter(|job| job.name == name);
    let scheduled: BTreeSet<Id> = jobs.map(|job| job.partition.clone()).collect();
    for_each_record(older, PROVIDER_GRANT_KIND, |grant| {
        let identity = &grant.partition;
        let is_same = counterpart(latest, grant)?.is_some_and(|current| current.version == grant.version);
        if !is_same && grant.version <= latest.records.revision() && !scheduled.contains(identity) {
            write(state, identity, JOB_KIND, &name, Change::Put(job_value(0, &[])))?;
        }
        Ok(())
    })
}
