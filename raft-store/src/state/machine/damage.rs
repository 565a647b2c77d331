//! What a replica does at once when it meets corruption. `host::repair` does the rest.

use super::AppliedReplica;
use crate::{
    metrics::{self, DamageKind},
    storage::damage::DamageOutcome,
};
use std::{
    fmt, io,
    time::{Duration, Instant},
};

/// Callers retry a failed read, so a line for each could fill the disk.
const DAMAGE_LOG_INTERVAL: Duration = Duration::from_secs(60);

impl AppliedReplica {
    /// Reports a failed access to the trees.
    pub(crate) fn report_damage(&self, error: &io::Error) {
        if block_tree::is_revoked(error) {
            return;
        }
        self.log_damage(error);
        if error.kind() == io::ErrorKind::InvalidData {
            metrics::block_corrupt();
            self.damage.report(DamageKind::Block, error);
        }
    }

    fn log_damage(&self, error: &io::Error) {
        let mut logged_at = self.damage_logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= DAMAGE_LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            let replica = &self.store.blocks.config().name;
            tracing::error!(%replica, %error, "cannot read or write a shard's stored records and accounts");
        }
    }

    /// Stops applying the log, and sends the subscribers to other replicas.
    pub(crate) fn stall(&self, cause: &impl fmt::Display) {
        if self.damage.stall(cause) {
            let replica = &self.store.blocks.config().name;
            tracing::error!(%replica, %cause, "a replica cannot apply its log until it is repaired; it keeps voting");
            self.feed.close();
            self.watchers.close();
        }
    }

    /// Returns an error for openraft, which then stops the group. After corruption, the node's other groups continue.
    pub(super) fn stop_if_corrupt(&self, error: io::Error) -> io::Error {
        if error.kind() == io::ErrorKind::InvalidData {
            self.damage.conclude(DamageOutcome::Replace(error.to_string()));
        }
        error
    }
}
