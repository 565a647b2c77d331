//! What an invariant reports: a mismatch, the work in flight that would explain it, and its remedy.

use super::violation::{Code, Outcome, Violation};
use auction::Id;
use commerce_core::{
    context::Context,
    jobs::{self, Job, JobAttempt, RunJob},
};
use commerce_types::error::{Error, Result};
use futures_util::future::BoxFuture;
use marketplace::outbox::job_name;

/// A mismatch between reads that were made at different times, so it may not be a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    code: Code,
    object: String,
    description: String,
    /// The version of a source that can change and change back. Otherwise 0.
    version: u64,
    /// The partitions and names of the jobs that would remove the mismatch, in the order in which they run.
    jobs: Vec<(Id, String)>,
    /// A request that is between two commits would explain it.
    pub(super) may_be_request: bool,
}

impl Evidence {
    pub(super) async fn has_pending_job(&self, cx: &Context) -> Result<bool> {
        for (partition, name) in &self.jobs {
            if jobs::is_pending(cx, partition, name).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether both describe one mismatch, at whatever versions.
    pub(super) fn is_same_mismatch(&self, other: &Evidence) -> bool {
        (self.code, &self.object, &self.description) == (other.code, &other.object, &other.description)
    }

    pub(super) fn into_violation(self, outcome: Outcome) -> Violation {
        Violation {
            code: self.code,
            object: self.object,
            description: self.description,
            outcome,
        }
    }

    /// The audit log's entry for a repair.
    pub(super) fn audit_entry(&self, action: &str) -> String {
        format!("repair {} of {}: {action}", self.code.as_str(), self.object)
    }
}

pub(super) enum Remedy<'a> {
    /// What an operator must do.
    Manual(&'static str),
    /// What a repair does, and its future, which has no effect unless it is polled.
    Repair(&'static str, BoxFuture<'a, Result<()>>),
}

impl<'a> Remedy<'a> {
    pub(super) fn repair(action: &'static str, work: impl Future<Output = Result<()>> + Send + 'a) -> Remedy<'a> {
        Remedy::Repair(action, Box::pin(work))
    }

    /// Runs a job once, as its partition's runner would.
    pub(super) fn run_job(action: &'static str, cx: &'a Context, partition: &Id, job: impl RunJob) -> Remedy<'a> {
        let partition = partition.clone();
        Remedy::repair(action, async move {
            let attempt = JobAttempt {
                partition: &partition,
                failures: 0,
            };
            job.run(cx, attempt).await.map(drop)
        })
    }
}

/// The record name of a job.
pub(super) fn name_of<J: Job>(job: &J) -> String {
    job_name(&job.queue(), J::TYPE, &job.key())
}

pub(super) struct Suspect<'a> {
    pub(super) evidence: Evidence,
    pub(super) remedy: Remedy<'a>,
}

impl<'a> Suspect<'a> {
    pub(super) fn new(code: Code, object: String, description: impl Into<String>, remedy: Remedy<'a>) -> Suspect<'a> {
        let evidence = Evidence {
            code,
            object,
            description: description.into(),
            version: 0,
            jobs: Vec::new(),
            may_be_request: false,
        };
        Suspect { evidence, remedy }
    }

    /// An object that cannot be checked, because it or a related record cannot be decoded.
    pub(super) fn unreadable(object: String, error: &Error) -> Suspect<'a> {
        let remedy = Remedy::Manual("Find the record's partition in the node's log, and restore its shard.");
        Suspect::new(
            Code::UnreadableRecord,
            object,
            format!("It cannot be checked: {error}."),
            remedy,
        )
    }

    /// It is no violation while this job is pending.
    pub(super) fn unless_job(mut self, partition: &Id, name: String) -> Suspect<'a> {
        self.evidence.jobs.push((partition.clone(), name));
        self
    }

    /// It is a violation only if it outlasts a request.
    pub(super) fn unless_request(mut self) -> Suspect<'a> {
        self.evidence.may_be_request = true;
        self
    }

    /// It is a violation only if its source keeps this version.
    pub(super) fn at_version(mut self, version: u64) -> Suspect<'a> {
        self.evidence.version = version;
        self
    }
}
