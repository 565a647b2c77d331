//! Item media on a real cluster: resumable (tus) uploads across nodes, transcoding failover, direct uploads to S3,
//! deletion and signed URLs.

use crate::common::{Cluster, PATIENCE, auction, misses, people, s3::S3};
use client::Session;
use reqwest::{Client, Response};
use serde_json::{Value, json};
use std::{
    process::Command,
    time::{Duration, Instant},
};

struct Seller<'a> {
    cluster: &'a Cluster,
    who: Session,
}

impl Seller<'_> {
    fn url(&self, place: usize, path: &str) -> String {
        format!("{}{path}", self.cluster.nodes[place].http)
    }

    /// Creates an upload for the auction "lot" and returns its path.
    async fn begin(&self, place: usize, bytes: usize) -> String {
        let asked = Client::new().post(self.url(place, "/api/v1/auctions/lot/goods"));
        let asked = asked.header("tus-resumable", "1.0.0").header("upload-length", bytes);
        let asked = asked.header("upload-metadata", "filename dGVhIGphci5qcGc=,filetype aW1n");
        let answer = asked.bearer_auth(&self.who.token).send().await.unwrap();
        assert_eq!(answer.status().as_u16(), 201, "{:?}", answer.text().await);
        let at = answer.headers()["location"].to_str().unwrap();
        // With a per-node store the URL is absolute, because the upload must continue on this node.
        let at = at.trim_start_matches(&self.cluster.nodes[place].http);
        assert!(at.starts_with("/api/v1/uploads/"), "{at}");
        at.to_owned()
    }

    async fn send(&self, place: usize, at: &str, offset: usize, bytes: &[u8]) -> Response {
        let asked = Client::new().patch(self.url(place, at)).header("upload-offset", offset);
        let asked = asked
            .header("content-type", "application/offset+octet-stream")
            .body(bytes.to_vec());
        asked.bearer_auth(&self.who.token).send().await.unwrap()
    }

    /// A presigned URL for uploading the first chunk directly to the bucket.
    async fn door(&self, at: &str) -> String {
        let asked = Client::new().post(self.url(0, &format!("{at}/door")));
        let asked = asked.json(&json!({"offset": 0})).bearer_auth(&self.who.token);
        let told: Value = asked.send().await.unwrap().json().await.unwrap();
        told["url"].as_str().unwrap().to_owned()
    }

    async fn offset(&self, place: usize, at: &str) -> usize {
        let answer = Client::new()
            .head(self.url(place, at))
            .bearer_auth(&self.who.token)
            .send()
            .await
            .unwrap();
        answer.headers()["upload-offset"].to_str().unwrap().parse().unwrap()
    }

    /// Polls the auction's media list until it satisfies `wanted`.
    async fn gallery(&self, place: usize, wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let until = Instant::now() + 2 * PATIENCE;
        loop {
            let asked = Client::new().get(self.url(place, "/api/v1/auctions/lot/goods"));
            let answer = asked.bearer_auth(&self.who.token).send().await;
            let page: Value = match answer {
                Ok(answer) => answer.json().await.unwrap_or_default(),
                Err(_) => Value::Null,
            };
            let items = page["items"].as_array().cloned().unwrap_or_default();
            if wanted(&items) {
                return items;
            }
            assert!(Instant::now() < until, "{page:#}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Generates a test image or video with ffmpeg from a `lavfi` source.
fn made(dir: &std::path::Path, name: &str, args: &[&str]) -> Vec<u8> {
    let (path, common) = (dir.join(name), ["-v", "error", "-y", "-f", "lavfi", "-i"]);
    let made = Command::new("ffmpeg")
        .args(common)
        .args(args)
        .arg(&path)
        .status()
        .unwrap();
    assert!(made.success());
    std::fs::read(path).unwrap()
}

async fn sells(cluster: &Cluster) -> Seller<'_> {
    let (who, _) = people(&cluster.api(0), 0).await;
    cluster
        .api(0)
        .with_token(&who.token)
        .create(&auction("lot", 600_000))
        .await
        .unwrap();
    Seller { cluster, who }
}

fn work(items: &[Value], place: usize) -> Option<&str> {
    items.get(place)?["work"].as_str()
}

/// The configured CDN origin. It only appears in URLs and is never contacted.
const CDN: &str = "https://cdn.example";

/// Asserts that other nodes serve the HLS files, with range requests, `ETag` validation and immutable caching.
async fn is_served(seller: &Seller<'_>, at: &str) {
    for (place, path) in [(1, "index.m3u8"), (2, "0.m3u8"), (1, "0_0004.ts")] {
        let url = seller.url(place, &format!("{}/{path}", at));
        let answer = Client::new()
            .get(&url)
            .header("range", "bytes=0-6")
            .send()
            .await
            .unwrap();
        let etag = answer.headers()["etag"].clone();
        let again = Client::new().get(&url).header("if-none-match", etag).send().await;
        assert_eq!(again.unwrap().status().as_u16(), 304, "{path}");
        assert_eq!(answer.status().as_u16(), 206, "{path}");
        assert!(
            answer.headers()["cache-control"]
                .to_str()
                .unwrap()
                .contains("immutable")
        );
        assert_eq!(answer.bytes().await.unwrap().len(), 7);
    }
}

/// Moves the video to the front, deletes it, and returns its id.
async fn is_arranged(seller: &Seller<'_>, gallery: &[Value]) -> String {
    let (photo, film) = (gallery[0]["id"].clone(), gallery[1]["id"].as_str().unwrap());
    let list = seller.url(1, "/api/v1/auctions/lot/goods");
    let asked = Client::new()
        .put(&list)
        .json(&json!({"ids": [film]}))
        .bearer_auth(&seller.who.token);
    let told: Value = asked.send().await.unwrap().json().await.unwrap();
    assert_eq!(told["items"][1]["id"], photo, "{told:#}");
    let asked = Client::new()
        .delete(format!("{list}/{film}"))
        .bearer_auth(&seller.who.token);
    let told: Value = asked.send().await.unwrap().json().await.unwrap();
    assert_eq!(told["items"].as_array().unwrap().len(), 1);
    film.to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_photo_goes_on_at_another_node_and_a_film_outlives_its_node() {
    let home = tempfile::tempdir().unwrap();
    let items = home.path().join("items");
    let mut cluster = Cluster::start(&format!("[items]\nurl = '{CDN}'\nstore = 'file://{}'", items.display())).await;
    let photo = made(home.path(), "a.jpg", &["testsrc=s=2000x1500", "-frames:v", "1"]);
    let film = made(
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
        let seller = sells(&cluster).await;
        let at = seller.begin(0, photo.len()).await;
        let half = photo.len() / 2;
        assert_eq!(seller.send(0, &at, 0, &photo[..half]).await.status().as_u16(), 204);
        assert_eq!(
            seller.send(0, &at, 5, &photo[5..]).await.status().as_u16(),
            409,
            "not where it broke off"
        );
        assert_eq!(seller.offset(1, &at).await, half);
        let begun = Instant::now();
        assert_eq!(seller.send(1, &at, half, &photo[half..]).await.status().as_u16(), 204);
        let gallery = seller.gallery(2, |items| work(items, 0) == Some("ready")).await;
        eprintln!("a photo is ready {:?} after its last byte", begun.elapsed());
        assert_eq!(
            (&gallery[0]["name"], &gallery[0]["shown"]["w"]),
            (&json!("tea jar.jpg"), &json!(1_920))
        );

        // Another user can neither see nor write to an unfinished upload.
        let (_, others) = people(&cluster.api(0), 1).await;
        let at = seller.begin(0, film.len()).await;
        let stranger = Seller {
            cluster: &cluster,
            who: others.into_iter().next().unwrap(),
        };
        assert_eq!(stranger.send(0, &at, 0, &film).await.status().as_u16(), 404);
        assert_eq!(seller.send(0, &at, 0, &film).await.status().as_u16(), 204);
        let at_work = |items: &[Value]| {
            items
                .get(1)
                .is_some_and(|film| film["done_ppm"].as_u64() > Some(10_000))
        };
        (seller.who.clone(), seller.gallery(1, at_work).await, at)
    };
    assert!(at.ends_with(gallery[1]["id"].as_str().unwrap()));
    // Kill the node in the middle of transcoding.
    cluster.kill(&[0]);
    let seller = Seller { cluster: &cluster, who };
    let gallery = seller.gallery(1, |items| work(items, 1) == Some("ready")).await;
    assert_eq!(gallery[1]["shown"]["film_ms"], 20_000);
    assert_eq!(gallery[1]["shown"]["duration_ms"], 20_000);
    let at = gallery[1]["at"].as_str().unwrap();
    is_served(&seller, at.strip_prefix(CDN).expect("pages load it from there")).await;
    let film = is_arranged(&seller, &gallery).await;
    assert!(!items.join("items/lot").join(film).exists(), "its files are gone");
    cluster.assert_no_panic();
}

/// A shard may drop the media list of a finished auction. The list is then read from the copy in the media store.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_shard_has_forgotten_is_shown_and_can_be_taken_away() {
    let home = tempfile::tempdir().unwrap();
    let items = home.path().join("items");
    let cluster = Cluster::start(&format!("[items]\nstore = 'file://{}'", items.display())).await;
    let seller = sells(&cluster).await;
    let selling = cluster.api(0).with_token(&seller.who.token);
    selling.start("lot").await.unwrap();
    selling.cancel("lot", "over").await.unwrap();
    let list = items.join("items/lot/gallery");
    std::fs::create_dir_all(&list).unwrap();
    let one = |id: &str| json!({"id": id, "film": false, "name": "a.jpg", "node": 1, "said": "{}"});
    std::fs::write(list.join("list.json"), json!([one("a"), one("b")]).to_string()).unwrap();
    let names = |items: &[Value]| items.iter().map(|good| good["id"].clone()).collect::<Vec<_>>();
    seller.gallery(1, |items| names(items) == ["a", "b"]).await;
    let (_, others) = people(&cluster.api(0), 1).await;
    for (who, good, status) in [
        (&others[0], "a", 403),
        (&seller.who, "none", 404),
        (&seller.who, "a", 200),
    ] {
        let url = seller.url(2, &format!("/api/v1/auctions/lot/goods/{good}"));
        let told = Client::new().delete(url).bearer_auth(&who.token).send().await.unwrap();
        assert_eq!(told.status().as_u16(), status, "{good}");
    }
    seller.gallery(1, |items| names(items) == ["b"]).await;
    // A finished auction accepts no uploads.
    let begun = Client::new().post(seller.url(0, "/api/v1/auctions/lot/goods"));
    let begun = begun.header("tus-resumable", "1.0.0").header("upload-length", 9);
    let told = begun.bearer_auth(&seller.who.token).send().await.unwrap();
    assert_eq!(told.json::<Value>().await.unwrap()["code"], "closed");
    cluster.assert_no_panic();
}

/// Uploads a photo to the node at index `taker` and deletes it through another node: by itself if `alone`, otherwise
/// with its draft. With per-node stores only `taker` has the files, so it must remove them.
async fn is_gone(seller: &Seller<'_>, taker: usize, photo: &[u8], alone: bool) {
    let at = seller.begin(taker, photo.len()).await;
    assert_eq!(seller.send(taker, &at, 0, photo).await.status().as_u16(), 204);
    let gallery = seller.gallery(1, |items| work(items, 0) == Some("ready")).await;
    assert_eq!(
        seller.offset(taker, &at).await,
        photo.len(),
        "whoever missed the last answer is told"
    );
    let file = format!("{}/w320.webp", gallery[0]["at"].as_str().unwrap());
    assert!(file.starts_with(&seller.cluster.nodes[taker].http), "{file}");
    let status = async |url: &str| Client::new().get(url).send().await.unwrap().status().as_u16();
    assert_eq!(status(&file).await, 200);
    let list = seller.url(taker, "/goods/lot/gallery/list.json");
    assert_eq!(
        status(&list).await,
        404,
        "which pictures a draft has is its seller's affair"
    );
    let good = gallery[0]["id"].as_str().unwrap();
    let (path, left) = if alone {
        (format!("/goods/{good}"), r#"{"items":[]}"#)
    } else {
        (String::new(), "")
    };
    let asked = Client::new().delete(seller.url(1, &format!("/api/v1/auctions/lot{path}")));
    let told = asked.bearer_auth(&seller.who.token).send().await.unwrap();
    assert!(told.status().is_success(), "{told:?}");
    assert_eq!(told.text().await.unwrap(), left);
    let until = Instant::now() + PATIENCE;
    while status(&file).await != 404 {
        assert!(Instant::now() < until, "it is still shown");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_taken_away_is_gone_at_the_node_that_had_it() {
    let home = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start("").await;
    cluster.admit(4, "d").await;
    // Node 4 holds no replicas, so its uploads are recorded by shards on other nodes.
    let admin = ["admin", "--node", &cluster.nodes[0].grpc, "--who", "olga"];
    let weight = ["node", "weight", "4", "0", "--wait", "--force", "only for pictures"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    let done = command.args(admin).args(weight).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let seller = sells(&cluster).await;
    let photo = made(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    for (taker, alone) in [(0, true), (3, true), (3, false)] {
        is_gone(&seller, taker, &photo, alone).await;
    }
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_may_put_a_piece_into_the_bucket_itself() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::get(home.path());
    let settings = format!("[items]\nstore = 's3://{}/items'", s3.bucket());
    let cluster = Cluster::start_with(&settings, &s3.environment()).await;
    let seller = sells(&cluster).await;
    let photo = made(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    let at = seller.begin(0, photo.len()).await;
    let door = seller.door(&at).await;
    let put = Client::new().put(&door).body(photo.clone()).send().await.unwrap();
    assert_eq!(put.status().as_u16(), 200, "{:?}", put.text().await);
    // The offset query makes the node discover that the upload is complete.
    assert_eq!(seller.offset(1, &at).await, photo.len());
    let gallery = seller.gallery(2, |items| work(items, 0) == Some("ready")).await;
    // A draft's cover image is not public.
    let cover = Client::new().get(seller.url(2, "/goods/lot/cover")).send().await;
    assert_eq!(cover.unwrap().status().as_u16(), 409);
    let selling = cluster.api(1).with_token(&seller.who.token);
    selling.start("lot").await.unwrap();
    let cover = Client::new()
        .get(seller.url(2, "/goods/lot/cover"))
        .send()
        .await
        .unwrap();
    assert_eq!(
        (cover.status().as_u16(), &cover.headers()["content-type"]),
        (200, &"image/webp".parse().unwrap())
    );
    assert_eq!(gallery[0]["shown"]["sizes"], json!([320, 700]));
    // An object larger than the declared length is rejected and its upload discarded.
    let at = seller.begin(0, photo.len() - 1).await;
    let door = seller.door(&at).await;
    let put = Client::new().put(&door).body(photo.clone()).send().await.unwrap();
    assert_eq!(put.status().as_u16(), 200);
    for told in [413, 404] {
        let asked = Client::new().head(seller.url(1, &at)).bearer_auth(&seller.who.token);
        assert_eq!(asked.send().await.unwrap().status().as_u16(), told);
    }
    // While S3 hangs, media requests time out and auction commands are unaffected.
    s3.signal("STOP");
    misses(&cluster.nodes[0], "item media store", true).await;
    let asked = Client::new()
        .get(seller.url(2, "/goods/lot/cover"))
        .send()
        .await
        .unwrap();
    assert_eq!(asked.status().as_u16(), 503);
    assert_eq!(selling.pause("lot", None).await.unwrap().phase, "paused");
    s3.signal("CONT");
    misses(&cluster.nodes[0], "item media store", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_of_pictures_end_where_that_is_wanted() {
    let cluster = Cluster::alone("[items]\nsign_h = 2").await;
    let (home, seller) = (tempfile::tempdir().unwrap(), sells(&cluster).await);
    let photo = made(home.path(), "a.png", &["testsrc=s=700x500", "-frames:v", "1"]);
    let at = seller.begin(0, photo.len()).await;
    assert_eq!(seller.send(0, &at, 0, &photo).await.status().as_u16(), 204);
    let gallery = seller.gallery(0, |items| work(items, 0) == Some("ready")).await;
    let at = gallery[0]["at"].as_str().unwrap();
    let (plain, seal) = at.split_once("/until/").unwrap();
    let (end, sign) = seal.split_once('.').unwrap();
    let later = format!("{:x}", u64::from_str_radix(end, 16).unwrap() + 1);
    // URL | status
    for (at, status) in [
        (at.to_owned(), 200),
        (plain.to_owned(), 403),
        (format!("{plain}/until/{later}.{sign}"), 403),
        (format!("{}/until/{seal}", plain.replace("/lot/", "/pot/")), 403),
    ] {
        let answer = Client::new()
            .get(seller.url(0, &format!("{at}/w320.webp")))
            .send()
            .await
            .unwrap();
        assert_eq!(answer.status().as_u16(), status, "{at}");
        let keep = answer.headers()["cache-control"].to_str().unwrap().to_owned();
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
