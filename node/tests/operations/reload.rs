//! SIGHUP reloads certificates and secrets, and never stops a node. Polling is set to an hour, so it plays no part.

use crate::common::browser::{Browser, whep_response};
use crate::common::{
    Cluster, SECRET, TIMEOUT, auction, create_users, http, oidc::Oidc, service::Service, wait_for_warning,
};
use axum::{Router, http::HeaderMap};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use local_cluster::{Signal, issue_certificates, issue_node_certificate, tls_section};
use ring::hmac;
use std::path::Path;
use std::process::{Command, Stdio};
use testkit::polling::wait_until;
use tokio::{net::TcpListener, sync::mpsc, time::timeout};

const RUSHROOM: &str = env!("CARGO_BIN_EXE_rushroom");
const NO_POLLING: &str = "reload_interval_ms = 3600000";
const NEW_SECRET: &str = "c3a95e17f0b24d686b1f7d2b19e8c635a40f3e8d52c7019bf6a4d81e0735bc92";

/// Sends SIGHUP, and returns what the node logs until it has reloaded.
pub(super) async fn reload(cluster: &Cluster) -> String {
    let before = cluster.logs().len();
    cluster.nodes[0].signal(Signal::HUP).unwrap();
    wait_until("the reload", async || {
        cluster.logs()[before..].contains("finished reloading")
    })
    .await;
    cluster.logs().split_off(before)
}

async fn get(cluster: &Cluster, path: &str) -> String {
    let response = http::get(format!("{}{path}", cluster.nodes[0].http)).await;
    response.unwrap().text().await.unwrap()
}

/// Starts a webhook receiver. For each message, it reports the signed content and the signature header.
async fn webhook_receiver() -> (String, mpsc::UnboundedReceiver<(String, String)>) {
    let (sender, received) = mpsc::unbounded_channel();
    let receive = move |headers: HeaderMap, body: String| {
        let header = |name: &str| headers[name].to_str().unwrap();
        let content = format!("{}.{}.{body}", header("webhook-id"), header("webhook-timestamp"));
        let _ = sender.send((content, header("webhook-signature").to_owned()));
        std::future::ready(())
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(receive)).await });
    (url, received)
}

fn sign(algorithm: hmac::Algorithm, key: &[u8], content: &str) -> String {
    BASE64.encode(hmac::sign(&hmac::Key::new(algorithm, key), content.as_bytes()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sighup_reloads_every_secret_and_names_what_needs_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let locked = [("REDIS_ARGS", "--requirepass fresh"), ("REDISCLI_AUTH", "fresh")];
    let (oidc, redis) = (Oidc::start(home.path()), Service::start("redis", home.path(), &locked));
    let (hook, mut webhooks) = webhook_receiver().await;
    let turn_file = home.path().join("turn");
    std::fs::write(&turn_file, "stale").unwrap();
    let settings = format!(
        "{}\n[tls]\n{NO_POLLING}\n[turn]\nurls = ['turn:127.0.0.1']\nsecret_file = {turn_file:?}\n\
         [redis]\nurl = '{}'\n[webhooks]\nendpoints = '{hook} whsec_{}'",
        oidc.config().replace("oidc_secret = '", "oidc_secret = 'stale"),
        redis.variable("REDIS").replacen("://", "://:stale@", 1),
        BASE64.encode([1; 32]),
    );
    let cluster = Cluster::single_node(&settings).await;
    let sign_in = async || Browser::new().sign_in(&cluster.nodes[0].http, "ann").await;
    assert!(sign_in().await.contains("#sign-in-failed="));
    wait_for_warning(&cluster.nodes[0], "redis", true).await;
    let old_keys = get(&cluster, "/.well-known/jwks.json").await;

    cluster.edit_config(0, SECRET, NEW_SECRET);
    cluster.edit_config(0, "oidc_secret = 'stale", "oidc_secret = '");
    cluster.edit_config(0, ":stale@", ":fresh@");
    cluster.edit_config(0, &BASE64.encode([1; 32]), &BASE64.encode([2; 32]));
    cluster.edit_config(0, "oidc_label = 'Test'", "oidc_label = 'fresh'");
    std::fs::write(&turn_file, "").unwrap();
    let log = reload(&cluster).await;
    assert!(log.contains("turn is empty") && !log.contains("reloaded"), "{log}");
    assert_eq!(get(&cluster, "/.well-known/jwks.json").await, old_keys);

    std::fs::write(&turn_file, "fresh").unwrap();
    let log = reload(&cluster).await;
    assert!(log.contains("after a restart settings=\"auth.oidc_label\""), "{log}");
    for value in ["fresh", NEW_SECRET, oidc.secret(), "whsec_"] {
        assert!(!log.contains(value), "{log}");
    }
    assert_ne!(get(&cluster, "/.well-known/jwks.json").await, old_keys);
    assert!(sign_in().await.contains("#signed-in="));
    wait_for_warning(&cluster.nodes[0], "redis", false).await;

    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let (content, signature) = timeout(TIMEOUT, webhooks.recv()).await.unwrap().unwrap();
    assert_eq!(signature, format!("v1,{}", sign(hmac::HMAC_SHA256, &[2; 32], &content)));
    let response = whep_response(&cluster.nodes[0].http, "lot").await;
    let link = response.headers()["link"].to_str().unwrap();
    let username = link.split("username=\"").nth(1).unwrap().split('"').next().unwrap();
    let password = sign(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, b"fresh", username);
    assert!(link.contains(&password), "{link}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sighup_reloads_a_cluster_certificate_that_is_about_to_expire() {
    let (dir, binary) = (tempfile::tempdir().unwrap(), Path::new(RUSHROOM));
    issue_certificates(binary, dir.path(), None, Some(5)).unwrap();
    let cluster = Cluster::single_node(&(tls_section(dir.path(), 1) + NO_POLLING)).await;
    let ready = get(&cluster, "/readyz").await;
    for setting in ["tls.cert", "tls.ca"] {
        assert!(
            ready.contains(&format!("{setting}: the certificate expires within")),
            "{ready}"
        );
    }

    std::fs::write(dir.path().join("node-1.crt"), "").unwrap();
    for _ in 0..2 {
        let log = reload(&cluster).await;
        assert!(log.contains("node-1.crt: contains no certificate"), "{log}");
    }
    // As saved on Windows, for both the issuer and the node.
    for name in ["ca.crt", "ca.key"] {
        let text = std::fs::read_to_string(dir.path().join(name)).unwrap();
        std::fs::write(dir.path().join(name), format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
    }
    issue_node_certificate(binary, dir.path(), 1, Some(90)).unwrap();
    assert!(reload(&cluster).await.contains("reloaded the TLS certificates"));
    let ready = get(&cluster, "/readyz").await;
    assert!(!ready.contains("tls.cert") && ready.contains("tls.ca"), "{ready}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_refuses_a_removed_setting_and_keeps_the_secrets() {
    let cluster = Cluster::single_node(&format!("[tls]\n{NO_POLLING}")).await;
    let keys = get(&cluster, "/.well-known/jwks.json").await;
    cluster.edit_config(0, SECRET, NEW_SECRET);
    cluster.edit_config(0, NO_POLLING, "look_ms = 3600000");
    let log = reload(&cluster).await;
    assert!(log.contains("tls.look_ms") && log.contains("CHANGELOG.md"), "{log}");
    assert_eq!(get(&cluster, "/.well-known/jwks.json").await, keys);
}

#[tokio::test]
async fn sighup_does_not_stop_a_node_that_is_still_reading_its_config() {
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("node.toml");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let mut command = Command::new(RUSHROOM);
    command.args(["node", "--set", "node.id=x", "--config"]).arg(&fifo);
    let mut node = command.stderr(Stdio::null()).spawn().unwrap();
    // Returns once the node has opened the other end.
    let config = std::fs::File::create(&fifo).unwrap();
    rustix::process::kill_process(rustix::process::Pid::from_child(&node), Signal::HUP).unwrap();
    drop(config);
    assert_eq!(
        node.wait().unwrap().code(),
        Some(1),
        "it must reach the invalid node.id"
    );
}
