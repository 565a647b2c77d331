//! A minimal client of the tus resumable upload protocol, for item media.

use anyhow::{Context as _, Result};
use client::Api;

/// Uploads `bytes` of a file of declared size `length` to the first node with tus. Returns the upload's id.
pub async fn upload(
    http: &reqwest::Client,
    api: &Api,
    token: &str,
    auction: &str,
    bytes: &bytes::Bytes,
    length: usize,
) -> Result<String> {
    let node = &api.nodes()[0];
    let request = http
        .post(format!("{node}/api/v1/auctions/{auction}/media"))
        .bearer_auth(token);
    let response = request
        .header("upload-length", length)
        .send()
        .await?
        .error_for_status()?;
    let location = response.headers().get("location").context("no location")?.to_str()?;
    let location = if location.starts_with('/') {
        format!("{node}{location}")
    } else {
        location.to_owned()
    };
    let patch = http.patch(&location).bearer_auth(token).header("upload-offset", 0);
    let patch = patch
        .header("content-type", "application/offset+octet-stream")
        .body(bytes.clone());
    patch.send().await?.error_for_status()?;
    location.rsplit('/').next().map(str::to_owned).context("no id")
}
