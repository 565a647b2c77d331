//! Deletes a lot's job in the commit of its last effect, which saves the runner a commit.

use crate::{
    context::{Context, Transaction},
    ports::Consistency,
    records::write,
};
use auction::Id;
use commerce_types::error::Result;
use marketplace::{
    outbox::JOB_KIND,
    record::{Change, Record},
};
use serde::{Deserialize, Serialize};

/// A stored job, as it was before its work began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobVersion {
    partition: Id,
    name: String,
    version: u64,
}

impl From<&Record> for JobVersion {
    fn from(job: &Record) -> JobVersion {
        JobVersion {
            partition: job.partition.clone(),
            name: job.name.clone(),
            version: job.version,
        }
    }
}

impl JobVersion {
    /// Reads a job at its leader, without a quorum.
    #[erased::boxed]
    pub async fn read(cx: &Context, partition: &Id, name: &str) -> Result<Option<JobVersion>> {
        let records = cx.records.with_consistency(Consistency::Leader);
        let job = records.get_raw(JOB_KIND, partition, name).await?;
        Ok(job.as_ref().map(JobVersion::from))
    }

    /// Deletes the job with the transaction's writes, unless it is in another shard or has been scheduled again.
    pub async fn complete(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let cx = tx.context();
        if !can_share_commit(cx, &self.partition, tx.partition()) {
            return Ok(());
        }
        let current = JobVersion::read(cx, &self.partition, &self.name).await?;
        if current.is_some_and(|job| job.version == self.version) {
            let delete = write(JOB_KIND, &self.name, Some(self.version), Change::Delete);
            tx.buffer_in(&self.partition, delete);
        }
        Ok(())
    }
}

/// Whether one commit can write to both partitions.
#[must_use]
pub fn can_share_commit(cx: &Context, first: &Id, second: &Id) -> bool {
    let cluster = &cx.ports.cluster;
    cluster.shard_number(first) == cluster.shard_number(second)
}
