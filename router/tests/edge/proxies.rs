//! What reverse proxies, load balancers and third-party clients expect of the HTTP listener.

use crate::harness::TestEdge;
use reqwest::Method;

#[tokio::test]
async fn whip_and_whep_respond_to_get_and_options() {
    let kit = TestEdge::new().await;
    for path in ["/whip/tea", "/whep/tea", "/media/pub-tea"] {
        let response = kit.http.get(kit.url(path)).send().await.unwrap();
        assert_eq!(response.status(), 204, "{path}");
    }
    for path in ["/whip/tea", "/whep/tea"] {
        let plain = || kit.http.request(Method::OPTIONS, kit.url(path));
        let preflight = plain().header("access-control-request-method", "POST");
        for (request, status) in [(plain(), 200), (preflight, 204)] {
            let response = request.send().await.unwrap();
            assert_eq!(response.status(), status, "{path}");
            assert_eq!(response.headers()["accept-post"], "application/sdp", "{path}");
        }
    }
}

#[tokio::test]
async fn cors_allows_the_headers_of_tus_clients() {
    let kit = TestEdge::new().await;
    let preflight = kit.http.request(Method::OPTIONS, kit.url("/api/v1/uploads/1"));
    let response = preflight
        .header("access-control-request-method", "PATCH")
        .send()
        .await
        .unwrap();
    let allowed = response.headers()["access-control-allow-headers"].to_str().unwrap();
    for name in [
        "tus-resumable",
        "upload-offset",
        "x-http-method-override",
        "x-request-id",
        "x-requested-with",
    ] {
        assert!(allowed.split(", ").any(|allowed| allowed == name), "{name}");
    }
}
