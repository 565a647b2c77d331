//! Which objects in a directory belong to one history.
//!
//! Every object's name has the session that wrote it. A session begins by storing a link, which says up to where it
//! continues its parent, like a PostgreSQL timeline. If two copies of a cluster write at once, the links form a tree,
//! and each path through it is a history.
//!
//! A link is an empty object, `sessions/SESSION-PARENT-LOG_END-SNAPSHOTS_END`, so one listing reads them all.

use super::{ContinuousStore, SegmentName, SnapshotName};
use crate::backup::BackupError;
use crate::backup::redundancy::join_copies;
use bytes::Bytes;
use object_store::{PutMode, path::Path};
use std::collections::BTreeMap;

const SESSIONS: &str = "sessions";

/// The objects that a session inherits from its parent: those with times up to these in their names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Link {
    pub(super) parent: u64,
    pub(super) log_end_ms: u64,
    pub(super) snapshots_end_ms: u64,
}

fn parse_link(name: &str) -> Option<(u64, Link)> {
    let [session, parent, log_end, snapshots_end] = name.split('-').collect::<Vec<_>>()[..] else {
        return None;
    };
    let link = Link {
        parent: u64::from_str_radix(parent, 16).ok()?,
        log_end_ms: log_end.parse().ok()?,
        snapshots_end_ms: snapshots_end.parse().ok()?,
    };
    Some((u64::from_str_radix(session, 16).ok()?, link))
}

/// A session and what it inherits. The default includes every object.
#[derive(Clone, Default, Debug)]
pub(super) struct Lineage {
    pub(super) session: u64,
    /// The link to each ancestor.
    ancestors: Option<BTreeMap<u64, Link>>,
}

impl Lineage {
    pub(super) fn of(session: u64, links: &BTreeMap<u64, Link>) -> Lineage {
        let (mut ancestors, mut child) = (BTreeMap::new(), session);
        while let Some(link) = links.get(&child)
            && ancestors.insert(link.parent, *link).is_none()
        {
            child = link.parent;
        }
        let ancestors = Some(ancestors);
        Lineage { session, ancestors }
    }

    /// The histories that hold all of the sorted `segments` between them.
    pub(super) fn all(segments: &[SegmentName], links: &BTreeMap<u64, Link>) -> Vec<Lineage> {
        let last_of_each: BTreeMap<u64, &SegmentName> = segments.iter().map(|last| (last.session, last)).collect();
        let mut found: Vec<Lineage> = Vec::new();
        for (session, last) in &last_of_each {
            if !found.iter().any(|lineage| lineage.has_segment(last)) {
                let lineage = Lineage::of(*session, links);
                found.retain(|other| !lineage.has_segment(last_of_each[&other.session]));
                found.push(lineage);
            }
        }
        found
    }

    pub(super) fn has_segment(&self, segment: &SegmentName) -> bool {
        self.has(segment.session, |link| segment.collected_ms <= link.log_end_ms)
    }

    /// Whether a segment of another history may be an upload that the store completed after its session had ended:
    /// it is from an ancestor, and older than whatever continues that ancestor among the `own` segments.
    pub(super) fn may_be_late(&self, segment: &SegmentName, own: &[SegmentName]) -> bool {
        let link = self.ancestors.as_ref().and_then(|links| links.get(&segment.session));
        link.is_some_and(|link| {
            let in_between = link.log_end_ms + 1..segment.collected_ms;
            !own.iter().any(|other| in_between.contains(&other.collected_ms))
        })
    }

    pub(super) fn has_snapshot(&self, snapshot: &SnapshotName) -> bool {
        self.has(snapshot.session, |link| snapshot.taken_ms <= link.snapshots_end_ms)
    }

    fn has(&self, session: u64, is_inherited: impl FnOnce(&Link) -> bool) -> bool {
        let ancestors = self.ancestors.as_ref();
        session == self.session || ancestors.is_none_or(|links| links.get(&session).is_some_and(is_inherited))
    }
}

impl ContinuousStore {
    /// The history that ends with `session`. New objects are written in that session.
    #[erased::boxed]
    pub async fn in_session(&self, session: u64) -> Result<ContinuousStore, BackupError> {
        let lineage = Lineage::of(session, &self.links().await?);
        Ok(ContinuousStore {
            lineage,
            ..self.clone()
        })
    }

    /// The link of each session that has a parent.
    pub(super) async fn links(&self) -> Result<BTreeMap<u64, Link>, BackupError> {
        let objects = self.location.store.list(Some(&self.location.path(SESSIONS)));
        let links = join_copies(objects, |path| parse_link(path.filename()?)).await?;
        Ok(links.into_keys().collect())
    }

    pub(super) async fn put_link(&self, session: u64, link: Link) -> Result<(), BackupError> {
        let path = self.link_path(session, link);
        self.location
            .put_copies(&path, Bytes::new(), PutMode::Overwrite)
            .await?;
        Ok(())
    }

    pub(super) fn link_path(&self, session: u64, link: Link) -> Path {
        let Link {
            parent,
            log_end_ms,
            snapshots_end_ms,
        } = link;
        let name = format!("{SESSIONS}/{session:016x}-{parent:016x}-{log_end_ms}-{snapshots_end_ms}");
        self.location.path(&name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of each history's segments. A segment is (time, session).
    fn histories(links: &[&str], segments: &[(u64, u64)]) -> Vec<Vec<u64>> {
        let links = links.iter().map(|name| parse_link(name).unwrap()).collect();
        let name = |&(collected_ms, session)| SegmentName {
            collected_ms,
            node: 1,
            session,
            ..SegmentName::default()
        };
        let segments: Vec<SegmentName> = segments.iter().map(name).collect();
        let times = |lineage: &Lineage| {
            let own = segments.iter().filter(|segment| lineage.has_segment(segment));
            own.map(|segment| segment.collected_ms).collect()
        };
        Lineage::all(&segments, &links).iter().map(times).collect()
    }

    #[test]
    fn restarts_are_one_history_even_if_a_session_wrote_nothing() {
        let links = ["9-0-10-10", "7-9-20-20", "5-9-20-20", "3-5-20-20"];
        assert_eq!(histories(&links, &[(10, 0), (20, 9), (30, 3)]), [[10, 20, 30]]);
    }

    #[test]
    fn two_writers_are_two_histories() {
        let parent_went_on = histories(&["2-1-10-10"], &[(10, 1), (20, 2), (30, 1)]);
        assert_eq!(parent_went_on, [[10, 30], [10, 20]]);
        let started_together = histories(&["2-1-10-10", "3-1-10-10"], &[(10, 1), (20, 2), (21, 3)]);
        assert_eq!(started_together, [[10, 20], [10, 21]]);
    }

    #[test]
    fn a_cycle_of_links_ends() {
        assert_eq!(histories(&["2-1-10-10", "1-2-5-5"], &[(10, 1), (20, 2)]), [[10, 20]]);
    }
}
