//! A TCP proxy in front of a node, which stalls a snapshot transfer at a chosen size, however fast or slow it is.

use crate::common::TestCluster;
use futures_util::future::join;
use std::{io, net::SocketAddr};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

pub(super) struct StallingProxy {
    task: JoinSet<()>,
    stalls: CancellationToken,
}

impl StallingProxy {
    /// From now on, a connection that reaches its limit is closed, and the peer opens another.
    pub(super) fn end_stalls(&self) {
        self.stalls.cancel();
    }

    /// Closes all connections, and frees the node's address.
    pub(super) async fn shutdown(mut self) {
        self.task.shutdown().await;
    }
}

/// Starts a stopped node that receives at most `max_bytes` on each connection.
pub(super) async fn start_behind_proxy(cluster: &mut TestCluster, node: u64, max_bytes: u64) -> StallingProxy {
    let advertised = cluster.initial_members[node as usize - 1].grpc.clone();
    let front = TcpListener::bind(advertised).await.unwrap();
    let back = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let target = back.local_addr().unwrap();
    cluster.start_on(node, back).await;
    let stalls = CancellationToken::new();
    let mut proxy = StallingProxy {
        task: JoinSet::new(),
        stalls: stalls.clone(),
    };
    proxy.task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((peer, _)) = front.accept().await {
            connections.spawn(forward(peer, target, max_bytes, stalls.clone()));
        }
    });
    proxy
}

async fn forward(mut peer: TcpStream, target: SocketAddr, max_bytes: u64, stalls: CancellationToken) -> io::Result<()> {
    let mut node = TcpStream::connect(target).await?;
    peer.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let (from_peer, mut to_peer) = peer.split();
    let (mut from_node, mut to_node) = node.split();
    let inbound = async {
        if copy(&mut from_peer.take(max_bytes), &mut to_node).await? == max_bytes {
            stalls.cancelled().await;
        }
        to_node.shutdown().await
    };
    let (inbound, outbound) = join(inbound, copy(&mut from_node, &mut to_peer)).await;
    outbound.and(inbound)
}
