//! The RTMP gateway inside a node and in the demo, with ffmpeg as the encoder.

use crate::common::{Cluster, TIMEOUT, auction, create_users};
use serde_json::{Value, json};
use std::process::Stdio;
use testkit::polling::wait_until;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

const CLIP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../sfu/gateway/fixtures/rtmp-plain.flv");
const GATEWAY: &str = "[gateway]\nenabled = true\nrtmp_listen = '127.0.0.1:0'\nsrt_listen = ''\ntranscode = false\n";

fn start_encoder(server: &str, key: &str) -> Child {
    let mut ffmpeg = Command::new("ffmpeg");
    ffmpeg
        .args("-nostdin -v error -re -stream_loop -1 -i".split(' '))
        .arg(CLIP);
    ffmpeg.args("-c copy -f flv".split(' ')).arg(format!("{server}/{key}"));
    ffmpeg.kill_on_drop(true).spawn().unwrap()
}

/// The RTMP server of the gateway that started last.
async fn rtmp_server(cluster: &Cluster) -> String {
    const LISTENING: &str = "listening for RTMP on ";
    wait_until("the gateway", async || cluster.logs().contains(LISTENING)).await;
    let logs = cluster.logs();
    let address = logs.rsplit_once(LISTENING).unwrap().1.lines().next().unwrap();
    format!("rtmp://{address}/live")
}

/// Starts one node with a live auction, and returns the auction's RTMP key too.
async fn start_auction() -> (Cluster, String) {
    let mut cluster = Cluster::empty();
    cluster.add(1, "a", "shards = 2", "");
    cluster.edit_config(0, "[media]\n", "[media]\nrtmp_url = 'rtmp://127.0.0.1'\n");
    cluster.start_all().await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    let url = format!("{}/api/v1/auctions/lamp/stream-key", cluster.nodes[0].http);
    let request = plain_client().post(url).bearer_auth(&seller.token).json(&json!({}));
    let settings: Value = request.send().await.unwrap().json().await.unwrap();
    (cluster, settings["rtmp_key"].as_str().unwrap().to_owned())
}

fn plain_client() -> reqwest::Client {
    client::tls::http().no_proxy().build().unwrap()
}

/// Waits until the edge at `site` accepts the key, and reports its stream as `is_live`.
async fn wait_for_stream(http: &reqwest::Client, site: &str, key: &str, is_live: bool) {
    let (room, key) = key.strip_prefix("rr1.").unwrap().split_once('.').unwrap();
    let body = json!({"action": "publish", "path": format!("live/{room}"), "query": format!("key={key}")});
    wait_until("the stream's state", async || {
        // The gateway shares the key's rate limit.
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        let request = http.post(format!("{site}/api/v1/gateway/authorize")).json(&body);
        let Ok(response) = request.send().await else {
            return false;
        };
        response
            .json::<Value>()
            .await
            .is_ok_and(|grant| grant["live"] == is_live)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_https_publishes_to_its_own_edge_and_stops_cleanly() {
    let (mut cluster, key) = start_auction().await;
    let private_key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.self_signed(&private_key).unwrap().pem();
    let files = cluster.nodes[0].home.join("site").display().to_string();
    std::fs::write(format!("{files}.crt"), &certificate).unwrap();
    std::fs::write(format!("{files}.key"), private_key.serialize_pem()).unwrap();
    cluster.kill(&[0]);
    let settings = format!("{GATEWAY}[http]\ntls_cert = '{files}.crt'\ntls_key = '{files}.key'\n");
    cluster.edit_config(0, "[http]\n", &settings);
    cluster.spawn(0);
    let root = reqwest::Certificate::from_pem(certificate.as_bytes()).unwrap();
    let http = client::tls::http().no_proxy().tls_certs_only([root]).build().unwrap();
    let site = cluster.nodes[0].http.replace("http://", "https://");
    wait_for_stream(&http, &site, &key, false).await;

    let _encoder = start_encoder(&rtmp_server(&cluster).await, &key);
    wait_for_stream(&http, &site, &key, true).await;
    cluster.nodes[0].signal(local_cluster::Signal::TERM).unwrap();
    let (status, log) = cluster.wait_for_exit(0).await;
    assert!(status.success(), "{log}");
    assert!(cluster.logs().contains("republish{room=lamp}"), "{log}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_an_edge_publishes_to_the_cluster_url() {
    let (mut cluster, key) = start_auction().await;
    let site = cluster.nodes[0].http.clone();
    let join = local_cluster::join_line(&[&cluster.nodes[0].grpc]);
    cluster.add(1_001, "a", &join, &format!("{GATEWAY}cluster_url = '{site}'"));
    cluster.edit_config(1, "[node]", "[node]\nroles = ['sfu']");
    cluster.start_all().await;
    let _encoder = start_encoder(&rtmp_server(&cluster).await, &key);
    wait_for_stream(&plain_client(), &site, &key, true).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_demo_prints_working_settings_for_obs_although_the_rtmp_port_is_busy() {
    // If this fails, the port is busy already.
    let _busy = std::net::TcpListener::bind("127.0.0.1:1935");
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    command.args(["demo", "--no-bots", "--plain", "--dir"]).arg(dir.path());
    // The suites set this to a program that only the `video` stage installs.
    command.env_remove("WHIP_FFMPEG");
    let mut demo = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
    let mut values = Vec::new();
    for label in ["rooms ", "server ", "key "] {
        loop {
            let line = tokio::time::timeout(TIMEOUT, lines.next_line()).await;
            let line = line.unwrap().unwrap().unwrap();
            assert!(!line.contains("OBS cannot"), "{line}");
            if let Some(value) = line.trim().strip_prefix(label) {
                values.push(value.trim().to_owned());
                break;
            }
        }
    }
    let [site, server, key]: [String; 3] = values.try_into().unwrap();
    let _encoder = start_encoder(&server, &key);
    wait_for_stream(&plain_client(), site.trim_end_matches('/'), &key, true).await;
}

#[tokio::test]
async fn the_check_passes_only_if_ffmpeg_runs_in_the_sandbox() {
    let path = std::env::var("PATH").unwrap();
    // The check must work beside a running gateway.
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for (path, flag, code, message) in [
        (path.as_str(), "--ffmpeg=ffmpeg", 0, "ffmpeg runs in the sandbox"),
        (path.as_str(), "--ffmpeg=/missing/ffmpeg", 1, "WHIP_FFMPEG"),
        (path.as_str(), "--max-streams=0", 78, "GATEWAY_MAX_STREAMS"),
        (path.as_str(), "--ffmpeg=/bin/true", 1, "silent"),
        ("/missing", "--ffmpeg=/bin/true", 1, "install bubblewrap"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command.args(["gateway", "--check", "--url=http://127.0.0.1:0", "--srt=false", flag]);
        command
            .env("PATH", path)
            .env("MTX_RTMPADDRESS", busy.local_addr().unwrap().to_string());
        let output = command.output().await.unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{flag}: {text}");
        assert!(text.contains(message), "{flag}: {text}");
    }
}
