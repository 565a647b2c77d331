//! `/metrics` on a private listener.

use crate::common::{Cluster, PORT_RANGE, http};
use local_cluster::PortBlock;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_move_to_the_private_listener() {
    let mut ports = PortBlock::reserve(PORT_RANGE);
    let address = format!("127.0.0.1:{}", ports.take().unwrap().http);
    let cluster = Cluster::single_node_with("", &[("RUSHROOM_HTTP_METRICS_LISTEN", &address)]).await;
    let (public, private) = (&cluster.nodes[0].http, &format!("http://{address}"));
    for (base, path, status) in [
        (private, "/metrics", 200),
        (private, "/healthz", 200),
        (private, "/api/v1/auctions", 404),
        (public, "/metrics", 404),
        (public, "/healthz", 200),
    ] {
        let response = http::get(format!("{base}{path}")).await.unwrap();
        assert_eq!(response.status(), status, "{base}{path}");
        let has_metrics = response.text().await.unwrap().contains("# TYPE");
        assert_eq!(has_metrics, (path, status) == ("/metrics", 200), "{base}{path}");
    }
}
