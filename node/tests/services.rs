//! Each optional service hangs and then crashes during an auction. Bids succeed throughout, and nodes stay ready and
//! warn about the service until it is back.

use crate::common::{Cluster, Node, PATIENCE, STEADY, auction, oidc::Oidc, people, s3::S3, service::Service};
use std::time::{Duration, Instant};

/// Waits until some node's health endpoints mention `what` (or, if `wanted` is false, none does). All nodes must stay
/// live and ready.
async fn is_said(cluster: &Cluster, what: &str, wanted: bool) {
    let until = Instant::now() + PATIENCE;
    loop {
        let mut said = String::new();
        let of = |node: &Node| ["healthz", "readyz"].map(|path| format!("{}/{path}", node.http));
        for url in cluster.nodes.iter().flat_map(of) {
            let answer = reqwest::get(&url).await.unwrap();
            let (status, text) = (answer.status().as_u16(), answer.text().await.unwrap());
            assert_eq!(status, 200, "{url}: {text}");
            said += &text;
        }
        if said.contains(what) == wanted {
            return;
        }
        assert!(Instant::now() < until, "{what}, {wanted}: {said}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whatever_hangs_or_dies_beside_an_auction_it_goes_on() {
    let home = tempfile::tempdir().unwrap();
    let (s3, oidc) = (S3::get(home.path()), Oidc::start(home.path()));
    let [redis, cassandra] = ["redis", "cassandra"].map(|name| Service::start(name, home.path(), &[]));
    let settings = format!(
        "{}\n{STEADY}\n[items]\nstore = 's3://{}/items'\n[redis]\nurl = '{}'\n[archive]\nurl = 'cql://{}/rushroom?replicas=1'",
        oidc.settings(),
        s3.bucket(),
        redis.says("REDIS"),
        cassandra.says("CQL"),
    );
    let cluster = Cluster::start_with(&settings, &s3.environment()).await;
    cluster.wait_for_preferred_leaders().await;
    let (seller, bidders) = people(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let bidding = cluster.api(1).with_token(&bidders[0].token);

    // service | expected warning
    let table = [
        (&s3.0, "the item media store gives no answer"),
        (&oidc.0, "new logins fail"),
        (&redis, "redis gives no answer"),
        // Only the shard's leader notices, when it has something to archive.
        (&cassandra, "the archive gives no answer"),
    ];
    let mut price = 1_000;
    for ends in ["STOP", "KILL"] {
        for (service, words) in table {
            service.signal(ends);
            price += 100;
            let verdict = bidding.max_bid("lot", price, &format!("k{price}")).await.unwrap();
            assert!(verdict.ok, "{ends}, {words}: {verdict:?}");
            is_said(&cluster, words, true).await;
            if ends == "STOP" {
                service.signal("CONT");
            } else {
                service.again();
            }
        }
        // Services that are probed only periodically recover in parallel.
        for (_, words) in table {
            is_said(&cluster, words, false).await;
        }
    }
    cluster.assert_no_panic();
}
