//! `If-Match` on a show's details, its order and its labels.

use super::{TestShow, queue};
use reqwest::Method;
use router_testkit::harness::send_json;
use serde_json::{Value, json};

async fn put(show: &TestShow, path: &str, etag: &Value, body: Value) -> u16 {
    let url = show.kit.url(&format!("/api/v1/shows/{}{path}", show.id));
    let request = show.kit.http.put(url).bearer_auth(&show.seller.token).json(&body);
    send_json(request.header("if-match", etag.to_string())).await.0.as_u16()
}

#[tokio::test]
async fn an_edit_is_refused_only_if_the_details_have_changed() {
    let show = TestShow::with_lots(&["a"]).await;
    let seen = show.get().await["etag"].take();
    show.next(None).await;
    for _ in 0..2 {
        assert_eq!(put(&show, "", &seen, json!({"title": "First"})).await, 200);
    }
    assert_eq!(put(&show, "", &seen, json!({"title": "Second"})).await, 412);
    assert_eq!(show.get().await["title"], "First");
}

#[tokio::test]
async fn an_order_or_a_label_is_refused_if_the_queue_has_changed() {
    let show = TestShow::with_lots(&["a", "b", "c"]).await;
    let seen = show.get().await["queue_etag"].take();
    show.call(Method::PUT, "", json!({"title": "Renamed"})).await;
    for _ in 0..2 {
        assert_eq!(put(&show, "/lots", &seen, json!({"order": ["c"]})).await, 200);
    }
    assert_eq!(put(&show, "/lots", &seen, json!({"order": ["b", "a", "c"]})).await, 412);
    assert_eq!(queue(&show.get().await), ["c:queued", "a:queued", "b:queued"]);
    let seen = show.get().await["queue_etag"].take();
    assert_eq!(put(&show, "/lots/a/label", &seen, json!({"label": "1a"})).await, 200);
    assert_eq!(put(&show, "/lots/a/label", &seen, json!({"label": "1b"})).await, 412);
    assert_eq!(show.get().await["lots"][1]["label"], "1a");
}
