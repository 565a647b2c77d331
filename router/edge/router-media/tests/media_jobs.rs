//! Unfinished media jobs: listing, manual retries, polling and store outages.

use async_trait::async_trait;
use auction::{Id, Rights};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use marketplace::item_media::{ATTEMPTS_MAX, JobFilter, JobStatus};
use media_store::{MediaStore, UploadMeta};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, local::LocalFileSystem, memory::InMemory, path::Path,
};
use reqwest::{Method, StatusCode};
use router::Ports;
use router_testkit::{
    fake::media::NOW_MS,
    harness::{TestEdge, TestUser, options},
    staff::audit_log,
};
use serde_json::{Value, json};
use std::{
    fmt, fs,
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, timeout};

/// A red 64x64 PNG.
const PHOTO: &str = "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC";

/// A store with a photo in it for each of these uploads.
async fn store(objects: Arc<dyn ObjectStore>, shared: bool, uploads: &[&str]) -> MediaStore {
    let photo = Bytes::from(STANDARD.decode(PHOTO).unwrap());
    let store = MediaStore::new(objects, Path::default(), None, shared);
    for upload in uploads {
        let head = UploadMeta {
            auction: "tea".into(),
            owner: "sue".into(),
            name: "a.png".into(),
            metadata: None,
            bytes: photo.len() as u64,
            since_ms: 0,
        };
        store.create_upload(upload, &head).await.unwrap();
        let body = stream::iter([Ok::<_, ()>(photo.clone())]);
        store.append(upload, 0, head.bytes, body).await.unwrap();
    }
    store
}

/// An edge that uses this store.
async fn with(store: MediaStore) -> TestEdge {
    let goods = Some(store);
    TestEdge::with_ports(options(), |ports| Ports {
        media_store: goods,
        ..ports
    })
    .await
}

async fn work(kit: &TestEdge, who: &TestUser, query: &str) -> Value {
    let path = format!("/api/v1/admin/media-jobs{query}");
    let (status, page) = kit.call(Method::GET, &path, Some(who), json!({})).await;
    assert_eq!(status, StatusCode::OK, "{page}");
    page
}

/// Status and code of a retry.
async fn retry(kit: &TestEdge, who: &TestUser, of: &str) -> (u16, String) {
    let path = format!("/api/v1/admin/media-jobs/{of}/retry");
    let (status, response) = kit.call(Method::POST, &path, Some(who), json!({})).await;
    (status.as_u16(), response["code"].as_str().unwrap_or_default().into())
}

#[tokio::test]
async fn a_failed_job_can_be_retried() {
    let store = store(Arc::new(InMemory::new()), true, &["photo"]).await;
    let goods = Some(store);
    let kit = TestEdge::with_ports(options(), |ports| Ports {
        media_store: goods,
        ..ports
    })
    .await;
    // With a shared store, the shard's leader runs the job.
    kit.fake.lead(1);
    kit.fake.media.add_claimed("tea", "photo", ATTEMPTS_MAX + 1);
    let olga = kit.staff("olga", Rights::OPERATOR);
    let job = json!({
        "id": "photo", "auction": "tea", "seller": "sue", "kind": "picture", "work": "given_up", "tries": ATTEMPTS_MAX, "why": "silent", "at_ms": NOW_MS,
    });
    assert_eq!(work(&kit, &olga, "").await, json!({"items": [job], "next": null}));
    for (of, status, code) in [
        ("tea/none", 404, "no_work"),
        ("none/photo", 404, "no_work"),
        ("tea/photo%21", 404, "no_work"),
        ("tea/photo", 204, ""),
        // A retry is idempotent.
        ("tea/photo", 204, ""),
    ] {
        assert_eq!(retry(&kit, &olga, of).await, (status, code.into()), "{of}");
    }
    kit.fake.media.until("tea", JobStatus::Ready).await;
    assert_eq!(work(&kit, &olga, "").await["items"], json!([]));
    assert_eq!(retry(&kit, &olga, "tea/photo").await, (409, "not_given_up".into()));
    // The retry is audited.
    let entries = [
        "photo of auction tea (refused)",
        "photo of auction tea",
        "photo of auction tea",
        "photo of auction none (refused)",
        "none of auction tea (refused)",
    ];
    assert_eq!(
        audit_log(&kit, "").await,
        entries.map(|job| format!("olga: Retried media job {job}"))
    );
}

#[tokio::test]
async fn the_job_list_is_paged_and_restricted() {
    let kit = TestEdge::new().await;
    for (good, times) in [("a", 1), ("b", ATTEMPTS_MAX + 1), ("c", 1), ("d", ATTEMPTS_MAX + 1)] {
        kit.fake.media.add_claimed("tea", good, times);
    }
    // rights | list status | retry status
    for (rights, sees, retries) in [
        (Rights::OPERATOR, 200, 204),
        (Rights::AUDITOR, 200, 403),
        (Rights::MODERATOR, 403, 403),
        (Rights::SELLER, 403, 403),
    ] {
        // Owning the auction grants no access here.
        let sue = kit.staff("sue", rights);
        let (status, _) = kit
            .call(Method::GET, "/api/v1/admin/media-jobs", Some(&sue), json!({}))
            .await;
        assert_eq!(status.as_u16(), sees, "{rights:?}");
        assert_eq!(retry(&kit, &sue, "tea/a").await.0, retries, "{rights:?}");
    }
    let abe = kit.staff("abe", Rights::AUDITOR);
    let (mut seen, mut query) = (Vec::new(), String::from("?limit=3"));
    loop {
        let page = work(&kit, &abe, &query).await;
        let ids = page["items"].as_array().unwrap().iter().map(|job| job["id"].clone());
        seen.push(ids.collect::<Vec<_>>());
        let Some(next) = page["next"].as_str() else { break };
        query = format!("?limit=3&cursor={next}");
    }
    assert_eq!(
        seen,
        [json!(["b", "d", "a"]), json!(["c"])].map(|page| page.as_array().unwrap().clone())
    );
    let (status, _) = kit
        .call(Method::GET, "/api/v1/admin/media-jobs?cursor=x", Some(&abe), json!({}))
        .await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_poll_queries_each_other_node_once() {
    let store = store(Arc::new(InMemory::new()), false, &["photo"]).await;
    let kit = with(store).await;
    kit.fake.elsewhere(16);
    kit.fake.media.add_claimed("tea", "photo", 1);
    kit.fake.media.until("tea", JobStatus::Ready).await;
    let questions = kit.fake.media.queries();
    for (n, question) in questions.iter().enumerate() {
        assert_eq!(*question, ([2, 3][n % 2], JobFilter::ClaimableOn(1)), "{questions:?}");
    }
    assert!(!questions.is_empty());
}

/// Two-day-old uploads go through the hourly sweep.
#[tokio::test(start_paused = true)]
async fn a_failed_job_keeps_its_upload() {
    let home = tempfile::tempdir().unwrap();
    let objects = LocalFileSystem::new_with_prefix(home.path()).unwrap();
    let uploads = ["given-up", "left"];
    let store = store(Arc::new(objects.with_automatic_cleanup(true)), true, &uploads).await;
    let at = |upload: &str| home.path().join("uploads").join(upload);
    for file in uploads.iter().flat_map(|upload| fs::read_dir(at(upload)).unwrap()) {
        let old = SystemTime::now() - Duration::from_secs(2 * 86_400);
        let file = fs::File::options().write(true).open(file.unwrap().path()).unwrap();
        file.set_modified(old).unwrap();
    }
    let kit = with(store).await;
    kit.fake.media.add_claimed("tea", "given-up", ATTEMPTS_MAX + 1);
    let gone = async {
        while at("left").exists() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let hours = Duration::from_secs(3 * 3_600);
    timeout(hours, gone).await.unwrap();
    assert!(at("given-up").exists(), "the job can be retried");
}

/// Much longer than the minute that all attempts together take.
const OUTAGE: Duration = Duration::from_secs(600);

/// A store that fails for `OUTAGE` from the first range read.
#[derive(Debug, Default)]
struct FailingStore {
    objects: InMemory,
    since: OnceLock<Instant>,
}

impl FailingStore {
    fn check_available(&self) -> object_store::Result<()> {
        if self.since.get().is_none_or(|since| since.elapsed() > OUTAGE) {
            return Ok(());
        }
        let (store, source) = ("away", "no answer".into());
        Err(object_store::Error::Generic { store, source })
    }
}

impl fmt::Display for FailingStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Away")
    }
}

#[async_trait]
impl ObjectStore for FailingStore {
    async fn put_opts(&self, to: &Path, what: PutPayload, how: PutOptions) -> object_store::Result<PutResult> {
        self.check_available()?;
        self.objects.put_opts(to, what, how).await
    }
    async fn put_multipart_opts(
        &self,
        to: &Path,
        how: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        self.objects.put_multipart_opts(to, how).await
    }
    async fn get_opts(&self, from: &Path, how: GetOptions) -> object_store::Result<GetResult> {
        if how.range.is_some() {
            self.since.get_or_init(Instant::now);
        }
        self.check_available()?;
        self.objects.get_opts(from, how).await
    }
    fn delete_stream(
        &self,
        which: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        self.objects.delete_stream(which)
    }
    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        self.objects.list(prefix)
    }
    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> object_store::Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }
    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> object_store::Result<()> {
        self.objects.copy_opts(from, to, how).await
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_completes_after_a_store_outage() {
    let kit = with(store(Arc::new(FailingStore::default()), true, &["photo"]).await).await;
    kit.fake.lead(1);
    let begun = Instant::now();
    kit.fake.media.add_claimed("tea", "photo", 1);
    let ready = timeout(2 * OUTAGE, kit.fake.media.until("tea", JobStatus::Ready)).await;
    ready.expect("the job resumes without a manual retry");
    assert!(begun.elapsed() > OUTAGE);
    let goods = kit.fake.media.of(&Id::parse("tea").unwrap()).unwrap();
    // The fake's attempt and the successful one.
    assert_eq!(goods[0].attempts, 2);
}

#[tokio::test]
async fn an_unshared_store_causes_a_warning() {
    // shared store | warnings
    for (shared, warnings) in [(true, 0), (false, 1)] {
        let kit = with(store(Arc::new(InMemory::new()), shared, &[]).await).await;
        assert_eq!(kit.edge.warnings().len(), warnings, "{:?}", kit.edge.warnings());
    }
}

/// The seller's view of the first image, as its status and reason.
async fn own_view(kit: &TestEdge, seller: &TestUser) -> Value {
    let path = "/api/v1/auctions/tea/media";
    let (_, page) = kit.call(Method::GET, path, Some(seller), json!({})).await;
    json!([page["items"][0]["work"], page["items"][0]["why"]])
}

#[tokio::test]
async fn a_404_hides_a_photo_whose_files_are_missing() {
    let kit = with(store(Arc::new(InMemory::new()), false, &[]).await).await;
    let sue = kit.guest("seller").await;
    kit.live(&sue, "tea").await;
    kit.fake.media.add_ready("tea", &sue.id, "photo");
    assert_eq!(own_view(&kit, &sue).await, json!(["ready", null]));
    assert_eq!(kit.get("/item-media/tea/photo/w320.webp").await.0, 404);
    kit.fake.media.until("tea", JobStatus::Lost).await;
    assert_eq!(own_view(&kit, &sue).await, json!(["refused", "lost"]));
    assert_eq!(kit.get("/api/v1/auctions/tea/media").await.1["items"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn a_scan_marks_a_photo_as_lost_only_after_an_outage_and_notices_its_return() {
    let objects = Arc::new(FailingStore::default());
    let begun = *objects.since.get_or_init(Instant::now);
    let store = store(objects, true, &[]).await;
    let kit = with(store.clone()).await;
    kit.fake.media.add_ready("tea", "sue", "photo");
    let until = |status| timeout(2 * OUTAGE, kit.fake.media.until("tea", status));
    until(JobStatus::Lost).await.unwrap();
    assert!(begun.elapsed() > OUTAGE);
    for name in ["w320.webp", "w640.webp"] {
        store.put("tea", "photo", name, "pixels".into()).await.unwrap();
    }
    assert!(until(JobStatus::Ready).await.is_err(), "one width is still missing");
    store.put("tea", "photo", "w1280.webp", "pixels".into()).await.unwrap();
    until(JobStatus::Ready).await.unwrap();
}

#[tokio::test]
async fn a_file_that_its_gallery_does_not_list_is_not_served() {
    let store = store(Arc::new(InMemory::new()), false, &[]).await;
    let kit = with(store.clone()).await;
    kit.fake.media.add_ready("tea", "sue", "listed");
    // The shard has dropped this gallery.
    store
        .put("sold", "gallery", "list.json", manifest(&[("listed", 1), ("copy", 2)]))
        .await
        .unwrap();
    for (auction, media, status) in [
        ("tea", "listed", 200),
        ("tea", "deleted", 404),
        ("sold", "listed", 200),
        ("sold", "deleted", 404),
        ("sold", "copy", 404),
    ] {
        store.put(auction, media, "w320.webp", "pixels".into()).await.unwrap();
        let request = kit
            .http
            .get(kit.url(&format!("/item-media/{auction}/{media}/w320.webp")));
        assert_eq!(request.send().await.unwrap().status(), status, "{auction}/{media}");
    }
}

/// Lists images, each with the node that holds it.
fn manifest(images: &[(&str, u64)]) -> Bytes {
    let entries = images
        .iter()
        .map(|(id, node)| json!({"id": id, "film": false, "name": "", "node": node, "said": ""}));
    entries.collect::<Value>().to_string().into()
}

#[tokio::test(start_paused = true)]
async fn a_scan_removes_photos_from_after_the_restored_moment_from_the_manifest() {
    let store = store(Arc::new(InMemory::new()), true, &[]).await;
    store
        .put("tea", "gallery", "list.json", manifest(&[("later", 1)]))
        .await
        .unwrap();
    let kit = with(store.clone()).await;
    kit.fake.media.add_claimed("tea", "failed", ATTEMPTS_MAX + 1);
    tokio::time::sleep(Duration::from_secs(60)).await;
    let size = store.size("tea", "gallery", "list.json").await.unwrap();
    assert_eq!(size, Some(manifest(&[]).len() as u64));
}
