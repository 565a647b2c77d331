//! `origin.json`: which history a cluster left for this one, and why. It orders histories without comparing clocks.

use super::{ClusterId, ContinuousStore};
use crate::backup::checked_json::{self, MAX_JSON_BYTES};
use crate::backup::{BackupError, second_copy};
use object_store::{PutMode, path::Path};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

const ORIGIN: &str = "origin.json";

/// Why a cluster could not go on writing to a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OriginReason {
    Diverged,
    SecondWriter,
    Clock,
    Damaged,
}

impl OriginReason {
    /// Whether the parent holds the writes of no other copy or branch of the cluster.
    pub fn is_only_branch(self) -> bool {
        matches!(self, OriginReason::Clock | OriginReason::Damaged)
    }

    /// Whether the cluster still had everything that it had written to the parent.
    pub fn continues_parent(self) -> bool {
        self != OriginReason::Diverged
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Origin {
    pub parent: ClusterId,
    pub parent_session: u64,
    /// The cluster wrote nothing later than this to the parent, on the parent's clock.
    pub parent_end_ms: u64,
    pub reason: OriginReason,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self.reason {
            OriginReason::Diverged => "it has writes that the cluster lacks, as after a disk rollback or on a clone",
            OriginReason::SecondWriter => "a copy of the cluster also wrote to it, or an upload arrived late",
            OriginReason::Clock => "the wall clock went back",
            OriginReason::Damaged => "one of its log segments was deleted",
        };
        write!(f, "the cluster left history {} because {reason}", self.parent)
    }
}

impl Serialize for ClusterId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ClusterId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClusterId, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

impl ContinuousStore {
    /// `None` for a cluster's first history. Two corrupt copies count as none, so that they cannot prevent a restore.
    ///
    /// It counts no damage, because a lifecycle rule may expire one copy long before the other. The patrol does.
    #[erased::boxed]
    pub async fn origin(&self) -> Result<Option<Origin>, BackupError> {
        let mut result = Ok(None);
        for copy in [self.origin_path(), second_copy(&self.origin_path())] {
            let bytes = self.location.read_copy(&copy, MAX_JSON_BYTES).await;
            match bytes.and_then(checked_json::decode) {
                Ok(origin) => return Ok(Some(origin)),
                Err(BackupError::Missing(_) | BackupError::Corrupt(_)) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    #[erased::boxed]
    pub async fn put_origin(&self, origin: Origin) -> Result<(), BackupError> {
        let bytes = checked_json::encode(&origin)?;
        self.location
            .put_copies(&self.origin_path(), bytes, PutMode::Overwrite)
            .await?;
        Ok(())
    }

    pub(super) fn origin_path(&self) -> Path {
        self.location.path(ORIGIN)
    }
}
