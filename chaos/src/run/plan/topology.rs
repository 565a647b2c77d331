//! The nodes of a plan, with their zones, regions and roles.

use anyhow::{Context as _, Result, ensure};
use harness::cluster::FIRST_STATELESS_ID;
use local_cluster::{INITIAL_MEMBERS, Member};
use serde::Deserialize;
use std::collections::BTreeSet;

/// Keeps every id, and so every address, within one /24 network, with room for nodes that join.
const MAX_NODES: usize = 40;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    Shard,
    Edge,
    Sfu,
}

/// One node of a plan.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeSpec {
    #[serde(skip)]
    pub(crate) id: u64,
    pub(crate) zone: String,
    pub(crate) region: String,
    /// Empty means all roles.
    #[serde(default)]
    pub(crate) roles: Vec<Role>,
}

impl NodeSpec {
    pub(crate) fn has(&self, role: Role) -> bool {
        self.roles.is_empty() || self.roles.contains(&role)
    }

    pub(crate) fn member(&self) -> Member<'_> {
        let (id, zone, region) = (self.id, &*self.zone, &*self.region);
        Member { id, zone, region }
    }

    /// The value of `node.roles`.
    pub(crate) fn role_names(&self) -> Vec<&'static str> {
        let name = |role: &Role| match role {
            Role::Shard => "shard",
            Role::Edge => "edge",
            Role::Sfu => "sfu",
        };
        self.roles.iter().map(name).collect()
    }
}

/// The nodes that a run starts with. Shard nodes are numbered from 1, and the others from 101.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Vec<NodeSpec>")]
pub(crate) struct Topology {
    nodes: Vec<NodeSpec>,
    /// In a plan with regions, one edge of each, starting with the home region.
    region_edges: Option<Vec<u64>>,
}

impl Default for Topology {
    fn default() -> Topology {
        let spec = |Member { id, zone, region }: Member<'_>| NodeSpec {
            id,
            zone: zone.into(),
            region: region.into(),
            roles: Vec::new(),
        };
        Topology {
            nodes: INITIAL_MEMBERS.map(spec).into(),
            region_edges: None,
        }
    }
}

impl TryFrom<Vec<NodeSpec>> for Topology {
    type Error = anyhow::Error;

    fn try_from(mut nodes: Vec<NodeSpec>) -> Result<Topology> {
        ensure!(nodes.len() <= MAX_NODES, "a plan has at most {MAX_NODES} nodes");
        let (mut shard_id, mut stateless_id) = (1, FIRST_STATELESS_ID);
        for node in &mut nodes {
            let is_shard = node.has(Role::Shard);
            ensure!(
                !is_shard || node.has(Role::Edge),
                "a shard node needs the edge role, through which its logs are read"
            );
            let next = if is_shard { &mut shard_id } else { &mut stateless_id };
            node.id = *next;
            *next += 1;
        }
        ensure!(shard_id > 1, "a plan needs at least one shard node");
        Ok(Topology {
            nodes,
            region_edges: None,
        })
    }
}

impl Topology {
    pub(crate) fn nodes(&self) -> &[NodeSpec] {
        &self.nodes
    }

    pub(crate) fn ids_with(&self, role: Role) -> Vec<u64> {
        let nodes = self.nodes.iter().filter(|node| node.has(role));
        nodes.map(|node| node.id).collect()
    }

    pub(crate) fn stateless_edges(&self) -> Vec<u64> {
        let mut edges = self.ids_with(Role::Edge);
        edges.retain(|id| *id >= FIRST_STATELESS_ID);
        edges
    }

    pub(crate) fn regions(&self) -> BTreeSet<&str> {
        self.nodes.iter().map(|node| &*node.region).collect()
    }

    pub(crate) fn ids_in(&self, region: &str) -> Vec<u64> {
        let nodes = self.nodes.iter().filter(|node| node.region == region);
        nodes.map(|node| node.id).collect()
    }

    /// Gives the clients of each region one edge: one without shards if possible, or else the first.
    pub(super) fn assign_region_edges(&mut self, home: &str) -> Result<()> {
        let edge = |region: &str| {
            let edges = self.ids_with(Role::Edge).into_iter();
            let local = edges.filter(|id| self.region_of(*id) == Some(region));
            let best = local.min_by_key(|id| (*id < FIRST_STATELESS_ID, *id));
            best.with_context(|| format!("region `{region}` has no edge"))
        };
        let others = self.regions().into_iter().filter(|region| *region != home);
        self.region_edges = Some([home].into_iter().chain(others).map(edge).collect::<Result<_>>()?);
        Ok(())
    }

    /// The nodes that clients connect to: each region's edge, or the edges without shards, or else all edges.
    pub(crate) fn client_nodes(&self) -> Vec<u64> {
        if let Some(edges) = &self.region_edges {
            return edges.clone();
        }
        let edges = Some(self.stateless_edges()).filter(|edges| !edges.is_empty());
        edges.unwrap_or_else(|| self.ids_with(Role::Edge))
    }

    pub(crate) fn region_of(&self, id: u64) -> Option<&str> {
        self.nodes.iter().find(|node| node.id == id).map(|node| &*node.region)
    }
}
