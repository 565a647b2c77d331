//! The staff's tools: sales, orders, ending a reported show, and the console.

mod orders;
mod reported_shows;

use crate::{
    audit::audit_log,
    harness::{TestEdge, options, send_json},
};
use router::Options;

#[tokio::test]
async fn stopping_a_node_of_a_demo_is_audited() {
    let demo = TestEdge::with(Options {
        demo: true,
        ..options()
    })
    .await;
    let stop = demo.http.post(demo.url("/api/v1/admin/nodes/2/stop"));
    assert_eq!(send_json(stop).await.0, 202);
    assert_eq!(audit_log(&demo, "").await, ["anonymous: stop node 2"]);
}
