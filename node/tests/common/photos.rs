//! Uploads photos to auctions, and checks that they are served.

use super::{Cluster, Node, http, poll_json};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;

/// A red 64x64 PNG.
const PHOTO: &str = "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC";

/// Waits until the node at `index` lists this many photos of a public auction, and returns them.
pub(crate) async fn wait_for_photos(cluster: &Cluster, index: usize, auction: &str, count: usize) -> Vec<Value> {
    let has_count = |page: &Value| page["items"].as_array().is_some_and(|items| items.len() == count);
    let page = poll_json(cluster, index, &format!("{auction}/media"), has_count).await;
    page["items"].as_array().unwrap().clone()
}

/// Uploads the first photo of a public auction through the node at `index`. Once it is ready, returns its file's path.
pub(crate) async fn add_photo(cluster: &Cluster, index: usize, token: &str, auction: &str) -> String {
    let (http, node, photo) = (
        http::client(),
        &cluster.nodes[index].http,
        STANDARD.decode(PHOTO).unwrap(),
    );
    let create = http.post(format!("{node}/api/v1/auctions/{auction}/media"));
    let created = create.header("upload-length", photo.len()).bearer_auth(token).send();
    let created = created.await.unwrap().error_for_status().unwrap();
    let upload = created.headers()["location"]
        .to_str()
        .unwrap()
        .trim_start_matches(node.as_str());
    let append = http.patch(format!("{node}{upload}")).header("upload-offset", 0);
    let append = append.header("content-type", "application/offset+octet-stream");
    let appended = append.body(photo).bearer_auth(token).send().await;
    appended.unwrap().error_for_status().unwrap();
    let ready = &wait_for_photos(cluster, index, auction, 1).await[0];
    let (id, width) = (ready["id"].as_str().unwrap(), &ready["shown"]["sizes"][0]);
    format!("/item-media/{auction}/{id}/w{width}.webp")
}

/// Whether the node serves a WebP image at this path.
pub(crate) async fn serves_photo(node: &Node, path: &str) -> bool {
    let response = http::get(format!("{}{path}", node.http)).await.unwrap();
    response.bytes().await.unwrap().starts_with(b"RIFF")
}
