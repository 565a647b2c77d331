//! A shard node's table of the latest report of every node: admission, ordering and expiry. It does no I/O.

use super::REPORT_TTL;
use placement::roster::Member;
use placement::{ChangeRejection, ClusterMap, NodeId, TEXT_MAX};
use std::collections::BTreeMap;
use std::time::Instant;

/// Maximum entries. It keeps a complete view below gRPC's default message limit.
const ENTRIES_MAX: usize = 10_000;

/// A node's statement about itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    pub(super) member: Member,
    /// Random for each process.
    pub(super) instance: u64,
    /// Increases with each report of a process.
    pub(super) sequence: u64,
    /// A shard node has accepted an earlier report of this process.
    pub(super) is_admitted: bool,
    /// The process is exiting. The report stays until it expires, so that a delayed one cannot revive the entry.
    pub(super) has_left: bool,
    /// The newest cluster version that the node's build supports.
    pub max_cluster_version: u32,
}

/// How a report reached this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Source {
    /// From the node that it describes. Only these reports are passed on.
    Direct,
    /// From another shard node.
    Peer,
}

/// Why a stateless node may not join the roster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The node's configuration or build must change.
    Invalid(String),
    /// Another process has the id. That ends when its report expires.
    IdInUse(String),
}

struct Entry {
    report: Report,
    source: Source,
    expires: Instant,
}

#[derive(Default)]
pub(super) struct ReportTable(BTreeMap<NodeId, Entry>);

impl ReportTable {
    /// Checks the report of a stateless node.
    pub(super) fn check(&self, report: &Report, map: &ClusterMap) -> Result<(), Refusal> {
        let (member, id) = (&report.member, report.member.id.0);
        let texts = [&member.zone, &member.region, &member.grpc, &member.http, &member.trunk];
        if id == 0 || member.roles.shard || texts.iter().any(|text| text.len() > TEXT_MAX) {
            return Err(Refusal::Invalid(format!(
                "a stateless node needs an id of 1 or more, and a zone, region and addresses of at most {TEXT_MAX} bytes"
            )));
        }
        if map.nodes.contains_key(&member.id) {
            return Err(Refusal::Invalid(format!(
                "node.id {id} belongs to a shard node in the cluster map; give this node another id"
            )));
        }
        let (supported, required) = (report.max_cluster_version, map.cluster_version());
        if supported < required {
            return Err(Refusal::Invalid(format!(
                "[version_newer] the cluster is at version {required}; the build of node {id} supports up to {supported}"
            )));
        }
        match self.0.get(&member.id) {
            Some(known) if holds_id(&known.report, report) => Err(Refusal::IdInUse(format!(
                "node.id {id} is in use by the node at {}; give this node another id",
                known.report.member.grpc
            ))),
            None if self.0.len() >= ENTRIES_MAX => {
                Err(Refusal::Invalid(format!("the roster is full ({ENTRIES_MAX} nodes)")))
            }
            _ => Ok(()),
        }
    }

    /// Checks that every stateless node supports cluster version `wanted`.
    pub(super) fn check_upgrade(&self, wanted: u32) -> Result<(), ChangeRejection> {
        let reports = self.0.values().map(|entry| &entry.report);
        let mut stateless = reports.filter(|report| !report.member.roles.shard && !report.has_left);
        match stateless.find(|report| report.max_cluster_version < wanted) {
            Some(report) => Err(ChangeRejection::BuildTooOld {
                node: report.member.id,
                newest: report.max_cluster_version,
                wanted,
            }),
            None => Ok(()),
        }
    }

    /// Stores a report unless it is outdated. Returns whether it changes more than a load.
    pub(super) fn insert(&mut self, report: Report, source: Source, now: Instant) -> bool {
        let known = self.0.get(&report.member.id).map(|entry| &entry.report);
        if known.is_some_and(|known| known.instance == report.instance && known.sequence >= report.sequence) {
            return false;
        }
        let is_significant = known
            .is_none_or(|known| known.has_left != report.has_left || !known.member.eq_ignoring_load(&report.member));
        let (id, expires) = (report.member.id, now + REPORT_TTL);
        let entry = Entry {
            report,
            source,
            expires,
        };
        self.0.insert(id, entry);
        is_significant
    }

    /// Drops the expired reports of stateless nodes. A shard node's report stays, so that its roles remain known.
    pub(super) fn expire(&mut self, now: Instant) {
        self.0
            .retain(|_, entry| entry.report.member.roles.shard || now < entry.expires);
    }

    pub(super) fn members(&self) -> impl Iterator<Item = Member> {
        let present = self.0.values().filter(|entry| !entry.report.has_left);
        present.map(|entry| entry.report.member.clone())
    }

    /// The reports that this node passes on to the other shard nodes.
    pub(super) fn direct_reports(&self) -> Vec<Report> {
        let direct = self.0.values().filter(|entry| entry.source == Source::Direct);
        direct.map(|entry| entry.report.clone()).collect()
    }
}

/// Whether `known` keeps its node id against `claim`. A new process at the same address is a restart. If two shard nodes
/// admitted both processes at once, the lower instance wins.
fn holds_id(known: &Report, claim: &Report) -> bool {
    let is_rival = !known.has_left && known.member.grpc != claim.member.grpc;
    is_rival && (!claim.is_admitted || known.instance < claim.instance)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(grpc: &str, instance: u64, sequence: u64) -> Report {
        let member = Member {
            id: NodeId(7),
            roles: "edge".parse().unwrap(),
            grpc: grpc.into(),
            ..Member::default()
        };
        Report {
            member,
            instance,
            sequence,
            is_admitted: sequence > 1,
            has_left: false,
            max_cluster_version: 5,
        }
    }

    #[test]
    fn an_old_build_blocks_an_upgrade_until_it_restarts_or_leaves() {
        let (mut table, now) = (ReportTable::default(), Instant::now());
        table.insert(report("a:1", 5, 1), Source::Peer, now);
        assert!(table.check_upgrade(5).is_ok());
        assert_eq!(table.check_upgrade(6).unwrap_err().code(), "version_newer");

        let mut restarted = report("a:1", 9, 1);
        restarted.max_cluster_version = 6;
        table.insert(restarted.clone(), Source::Direct, now);
        assert!(table.check_upgrade(6).is_ok());
        assert!(table.check_upgrade(7).is_err());

        (restarted.sequence, restarted.has_left) = (2, true);
        table.insert(restarted, Source::Direct, now);
        assert!(table.check_upgrade(7).is_ok());
    }

    #[test]
    fn a_build_older_than_the_cluster_cannot_attach() {
        let (table, map, mut old) = (ReportTable::default(), ClusterMap::default(), report("a:1", 5, 1));
        old.max_cluster_version = map.cluster_version();
        assert_eq!(table.check(&old, &map), Ok(()));
        old.max_cluster_version -= 1;
        assert!(matches!(table.check(&old, &map), Err(Refusal::Invalid(why)) if why.contains("[version_newer]")));
    }

    #[test]
    fn an_id_is_free_after_a_restart_a_departure_or_expiry() {
        let (mut table, map, now) = (ReportTable::default(), ClusterMap::default(), Instant::now());
        table.insert(report("a:1", 5, 2), Source::Peer, now);
        let is_accepted = |table: &ReportTable, claim: Report| table.check(&claim, &map).is_ok();
        assert!(is_accepted(&table, report("a:1", 9, 1)), "a restart");
        assert!(!is_accepted(&table, report("b:1", 1, 1)), "a newcomer");
        assert!(!is_accepted(&table, report("b:1", 9, 2)), "the loser of a race");
        assert!(is_accepted(&table, report("b:1", 1, 2)), "the winner of a race");

        table.expire(now + REPORT_TTL / 2);
        assert_eq!(table.members().count(), 1);
        table.expire(now + REPORT_TTL);
        assert!(is_accepted(&table, report("b:1", 1, 1)));

        let mut farewell = report("a:1", 5, 4);
        farewell.has_left = true;
        table.insert(farewell, Source::Direct, now);
        assert!(
            !table.insert(report("a:1", 5, 3), Source::Peer, now),
            "a delayed report"
        );
        assert_eq!(table.members().count(), 0);
        assert!(is_accepted(&table, report("b:1", 1, 1)));
    }

    #[test]
    fn only_the_latest_attachment_passes_a_report_on() {
        let (mut table, now) = (ReportTable::default(), Instant::now());
        assert!(table.insert(report("a:1", 5, 1), Source::Direct, now));
        assert_eq!(table.direct_reports().len(), 1);
        assert!(!table.insert(report("a:1", 5, 2), Source::Peer, now));
        assert_eq!((table.direct_reports().len(), table.members().count()), (0, 1));
    }
}
