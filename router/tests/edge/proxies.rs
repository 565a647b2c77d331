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
