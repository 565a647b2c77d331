//! The backup's own endpoint and key, on a real S3 server behind a proxy that refuses what other providers refuse.

use super::reload::reload;
use crate::common::photos::{add_photo, serves_photo};
use crate::common::s3_proxy::{Refusal, Refusal::*, S3Proxy};
use crate::common::{Cluster, admin_json, auction, create_users, s3::S3, service::Service, wait_for_warning};
use futures_util::StreamExt as _;
use object_store::{Error, PutMode};
use rushroom_storage::{backup::BackupLocation, s3::S3Settings, wall_clock::wall_ms};
use std::process::Command;
use testkit::polling::{Poller, retry};

fn backup_section(s3: &S3, proxy: &S3Proxy) -> String {
    let (bucket, endpoint, key, secret) = (s3.bucket(), &proxy.endpoint, s3.0.variable("S3_KEY"), s3.secret());
    format!(
        "[backup]\nurl = 's3://{bucket}/backup'\nendpoint = '{endpoint}'\naccess_key_id = '{key}'\n\
         secret_access_key = '{secret}'\ninterval_ms = 200\n"
    )
}

/// Runs the CLI with direct access to the server, and returns whether it succeeded and what it printed.
fn rushroom(s3: &S3, args: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    let output = command.args(args).envs(s3.environment()).output().unwrap();
    (
        output.status.success(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_adapts_to_a_store_after_one_refusal() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let cases: [(&[Refusal], &str); 4] = [
        (&[PutWithChecksum], "PUT PUT PUT POST POST"),
        (&[PutWithoutChecksum], "!PUT PUT PUT PUT POST POST"),
        (&[ConditionalPut], "!PUT HEAD PUT HEAD PUT HEAD POST POST"),
        (&[BulkDelete], "PUT PUT PUT !POST DELETE DELETE DELETE DELETE"),
    ];
    for (refusals, expected) in cases {
        let proxy = S3Proxy::start(&s3, refusals).await;
        let settings = S3Settings {
            endpoint: proxy.endpoint.clone(),
            region: s3.0.variable("S3_REGION").into(),
            access_key_id: s3.0.variable("S3_KEY").into(),
            secret_access_key: s3.secret().into(),
        };
        let location = BackupLocation::new(&format!("s3://{}/backup", s3.bucket()), &settings).unwrap();
        let backup = location.open().await.unwrap();
        let paths = ["a", "b"].map(|name| backup.path(name));
        let create = |n: usize| {
            backup
                .store
                .put_opts(&paths[n], "manifest".into(), PutMode::Create.into())
        };
        create(0).await.unwrap();
        create(1).await.unwrap();
        assert!(
            matches!(create(0).await, Err(Error::AlreadyExists { .. })),
            "{refusals:?}"
        );
        for _ in 0..2 {
            backup.delete_all(paths.to_vec()).await.unwrap();
        }
        assert_eq!(proxy.requests.lock().join(" "), expected);
        assert_eq!(backup.store.list(None).count().await, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_sends_the_backups_requests_with_the_backups_key() {
    let home = tempfile::tempdir().unwrap();
    let (s3, file) = (S3::start(home.path()), home.path().join("rushroom.toml"));
    let cases: [(&[Refusal], &str, &str); 7] = [
        (
            &[ConditionalPut, PutWithoutChecksum, BulkDelete],
            "backup.region=us-east-1",
            "backup.url responds",
        ),
        (
            &[Delete],
            "backup.recordings=true",
            "may not delete in continuous/, blocks/, media/, recordings/",
        ),
        (&[List], "backup.region=", "in continuous/: cannot list"),
        (&[], "backup.secret_access_key=wrong", "in continuous/: cannot write"),
        (&[], "backup.secret_access_key=", "must be set together with"),
        (&[], "backup.access_key_id=", "needs backup.access_key_id"),
        (&[], "backup.endpoint=127.0.0.1", "must be https://HOST"),
    ];
    for (refusals, setting, expected) in cases {
        let proxy = S3Proxy::start(&s3, refusals).await;
        let config = format!("node.dir = {:?}\n{}", home.path(), backup_section(&s3, &proxy));
        std::fs::write(&file, config).unwrap();
        let (_, report) = rushroom(&s3, &["doctor", "--config", file.to_str().unwrap(), "--set", setting]);
        assert!(
            report.contains(expected) && !report.contains(s3.secret()),
            "{setting}: {report}"
        );
        assert_eq!(report.contains("may not delete"), expected.contains("may not delete"));
    }
}

async fn wait_until_backed_up(cluster: &Cluster) {
    let now_ms = wall_ms();
    let poller = Poller::every_ms(200);
    loop {
        let backup = admin_json(&cluster.nodes[0], &["status"])["backup"].take();
        let is_healthy = backup["error"].is_null() && backup["stale"] == false;
        if is_healthy && backup["restorable_until_ms"].as_u64() > Some(now_ms) {
            return;
        }
        retry!(poller, "{backup:#}\n{}", cluster.logs()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_moves_its_backup_to_a_locked_bucket_of_another_provider() {
    let homes = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let old = S3::start(homes[0].path());
    let new = S3(Service::start(
        "s3",
        homes[1].path(),
        &[("S3_SERVER", "minio"), ("S3_LOCK_DAYS", "1")],
    ));
    let old_proxy = S3Proxy::start(&old, &[]).await;
    let new_proxy = S3Proxy::start(&new, &[ConditionalPut, PutWithoutChecksum, Delete]).await;
    let settings = format!(
        "[items]\nstore = 's3://{}/items'\n[tls]\nreload_interval_ms = 3600000\n\
         {}snapshot_interval_s = 2\nretention_s = 2",
        old.bucket(),
        backup_section(&old, &old_proxy)
    );
    let mut cluster = Cluster::single_node_with(&settings, &old.environment()).await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let sell = async |lot: &str| {
        let selling = cluster.api(0).with_token(&seller.token);
        selling.create(&auction(lot, 600_000)).await.unwrap();
        selling.start(lot).await.unwrap();
        add_photo(&cluster, 0, &seller.token, lot).await
    };
    let before = sell("before").await;
    wait_until_backed_up(&cluster).await;

    // The old key does not work there.
    cluster.edit_config(0, &old_proxy.endpoint, &new_proxy.endpoint);
    assert!(reload(&cluster).await.contains("reloaded the access to the backup"));
    wait_for_warning(&cluster.nodes[0], "the backup of item media", true).await;
    cluster.edit_config(0, old.secret(), new.secret());
    reload(&cluster).await;
    let after = sell("after").await;
    wait_for_warning(&cluster.nodes[0], "the backup of item media", false).await;
    let poller = Poller::every_ms(200);
    while !new_proxy.requests.lock().iter().any(|request| request == "!DELETE") {
        retry!(poller, "retention has not tried to delete").await;
    }
    wait_until_backed_up(&cluster).await;
    cluster.kill(&[0]);
    cluster.assert_no_panic();
    assert!(!cluster.logs().contains(old.secret()) && !cluster.logs().contains(new.secret()));

    let (restored, url) = (Cluster::single_node("").await, format!("s3://{}/backup", new.bucket()));
    let node = &restored.nodes[0];
    for args in [&["backup", "verify", &url][..], &["restore", "--all", "--from", &url]] {
        let (has_succeeded, output) = rushroom(&new, &[&["admin", "--node", &node.grpc], args].concat());
        assert!(has_succeeded, "{output}");
    }
    for (lot, photo) in [("before", before), ("after", after)] {
        restored.api(0).auction(lot).await.unwrap();
        assert!(serves_photo(node, &photo).await, "{lot}");
    }
}
