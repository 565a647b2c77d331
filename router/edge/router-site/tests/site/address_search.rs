//! The setting for address search, and where Kakao's script may run.

use super::{set, try_set};
use reqwest::header::HeaderMap;
use router_testkit::shop::Shop;
use serde_json::json;

const ORIGIN: &str = "https://address.kiln.example";
const SEARCH_HOST: &str = "address.kiln.example";
const SITE_HOST: &str = "kiln.example";
const PAGE: &str = "/address-search.html";

async fn response_headers(shop: &Shop, host: &str, path: &str) -> HeaderMap {
    let request = shop.edge.http.get(shop.edge.url(path)).header("host", host);
    request.send().await.unwrap().headers().clone()
}

fn policy(headers: &HeaderMap) -> &str {
    headers["content-security-policy"].to_str().unwrap()
}

#[tokio::test]
async fn only_the_search_page_on_its_own_host_may_run_kakaos_script() {
    let shop = Shop::new().await;
    let off = response_headers(&shop, SEARCH_HOST, PAGE).await;
    assert!(!policy(&off).contains("kakao") && !policy(&off).contains("frame-src"));

    set(&shop, json!({"address_search_origin": ORIGIN})).await;
    let search = response_headers(&shop, SEARCH_HOST, PAGE).await;
    assert!(policy(&search).contains("script-src 'self' 'unsafe-inline' t1.kakaocdn.net;"));
    assert!(!search.contains_key("x-frame-options"));

    for (host, path) in [(SITE_HOST, PAGE), (SITE_HOST, "/checkout/lot"), (SEARCH_HOST, "/")] {
        let headers = response_headers(&shop, host, path).await;
        assert!(policy(&headers).contains("script-src 'self';"), "{host}{path}");
        assert!(policy(&headers).ends_with(&format!("; frame-src {ORIGIN}")));
        assert_eq!(headers["x-frame-options"], "DENY");
    }
}

#[tokio::test]
async fn address_search_stays_until_it_is_emptied() {
    let shop = Shop::new().await;
    let steps = [
        (Some(" https://Address.Kiln.example/ "), Some(ORIGIN)),
        (None, Some(ORIGIN)),
        (Some(""), None),
    ];
    for (sent, shown) in steps {
        set(&shop, json!({"address_search_origin": sent})).await;
        let site = shop.edge.get("/api/v1/site").await.1;
        assert_eq!(site["address_search_origin"].as_str(), shown);
    }
}

#[tokio::test]
async fn an_origin_that_would_not_isolate_the_script_is_refused() {
    let shop = Shop::new().await;
    let own = shop.edge.url("/").replace("http:", "https:");
    let cases = [
        (own.as_str(), "own host name"),
        ("http://address.kiln.example", "must use https"),
        (SEARCH_HOST, "must be an origin"),
        ("https://kiln.example/address", "must be an origin"),
        ("https://*.kiln.example", "must be an origin"),
        ("https://kiln.example;script-src", "must be an origin"),
    ];
    for (origin, cause) in cases {
        let (status, body) = try_set(&shop, json!({"address_search_origin": origin})).await;
        assert_eq!(status, 422, "{origin}");
        assert!(body["detail"].as_str().unwrap().contains(cause), "{origin}: {body}");
    }
}
