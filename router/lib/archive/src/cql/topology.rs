//! Checks the archive URL's `datacenter` and `replicas` against the database's nodes and racks.

use crate::{ArchiveError, failed};
use scylla::client::session::Session;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Topology {
    /// Number of nodes in each datacenter, including those that are down.
    nodes: BTreeMap<String, u32>,
    /// The racks of each datacenter.
    racks: BTreeMap<String, BTreeSet<String>>,
    is_scylla: bool,
}

impl Topology {
    pub(super) fn of(session: &Session) -> Topology {
        let cluster = session.get_cluster_state();
        let all = cluster.get_nodes_info();
        let mut nodes = BTreeMap::new();
        for datacenter in all.iter().filter_map(|node| node.datacenter.clone()) {
            *nodes.entry(datacenter).or_insert(0) += 1;
        }
        let mut racks: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (datacenter, rack) in all
            .iter()
            .filter_map(|node| node.datacenter.clone().zip(node.rack.clone()))
        {
            racks.entry(datacenter).or_default().insert(rack);
        }
        // Only ScyllaDB reports per-core shards.
        let is_scylla = all.iter().any(|node| node.sharder().is_some());
        Topology {
            nodes,
            racks,
            is_scylla,
        }
    }

    pub(super) fn check_datacenter(&self, preferred: Option<&str>) -> Result<(), ArchiveError> {
        let known: Vec<&str> = self.nodes.keys().map(String::as_str).collect();
        let known = known.join(", ");
        match preferred {
            Some(name) if !self.nodes.contains_key(name) => Err(failed(format!(
                "datacenter={name} does not exist: the database has {known}"
            ))),
            None if self.nodes.len() > 1 => {
                tracing::warn!(
                    known,
                    "the archive has several datacenters; add datacenter=NAME to archive.url"
                );
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Adds the remedy to a failed `CREATE KEYSPACE` if the keyspace would not be RF-rack-valid. ScyllaDB requires that
    /// only under some settings, so the database decides.
    pub(super) fn explain_racks(&self, replicas: u32, error: ArchiveError) -> ArchiveError {
        let mismatch = self.racks.iter().find(|(_, racks)| racks.len() != replicas as usize);
        match (error, mismatch) {
            (ArchiveError::Unavailable(reason), Some((datacenter, racks))) if self.is_scylla && replicas > 1 => {
                let count = racks.len();
                failed(format!(
                    "{reason} (with rf_rack_valid_keyspaces, {replicas} replicas need {replicas} racks, and {datacenter} \
                     has {count}: change the racks, or set replicas={count} in archive.url)"
                ))
            }
            (error, _) => error,
        }
    }

    /// Refuses a replication factor that would leave a new keyspace unusable. It is never lowered automatically,
    /// because the other nodes may still be joining.
    pub(super) fn check_replicas(&self, replicas: u32) -> Result<(), ArchiveError> {
        let sizes = self.nodes.values().copied();
        // ScyllaDB's tablets need every replica in every datacenter. Cassandra needs a quorum in the one that is used.
        let (nodes, needed) = if self.is_scylla {
            (sizes.min(), replicas)
        } else {
            (sizes.max(), replicas / 2 + 1)
        };
        match nodes {
            Some(nodes) if nodes < needed => Err(failed(format!(
                "too few database nodes for {replicas} replicas: add nodes, or set replicas={nodes} in archive.url"
            ))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topology(sizes: &[u32], is_scylla: bool) -> Topology {
        let nodes = sizes
            .iter()
            .enumerate()
            .map(|(n, size)| (format!("dc{n}"), *size))
            .collect();
        Topology {
            nodes,
            racks: BTreeMap::new(),
            is_scylla,
        }
    }

    #[test]
    fn a_refused_keyspace_names_the_missing_racks() {
        for (racks, is_scylla, replicas, is_explained) in [
            (2, true, 3, true),
            (3, true, 3, false),
            (2, true, 1, false),
            (2, false, 3, false),
        ] {
            let mut database = topology(&[3], is_scylla);
            database
                .racks
                .insert("dc0".into(), (0..racks).map(|n| format!("rack{n}")).collect());
            let error = database.explain_racks(replicas, failed("refused")).to_string();
            assert!(error.contains("refused"), "{error}");
            assert_eq!(error.contains("3 racks, and dc0 has 2"), is_explained, "{error}");
        }
    }

    #[test]
    fn an_unknown_datacenter_is_refused() {
        let two = topology(&[3, 3], false);
        assert_eq!(
            [two.check_datacenter(Some("dc1")), two.check_datacenter(None)],
            [Ok(()), Ok(())]
        );
        let error = two.check_datacenter(Some("seoul")).unwrap_err();
        assert!(error.to_string().ends_with("has dc0, dc1"), "{error}");
    }

    #[test]
    fn a_keyspace_is_not_created_with_too_few_nodes() {
        for (sizes, is_scylla, replicas, is_accepted) in [
            (&[3][..], true, 3, true),
            (&[2], true, 3, false),
            (&[3, 1], true, 3, false),
            (&[1], true, 1, true),
            (&[2], false, 3, true),
            (&[3, 1], false, 3, true),
            (&[1], false, 3, false),
        ] {
            let result = topology(sizes, is_scylla).check_replicas(replicas);
            assert_eq!(result.is_ok(), is_accepted, "{sizes:?}, {is_scylla}: {result:?}");
        }
    }
}
