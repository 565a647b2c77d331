//! Pagination of a user's own auctions.

use crate::harness::TestEdge;
use reqwest::Method;
use serde_json::json;

#[tokio::test]
async fn a_cursor_survives_the_removal_of_its_auction() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    let watch = async |id: &str, watching: bool| {
        let (path, watch) = (format!("/api/v1/me/auctions/{id}"), json!({"watching": watching}));
        let (status, response) = kit.call(Method::PUT, &path, Some(&ann), watch).await;
        assert_eq!(status, 204, "{response}");
    };
    // Entries with the same time sort by id, descending.
    for id in ["cup", "jar", "pot"] {
        kit.live(&seller, id).await;
        watch(id, true).await;
    }
    let mut cursor = String::new();
    for (id, is_last) in [("pot", false), ("jar", false), ("cup", true)] {
        let path = format!("/api/v1/me/auctions?limit=1&cursor={cursor}");
        let (_, page) = kit.call(Method::GET, &path, Some(&ann), json!({})).await;
        assert_eq!(page["items"][0]["auction"]["id"], id, "{page}");
        assert_eq!(page["next"].is_null(), is_last, "{page}");
        cursor = page["next"].as_str().unwrap_or_default().into();
        watch(id, false).await;
    }
}
