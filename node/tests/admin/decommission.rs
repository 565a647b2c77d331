//! Replaces all the initial members of a cluster without shared stores, and then the node that inherited their data.

use crate::common::photos::{add_photo, serves_photo, wait_for_photos};
use crate::common::{Cluster, admin_json, auction, create_users, http, poll_json, publish};
use serde_json::{Value, json};
use testkit::polling::wait_until;

const SETTINGS: &str = "media.record = true";
const AUCTIONS: [&str; 6] = ["lamp", "jar", "pen", "box", "pot", "cup"];
/// The index of node 4, which stays: successors have the highest id.
const OBSERVER: usize = 3;

fn admin(cluster: &Cluster, command: &str) -> Value {
    admin_json(&cluster.nodes[OBSERVER], &command.split(' ').collect::<Vec<_>>())
}

fn first_node(cluster: &Cluster) -> Value {
    admin(cluster, "status")["nodes"][0].clone()
}

fn warns(cluster: &Cluster, text: &str) -> bool {
    admin(cluster, "status")["warnings"].to_string().contains(text)
}

/// Starts the auctions with one chat message each, and records the first on node 1.
async fn run_show(cluster: &Cluster, token: &str) {
    let selling = cluster.api(0).with_token(token);
    for id in AUCTIONS {
        selling.create(&auction(id, 600_000)).await.unwrap();
        selling.start(id).await.unwrap();
        let url = format!("{}/api/v1/auctions/{id}/chat/moderation", cluster.nodes[0].http);
        let announce = http::client().post(url).json(&json!({"kind": "announce", "text": id}));
        announce
            .bearer_auth(token)
            .send()
            .await
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let publisher = publish(cluster, 0, "lamp", token);
    poll_json(cluster, 0, "lamp/recordings", |list| {
        list["items"][0]["duration_ms"].as_u64() > Some(0)
    })
    .await;
    publisher.stop().await;
}

async fn download_recording(cluster: &Cluster, index: usize) -> Vec<u8> {
    let has_ended = |list: &Value| list["items"][0]["state"].as_str().is_some_and(|state| state != "live");
    let list = poll_json(cluster, index, "lamp/recordings", has_ended).await;
    let path = list["items"][0]["file"].as_str().unwrap();
    let response = http::get(format!("{}{path}", cluster.nodes[index].http)).await.unwrap();
    response.error_for_status().unwrap().bytes().await.unwrap().into()
}

fn check_dry_run_and_undo(cluster: &Cluster) {
    let plan = admin(cluster, "node decommission 1 --dry-run");
    assert_eq!(plan["handover"]["item_media"], 1, "{plan:#}");
    assert_eq!(plan["handover"]["recordings"], 1, "{plan:#}");
    admin(cluster, "node decommission 1");
    assert_eq!(first_node(cluster)["decommissioning"], true);
    admin(cluster, "node resume 1");
    assert_eq!(first_node(cluster)["standing"], "active");
}

/// Kills node 1 when it has copied its chat logs and its photo, but not its recording.
async fn crash_during_handover(cluster: &mut Cluster) {
    // A file in place of the directory makes the successor's store fail.
    let others = cluster.nodes[1..].iter();
    let obstacles: Vec<_> = others.map(|node| node.home.join("data/recordings/lamp")).collect();
    obstacles.iter().for_each(|path| std::fs::write(path, "").unwrap());
    admin(cluster, "node decommission 1");
    wait_until("the copy fails", async || warns(cluster, "recordings/lamp")).await;
    cluster.kill(&[0]);
    let repeated = admin(cluster, "node decommission 1");
    assert!(repeated["warnings"].to_string().contains("gives up"), "{repeated:#}");
    assert_eq!(first_node(cluster)["decommissioning"], true);
    obstacles.iter().for_each(|path| std::fs::remove_file(path).unwrap());
    cluster.spawn(0);
}

fn remove(cluster: &mut Cluster, index: usize) {
    admin(
        cluster,
        &format!("node decommission {} --wait --timeout 120", index + 1),
    );
    cluster.kill(&[index]);
    std::fs::remove_dir_all(cluster.nodes[index].home.join("data")).unwrap();
}

/// The index of the node that has the data of node 1.
fn holder(cluster: &Cluster) -> usize {
    first_node(cluster)["successor"].as_u64().unwrap() as usize - 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn photos_recordings_and_chat_logs_outlive_the_initial_members() {
    let mut cluster = Cluster::start(SETTINGS).await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    run_show(&cluster, &seller.token).await;
    let photo_path = add_photo(&cluster, 0, &seller.token, "lamp").await;
    let recording = download_recording(&cluster, 0).await;
    // Moves wait for the final placement, instead of following each join and each removal.
    admin_json(&cluster.nodes[0], &["pause"]);
    for (id, zone) in [(4, "d"), (5, "e"), (6, "f"), (7, "g")] {
        cluster.join_with(id, zone, SETTINGS).await;
    }
    check_dry_run_and_undo(&cluster);
    for id in 1..=3 {
        admin(&cluster, &format!("node drain {id}"));
    }
    admin(&cluster, "rebalance resume");
    admin(&cluster, "rebalance --wait --timeout 120");

    crash_during_handover(&mut cluster).await;
    (0..3).for_each(|index| remove(&mut cluster, index));
    let first_holder = holder(&cluster);
    remove(&mut cluster, first_holder);
    admin(&cluster, "node decommission 1 --wait");
    assert!(warns(&cluster, "node 4: cluster.join: names only removed nodes"));

    let last_holder = holder(&cluster);
    let node = &cluster.nodes[last_holder];
    let links_to_holder = |page: &Value| {
        page["items"][0]["at"]
            .as_str()
            .is_some_and(|at| at.starts_with(&node.http))
    };
    let gallery = poll_json(&cluster, OBSERVER, "lamp/media", links_to_holder).await;
    assert!(serves_photo(node, &photo_path).await);
    assert!(download_recording(&cluster, OBSERVER).await == recording);
    for id in AUCTIONS {
        poll_json(&cluster, OBSERVER, &format!("{id}/chat/history"), |page| {
            page["items"][0]["text"] == id
        })
        .await;
    }

    let photo = gallery["items"][0]["id"].as_str().unwrap();
    let file = node.home.join(photo_path.replace("/item-media/", "data/items/items/"));
    assert!(file.exists());
    let url = format!("{}/api/v1/auctions/lamp/media/{photo}", cluster.nodes[OBSERVER].http);
    let deleted = http::client().delete(url).bearer_auth(&seller.token).send().await;
    deleted.unwrap().error_for_status().unwrap();
    wait_for_photos(&cluster, last_holder, "lamp", 0).await;
    wait_until("the photo's file is deleted", async || !file.exists()).await;
    cluster.assert_no_panic();
}
