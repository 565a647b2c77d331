//! Records of what a backup gives back after a fault, and of how a node recovers from one.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One line of a small site's life, and what a restore of it returned. A rollback or a clone makes two of them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredBranch {
    /// The id of the fault's `nem` records.
    pub id: u64,
    /// The kind of fault.
    pub f: String,
    /// The lots whose sale was acknowledged in this branch, including those before the fork.
    pub sold: BTreeSet<String>,
    /// The id of its history in the backup, from its last `admin status`.
    pub history: String,
    /// Why that history began, if the status says that it has a predecessor.
    pub origin: Option<String>,
    /// Whether the status was healthy, with a window that covered the last sale.
    pub is_healthy: bool,
    /// How far the window's end was ahead of the site's clocks.
    pub ahead_ms: u64,
    /// After a fork: the histories that `backup verify` reported.
    pub verified: Vec<String>,
    /// After a fork: the error code of a restore that named no history. It is empty after a success.
    pub unchosen: String,
    /// The error of the restore.
    pub error: Option<String>,
    /// The lots of any branch that the restored cluster has as sold.
    pub restored: BTreeSet<String>,
}

impl RestoredBranch {
    /// How the restore fell short of the branch.
    pub(crate) fn loss(&self) -> Option<String> {
        let lost: Vec<_> = self.sold.difference(&self.restored).collect();
        match &self.error {
            Some(error) => Some(format!("the restore failed: {error}")),
            None => (!lost.is_empty()).then(|| format!("the restore lacks {lost:?}")),
        }
    }
}

/// The state of a node after a fault of its disk, once it has recovered or its time is up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeRepair {
    /// The kind of fault.
    pub f: String,
    /// Its target.
    pub node: u64,
    /// How long the harness waited.
    pub took_ms: u64,
    /// Whether the process ended by itself.
    pub has_exited: bool,
    /// The response of `/readyz`, unless the node was ready.
    pub unready: Option<String>,
    /// Auctions of which its own replica could not serve every committed event.
    pub behind: Vec<String>,
    /// Why records in its damaged blocks could not be read back.
    pub unreadable: Option<String>,
    /// Whether its metrics lack the damage or the repair.
    pub is_uncounted: bool,
    /// How `admin status` contradicted the bidders during the fault.
    pub wrong_statuses: Vec<String>,
}

impl NodeRepair {
    /// What is still wrong, each as the predicate of a sentence about the node.
    pub fn problems(&self) -> Vec<String> {
        let exited = self.has_exited.then(|| "has exited".to_owned());
        let unready = self.unready.as_ref().map(|why| format!("is not ready: {why}"));
        let behind = self.behind.iter().map(|a| format!("cannot serve all of {a}"));
        let unreadable = self
            .unreadable
            .iter()
            .map(|why| format!("has unreadable records: {why}"));
        let uncounted = self
            .is_uncounted
            .then(|| "has not counted its damage and its repair".to_owned());
        let statuses = self
            .wrong_statuses
            .iter()
            .map(|how| format!("was damaged when `admin status` {how}"));
        let problems = exited.or(unready).into_iter().chain(behind).chain(unreadable);
        problems.chain(uncounted).chain(statuses).collect()
    }
}

/// What became of a process that started with a member's id or address.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Impostor {
    /// The kind of fault.
    pub f: String,
    /// The member.
    pub node: u64,
    /// Whether the process failed with the error code of that conflict.
    pub is_refused: bool,
    /// Whether the members or their addresses changed.
    pub has_changed_map: bool,
}
