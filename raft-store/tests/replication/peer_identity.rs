//! Raft RPCs are tied to the peer's mTLS identity: a message sent for another node or its replicas is refused.

use crate::common::TestCluster;
use placement::{NodeId, ShardId};
use proto::raft::v1::{
    LeaderId, NodeHeartbeat, Request, Requests, Vote, VoteRequest, raft_client::RaftClient, request, response,
};
use raft_store::PeerIdentity;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::service::interceptor::InterceptedService;

/// A client of node 1's Raft service whose requests carry the peer identity `identity`.
async fn client_as(cluster: &TestCluster, identity: u64) -> RaftClient<tonic::transport::Channel> {
    let service = cluster.running[&1].host.raft_service();
    let tagged = InterceptedService::new(service, move |mut request: tonic::Request<()>| {
        request.extensions_mut().insert(PeerIdentity(NodeId(identity)));
        Ok(request)
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tonic::transport::Server::builder().add_service(tagged);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    RaftClient::connect(format!("http://{address}")).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_may_send_only_for_its_own_replicas() {
    let cluster = TestCluster::start_three(1).await;
    let map = cluster.running[&1].host.map().borrow().clone();
    let shard = ShardId(1);
    let replica = |node: u64| map.replica_on(shard, NodeId(node)).unwrap().0;
    // A pre-vote for term 0 gets a response and changes nothing.
    let vote = |of: u64| Request {
        call: 1,
        group: shard.0,
        to: replica(1),
        body: Some(request::Body::PreVote(VoteRequest {
            vote: Some(Vote {
                leader: Some(LeaderId {
                    term: 0,
                    replica: replica(of),
                }),
                committed: false,
            }),
            ..VoteRequest::default()
        })),
    };
    for (identity, of, believed) in [(2, 2, true), (3, 2, false), (2, 3, false)] {
        let mut client = client_as(&cluster, identity).await;
        let requests = Requests {
            requests: vec![vote(of)],
        };
        let outgoing = tokio_stream::StreamExt::chain(tokio_stream::once(requests), tokio_stream::pending());
        let mut responses = client.control(outgoing).await.unwrap().into_inner();
        let answer = responses.message().await.unwrap().unwrap().responses.remove(0);
        let refused = matches!(&answer.body, Some(response::Body::Refused(reason)) if reason.contains("[not_yours]"));
        assert_eq!(refused, !believed, "node {identity} for node {of}'s: {answer:?}");
    }
    let mut client = client_as(&cluster, 3).await;
    let pulse = NodeHeartbeat {
        node: 2,
        incarnation: 1,
        ..NodeHeartbeat::default()
    };
    let reply = client.pulse(tokio_stream::once(pulse)).await.unwrap_err();
    assert_eq!(reply.code(), tonic::Code::PermissionDenied, "{reply}");
}
