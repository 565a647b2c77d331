//! The config warnings of stateless nodes in `admin status`.

use super::{EDGE_ID, start_cluster};
use crate::common::admin_json;
use testkit::polling::wait_for;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_lists_the_config_warnings_of_stateless_nodes() {
    let cluster = start_cluster("").await;
    let expected = format!("node {EDGE_ID}: items.store: is empty");
    wait_for(
        async || admin_json(&cluster.nodes[0], &["status"]),
        |status| status["warnings"].to_string().contains(&expected),
    )
    .await;
}
