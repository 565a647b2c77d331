//! Deleted item media in a store that missed the deletion, or into which a restore copied them.

use auction::{Action, Actor, Id, Rights};
use marketplace::item_media::{MediaAction, MediaCommand};
use media_store::MediaStore;
use object_store::{ObjectStoreExt as _, memory::InMemory, path::Path};
use reqwest::Method;
use router::Ports;
use router_core::util::{ids::system_actor, time::wall_ms};
use router_testkit::{
    fake::{Fake, media::NOW_MS},
    harness::{TestEdge, options},
};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// On the paused clock, long enough for a node to read the deletions.
const ONE_PASS: Duration = Duration::from_mins(2);

/// An edge with a store of its own.
struct StoreNode {
    edge: TestEdge,
    objects: Arc<InMemory>,
    store: MediaStore,
}

impl StoreNode {
    /// Its store has these photos of the auction `tea`, and a manifest that lists them.
    async fn start(fake: &Fake, photos: &[&str]) -> StoreNode {
        let objects = Arc::new(InMemory::new());
        let store = MediaStore::new(objects.clone(), Path::default(), None, false);
        let mut entries = Vec::new();
        for photo in photos {
            put_photo(&store, photo).await;
            entries.push(json!({"id": photo, "film": false, "name": "", "node": 1, "said": ""}));
        }
        let manifest = json!(entries).to_string();
        store.put("tea", "gallery", "list.json", manifest.into()).await.unwrap();
        let media_store = Some(store.clone());
        let edge = TestEdge::over(fake.clone(), options(), |ports| Ports { media_store, ..ports }).await;
        StoreNode { edge, objects, store }
    }

    async fn has(&self, photo: &str) -> bool {
        self.store.size("tea", photo, "w320.webp").await.unwrap().is_some()
    }

    async fn status_of(&self, photo: &str) -> u16 {
        let url = self.edge.url(&format!("/item-media/tea/{photo}/w320.webp"));
        self.edge.http.get(url).send().await.unwrap().status().as_u16()
    }

    async fn mark_import(&self, at_ms: u64) {
        let marker = Path::from("items/.imported");
        self.objects.put(&marker, at_ms.to_string().into()).await.unwrap();
    }
}

async fn put_photo(store: &MediaStore, photo: &str) {
    for name in ["w320.webp", "w640.webp", "w1280.webp"] {
        store.put("tea", photo, name, "pixels".into()).await.unwrap();
    }
}

/// Adds and deletes the only photo of `tea`. Returns the node that held it, once the shard has dropped the gallery.
async fn delete_photo(fake: &Fake) -> StoreNode {
    let auction = Id::parse("tea").unwrap();
    fake.media.add_ready("tea", "sue", "deleted");
    let holder = StoreNode::start(fake, &["deleted"]).await;
    let delete = MediaCommand {
        auction: auction.clone(),
        actor: Actor {
            id: Id::parse("sue").unwrap(),
            rights: Rights::SELLER,
        },
        now_ms: NOW_MS,
        action: MediaAction::Delete {
            id: Id::parse("deleted").unwrap(),
        },
    };
    fake.media.apply(delete, |_| None).unwrap();
    sleep(ONE_PASS).await;
    assert!(fake.media.of(&auction).is_err());
    assert!(!holder.has("deleted").await);
    holder
}

#[tokio::test(start_paused = true)]
async fn a_node_that_missed_a_deletion_erases_only_that_photo() {
    let fake = Fake::new();
    let _holder = delete_photo(&fake).await;
    let late = StoreNode::start(&fake, &["deleted"]).await;
    put_photo(&late.store, "awaits-restore").await;
    sleep(ONE_PASS).await;
    assert!(!late.has("deleted").await);
    assert!(late.has("awaits-restore").await);
    let manifest_bytes = late.store.size("tea", "gallery", "list.json").await.unwrap();
    assert_eq!(manifest_bytes, Some(2), "the manifest is an empty list");
}

#[tokio::test(start_paused = true)]
async fn old_deletions_are_repeated_only_a_day_after_an_import() {
    let node = delete_photo(&Fake::new()).await;
    put_photo(&node.store, "deleted").await;
    sleep(ONE_PASS).await;
    assert!(node.has("deleted").await, "an idle node reads no old deletion");
    node.mark_import(wall_ms()).await;
    sleep(ONE_PASS).await;
    assert!(
        node.has("deleted").await,
        "the restore may still install a shard that lists it"
    );
    node.mark_import(wall_ms() - 25 * 3_600_000).await;
    sleep(ONE_PASS).await;
    assert!(!node.has("deleted").await);
}

#[tokio::test(start_paused = true)]
async fn a_restore_to_before_the_deletion_keeps_the_photo() {
    let fake = Fake::new();
    let backup = fake.back_up();
    let node = delete_photo(&fake).await;
    put_photo(&node.store, "deleted").await;
    fake.rewind(&backup);
    node.mark_import(1).await;
    sleep(ONE_PASS).await;
    assert!(node.has("deleted").await);
}

async fn listed_ids(node: &StoreNode) -> Vec<Value> {
    let (status, gallery) = node.edge.get("/api/v1/auctions/tea/media").await;
    assert_eq!(status, 200, "{gallery}");
    let items = gallery["items"].as_array().unwrap();
    items.iter().map(|item| item["id"].clone()).collect()
}

#[tokio::test]
async fn a_stale_or_restored_manifest_does_not_serve_a_deleted_photo() {
    for imported_ms in [wall_ms(), 0] {
        let fake = Fake::new();
        let here = StoreNode::start(&fake, &["deleted", "kept"]).await;
        let there = StoreNode::start(&fake, &["deleted", "kept"]).await;
        let sue = here.edge.guest("seller").await;
        here.edge.live(&sue, "tea").await;
        let reason = "over".into();
        fake.act("tea", "op", Action::Cancel { reason }).outcome.unwrap();
        let path = "/api/v1/auctions/tea/media/deleted";
        assert_eq!(here.edge.call(Method::DELETE, path, Some(&sue), json!({})).await.0, 200);
        there.mark_import(imported_ms).await;
        assert_eq!(there.status_of("deleted").await, 404, "{imported_ms}");
        assert_eq!(there.status_of("kept").await, 200);
        assert_eq!(listed_ids(&there).await, ["kept"]);
    }
}

#[tokio::test]
async fn a_replica_that_lags_does_not_serve_a_deleted_photo() {
    let fake = Fake::new();
    let here = StoreNode::start(&fake, &[]).await;
    let sue = here.edge.guest("seller").await;
    here.edge.live(&sue, "tea").await;
    fake.media.add_ready("tea", &sue.id, "deleted");
    let path = "/api/v1/auctions/tea/media/deleted";
    assert_eq!(here.edge.call(Method::DELETE, path, Some(&sue), json!({})).await.0, 200);

    // The fake has one copy of the gallery, which now becomes that of a replica from before the deletion.
    let drop_entry = MediaCommand {
        auction: Id::parse("tea").unwrap(),
        actor: system_actor(),
        now_ms: NOW_MS,
        action: MediaAction::Fail {
            id: Id::parse("deleted").unwrap(),
            node: 1,
            error: String::new(),
            permanent: true,
        },
    };
    fake.media.apply(drop_entry, |_| None).unwrap();
    fake.media.add_ready("tea", &sue.id, "deleted");
    let late = StoreNode::start(&fake, &["deleted"]).await;
    assert_eq!(late.status_of("deleted").await, 404);
}

#[tokio::test]
async fn a_node_that_cannot_reach_the_leader_serves_no_photo_until_it_can() {
    for has_gallery in [true, false] {
        let fake = Fake::new();
        if has_gallery {
            fake.media.add_ready("tea", "sue", "kept");
        }
        fake.lead(2);
        let node = StoreNode::start(&fake, &["kept"]).await;
        // The node's own replica still responds, but may have missed a deletion.
        fake.down(2);
        fake.down(3);
        assert_eq!(node.status_of("kept").await, 503, "{has_gallery}");
        fake.up(3);
        fake.lead(3);
        assert_eq!(node.status_of("kept").await, 200, "{has_gallery}");
    }
}

#[tokio::test]
async fn a_file_from_a_restore_is_served_only_if_the_manifest_lists_it() {
    let node = StoreNode::start(&Fake::new(), &["kept"]).await;
    put_photo(&node.store, "deleted").await;
    node.mark_import(wall_ms()).await;
    assert_eq!(node.status_of("deleted").await, 404);
    assert_eq!(node.status_of("kept").await, 200);
}
