//! No secret leaks into logs, `/readyz`, metrics, CLI output or error responses. A cluster with debug logging uses each
//! of its secrets, also with services that reject it, have stopped or do not exist.
//!
//! As a positive control, each searched output must contain a marker that the test put there.

use crate::common::{
    Cluster, NO_ELECTIONS, Node, SECRET, TIMEOUT, auction,
    browser::{
        Browser, call_api, link_proof, link_ticket, query_param, refresh, refresh_token_of, whep_response, whip_offer,
    },
    create_users, http,
    oidc::Oidc,
    s3::S3,
    service::Service,
    wait_for_warning,
};
use axum::{
    Router,
    extract::State,
    http::{HeaderMap, StatusCode},
};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::{agreement, rand::SystemRandom};
use serde_json::{Value, json};
use std::process::Command;
use tokio::{net::TcpListener, sync::mpsc, time::timeout};

/// The marker: a host name that never resolves.
const CANARY: &str = "canary.invalid";

// Unique values, so that a match is always a leak.
const REDIS: &str = "redis-52f1c09ab7e64d38";
const ARCHIVE: &str = "archive-8d3b6e0f71a94c25";
const TURN: &str = "turn-e94a17c05bd2f863";
const SECRET_OLD: &str = "c3a95e17f0b24d686b1f7d2b19e8c635a40f3e8d52c7019bf6a4d81e0735bc92";

/// Each secret with a description.
type Secrets = Vec<(&'static str, String)>;
/// An output to search: its name, its marker and its text.
type SearchedOutput = (String, String, String);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_secret_appears_in_any_output() {
    let home = tempfile::tempdir().unwrap();
    let (oidc, s3) = (Oidc::start(home.path()), S3::start(home.path()));
    let locked = format!("--requirepass {REDIS}");
    let locked = [("REDIS_ARGS", locked.as_str()), ("REDISCLI_AUTH", REDIS)];
    let redis = Service::start("redis", home.path(), &locked);
    let (push, mut posted) = push_service().await;
    let mut environment = s3.environment();
    environment.push(("RUSHROOM_CLUSTER_SECRETS_OLD", SECRET_OLD));
    let cluster = Cluster::start_with(&settings(&oidc, &s3, &redis, &push), &environment).await;
    cluster.wait_for_preferred_leaders().await;
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let basic = STANDARD.encode(format!("{}:{}", oidc.client_id(), oidc.secret()));
    let mut secrets: Secrets = vec![
        ("the cluster's secret", SECRET.into()),
        ("the previous cluster secret", SECRET_OLD.into()),
        ("the provider's secret", oidc.secret().into()),
        ("the provider's secret as Basic credentials", basic),
        ("Redis' password", REDIS.into()),
        ("the archive's password", ARCHIVE.into()),
        ("the TURN servers' secret", TURN.into()),
        ("the bucket's secret", s3.secret().into()),
    ];
    let ann = sign_in_and_link(&nodes, &mut secrets).await;
    let encoder = start_auction(&cluster, &nodes, &mut secrets).await;
    let endpoint = subscribe_to_push(&nodes[2], &ann, &push, &mut secrets).await;
    outbid(&cluster, &ann).await;
    let vapid_token = timeout(TIMEOUT, posted.recv()).await.unwrap().unwrap();
    secrets.push(("a VAPID token", vapid_token));

    let mut outputs = vec![
        error_responses(&nodes, &ann, &encoder, &endpoint).await,
        config_errors(&cluster.nodes[0]),
    ];
    drop(redis);
    for node in &cluster.nodes {
        outputs.extend(node_outputs(node).await);
    }
    let mut leaks = Vec::new();
    for (output, marker, text) in &outputs {
        assert!(
            line_containing(text, marker).is_some(),
            "{output}: the marker {marker} is missing"
        );
        for (name, secret) in &secrets {
            leaks.extend(line_containing(text, suffix(secret)).map(|line| format!("{output}: {name}: {line}")));
        }
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
}

fn line_containing<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    text.lines().find(|line| line.contains(word))
}

/// The last 16 characters of a secret. Searching for these also finds a copy whose start is cut off or reformatted.
fn suffix(secret: &str) -> &str {
    let secret = secret.trim_end_matches('=');
    &secret[secret.len() - 16..]
}

fn settings(oidc: &Oidc, s3: &S3, redis: &Service, push: &str) -> String {
    let redis = redis
        .variable("REDIS")
        .replacen("redis://", &format!("redis://:{REDIS}@"), 1);
    format!(
        "{}\n{NO_ELECTIONS}\n[telemetry]\nlog = 'debug'\n[items]\nstore = 's3://{}/items'\n[redis]\nurl = '{redis}'\n\
         [archive]\nurl = 'cql://us:{ARCHIVE}@{CANARY}/rushroom'\n[push]\nservices = '{push}'\n\
         [turn]\nurls = ['turn:{CANARY}']\nsecret = '{TURN}'",
        oidc.config(),
        s3.bucket()
    )
}

/// Starts a push service that rejects every request. Returns its origin and the VAPID tokens it receives.
async fn push_service() -> (String, mpsc::UnboundedReceiver<String>) {
    let (posted, received) = mpsc::unbounded_channel();
    let refuse = |State(posted): State<mpsc::UnboundedSender<String>>, headers: HeaderMap| async move {
        let (_, word) = headers["authorization"].to_str().unwrap().split_once("t=").unwrap();
        posted.send(word.split(',').next().unwrap().to_owned()).unwrap();
        StatusCode::FORBIDDEN
    };
    let app: Router = Router::new().fallback(refuse).with_state(posted);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, app).await });
    (origin, received)
}

/// Signs Ann in and links a second identity. Returns her session.
async fn sign_in_and_link(nodes: &[String], secrets: &mut Secrets) -> Value {
    let mut browser = Browser::new();
    let begin = format!("{}/auth/oidc?back=/a/lamp&login_hint=ann", nodes[0]);
    let back = browser.follow(&begin, |url| url.contains("/callback")).await;
    secrets.extend([
        ("a code", query_param(&back, "code").to_owned()),
        ("a state", query_param(&back, "state").to_owned()),
        ("an attempt's cookie", browser.flow_cookie().clone()),
    ]);
    let first = refresh_token_of(&browser.follow(&back, |url| url.contains('#')).await);
    let (_, session) = refresh(&nodes[1], &first).await;
    let token = &session["token"];
    let ticket = link_ticket(&nodes[0], token).await;
    let proof = link_proof(&nodes[0], &ticket, "ann2").await;
    let path = "/api/v1/me/identities";
    let (status, reply) = call_api(&nodes[2], "POST", path, token, json!({ "proof": proof })).await;
    assert_eq!(status, 200, "{reply:#}");
    secrets.extend([
        ("a used refresh token", first),
        ("a refresh token", session["refresh_token"].as_str().unwrap().to_owned()),
        ("a token", token.as_str().unwrap().to_owned()),
        ("a ticket", ticket),
        ("a proof", proof),
    ]);
    session
}

/// Starts an auction with an upload and a viewer. Returns the stream key response.
async fn start_auction(cluster: &Cluster, nodes: &[String], secrets: &mut Secrets) -> Value {
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let token = Value::from(seller.token.as_str());
    let path = "/api/v1/auctions/lot/stream-key";
    let (_, encoder) = call_api(&nodes[1], "POST", path, &token, json!({})).await;
    upload_presigned(&nodes[1], &token, secrets).await;
    open_whep_session(&nodes[2], secrets).await;
    secrets.extend([
        ("a guest's token", seller.token),
        ("a stream key", encoder["token"].as_str().unwrap().to_owned()),
    ]);
    encoder
}

/// Uploads through a presigned URL. The bytes are not an image, so the node responds with 415.
async fn upload_presigned(node: &str, seller: &Value, secrets: &mut Secrets) {
    let bytes = "no picture";
    let (http, token) = (http::client(), seller.as_str().unwrap());
    let created = http
        .post(format!("{node}/api/v1/auctions/lot/media"))
        .bearer_auth(token);
    let created = created
        .header("tus-resumable", "1.0.0")
        .header("upload-length", bytes.len());
    let created = created.send().await.unwrap();
    let at = created.headers()["location"].to_str().unwrap();
    let (_, presigned) = call_api(
        node,
        "POST",
        &format!("{at}/presign?exact_length=true"),
        seller,
        json!({"offset": 0}),
    )
    .await;
    let presigned = presigned["url"].as_str().unwrap();
    let put = http.put(presigned).body(bytes).send().await.unwrap();
    assert_eq!(put.status().as_u16(), 200);
    let head = http.head(format!("{node}{at}")).bearer_auth(token);
    assert_eq!(head.send().await.unwrap().status().as_u16(), 415);
    secrets.push((
        "a presigned URL's signature",
        query_param(presigned, "X-Amz-Signature").to_owned(),
    ));
}

/// Opens a WHEP session, which yields TURN and ICE credentials.
async fn open_whep_session(node: &str, secrets: &mut Secrets) {
    let response = whep_response(node, "lot").await;
    let header = |name: &str| response.headers()[name].to_str().unwrap().to_owned();
    let (session, relay) = (header("location"), header("link"));
    let (_, password) = relay.split_once("credential=\"").unwrap();
    let sdp = response.text().await.unwrap();
    let own = sdp.lines().find_map(|line| line.strip_prefix("a=ice-pwd:"));
    secrets.extend([
        ("a viewer's session", session),
        ("a TURN password", password.split('"').next().unwrap().to_owned()),
        ("an ICE password", own.unwrap().to_owned()),
    ]);
}

/// Registers a push subscription for Ann and returns its endpoint.
async fn subscribe_to_push(node: &str, ann: &Value, push: &str, secrets: &mut Secrets) -> String {
    let (_, ours) = call_api(node, "GET", "/api/v1/push", &ann["token"], json!({})).await;
    let pair = agreement::EphemeralPrivateKey::generate(&agreement::ECDH_P256, &SystemRandom::new()).unwrap();
    let public = URL_SAFE_NO_PAD.encode(pair.compute_public_key().unwrap());
    let [push_id, auth] = [(); 2].map(|()| URL_SAFE_NO_PAD.encode(rand::random::<[u8; 16]>()));
    let endpoint = format!("{push}/{push_id}");
    let to = json!({"endpoint": endpoint, "p256dh": public, "auth": auth, "server_key": ours["key"]});
    let subscription = json!({"refresh_token": ann["refresh_token"], "to": to});
    let (status, reply) = call_api(node, "PUT", "/api/v1/me/push", &ann["token"], subscription).await;
    assert_eq!(status, 204, "{reply:#}");
    secrets.extend([("a push endpoint", push_id), ("a push subscription's secret", auth)]);
    endpoint
}

/// Ann is outbid, which triggers a push notification.
async fn outbid(cluster: &Cluster, ann: &Value) {
    let api = cluster.api(1);
    let (_, others) = create_users(&api, 1).await;
    let (ann, other) = (ann["token"].as_str().unwrap(), others[0].token.as_str());
    for (token, amount, id) in [(ann, 1_000, "ann-1"), (other, 2_000, "other-1")] {
        let verdict = api.with_token(token).bid("lot", amount, id).await.unwrap();
        assert!(verdict.ok, "{verdict:?}");
    }
}

/// Collects the error responses to requests that misplace valid credentials.
async fn error_responses(nodes: &[String], ann: &Value, encoder: &Value, endpoint: &str) -> SearchedOutput {
    let (key, token) = (&ann["refresh_token"], &ann["token"]);
    let invalid = json!({"endpoint": endpoint, "p256dh": key, "auth": key, "server_key": key});
    let refresh = "/api/v1/auth/refresh";
    let wrong = [
        ("POST", refresh, token, json!({"refresh_token": key, CANARY: 1})),
        ("POST", refresh, token, json!({"refresh_token": token})),
        ("POST", "/api/v1/me/identities", token, json!({"proof": key})),
        (
            "PUT",
            "/api/v1/me/push",
            token,
            json!({"refresh_token": key, "to": invalid}),
        ),
        ("GET", "/api/v1/me", &encoder["token"], json!({})),
        ("GET", "/api/v1/me", key, json!({})),
    ];
    let mut received = whip_offer(encoder).await;
    for (index, (method, path, token, body)) in wrong.into_iter().enumerate() {
        let (status, reply) = call_api(&nodes[index % nodes.len()], method, path, token, body).await;
        assert!((400..500).contains(&status), "{method} {path}: {status} {reply:#}");
        received += &format!("\n{reply}");
    }
    ("an error response".into(), CANARY.into(), received)
}

/// The output of `rushroom config check` for invalid settings.
fn config_errors(node: &Node) -> SearchedOutput {
    let sets = [
        format!("{CANARY}=1"),
        // An extra digit, a missing `=`, and a TURN secret without servers.
        format!("cluster.secret=0{SECRET}"),
        format!("redis.url redis://:{REDIS}@127.0.0.1"),
        "turn.urls=".into(),
    ];
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    command.args(["config", "check", "--config"]).arg(&node.config_file);
    let command = command.args(sets.iter().flat_map(|set| ["--set", set.as_str()]));
    let output = command.output().unwrap();
    assert!(!output.status.success());
    let output = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    ("rushroom config".into(), CANARY.into(), output)
}

/// A node's log, `/readyz` and metrics, after it has reported the unavailable services.
async fn node_outputs(node: &Node) -> [SearchedOutput; 3] {
    let get = async |path: &str| {
        let response = http::get(format!("{}{path}", node.http)).await.unwrap();
        response.text().await.unwrap()
    };
    // A search makes the node contact the archive.
    get("/api/v1/search?q=lamp").await;
    wait_for_warning(node, CANARY, true).await;
    wait_for_warning(node, "redis is unavailable", true).await;
    let (ready, metrics, log) = (get("/readyz").await, get("/metrics").await, node.read_log());
    assert!(log.contains(" DEBUG "), "debug logging is off");
    let (name, number) = (|what: &str| format!("{what} of node {}", node.id), node.id);
    [
        (name("the log"), CANARY.into(), log),
        (name("/readyz"), CANARY.into(), ready),
        // Labels never contain outside input, so the node id serves as the marker.
        (name("/metrics"), format!("node=\"{number}\""), metrics),
    ]
}
