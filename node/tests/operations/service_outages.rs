//! Each optional service hangs and then crashes during an auction. Bids succeed throughout, and nodes stay ready and
//! warn about the service until it is back.

use crate::common::{Cluster, NO_ELECTIONS, Node, auction, create_users, http, oidc::Oidc, s3::S3, service::Service};
use testkit::polling::{Poller, retry};

/// Waits until some node's health endpoints mention `what` (or, if `wanted` is false, none does). All nodes must stay
/// live and ready.
async fn wait_for_health_text(cluster: &Cluster, what: &str, wanted: bool) {
    let poller = Poller::every_ms(100);
    loop {
        let mut bodies = String::new();
        let of = |node: &Node| ["healthz", "readyz"].map(|path| format!("{}/{path}", node.http));
        for url in cluster.nodes.iter().flat_map(of) {
            let response = http::get(&url).await.unwrap();
            let (status, text) = (response.status().as_u16(), response.text().await.unwrap());
            assert_eq!(status, 200, "{url}: {text}");
            bodies += &text;
        }
        if bodies.contains(what) == wanted {
            return;
        }
        retry!(poller, "{what}, {wanted}: {bodies}").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bidding_continues_while_optional_services_hang_or_crash() {
    let home = tempfile::tempdir().unwrap();
    let (s3, oidc) = (S3::start(home.path()), Oidc::start(home.path()));
    let [redis, cassandra] = ["redis", "cassandra"].map(|name| Service::start(name, home.path(), &[]));
    let settings = format!(
        "{}\n{NO_ELECTIONS}\n[items]\nstore = 's3://{}/items'\n[redis]\nurl = '{}'\n[archive]\nurl = 'cql://{}/rushroom?replicas=1'",
        oidc.config(),
        s3.bucket(),
        redis.variable("REDIS"),
        cassandra.variable("CQL"),
    );
    let cluster = Cluster::start_with(&settings, &s3.environment()).await;
    cluster.wait_for_preferred_leaders().await;
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let bidding = cluster.api(1).with_token(&bidders[0].token);

    // service | expected warning
    let table = [
        (&s3.0, "the item media store is unavailable"),
        (&oidc.0, "new logins fail"),
        (&redis, "redis is unavailable"),
        (&cassandra, "the archive is unavailable"),
    ];
    let mut price = 1_000;
    for signal in ["STOP", "KILL"] {
        for (service, warning) in table {
            service.signal(signal);
            price += 100;
            let verdict = bidding.max_bid("lot", price, &format!("k{price}")).await.unwrap();
            assert!(verdict.ok, "{signal}, {warning}: {verdict:?}");
            wait_for_health_text(&cluster, warning, true).await;
            if signal == "STOP" {
                service.signal("CONT");
            } else {
                service.restart();
            }
        }
        // Services that are probed only periodically recover in parallel.
        for (_, warning) in table {
            wait_for_health_text(&cluster, warning, false).await;
        }
    }
    cluster.assert_no_panic();
}
