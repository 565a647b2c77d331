//! The names of a continuous backup's directories and objects. Session 0, that of cluster version 6, is left out.

use crate::backup::manifest::backup_name;
use object_store::path::Path;
use placement::ShardId;
use std::fmt;
use std::str::FromStr;

pub(super) const SNAPSHOTS: &str = "snapshots";
pub(super) const LOG: &str = "log";
pub(super) const HOUR_MS: u64 = 3_600_000;

fn with_session(number: u64, session: u64) -> String {
    match session {
        0 => number.to_string(),
        _ => format!("{number}-{session:016x}"),
    }
}

fn split_session(text: &str) -> Option<(u64, u64)> {
    let (number, session) = text.split_once('-').unwrap_or((text, "0"));
    Some((number.parse().ok()?, u64::from_str_radix(session, 16).ok()?))
}

/// The id of a history, such as `ClusterMap::cluster_id`, written as 16 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for ClusterId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ClusterId, &'static str> {
        let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        id.map(ClusterId)
            .ok_or("expected 16 hex digits, as `backup list` shows")
    }
}

/// A snapshot, as its name describes it. Snapshots sort by shard and then by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SnapshotName {
    pub shard: ShardId,
    /// No entry in the snapshot is later than this.
    pub taken_ms: u64,
    pub epoch: u64,
    /// The last entry in the snapshot.
    pub index: u64,
    pub session: u64,
}

impl SnapshotName {
    /// Parses the path of an object below `snapshots`.
    pub(super) fn parse(parts: &[&str]) -> Option<SnapshotName> {
        let [epoch, shard, own, _file] = parts else { return None };
        let (taken_ms, index) = own.split_once('-')?;
        let (epoch, session) = split_session(epoch)?;
        Some(SnapshotName {
            shard: ShardId(shard.strip_prefix("shard-")?.parse().ok()?),
            taken_ms: taken_ms.parse().ok()?,
            epoch,
            index: index.parse().ok()?,
            session,
        })
    }

    pub(super) fn epoch_directory(&self) -> String {
        format!("{SNAPSHOTS}/{}", with_session(self.epoch, self.session))
    }

    /// Its place in the shard's log, which orders snapshots whatever the clocks said.
    pub(super) fn log_position(&self) -> (u64, u64) {
        (self.epoch, self.index)
    }

    /// Of two snapshots of a shard, a restore prefers the one with the higher rank.
    pub(super) fn rank(&self) -> ((u64, u64), u64) {
        (self.log_position(), self.taken_ms)
    }

    /// The name within the directory of its epoch.
    pub(super) fn in_epoch(&self) -> String {
        backup_name(self.shard.0, self.taken_ms, self.index)
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.epoch_directory(), self.in_epoch())
    }
}

/// A log segment in the store. Segments sort by age.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct SegmentName {
    pub(super) collected_ms: u64,
    pub(super) node: u64,
    pub(super) session: u64,
    pub(super) bytes: u64,
    /// See `Listed`.
    pub(super) is_pair: bool,
}

impl SegmentName {
    pub(super) fn parse(path: &Path) -> Option<SegmentName> {
        let (collected_ms, writer) = path.filename()?.strip_suffix(".seg")?.split_once('-')?;
        let (node, session) = split_session(writer)?;
        Some(SegmentName {
            collected_ms: collected_ms.parse().ok()?,
            node,
            session,
            ..SegmentName::default()
        })
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (collected_ms, writer) = (self.collected_ms, with_session(self.node, self.session));
        write!(f, "{LOG}/{:08}/{collected_ms:018}-{writer}.seg", collected_ms / HOUR_MS)
    }
}
