//! Checks the archive URL's `datacenter` and `replicas` against the database's nodes.

use crate::{ArchiveError, failed};
use scylla::client::session::Session;
use std::collections::BTreeMap;

pub(super) struct Topology {
    /// Number of nodes in each datacenter, including those that are down.
    nodes: BTreeMap<String, u32>,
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
        // Only ScyllaDB reports per-core shards.
        let is_scylla = all.iter().any(|node| node.sharder().is_some());
        Topology { nodes, is_scylla }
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
        Topology { nodes, is_scylla }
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
