//! A node beside shard nodes of an earlier release, whose stand-in reports their builds.

use crate::common::Cluster;
use futures_util::stream::Empty;
use proto::cluster::v1::{
    self as pb,
    admin_server::{Admin, AdminServer},
};
use tokio::net::TcpListener;
use tonic::transport::{Server, server::TcpIncoming};
use tonic::{Request, Response, Status, Streaming};

type Reply<T> = Result<Response<T>, Status>;

/// A shard node of a cluster at version 8, whose nodes run these builds.
struct ReleasedNode([&'static str; 2]);

fn unused<T>() -> Reply<T> {
    Err(Status::unavailable("the stand-in only reports builds"))
}

#[erased::boxed]
impl Admin for ReleasedNode {
    type WatchStream = Empty<Result<pb::OverviewReply, Status>>;
    type ImageStream = Empty<Result<pb::BackupChunk, Status>>;

    async fn versions(&self, _: Request<pb::VersionsRequest>) -> Reply<pb::VersionsReply> {
        let nodes = (1..).zip(self.0).map(|(node, build)| pb::NodeVersion {
            node,
            reachable: true,
            build: build.into(),
            max_cluster_version: 8,
        });
        Ok(Response::new(pb::VersionsReply {
            cluster_version: 8,
            nodes: nodes.collect(),
        }))
    }

    async fn overview(&self, _: Request<pb::OverviewRequest>) -> Reply<pb::OverviewReply> {
        unused()
    }

    async fn watch(&self, _: Request<pb::OverviewRequest>) -> Reply<Self::WatchStream> {
        unused()
    }

    async fn change(&self, _: Request<pb::ChangeRequest>) -> Reply<pb::ChangeReply> {
        unused()
    }

    async fn transfer(&self, _: Request<pb::TransferRequest>) -> Reply<pb::TransferReply> {
        unused()
    }

    async fn stop_waiting(&self, _: Request<pb::StopWaitingRequest>) -> Reply<pb::StopWaitingReply> {
        unused()
    }

    async fn local_stop_waiting(&self, _: Request<pb::StopWaitingRequest>) -> Reply<pb::StopWaitingReply> {
        unused()
    }

    async fn begin_backup(&self, _: Request<pb::BeginBackupRequest>) -> Reply<pb::BeginBackupReply> {
        unused()
    }

    async fn update_captures(&self, _: Request<pb::UpdateCapturesRequest>) -> Reply<pb::UpdateCapturesReply> {
        unused()
    }

    async fn image(&self, _: Request<pb::BackupRequest>) -> Reply<Self::ImageStream> {
        unused()
    }

    async fn refound(&self, _: Request<Streaming<pb::RestoreChunk>>) -> Reply<pb::RestoreReply> {
        unused()
    }
}

/// Configures one node that has the stand-in as its peer.
async fn node_beside(builds: [&'static str; 2], roles: &str) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let join = format!("join = '{}'", listener.local_addr().unwrap());
    let service = AdminServer::new(ReleasedNode(builds));
    tokio::spawn(Server::builder().serve_with_incoming(service, TcpIncoming::from(listener)));
    let mut cluster = Cluster::empty();
    cluster.add(3, "c", &join, "");
    cluster.edit_config(0, "[node]", &format!("[node]\nroles = ['{roles}']"));
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_does_not_start_beside_release_0_5_0_and_writes_nothing() {
    for role in ["shard", "edge", "sfu"] {
        let mut cluster = node_beside(["0.6.0", "0.5.0"], role).await;
        let data = cluster.nodes[0].home.join("data");
        std::fs::create_dir_all(&data).unwrap();
        cluster.spawn(0);
        let (status, log) = cluster.wait_for_exit(0).await;
        assert!(!status.success(), "{role}: {log}");
        for part in [
            "[too_old] node 2 runs release 0.5.0",
            "to 0.6.0 first",
            "stop all nodes",
        ] {
            assert!(log.contains(part), "{role}: {log}");
        }
        assert_eq!(std::fs::read_dir(&data).unwrap().count(), 0, "{role}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_beside_release_0_6_0_goes_on_to_join() {
    let mut cluster = node_beside(["0.6.0", "0.6.0"], "shard").await;
    cluster.spawn(0);
    let (_, log) = cluster.wait_for_exit(0).await;
    assert!(log.contains("joining the cluster through"), "{log}");
}
