//! HTTP semantics: conditional requests, tus, rate limit headers, cookies, origins and header limits.

use axum::{Json, Router};
use media_store::MediaStore;
use object_store::{memory::InMemory, path::Path};
use reqwest::{Client, Method, Response, redirect::Policy};
use router::{LoginProtocol, Options, Ports, ProviderOptions, SecretString};
use router_testkit::harness::{TestEdge, item, options, send_json};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_tungstenite::tungstenite::{Error, client::IntoClientRequest};

#[tokio::test]
async fn responses_and_the_greeting_state_the_release() {
    let kit = TestEdge::new().await;
    let release = env!("CARGO_PKG_VERSION");
    for path in ["/", "/api/v1/auctions", "/api/v1/none", "/assets/gone.js"] {
        let response = kit.http.head(kit.url(path)).send().await.unwrap();
        assert_eq!(response.headers()["rushroom-release"], release, "{path}");
        let exposed = response.headers()["access-control-expose-headers"].to_str().unwrap();
        assert!(exposed.contains("rushroom-release"), "{path}");
    }
    let mut socket = kit.socket().await;
    let token = kit.guest("bidder").await.token;
    socket.send(json!({"t": "hello", "token": token})).await;
    assert_eq!(socket.next().await["release"], release);
}

#[tokio::test]
async fn editing_a_stale_version_is_rejected() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let url = kit.url("/api/v1/auctions/tea");
    // Returns the status and current ETag of a conditional GET.
    let look = async |known: &str| {
        let request = kit.http.get(&url).bearer_auth(&seller.token);
        let response = request.header("if-none-match", known).send().await.unwrap();
        let tag = response.headers()["etag"].to_str().unwrap().to_owned();
        (response.status().as_u16(), tag)
    };
    // Returns the status and error code of a conditional edit.
    let edit = async |seen: Option<&str>, title: &str| {
        let mut body = item("tea");
        body["title"] = json!(title);
        let mut request = kit.http.put(&url).bearer_auth(&seller.token).json(&body);
        if let Some(seen) = seen {
            request = request.header("if-match", seen);
        }
        let (status, response) = send_json(request).await;
        let code = response["code"].as_str().unwrap_or_default().to_owned();
        (status.as_u16(), code)
    };
    let (status, first) = look("").await;
    assert_eq!(status, 200);
    assert_eq!(edit(None, "Unseen").await, (428, "bad_request".into()));
    assert_eq!(look(&first).await, (304, first.clone()));
    assert_eq!(edit(Some(&first), "Better").await, (200, String::new()));
    let (status, second) = look(&first).await;
    assert_eq!(status, 200, "it is another one now");
    assert_eq!(edit(Some(&first), "Too late").await, (412, "stale".into()));
    assert_eq!(look(&second).await.0, 304, "nothing changed");
    assert_eq!(kit.fake.view("tea").unwrap().version, 2);

    // A proxy that compresses a response weakens its ETag.
    assert_eq!(look(&format!("{first}, W/{second}")).await.0, 304);
    assert_eq!(edit(Some(&format!("W/{first}")), "Too late").await.0, 412);
    assert_eq!(edit(Some(&format!("W/{second}")), "Best").await.0, 200);
    for (tag, status) in [(second, 412), (look("").await.1, 204)] {
        let delete = kit.http.delete(&url).bearer_auth(&seller.token);
        let response = delete.header("if-match", format!("W/{tag}")).send().await.unwrap();
        assert_eq!(response.status(), status, "{tag}");
    }
}

/// The `type` is a page of the web app, which looks the code up in the catalog.
#[tokio::test]
async fn a_problems_type_leads_to_what_its_code_means() {
    let kit = TestEdge::new().await;
    let (_, codes) = kit.get("/api/v1/problems").await;
    let codes = codes.as_array().unwrap();
    for path in ["/api/v1/none", "/api/v1/auctions/none"] {
        let (status, problem) = kit.get(path).await;
        let response = codes.iter().find(|one| one["code"] == problem["code"]).unwrap();
        assert_eq!(response["status"], status.as_u16(), "{response}");
        assert_eq!(response["ko"], problem["ko"], "{response}");
        let (status, page) = kit.get(problem["type"].as_str().unwrap()).await;
        assert_eq!(status, 200);
        assert!(page.as_str().unwrap().contains("<html"), "{page}");
    }
}

#[tokio::test]
async fn a_draft_is_deleted_and_leaves_every_list() {
    for list_cache_ms in [0, 3_600_000] {
        let kit = TestEdge::with(Options {
            list_cache_ms,
            ..options()
        })
        .await;
        let (seller, other) = (kit.guest("seller").await, kit.guest("seller").await);
        kit.draft(&seller, "tea").await;
        kit.live(&seller, "pot").await;
        let listed = async || {
            let path = "/api/v1/auctions?state=draft,closed";
            let (_, page) = kit.call(Method::GET, path, Some(&seller), json!({})).await;
            page["items"].as_array().unwrap().len()
        };
        assert_eq!(listed().await, 1);
        // auction | caller | If-Match | status | code
        for (id, who, seen, status, code) in [
            ("tea", &other, "*", 403, "auth"),
            ("pot", &seller, "*", 409, "wrong_phase"),
            ("tea", &seller, "\"7.0\"", 412, "stale"),
            ("tea", &seller, "W/\"7.0\"", 412, "stale"),
            ("tea", &seller, "\"one\"", 412, "stale"),
            ("tea", &seller, "\"1.0\"", 204, ""),
            ("tea", &seller, "*", 404, "not_found"),
            ("none", &seller, "*", 404, "not_found"),
        ] {
            let request = kit.http.delete(kit.url(&format!("/api/v1/auctions/{id}")));
            let request = request.bearer_auth(&who.token).header("if-match", seen);
            let (got, response) = send_json(request).await;
            let response = response["code"].as_str().unwrap_or_default();
            assert_eq!((got.as_u16(), response), (status, code), "{id}, {seen}");
        }
        assert_eq!(listed().await, 0);
        let path = "/api/v1/auctions/tea";
        let (status, _) = kit.call(Method::GET, path, Some(&seller), json!({})).await;
        assert_eq!(status, 404);
        let mut socket = kit.authed_socket(&seller).await;
        assert_eq!(socket.join("tea").await["problem"]["code"], "not_found");
    }
}

#[tokio::test]
async fn options_advertises_tus_capabilities() {
    let kit = TestEdge::new().await;
    let url = kit.url("/api/v1/auctions/tea/media");
    let response = kit.http.request(Method::OPTIONS, url).send().await.unwrap();
    assert_eq!(response.status().as_u16(), 204);
    for (name, value) in [
        ("tus-resumable", "1.0.0"),
        ("tus-version", "1.0.0"),
        ("tus-extension", "creation,termination"),
        ("tus-max-size", "2147483648"),
    ] {
        assert_eq!(response.headers()[name], value, "{name}");
    }
    for (version, status) in [("1.0.0", 401), ("0.2.2", 412)] {
        let begun = kit.http.post(kit.url("/api/v1/auctions/tea/media"));
        let response = begun.header("tus-resumable", version).send().await.unwrap();
        assert_eq!(response.status().as_u16(), status, "{version}");
        assert_eq!(response.headers()["tus-resumable"], "1.0.0", "{version}");
        assert_eq!(response.headers().contains_key("tus-version"), status == 412);
    }
}

#[tokio::test]
async fn tus_works_with_and_without_method_override() {
    const METADATA: &str = "filename YS5wbmc=,note";
    let goods = Some(MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true));
    let kit = TestEdge::with_ports(options(), |ports| Ports {
        media_store: goods,
        ..ports
    })
    .await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    let begun = kit.http.post(kit.url("/api/v1/auctions/tea/media"));
    let begun = begun.header("upload-length", 9).header("upload-metadata", METADATA);
    let begun = begun.bearer_auth(&seller.token).send().await.unwrap();
    let url = kit.url(begun.headers()["location"].to_str().unwrap());
    // method | override | offset of a three-byte body | status | resulting offset
    let table = [
        ("PATCH", "", 0, 204, "3"),
        ("POST", "PATCH", 3, 204, "6"),
        ("PATCH", "", 3, 409, ""),
        ("HEAD", "", 0, 200, "6"),
        ("POST", "HEAD", 0, 200, "6"),
        ("POST", "", 0, 405, ""),
        ("PUT", "", 0, 405, ""),
        ("POST", "DELETE", 0, 204, ""),
        ("HEAD", "", 0, 404, ""),
    ];
    for (method, overridden, from, status, there) in table {
        let mut asked = kit
            .http
            .request(method.parse().unwrap(), &url)
            .bearer_auth(&seller.token);
        if !overridden.is_empty() {
            asked = asked.header("x-http-method-override", overridden);
        }
        if [method, overridden].contains(&"PATCH") {
            asked = asked
                .header("content-type", "application/offset+octet-stream")
                .body("abc");
        }
        let response = asked.header("upload-offset", from).send().await.unwrap();
        let header = |name: &str| response.headers().get(name).map_or("", |value| value.to_str().unwrap());
        let metadata = if status == 200 { METADATA } else { "" };
        assert_eq!(
            (
                response.status().as_u16(),
                header("upload-offset"),
                header("upload-metadata")
            ),
            (status, there, metadata),
            "{method} {overridden}"
        );
        assert_eq!(header("tus-resumable"), "1.0.0", "{method} {overridden}");
    }
}

#[tokio::test]
async fn the_cancel_reason_is_public() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    for (id, reason, response) in [
        ("tea", "Found a crack", json!("Found a crack")),
        ("pot", "", Value::Null),
    ] {
        kit.draft(&seller, id).await;
        for (verb, body) in [("start", json!({})), ("cancel", json!({"reason": reason}))] {
            let path = format!("/api/v1/auctions/{id}/{verb}");
            assert_eq!(kit.call(Method::POST, &path, Some(&seller), body).await.0.as_u16(), 200);
        }
        let (_, shown) = kit.get(&format!("/api/v1/auctions/{id}")).await;
        assert_eq!(
            (&shown["outcome"], &shown["cancel_reason"]),
            (&json!("cancelled"), &response)
        );
    }
    // A relisted auction names the original.
    let mut again = item("tea-2");
    again["relist_of"] = json!("tea");
    let (_, shown) = kit.call(Method::POST, "/api/v1/auctions", Some(&seller), again).await;
    assert_eq!(shown["relist_of"], "tea", "{shown}");
}

#[tokio::test]
async fn responses_report_the_remaining_quota() {
    let kit = TestEdge::with(Options {
        bids_per_s: 1,
        guests_per_min: 2,
        loopback_unlimited: false,
        ..options()
    })
    .await;
    let ann = kit.member("ann");
    // path | policy | remaining quota
    let table = [
        ("auth/guest", "\"guest\";q=2;w=60", "\"guest\";r=1"),
        ("auth/guest", "\"guest\";q=2;w=60", "\"guest\";r=0"),
        ("auctions/none/bids", "\"bid\";q=4;w=4", "\"bid\";r=3"),
        ("none", "", ""),
    ];
    for (path, policy, left) in table {
        let request = kit.http.post(kit.url(&format!("/api/v1/{path}")));
        let request = request.bearer_auth(&ann.token).header("idempotency-key", "k");
        let response = request.json(&json!({"amount": 1_000})).send().await.unwrap();
        let header = |name: &str| response.headers().get(name).map_or("", |value| value.to_str().unwrap());
        assert_eq!(
            (header("ratelimit-policy"), header("ratelimit")),
            (policy, left),
            "{path}"
        );
    }
}

/// A provider response that authenticates any request.
async fn authenticate_anyone() -> Json<Value> {
    let all = json!({"access_token": "t", "resultcode": "00", "response": {"id": "ann"}});
    Json(all)
}

/// The cookies that a response sets, as `name=value` and attributes.
fn cookies(answer: &Response) -> Vec<(String, String)> {
    let lines = answer.headers().get_all("set-cookie").iter();
    let parts = lines.map(|line| line.to_str().unwrap().split_once("; ").unwrap());
    parts.map(|(pair, more)| (pair.into(), more.into())).collect()
}

#[tokio::test]
async fn login_cookies_are_narrowly_scoped() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let naver = format!("http://{}", listener.local_addr().unwrap());
    let app: Router = Router::new().fallback(authenticate_anyone);
    tokio::spawn(async move { axum::serve(listener, app).await });
    // public URL | last cookie attribute
    for (public_url, secure) in [("https://rush.example", "; Secure"), ("http://rush.example", "")] {
        let provider = ProviderOptions {
            id: "naver".into(),
            label: "Naver".into(),
            protocol: LoginProtocol::Naver {
                login: naver.clone(),
                api: naver.clone(),
            },
            client_id: "us".into(),
            secret: SecretString::default(),
            unlink: None,
        };
        let kit = TestEdge::with(Options {
            public_url: public_url.into(),
            providers: vec![provider],
            ..options()
        })
        .await;
        let narrow = |lasts_s: u32| format!("Path=/auth; Max-Age={lasts_s}; HttpOnly; SameSite=Lax{secure}");
        let browser = Client::builder().no_proxy().redirect(Policy::none()).build().unwrap();
        let begun = browser.get(kit.url("/auth/naver?here=1")).send().await.unwrap();
        let set = cookies(&begun);
        assert_eq!((set.len(), &set[0].1), (1, &narrow(604_800)));

        let to = begun.headers()["location"].to_str().unwrap();
        let (_, state) = to.split_once("&state=").unwrap();
        let back = kit.url(&format!("/auth/naver/callback?code=c&state={state}"));
        let request = browser.get(back).header("cookie", set[0].0.as_str());
        let done = request.send().await.unwrap();
        let set = cookies(&done);
        assert_eq!(set.len(), 2, "{:?}", done.headers()["location"]);
        assert_eq!(set[0].1, narrow(604_800));
        // Scripts must read this cookie, and it is not a credential.
        assert!(set[1].0.starts_with("rushroom-arrived="), "{set:?}");
        assert_eq!(set[1].1, format!("Path=/; Max-Age=60; SameSite=Lax{secure}"));
    }
}

#[tokio::test]
async fn pages_of_other_origins_open_no_socket() {
    let kit = TestEdge::with(Options {
        origins: vec!["https://shop.example".into(), "HTTPS://Bücher.example:443/".into()],
        ..options()
    })
    .await;
    // origin | status
    let table = [
        (None, 101),
        (Some("https://shop.example"), 101),
        (Some("https://xn--bcher-kva.example"), 101),
        (Some("http://10.0.0.2:8080"), 101),    // another node's page
        (Some("https://auction.example"), 101), // the request's own host
        (Some("http://localhost:5173"), 101),
        (Some("http://[::1]"), 101),
        (Some("http://localhost.evil.example"), 403),
        (Some("https://auction.example:8443"), 403),
        (Some("https://evil.example"), 403),
        (Some("https://shop.example.evil.example"), 403),
        (Some("http://shop.example"), 403),
        (Some("null"), 403),
    ];
    for (origin, status) in table {
        let mut request = format!("ws://{}/ws", kit.addr).into_client_request().unwrap();
        let head = request.headers_mut();
        head.insert("host", "auction.example".parse().unwrap());
        if let Some(origin) = origin {
            head.insert("origin", origin.parse().unwrap());
        }
        let got = match tokio_tungstenite::connect_async(request).await {
            Ok((_, answer)) => answer.status(),
            Err(Error::Http(answer)) => answer.status(),
            Err(error) => panic!("{origin:?}: {error}"),
        };
        assert_eq!(got.as_u16(), status, "{origin:?}");
    }
}

#[tokio::test]
async fn oversized_headers_are_rejected() {
    let kit = TestEdge::new().await;
    let mut head = String::from("GET /api/v1/auctions HTTP/1.1\r\nhost: x\r\nx-pad: ");
    head.push_str(&"x".repeat(options().header_bytes_max - head.len()));
    let mut stream = TcpStream::connect(kit.addr).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut response = [0; 12];
    stream.read_exact(&mut response).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&response), "HTTP/1.1 431");
    assert_eq!(kit.get("/api/v1/auctions").await.0, 200);
}

#[tokio::test]
async fn an_idle_http2_connection_is_told_to_go_away() {
    const HEADERS: u8 = 1;
    const GOAWAY: u8 = 7;
    let kit = TestEdge::with(Options {
        keep_alive_ms: 50,
        ..options()
    })
    .await;
    let mut stream = TcpStream::connect(kit.addr).await.unwrap();
    // The preface, empty SETTINGS, and `GET /healthz` on stream 1.
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let request = b"\0\0\x0f\x01\x05\0\0\0\x01\x82\x86\x04\x08/healthz\x01\x01x";
    stream.write_all(&[&preface[..], request].concat()).await.unwrap();
    let reading = async {
        let (mut types, mut head) = (Vec::new(), [0; 9]);
        while !(types.contains(&HEADERS) && types.contains(&GOAWAY)) {
            stream.read_exact(&mut head).await.unwrap();
            let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            stream.read_exact(&mut payload).await.unwrap();
            types.push(head[3]);
        }
    };
    let outcome = tokio::time::timeout(std::time::Duration::from_secs(25), reading).await;
    assert!(
        outcome.is_ok(),
        "expected a response and a GOAWAY before the first keep-alive ping"
    );
}
