//! Continuous backup of item media and recordings to a real S3 server, and what becomes of photos after a disk loses them.

use crate::common::photos::{add_photo, serves_photo, wait_for_photos};
use crate::common::{Cluster, auction, create_users, http, s3::S3};
use age::secrecy::ExposeSecret as _;
use futures_util::TryStreamExt as _;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};
use serde_json::{Value, json};
use std::process::Command;

/// Their keys sort in another order than their names do.
const LOTS: [&str; 3] = ["lot-1", "lot-1-a", "lot-10"];

/// Runs `restore --media`, and returns its report.
fn restore_media(cluster: &Cluster, s3: &S3, identity: &std::path::Path) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    command.args([
        "admin",
        "--node",
        &cluster.nodes[0].grpc,
        "--json",
        "restore",
        "--media",
    ]);
    command.args(["--from", &format!("s3://{}/backup", s3.bucket())]);
    let output = command.arg("--identity").arg(identity).envs(s3.environment()).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["media"].take()
}

/// The node may be writing to the directory, so it is removed in one step.
fn lose_item_media(home: &std::path::Path) {
    std::fs::rename(home.join("data/items/items"), home.join("lost-items")).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
async fn lost_photos_are_replaced_or_restored_from_s3() {
    let home = tempfile::tempdir().unwrap();
    let (s3, key, identity) = (
        S3::start(home.path()),
        age::x25519::Identity::generate(),
        home.path().join("key"),
    );
    std::fs::write(&identity, key.to_string().expose_secret()).unwrap();
    let recordings = home.path().join("recordings");
    let segment = recordings.join("lot-1/1-abc/000001.m4s");
    std::fs::create_dir_all(segment.parent().unwrap()).unwrap();
    std::fs::write(&segment, "video").unwrap();
    let settings = format!(
        "media.record_to = 'file://{}'\nmedia.record_free_bytes = 0\n\
         [backup]\nurl = 's3://{}/backup'\nrecipients = '{}'\nrecordings = true",
        recordings.display(),
        s3.bucket(),
        key.to_public()
    );
    let cluster = Cluster::single_node_with(&settings, &s3.environment()).await;
    let (node, (seller, _)) = (&cluster.nodes[0], create_users(&cluster.api(0), 0).await);
    let (selling, mut photos) = (cluster.api(0).with_token(&seller.token), Vec::new());
    for lot in LOTS {
        selling.create(&auction(lot, 600_000)).await.unwrap();
        selling.start(lot).await.unwrap();
        let photo = add_photo(&cluster, 0, &seller.token, lot).await;
        // A photo is in the backup by the time that it is ready.
        let directory = photo.replace("/item-media", "backup/media");
        let directory = directory.rsplit_once('/').unwrap().0.into();
        let copies: Vec<ObjectMeta> = s3.store().list(Some(&directory)).try_collect().await.unwrap();
        let copy = s3.store().get(&copies[0].location).await.unwrap();
        assert!(copy.bytes().await.unwrap().starts_with(b"age-encryption.org"));
        photos.push(photo);
    }
    selling.cancel(LOTS[0], "over").await.unwrap();

    lose_item_media(&node.home);
    std::fs::remove_file(&segment).unwrap();
    for (lot, photo) in LOTS.into_iter().zip(&photos) {
        assert!(!serves_photo(node, photo).await);
        wait_for_photos(&cluster, 0, lot, 0).await;
    }
    let own = http::client().get(format!("{}/api/v1/auctions/lot-1/media", node.http));
    let own: Value = own
        .bearer_auth(&seller.token)
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap();
    let lost = &own["items"][0];
    assert_eq!([&lost["work"], &lost["why"]], ["refused", "lost"], "{own}");
    photos[0] = add_photo(&cluster, 0, &seller.token, LOTS[0]).await;

    let report = restore_media(&cluster, &s3, &identity);
    assert_eq!(report["recordings"]["copied"], 1, "{report}");
    assert_eq!(std::fs::read(&segment).unwrap(), b"video");
    for (lot, photo) in LOTS.into_iter().zip(&photos) {
        assert!(serves_photo(node, photo).await, "{photo}");
        let listed = wait_for_photos(&cluster, 0, lot, 1).await;
        assert!(photo.contains(listed[0]["id"].as_str().unwrap()), "{photo}");
    }
    let again = restore_media(&cluster, &s3, &identity);
    assert_eq!(
        again["recordings"],
        json!({"copied": 0, "bytes": 0, "unchanged": 1, "unreadable": 0})
    );
    cluster.assert_no_panic();
}
