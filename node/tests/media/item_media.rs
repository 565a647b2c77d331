//! Item media on a real cluster: resumable (tus) uploads across nodes, transcoding failover, direct uploads to S3,
//! deletion and signed URLs.

use crate::common::{Cluster, TIMEOUT, auction, create_users, http, s3::S3, wait_for_warning};
use client::Session;
use object_store::{ObjectStoreExt as _, path::Path as ObjectPath};
use reqwest::Response;
use serde_json::{Value, json};
use std::{process::Command, time::Instant};
use testkit::polling::{Poller, retry};

struct Seller<'a> {
    cluster: &'a Cluster,
    who: Session,
}

impl Seller<'_> {
    fn url(&self, index: usize, path: &str) -> String {
        format!("{}{path}", self.cluster.nodes[index].http)
    }

    /// Creates an upload for the auction "lot" and returns its path.
    async fn create_upload(&self, index: usize, bytes: usize) -> String {
        let request = http::client().post(self.url(index, "/api/v1/auctions/lot/media"));
        let request = request.header("tus-resumable", "1.0.0").header("upload-length", bytes);
        let request = request.header("upload-metadata", "filename dGVhIGphci5qcGc=,filetype aW1n");
        let response = request.bearer_auth(&self.who.token).send().await.unwrap();
        assert_eq!(response.status().as_u16(), 201, "{:?}", response.text().await);
        let at = response.headers()["location"].to_str().unwrap();
        // With a per-node store the URL is absolute, because the upload must continue on this node.
        let at = at.trim_start_matches(&self.cluster.nodes[index].http);
        assert!(at.starts_with("/api/v1/uploads/"), "{at}");
        at.to_owned()
    }

    async fn send(&self, index: usize, at: &str, offset: usize, bytes: &[u8]) -> Response {
        let request = http::client()
            .patch(self.url(index, at))
            .header("upload-offset", offset);
        let request = request
            .header("content-type", "application/offset+octet-stream")
            .body(bytes.to_vec());
        request.bearer_auth(&self.who.token).send().await.unwrap()
    }

    /// A presigned URL for uploading the first chunk directly to the bucket.
    async fn presigned_url(&self, at: &str) -> String {
        let released = http::client().post(self.url(0, &format!("{at}/presign")));
        let released = released.json(&json!({"offset": 0})).bearer_auth(&self.who.token);
        let fallback: Value = released.send().await.unwrap().json().await.unwrap();
        assert_eq!(
            fallback,
            json!({"url": null}),
            "a client that chooses its chunk size uses PATCH"
        );
        let request = http::client().post(self.url(0, &format!("{at}/presign?exact_length=true")));
        let request = request.json(&json!({"offset": 0})).bearer_auth(&self.who.token);
        let result: Value = request.send().await.unwrap().json().await.unwrap();
        result["url"].as_str().unwrap().to_owned()
    }

    async fn offset(&self, index: usize, at: &str) -> usize {
        let response = http::client()
            .head(self.url(index, at))
            .bearer_auth(&self.who.token)
            .send()
            .await
            .unwrap();
        response.headers()["upload-offset"].to_str().unwrap().parse().unwrap()
    }

    /// Polls the auction's media list until it satisfies `wanted`.
    async fn gallery(&self, index: usize, wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let poller = Poller::every_ms(50).with_timeout(2 * TIMEOUT);
        loop {
            let request = http::client().get(self.url(index, "/api/v1/auctions/lot/media"));
            let response = request.bearer_auth(&self.who.token).send().await;
            let page: Value = match response {
                Ok(response) => response.json().await.unwrap_or_default(),
                Err(_) => Value::Null,
            };
            let items = page["items"].as_array().cloned().unwrap_or_default();
            if wanted(&items) {
                return items;
            }
            retry!(poller, "{page:#}").await;
        }
    }
}

/// Generates a test image or video with ffmpeg from a `lavfi` source.
fn generate_media(dir: &std::path::Path, name: &str, args: &[&str]) -> Vec<u8> {
    let (path, common) = (dir.join(name), ["-v", "error", "-y", "-f", "lavfi", "-i"]);
    let status = Command::new("ffmpeg")
        .args(common)
        .args(args)
        .arg(&path)
        .status()
        .unwrap();
    assert!(status.success());
    std::fs::read(path).unwrap()
}

async fn seller_with_draft(cluster: &Cluster) -> Seller<'_> {
    let (who, _) = create_users(&cluster.api(0), 0).await;
    cluster
        .api(0)
        .with_token(&who.token)
        .create(&auction("lot", 600_000))
        .await
        .unwrap();
    Seller { cluster, who }
}

fn job_state(items: &[Value], index: usize) -> Option<&str> {
    items.get(index)?["work"].as_str()
}

/// The configured CDN origin. It only appears in URLs and is never contacted.
const CDN: &str = "https://cdn.example";

/// Asserts that other nodes serve the HLS files, with range requests, `ETag` validation and immutable caching.
async fn assert_hls_served(seller: &Seller<'_>, at: &str) {
    for (index, path) in [(1, "index.m3u8"), (2, "0.m3u8"), (1, "0_0004.ts")] {
        let url = seller.url(index, &format!("{}/{path}", at));
        let response = http::client()
            .get(&url)
            .header("range", "bytes=0-6")
            .send()
            .await
            .unwrap();
        let etag = response.headers()["etag"].clone();
        let again = http::client().get(&url).header("if-none-match", etag).send().await;
        assert_eq!(again.unwrap().status().as_u16(), 304, "{path}");
        assert_eq!(response.status().as_u16(), 206, "{path}");
        assert!(
            response.headers()["cache-control"]
                .to_str()
                .unwrap()
                .contains("immutable")
        );
        assert_eq!(response.bytes().await.unwrap().len(), 7);
    }
}

/// Moves the video to the front, deletes it, and returns its id.
async fn reorder_and_delete_video(seller: &Seller<'_>, gallery: &[Value]) -> String {
    let (photo, video) = (gallery[0]["id"].clone(), gallery[1]["id"].as_str().unwrap());
    let list = seller.url(1, "/api/v1/auctions/lot/media");
    let request = http::client()
        .put(&list)
        .json(&json!({"ids": [video]}))
        .bearer_auth(&seller.who.token);
    let result: Value = request.send().await.unwrap().json().await.unwrap();
    assert_eq!(result["items"][1]["id"], photo, "{result:#}");
    let request = http::client()
        .delete(format!("{list}/{video}"))
        .bearer_auth(&seller.who.token);
    let result: Value = request.send().await.unwrap().json().await.unwrap();
    assert_eq!(result["items"].as_array().unwrap().len(), 1);
    video.to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_resume_on_another_node_and_transcoding_fails_over() {
    let home = tempfile::tempdir().unwrap();
    let items = home.path().join("items");
    let settings = format!("[items]\nurl = '{CDN}'\nstore = 'file://{}'", items.display());
    // As on a read-only root, the nodes cannot use the system's temporary directory.
    let mut cluster = Cluster::start_with(&settings, &[("TMPDIR", "/nonexistent")]).await;
    let photo = generate_media(home.path(), "a.jpg", &["testsrc=s=2000x1500", "-frames:v", "1"]);
    let video = generate_media(
        home.path(),
        "a.mp4",
        &[
            "testsrc2=s=1920x1080:d=20",
            "-pix_fmt",
            "yuv420p",
            "-preset",
            "ultrafast",
        ],
    );
    let (who, gallery, at) = {
        let seller = seller_with_draft(&cluster).await;
        let at = seller.create_upload(0, photo.len()).await;
        let half = photo.len() / 2;
        assert_eq!(seller.send(0, &at, 0, &photo[..half]).await.status().as_u16(), 204);
        assert_eq!(
            seller.send(0, &at, 5, &photo[5..]).await.status().as_u16(),
            409,
            "a wrong offset must be refused"
        );
        assert_eq!(seller.offset(1, &at).await, half);
        let started = Instant::now();
        assert_eq!(seller.send(1, &at, half, &photo[half..]).await.status().as_u16(), 204);
        let gallery = seller.gallery(2, |items| job_state(items, 0) == Some("ready")).await;
        eprintln!("a photo is ready {:?} after its last byte", started.elapsed());
        assert_eq!(
            (&gallery[0]["name"], &gallery[0]["shown"]["w"]),
            (&json!("tea jar.jpg"), &json!(1_920))
        );

        // Another user cannot write to an unfinished upload. The body is small because the node does not read it.
        let (_, others) = create_users(&cluster.api(0), 1).await;
        let at = seller.create_upload(0, video.len()).await;
        let stranger = Seller {
            cluster: &cluster,
            who: others.into_iter().next().unwrap(),
        };
        assert_eq!(stranger.send(0, &at, 0, &video[..64]).await.status().as_u16(), 404);
        assert_eq!(seller.send(0, &at, 0, &video).await.status().as_u16(), 204);
        let is_transcoding = |items: &[Value]| {
            items
                .get(1)
                .is_some_and(|video| video["done_ppm"].as_u64() > Some(10_000))
        };
        (seller.who.clone(), seller.gallery(1, is_transcoding).await, at)
    };
    assert!(at.ends_with(gallery[1]["id"].as_str().unwrap()));
    // Kill the node in the middle of transcoding.
    cluster.kill(&[0]);
    let seller = Seller { cluster: &cluster, who };
    let gallery = seller.gallery(1, |items| job_state(items, 1) == Some("ready")).await;
    assert_eq!(gallery[1]["shown"]["duration_ms"], 20_000);
    assert_eq!(gallery[1]["shown"]["duration_ms"], 20_000);
    let at = gallery[1]["at"].as_str().unwrap();
    assert_hls_served(&seller, at.strip_prefix(CDN).expect("a CDN URL")).await;
    let video = reorder_and_delete_video(&seller, &gallery).await;
    assert!(
        !items.join("items/lot").join(video).exists(),
        "its files must be deleted"
    );
    cluster.assert_no_panic();
}

/// A shard may drop the media list of a finished auction. The list is then read from the copy in the media store.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn media_of_a_finished_auction_is_listed_and_deleted_from_the_store() {
    let home = tempfile::tempdir().unwrap();
    let items = home.path().join("items");
    let cluster = Cluster::start(&format!("[items]\nstore = 'file://{}'", items.display())).await;
    let seller = seller_with_draft(&cluster).await;
    let selling = cluster.api(0).with_token(&seller.who.token);
    selling.start("lot").await.unwrap();
    selling.cancel("lot", "over").await.unwrap();
    let list = items.join("items/lot/gallery");
    std::fs::create_dir_all(&list).unwrap();
    let one = |id: &str| json!({"id": id, "film": false, "name": "a.jpg", "node": 1, "said": "{}"});
    std::fs::write(list.join("list.json"), json!([one("a"), one("b")]).to_string()).unwrap();
    let names = |items: &[Value]| items.iter().map(|media_id| media_id["id"].clone()).collect::<Vec<_>>();
    seller.gallery(1, |items| names(items) == ["a", "b"]).await;
    let (_, others) = create_users(&cluster.api(0), 1).await;
    for (who, media_id, status) in [
        (&others[0], "a", 403),
        (&seller.who, "none", 404),
        (&seller.who, "a", 200),
    ] {
        let url = seller.url(2, &format!("/api/v1/auctions/lot/media/{media_id}"));
        let result = http::client().delete(url).bearer_auth(&who.token).send().await.unwrap();
        assert_eq!(result.status().as_u16(), status, "{media_id}");
    }
    seller.gallery(1, |items| names(items) == ["b"]).await;
    // A finished auction accepts no uploads.
    let started = http::client().post(seller.url(0, "/api/v1/auctions/lot/media"));
    let started = started.header("tus-resumable", "1.0.0").header("upload-length", 9);
    let result = started.bearer_auth(&seller.who.token).send().await.unwrap();
    assert_eq!(result.json::<Value>().await.unwrap()["code"], "closed");
    cluster.assert_no_panic();
}

/// Uploads a photo to the node at index `uploader` and deletes it through another node: by itself if `media_only`, otherwise
/// with its draft. With per-node stores only `uploader` has the files, so it must remove them.
async fn assert_deleted_everywhere(seller: &Seller<'_>, uploader: usize, photo: &[u8], media_only: bool) {
    let at = seller.create_upload(uploader, photo.len()).await;
    assert_eq!(seller.send(uploader, &at, 0, photo).await.status().as_u16(), 204);
    let gallery = seller.gallery(1, |items| job_state(items, 0) == Some("ready")).await;
    assert_eq!(
        seller.offset(uploader, &at).await,
        photo.len(),
        "a finished upload must still report its offset"
    );
    let file = format!("{}/w320.webp", gallery[0]["at"].as_str().unwrap());
    assert!(file.starts_with(&seller.cluster.nodes[uploader].http), "{file}");
    let status = async |url: &str| http::client().get(url).send().await.unwrap().status().as_u16();
    assert_eq!(status(&file).await, 200);
    let list = seller.url(uploader, "/item-media/lot/gallery/list.json");
    assert_eq!(status(&list).await, 404, "a draft's media list must be private");
    let media_id = gallery[0]["id"].as_str().unwrap();
    let (path, left) = if media_only {
        (format!("/media/{media_id}"), r#"{"items":[]}"#)
    } else {
        (String::new(), "")
    };
    let request = http::client().delete(seller.url(1, &format!("/api/v1/auctions/lot{path}")));
    let result = request.bearer_auth(&seller.who.token).send().await.unwrap();
    assert!(result.status().is_success(), "{result:?}");
    assert_eq!(result.text().await.unwrap(), left);
    let poller = Poller::every_ms(50);
    while status(&file).await != 404 {
        retry!(poller, "the file is still served").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_media_is_removed_from_the_node_that_stores_it() {
    let home = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start("").await;
    cluster.join(4, "d").await;
    // Node 4 holds no replicas, so its uploads are recorded by shards on other nodes.
    let admin = ["admin", "--node", &cluster.nodes[0].grpc, "--who", "olga"];
    let weight = ["node", "weight", "4", "0", "--wait", "--force", "only for pictures"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    let done = command.args(admin).args(weight).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let seller = seller_with_draft(&cluster).await;
    let photo = generate_media(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    for (uploader, media_only) in [(0, true), (3, true), (3, false)] {
        assert_deleted_everywhere(&seller, uploader, &photo, media_only).await;
    }
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_uploads_to_s3_with_a_presigned_url() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let settings = format!("[items]\nstore = 's3://{}/items'", s3.bucket());
    let cluster = Cluster::start_with(&settings, &s3.environment()).await;
    let seller = seller_with_draft(&cluster).await;
    let photo = generate_media(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    let at = seller.create_upload(0, photo.len()).await;
    let presigned_url = seller.presigned_url(&at).await;
    let put = http::client()
        .put(&presigned_url)
        .body(photo.clone())
        .send()
        .await
        .unwrap();
    assert_eq!(put.status().as_u16(), 200, "{:?}", put.text().await);
    // The offset query makes the node discover that the upload is complete.
    assert_eq!(seller.offset(1, &at).await, photo.len());
    let gallery = seller.gallery(2, |items| job_state(items, 0) == Some("ready")).await;
    // A draft's cover image is not public.
    let cover = http::client().get(seller.url(2, "/item-media/lot/cover")).send().await;
    assert_eq!(cover.unwrap().status().as_u16(), 409);
    let selling = cluster.api(1).with_token(&seller.who.token);
    selling.start("lot").await.unwrap();
    let cover = http::client()
        .get(seller.url(2, "/item-media/lot/cover"))
        .send()
        .await
        .unwrap();
    assert_eq!(
        (cover.status().as_u16(), &cover.headers()["content-type"]),
        (200, &"image/webp".parse().unwrap())
    );
    assert_eq!(gallery[0]["shown"]["sizes"], json!([320, 700]));
    // The URLs of older releases accept more than the declared length. Such an upload is discarded.
    let at = seller.create_upload(0, photo.len() - 1).await;
    let chunk = ObjectPath::from(format!("{}/0000000000000000-0", at.replace("/api/v1", "items")));
    s3.store().put(&chunk, photo.into()).await.unwrap();
    for result in [413, 404] {
        let request = http::client().head(seller.url(1, &at)).bearer_auth(&seller.who.token);
        assert_eq!(request.send().await.unwrap().status().as_u16(), result);
    }
    // While S3 hangs, media requests time out and auction commands are unaffected.
    s3.signal("STOP");
    wait_for_warning(&cluster.nodes[0], "item media store", true).await;
    let request = http::client()
        .get(seller.url(2, "/item-media/lot/cover"))
        .send()
        .await
        .unwrap();
    assert_eq!(request.status().as_u16(), 503);
    assert_eq!(selling.pause("lot", None).await.unwrap().phase, "paused");
    s3.signal("CONT");
    wait_for_warning(&cluster.nodes[0], "item media store", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn media_urls_are_signed_and_expire_when_configured() {
    let cluster = Cluster::single_node("[items]\nsigned_url_hours = 2").await;
    let (home, seller) = (tempfile::tempdir().unwrap(), seller_with_draft(&cluster).await);
    let photo = generate_media(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    let at = seller.create_upload(0, photo.len()).await;
    assert_eq!(seller.send(0, &at, 0, &photo).await.status().as_u16(), 204);
    let gallery = seller.gallery(0, |items| job_state(items, 0) == Some("ready")).await;
    let at = gallery[0]["at"].as_str().unwrap();
    let (plain, signed_part) = at.split_once("/until/").unwrap();
    let (end, sign) = signed_part.split_once('.').unwrap();
    let later = format!("{:x}", u64::from_str_radix(end, 16).unwrap() + 1);
    // URL | status
    for (at, status) in [
        (at.to_owned(), 200),
        (plain.to_owned(), 403),
        // As release 0.6.0 handed them out.
        (at.replace("/item-media/", "/goods/"), 200),
        (plain.replace("/item-media/", "/goods/"), 403),
        (format!("{plain}/until/{later}.{sign}"), 403),
        (format!("{}/until/{signed_part}", plain.replace("/lot/", "/pot/")), 403),
    ] {
        let response = http::client()
            .get(seller.url(0, &format!("{at}/w320.webp")))
            .send()
            .await
            .unwrap();
        assert_eq!(response.status().as_u16(), status, "{at}");
        let keep = response.headers()["cache-control"].to_str().unwrap().to_owned();
        let keep = keep
            .strip_prefix("public, max-age=")
            .and_then(|keep| keep.split(',').next()?.parse().ok());
        assert_eq!(
            keep.is_some_and(|s: u64| (7_000..=14_400).contains(&s)),
            status == 200,
            "{keep:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_presigned_url_obeys_the_declared_length_and_the_quota() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let settings = format!("[items]\nstore = 's3://{}/items'\nquota_bytes = 1500", s3.bucket());
    let cluster = Cluster::single_node_with(&settings, &s3.environment()).await;
    let seller = seller_with_draft(&cluster).await;
    let cancel = async |at: &str| {
        let request = http::client().delete(seller.url(0, at)).bearer_auth(&seller.who.token);
        assert_eq!(request.send().await.unwrap().status().as_u16(), 204);
    };
    // Without a URL, a cancelled upload is refunded, so the next one fits.
    let at = seller.create_upload(0, 1_000).await;
    cancel(&at).await;
    let at = seller.create_upload(0, 1_000).await;
    let url = seller.presigned_url(&at).await;
    // MinIO closes a connection after some errors.
    let unpooled = http::builder().pool_max_idle_per_host(0).build().unwrap();
    for (bytes, status) in [(1_001, 403), (999, 403), (1_000, 200)] {
        let response = unpooled.put(&url).body(vec![0_u8; bytes]).send().await.unwrap();
        assert_eq!(response.status().as_u16(), status, "{bytes} bytes");
    }
    // The URL outlives the upload, and so does the charge.
    cancel(&at).await;
    let request = http::client().post(seller.url(0, "/api/v1/auctions/lot/media"));
    let request = request.header("upload-length", "1000").bearer_auth(&seller.who.token);
    let problem: Value = request.send().await.unwrap().json().await.unwrap();
    assert_eq!(problem["code"], "upload_quota");
}
