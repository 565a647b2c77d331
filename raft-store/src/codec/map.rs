//! Protobuf encoding of the cluster map and the commands that change it.

use super::{DecodeError, ProtoCodec, required};
use crate::types::MetaCommand;
use placement::{ClusterMap, Node, NodeId, Placement, RebalanceState, ReplicaId, ShardId};
use proto::log::v1::{self as pb, meta_command::Command as Pb};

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
            replica_ids: self.last_replica_id,
            steering: Some(self.rebalance.to_proto()),
            cluster_id: self.cluster_id,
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
            last_replica_id: proto.replica_ids,
            rebalance: proto
                .steering
                .map(RebalanceState::from_proto)
                .transpose()?
                .unwrap_or_default(),
            cluster_id: proto.cluster_id,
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
            MetaCommand::UpdateMap { expected, map } => Pb::Steer(store(expected, map)),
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
            Pb::Steer(store) => {
                let (expected, map) = read(store)?;
                MetaCommand::UpdateMap { expected, map }
            }
        })
    }
}
