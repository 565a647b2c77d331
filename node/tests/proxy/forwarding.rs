//! Requests for media sessions and recordings that arrive at a node other than their owner.

use crate::common::{Cluster, NO_ELECTIONS, TIMEOUT, auction, create_users, http, poll_json, publish};
use client::media::{HttpSignaling, MediaClientError, Publisher, Signaling, Viewer, ViewerOptions};
use reqwest::Client;
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::polling::{Poller, retry};
use tokio::sync::watch;

/// Signalling that reports the URL of each session.
struct ObservedSignaling {
    inner: HttpSignaling,
    session: watch::Sender<String>,
}

#[async_trait::async_trait]
impl Signaling for ObservedSignaling {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        let (answer, session) = self.inner.offer(sdp).await?;
        self.session.send_replace(session.clone());
        Ok((answer, session))
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}

/// Starts the auction "lamp" with a publisher on the first node. Returns it and the seller's token.
pub(super) async fn go_live(cluster: &Cluster) -> (Publisher, String) {
    let api = cluster.api(0);
    let (seller, _) = create_users(&api, 0).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    (publish(cluster, 0, "lamp", &seller.token), seller.token)
}

/// The status of a trickle ICE request with an outdated ETag: 412 if the session exists, and 404 otherwise.
async fn stale_patch(http: &Client, url: &str) -> u16 {
    let request = http.patch(url).header("if-match", "\"outdated\"");
    let request = request.header("content-type", "application/trickle-ice-sdpfrag");
    request
        .body("a=end-of-candidates\r\n")
        .send()
        .await
        .unwrap()
        .status()
        .as_u16()
}

/// Starts a viewer at the first of `bases`, uses its session through each, and ends it through the last.
pub(super) async fn assert_session_works_through(bases: [&str; 3]) {
    let (session, mut sessions) = watch::channel(String::new());
    let inner = HttpSignaling::new(vec![format!("{}/whep/lamp", bases[0])], None).unwrap();
    let viewer = Viewer::start(ViewerOptions::default(), Arc::new(ObservedSignaling { inner, session }));
    tokio::time::timeout(TIMEOUT, sessions.changed())
        .await
        .unwrap()
        .unwrap();
    let path = sessions.borrow().strip_prefix(bases[0]).unwrap().to_owned();
    let (http, urls) = (http::client(), bases.map(|base| format!("{base}{path}")));
    for url in &urls {
        let layer = http.put(format!("{url}/layer")).json(&json!({"max_height": 360}));
        assert_eq!(layer.send().await.unwrap().status(), 204, "{url}");
    }
    for url in &urls {
        assert_eq!(stale_patch(&http, url).await, 412, "{url}");
        assert_eq!(stale_patch(&http, &format!("{url}x")).await, 404, "{url}");
    }
    assert_eq!(http.delete(&urls[2]).send().await.unwrap().status(), 200);
    let poller = Poller::every_ms(50);
    while stale_patch(&http, &urls[0]).await != 404 {
        retry!(poller, "the session did not end").await;
    }
    viewer.stop().await;
}

/// Records a few seconds, stops the publisher, and returns the path of the whole file once every node lists it.
pub(super) async fn finish_recording(cluster: &Cluster, publisher: Publisher) -> String {
    let has_segment = |list: &Value| list["items"][0]["duration_ms"].as_u64() > Some(0);
    poll_json(cluster, 0, "lamp/recordings", has_segment).await;
    publisher.stop().await;
    let is_whole = |list: &Value| list["items"][0]["state"] == "whole";
    let own = poll_json(cluster, 0, "lamp/recordings", is_whole).await;
    for index in [1, 2] {
        poll_json(cluster, index, "lamp/recordings", |list| *list == own).await;
    }
    own["items"][0]["file"].as_str().unwrap().to_owned()
}

/// Asserts that each of `bases` serves the same MP4 file at `path`, whole and in part.
pub(super) async fn assert_file_served_through(bases: [&str; 3], path: &str) {
    let (http, mut files) = (http::client(), Vec::new());
    for base in bases {
        let file_response = http.get(format!("{base}{path}")).send().await.unwrap();
        files.push(file_response.error_for_status().unwrap().bytes().await.unwrap());
        let part = http.get(format!("{base}{path}")).header("range", "bytes=4-7");
        assert_eq!(part.send().await.unwrap().text().await.unwrap(), "ftyp", "{base}");
    }
    assert!(
        files.iter().all(|file| *file == files[0]),
        "the nodes served different bytes"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_another_nodes_session_and_recording() {
    let cluster = Cluster::start(&format!("media.record = true\n{NO_ELECTIONS}")).await;
    let bases = [0, 1, 2].map(|index: usize| cluster.nodes[index].http.as_str());
    let (publisher, _) = go_live(&cluster).await;
    publisher.sent().wait_for(|sent| *sent > 100).await.unwrap();
    assert_session_works_through(bases).await;
    let unknown_node = format!("{}/media/9-v-none", bases[0]);
    assert_eq!(stale_patch(&http::client(), &unknown_node).await, 404);
    let file = finish_recording(&cluster, publisher).await;
    assert_file_served_through(bases, &file).await;
    cluster.assert_no_panic();
}
