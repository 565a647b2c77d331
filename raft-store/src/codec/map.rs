//! Protobuf encoding of the cluster map and the commands that change it.

use super::{DecodeError, ProtoCodec, required};
use crate::types::MetaCommand;
use placement::{
    ClusterMap, ClusterMode, LeaderRegions, Node, NodeId, Placement, RebalanceState, RegionLayout, RegionPolicy,
    ReplicaId, RunState, ShardId, SiteRollback, Survival,
};
use proto::log::v1::{self as pb, meta_command::Command as Pb};
use std::collections::{BTreeMap, BTreeSet};

impl ProtoCodec for Node {
    type Proto = pb::Node;

    fn to_proto(&self) -> pb::Node {
        pb::Node {
            id: self.id.0,
            zone: self.zone.clone(),
            region: self.region.clone(),
            weight: self.weight,
            grpc: self.grpc.clone(),
            http: self.http.clone(),
            trunk: self.trunk.clone(),
        }
    }

    fn from_proto(proto: pb::Node) -> Result<Node, DecodeError> {
        Ok(Node {
            id: NodeId(proto.id),
            zone: proto.zone,
            region: proto.region,
            weight: proto.weight,
            grpc: proto.grpc,
            http: proto.http,
            trunk: proto.trunk,
        })
    }
}

impl ProtoCodec for RegionPolicy {
    type Proto = pb::RegionPolicy;

    fn to_proto(&self) -> pb::RegionPolicy {
        let (leader_region, markets) = match &self.leaders {
            LeaderRegions::One(region) => (Some(region.clone()), Vec::new()),
            LeaderRegions::Markets(markets) => (None, markets.iter().cloned().collect()),
        };
        let survival = match self.survival {
            Survival::Zone => pb::Survival::Zone,
            Survival::Region => pb::Survival::Region,
        };
        pb::RegionPolicy {
            leader_region,
            markets,
            survival: survival.into(),
        }
    }

    fn from_proto(proto: pb::RegionPolicy) -> Result<RegionPolicy, DecodeError> {
        let leaders = match proto.leader_region {
            None => LeaderRegions::Markets(proto.markets.into_iter().collect()),
            Some(region) if proto.markets.is_empty() => LeaderRegions::One(region),
            Some(_) => return Err(DecodeError::Invalid("region_policy.markets")),
        };
        let survival = match pb::Survival::try_from(proto.survival) {
            Ok(pb::Survival::Zone) => Survival::Zone,
            Ok(pb::Survival::Region) => Survival::Region,
            Ok(pb::Survival::Unspecified) | Err(_) => return Err(DecodeError::Invalid("region_policy.survival")),
        };
        Ok(RegionPolicy { leaders, survival })
    }
}

fn encode_markets(markets: &BTreeMap<String, BTreeSet<ShardId>>) -> Vec<pb::MarketShards> {
    let encoded = markets.iter().map(|(region, shards)| pb::MarketShards {
        region: region.clone(),
        shards: shards.iter().map(|shard| shard.0).collect(),
    });
    encoded.collect()
}

fn decode_markets(markets: Vec<pb::MarketShards>) -> BTreeMap<String, BTreeSet<ShardId>> {
    let decode = |market: pb::MarketShards| (market.region, market.shards.into_iter().map(ShardId).collect());
    markets.into_iter().map(decode).collect()
}

impl ProtoCodec for RegionLayout {
    type Proto = pb::RegionLayout;

    fn to_proto(&self) -> pb::RegionLayout {
        pb::RegionLayout {
            policy: Some(self.policy.to_proto()),
            market_shards: encode_markets(&self.market_shards),
        }
    }

    fn from_proto(proto: pb::RegionLayout) -> Result<RegionLayout, DecodeError> {
        Ok(RegionLayout {
            policy: RegionPolicy::from_proto(required(proto.policy, "region_layout.policy")?)?,
            market_shards: decode_markets(proto.market_shards),
        })
    }
}

impl ProtoCodec for RunState {
    type Proto = pb::RunState;

    fn to_proto(&self) -> pb::RunState {
        let mode = match self.mode {
            ClusterMode::Live => pb::ClusterMode::Live,
            ClusterMode::Checking => pb::ClusterMode::Checking,
            ClusterMode::Waiting => pb::ClusterMode::Waiting,
            ClusterMode::Restoring => pb::ClusterMode::Restoring,
            ClusterMode::Drill => pb::ClusterMode::Drill,
        };
        pb::RunState {
            mode: mode.into(),
            paused: self.is_paused,
            owns_stores: self.owns_stores,
            source_url: self.source_url.clone(),
            newer_history: self.newer_history,
            unverified: self.is_unverified,
            migrating: self.is_migrating,
        }
    }

    fn from_proto(proto: pb::RunState) -> Result<RunState, DecodeError> {
        let mode = match pb::ClusterMode::try_from(proto.mode) {
            Ok(pb::ClusterMode::Live) => ClusterMode::Live,
            Ok(pb::ClusterMode::Checking) => ClusterMode::Checking,
            Ok(pb::ClusterMode::Waiting) => ClusterMode::Waiting,
            Ok(pb::ClusterMode::Restoring) => ClusterMode::Restoring,
            Ok(pb::ClusterMode::Drill) => ClusterMode::Drill,
            Err(_) => return Err(DecodeError::Invalid("run_state.mode")),
        };
        Ok(RunState {
            mode,
            is_paused: proto.paused,
            owns_stores: proto.owns_stores,
            source_url: proto.source_url,
            newer_history: proto.newer_history,
            is_unverified: proto.unverified,
            is_migrating: proto.migrating,
        })
    }
}

impl ProtoCodec for ClusterMap {
    type Proto = pb::ClusterMap;

    fn to_proto(&self) -> pb::ClusterMap {
        let placement = self.placement.iter().map(|(shard, placement)| pb::Placement {
            shard: shard.0,
            replicas: placement
                .replicas
                .iter()
                .map(|(n, r)| pb::Replica {
                    node: n.0,
                    replica: r.0,
                })
                .collect(),
        });
        pb::ClusterMap {
            epoch: self.epoch,
            shards: self.shards,
            nodes: self.nodes.values().map(ProtoCodec::to_proto).collect(),
            placement: placement.collect(),
            last_replica_id: self.last_replica_id,
            rebalance: Some(self.rebalance.to_proto()),
            cluster_id: self.cluster_id,
            backup_session: self.backup_session,
            region_policy: self.region_policy.as_ref().map(ProtoCodec::to_proto),
            market_shards: encode_markets(&self.market_shards),
            run_state: (self.run_state != RunState::default()).then(|| self.run_state.to_proto()),
            rollback: self
                .rollback
                .map(|SiteRollback { epoch, cutoff_ms }| pb::SiteRollback { epoch, cutoff_ms }),
        }
    }

    fn from_proto(proto: pb::ClusterMap) -> Result<ClusterMap, DecodeError> {
        let nodes = proto
            .nodes
            .into_iter()
            .map(|node| Node::from_proto(node).map(|node| (node.id, node)));
        let placement = proto.placement.into_iter().map(|p| {
            let replicas = p
                .replicas
                .iter()
                .map(|r| (NodeId(r.node), ReplicaId(r.replica)))
                .collect();
            (ShardId(p.shard), Placement { replicas })
        });
        Ok(ClusterMap {
            epoch: proto.epoch,
            shards: proto.shards,
            nodes: nodes.collect::<Result<_, _>>()?,
            placement: placement.collect(),
            last_replica_id: proto.last_replica_id,
            rebalance: proto
                .rebalance
                .map(RebalanceState::from_proto)
                .transpose()?
                .unwrap_or_default(),
            cluster_id: proto.cluster_id,
            backup_session: proto.backup_session,
            region_policy: proto.region_policy.map(RegionPolicy::from_proto).transpose()?,
            market_shards: decode_markets(proto.market_shards),
            run_state: RunState::from_proto(proto.run_state.unwrap_or_default())?,
            rollback: proto
                .rollback
                .map(|pb::SiteRollback { epoch, cutoff_ms }| SiteRollback { epoch, cutoff_ms }),
        })
    }
}

impl ProtoCodec for MetaCommand {
    type Proto = pb::MetaCommand;

    fn to_proto(&self) -> pb::MetaCommand {
        let store = |expected: &u64, map: &ClusterMap| pb::StoreMap {
            expected: *expected,
            map: Some(map.to_proto()),
        };
        let command = match self {
            MetaCommand::StoreMap { expected, map } => Pb::StoreMap(store(expected, map)),
            MetaCommand::UpdateMap { expected, map } => Pb::UpdateMap(store(expected, map)),
        };
        pb::MetaCommand { command: Some(command) }
    }

    fn from_proto(proto: pb::MetaCommand) -> Result<MetaCommand, DecodeError> {
        let read = |store: pb::StoreMap| {
            let map = Box::new(ClusterMap::from_proto(required(store.map, "store_map.map")?)?);
            Ok::<_, DecodeError>((store.expected, map))
        };
        Ok(match required(proto.command, "meta.command")? {
            Pb::StoreMap(store) => {
                let (expected, map) = read(store)?;
                MetaCommand::StoreMap { expected, map }
            }
            Pb::UpdateMap(store) => {
                let (expected, map) = read(store)?;
                MetaCommand::UpdateMap { expected, map }
            }
        })
    }
}
