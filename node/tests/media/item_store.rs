//! What `doctor` and `/readyz` report about the item store's permissions.

use crate::common::s3_proxy::{Refusal, S3Proxy};
use crate::common::{Cluster, s3::S3, wait_for_warning};
use std::process::Command;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_and_readyz_report_an_item_store_that_cannot_be_listed() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let proxy = S3Proxy::start(&s3, &[Refusal::List]).await;
    let mut restricted = s3.environment();
    restricted.retain(|(name, _)| *name != "AWS_ENDPOINT");
    restricted.push(("AWS_ENDPOINT", proxy.endpoint.as_str()));
    let settings = format!("[items]\nstore = 's3://{}/items'", s3.bucket());
    let file = home.path().join("rushroom.toml");
    std::fs::write(&file, format!("node.dir = {:?}\n{settings}", home.path())).unwrap();
    for (environment, expected) in [
        (s3.environment(), "items.store responds"),
        (restricted.clone(), "items.store: cannot list (s3:ListBucket)"),
    ] {
        let mut doctor = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        doctor.args(["doctor", "--config"]).arg(&file).envs(environment);
        let output = doctor.output().unwrap();
        let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(report.contains(expected), "{report}");
    }
    let cluster = Cluster::single_node_with(&settings, &restricted).await;
    wait_for_warning(&cluster.nodes[0], "s3:ListBucket", true).await;
}
