//! What a full edge tells its clients, and that headers and frames do not grow with the cluster.

use futures_util::StreamExt as _;
use placement::roster::{Load, Member, Roster};
use placement::{ClusterMap, NodeId};
use router::{Options, Ports, ports::ClusterMapSource};
use router_testkit::{
    fake::map::three_nodes,
    harness::{TestEdge, options},
};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::{net::TcpStream, sync::watch};
use tokio_tungstenite::{connect_async, tungstenite::Error};

/// A cluster of this many edges, of which only the odd ones have room.
struct Edges(u64);

impl ClusterMapSource for Edges {
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        watch::channel(Arc::new(three_nodes())).1
    }

    fn me(&self) -> NodeId {
        NodeId(1)
    }

    fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        let member = |id| Member {
            id: NodeId(id),
            http: format!("https://e{id}.example"),
            sockets: Load {
                used: 10 - id % 2,
                capacity: 10,
            },
            ..Member::default()
        };
        let members = (1..=self.0).map(|id| (NodeId(id), member(id))).collect();
        watch::channel(Arc::new(Roster { members })).1
    }
}

async fn among(edges: u64, options: Options) -> TestEdge {
    let map = Arc::new(Edges(edges));
    TestEdge::with_ports(options, |ports| Ports { map, ..ports }).await
}

/// The body of the 503 response to a WebSocket upgrade.
async fn refused_socket(kit: &TestEdge) -> Value {
    let Err(Error::Http(response)) = connect_async(format!("ws://{}/ws", kit.addr)).await else {
        panic!("the upgrade got no HTTP error");
    };
    assert_eq!(response.status(), 503);
    assert_eq!(response.headers()["retry-after"], "2");
    serde_json::from_slice(response.body().as_ref().unwrap()).unwrap()
}

#[tokio::test]
async fn a_full_edge_names_edges_with_room_unless_their_urls_are_internal() {
    for (public_url, edges) in [("", json!(["https://e3.example"])), ("https://rush.example", json!([]))] {
        let options = Options {
            sockets_max: 1,
            public_url: public_url.into(),
            demo: false,
            ..options()
        };
        let kit = among(4, options).await;
        let (mut only, _) = connect_async(format!("ws://{}/ws", kit.addr)).await.unwrap();
        let hello: Value = serde_json::from_slice(&only.next().await.unwrap().unwrap().into_data()).unwrap();
        assert_eq!(hello["edges"], edges);
        let problem = refused_socket(&kit).await;
        assert_eq!((&problem["code"], &problem["edges"]), (&json!("unavailable"), &edges));
    }
}

#[tokio::test]
async fn a_connection_beyond_the_limit_gets_a_response() {
    let options = Options {
        connections_max: 1,
        header_timeout_ms: 3_600_000,
        ..options()
    };
    let kit = among(4, options).await;
    let _only = TcpStream::connect(kit.addr).await.unwrap();
    let response = kit.http.get(kit.url("/api/v1/auctions")).send().await.unwrap();
    assert_eq!(response.status(), 503);
    assert_eq!(response.headers()["retry-after"], "2");
    assert_eq!(response.headers()["access-control-allow-origin"], "*");
    let problem: Value = response.json().await.unwrap();
    assert_eq!(problem["edges"], json!(["https://e3.example"]));
}

#[tokio::test]
async fn sockets_and_connections_share_the_descriptors() {
    let options = Options {
        descriptors_max: 1,
        ..options()
    };
    let kit = among(4, options).await;
    let _only = kit.socket().await;
    assert_eq!(refused_socket(&kit).await["code"], "unavailable");
}

#[tokio::test]
async fn hello_and_the_csp_do_not_grow_with_the_cluster() {
    let mut policies = Vec::new();
    for edges in [20, 1_000] {
        let kit = among(edges, options()).await;
        let (mut socket, _) = connect_async(format!("ws://{}/ws", kit.addr)).await.unwrap();
        let hello: Value = serde_json::from_slice(&socket.next().await.unwrap().unwrap().into_data()).unwrap();
        assert_eq!(hello["edges"].as_array().unwrap().len(), 3, "{hello}");
        let page = kit.http.get(kit.url("/")).send().await.unwrap();
        policies.push(page.headers()["content-security-policy"].clone());
    }
    assert_eq!(policies[0], policies[1]);
    assert!(policies[0].len() < 1_500, "{policies:?}");
}
