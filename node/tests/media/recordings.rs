//! Stream recordings. Any node can play one back, and a sale's receipt links its clip. After a crash, a recording is
//! playable up to its last segment and is marked `broken_off`.

use crate::common::{Cluster, auction, create_users, http, poll_json, publish, s3::S3};
use futures_util::TryStreamExt as _;
use object_store::ObjectStore as _;
use serde_json::Value;

async fn bytes(cluster: &Cluster, index: usize, path: &Value) -> Vec<u8> {
    let response = http::get(format!("{}{}", cluster.nodes[index].http, path.as_str().unwrap())).await;
    let response = response.unwrap().error_for_status().unwrap();
    let length = response.content_length();
    let bytes = response.bytes().await.unwrap();
    assert!(length.is_none_or(|length| length == bytes.len() as u64), "{path}");
    bytes.into()
}

async fn recording_cluster() -> (Cluster, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let to = format!(
        "media.record = true\nmedia.record_to = 'file://{}'",
        dir.path().display()
    );
    (Cluster::start(&to).await, dir)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_plays_back_a_sale() {
    let (cluster, _dir) = recording_cluster().await;
    assert_playback(&cluster).await;
}

/// Playback with the recordings stored in a real S3 server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_plays_back_a_sale_from_s3() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let prefix = format!("shows-{}", std::process::id());
    let to = format!("s3://{}/{prefix}", s3.bucket());
    let settings = format!("media.record = true\nmedia.record_to = '{to}'");
    let cluster = Cluster::start_with(&settings, &s3.environment()).await;
    assert_playback(&cluster).await;
    let objects: Vec<_> = s3.store().list(Some(&prefix.into())).try_collect().await.unwrap();
    assert!(objects.len() > 2, "the recording must be in the bucket: {objects:?}");
}

async fn assert_playback(cluster: &Cluster) {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 15_000)).await.unwrap();
    let publisher = publish(cluster, 0, "lamp", &seller.token);
    publisher.sent().wait_for(|sent| *sent > 100).await.unwrap();
    selling.start("lamp").await.unwrap();
    let bidding = api.with_token(&bidders[0].token);
    assert!(bidding.bid("lamp", 1_000, "k1").await.unwrap().ok);

    let is_complete = |receipt: &Value| receipt["clip"]["complete"] == true;
    let receipt = poll_json(cluster, 2, "lamp/receipt", is_complete).await;
    let clip = &receipt["clip"];
    assert_eq!(
        (&receipt["winner"], &clip["node"]),
        (&bidders[0].user.id.as_str().into(), &1.into())
    );
    let ms = |key: &str| clip[key].as_u64().unwrap();
    assert!(
        (5_000..ms("duration_ms")).contains(&ms("moment_ms")),
        "the clip must include the close: {clip:#}"
    );
    // A single fragmented MP4 file: the init segment, then the media segments.
    let parts = clip["parts"].as_array().unwrap().iter();
    let segment_bytes: u64 = parts.map(|part| part["bytes"].as_u64().unwrap()).sum();
    let file = bytes(cluster, 1, &clip["file"]).await;
    assert_eq!(&file[4..8], b"ftyp");
    assert!(file.len() as u64 > segment_bytes);
    publisher.stop().await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recording_interrupted_by_a_crash_is_playable_and_marked() {
    let (mut cluster, _dir) = recording_cluster().await;
    let api = cluster.api(1);
    let (seller, _) = create_users(&api, 0).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    let publisher = publish(&cluster, 0, "lamp", &seller.token);
    let some = |list: &Value| list["items"][0]["duration_ms"].as_u64() > Some(4_000);
    let live = poll_json(&cluster, 1, "lamp/recordings", some).await;
    assert_eq!(live["items"][0]["state"], "live");
    cluster.kill(&[0]);
    publisher.stop().await;
    cluster.start_all().await;
    let ended = poll_json(&cluster, 1, "lamp/recordings", |list| {
        list["items"][0]["state"] == "broken_off"
    })
    .await;
    let playlist = bytes(&cluster, 2, &ended["items"][0]["playlist"]).await;
    assert!(playlist.ends_with(b"\n#EXT-X-ENDLIST\n"));
    bytes(&cluster, 2, &ended["items"][0]["file"]).await;
    cluster.assert_no_panic();
}
