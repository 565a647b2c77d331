//! HTTPS on the public listener: serving, WebSockets, certificate rotation and `config check`.

use crate::common::{Cluster, TIMEOUT, auction, create_users};
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use testkit::polling::wait_until;
use tokio_tungstenite::{WebSocketStream, tungstenite::protocol::Role};

/// A self-signed certificate for 127.0.0.1 and its key, in PEM.
struct Pair {
    cert: String,
    key: String,
}

impl Pair {
    fn expiring_in(year: i32) -> Pair {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        Pair {
            cert: params.self_signed(&key).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }

    /// A client that trusts only this certificate.
    fn client(&self) -> reqwest::ClientBuilder {
        let root = reqwest::Certificate::from_pem(self.cert.as_bytes()).unwrap();
        client::tls::http().no_proxy().tls_certs_only([root])
    }

    /// Whether `url` returns 200 over a new connection.
    async fn is_served_at(&self, url: &str) -> bool {
        let http = self.client().build().unwrap();
        http.get(url)
            .send()
            .await
            .is_ok_and(|response| response.status() == 200)
    }
}

fn write_files(dir: &Path, cert: &str, key: &str) {
    std::fs::write(dir.join("site.crt"), cert).unwrap();
    std::fs::write(dir.join("site.key"), key).unwrap();
}

fn restart_with_https(cluster: &mut Cluster, dir: &Path) {
    cluster.kill(&[0]);
    let site = dir.join("site").display().to_string();
    let settings = format!("[http]\ntls_cert = '{site}.crt'\ntls_key = '{site}.key'\n");
    cluster.edit_config(0, "[http]\n", &settings);
    cluster.spawn(0);
}

/// Reads frames until one matches.
async fn frame_with(socket: &mut WebSocketStream<reqwest::Upgraded>, matches: impl Fn(&Value) -> bool) {
    let read = async {
        loop {
            let payload = socket.next().await.unwrap().unwrap().into_data();
            if serde_json::from_slice::<Value>(&payload).is_ok_and(|frame| matches(&frame)) {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, read).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_is_served_and_its_certificate_rotates_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (Pair::expiring_in(2999), Pair::expiring_in(2999));
    write_files(dir.path(), &old.cert, &old.key);
    let mut cluster = Cluster::single_node("[tls]\nreload_interval_ms = 100").await;
    restart_with_https(&mut cluster, dir.path());
    let plain = format!("{}/healthz", cluster.nodes[0].http);
    let url = plain.replace("http://", "https://");
    wait_until("HTTPS", async || old.is_served_at(&url).await).await;
    assert!(!old.is_served_at(&plain).await, "plain HTTP must be off");
    assert!(!new.is_served_at(&url).await);
    let mut curl = Command::new("curl");
    curl.args(["--noproxy", "*", "-sfw", " HTTP/%{http_version}", &url, "--cacert"]);
    let output = curl.arg(dir.path().join("site.crt")).output().unwrap();
    assert!(
        output.status.success() && output.stdout.ends_with(b" HTTP/2"),
        "{output:?}"
    );

    write_files(dir.path(), &new.cert, &old.key);
    wait_until("the mismatch", async || cluster.logs().contains("tls_key_mismatch")).await;
    assert!(
        old.is_served_at(&url).await,
        "invalid files must not replace the certificate"
    );

    write_files(dir.path(), &new.cert, &new.key);
    wait_until("the new certificate", async || new.is_served_at(&url).await).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fan_out_reaches_a_websocket_over_tls() {
    let (dir, pair) = (tempfile::tempdir().unwrap(), Pair::expiring_in(2999));
    write_files(dir.path(), &pair.cert, &pair.key);
    let mut cluster = Cluster::single_node("").await;
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    restart_with_https(&mut cluster, dir.path());
    let base = cluster.nodes[0].http.replace("http://", "https://");
    let lamp = format!("{base}/api/v1/auctions/lamp");
    wait_until("the auction", async || pair.is_served_at(&lamp).await).await;

    let http = pair.client().http1_only().build().unwrap();
    let upgrade = http
        .get(format!("{base}/ws"))
        .header("connection", "upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-version", "13")
        .header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
    let stream = upgrade.send().await.unwrap().upgrade().await.unwrap();
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Client, None).await;
    let join = json!({"t": "join", "a": "lamp", "mode": "state"});
    socket.send(join.to_string().into()).await.unwrap();
    frame_with(&mut socket, |frame| frame["t"] == "snap").await;

    let bid = http.post(format!("{lamp}/bids")).bearer_auth(&bidders[0].token);
    let bid = bid.header("idempotency-key", "one").json(&json!({"amount": 1_500}));
    bid.send().await.unwrap().error_for_status().unwrap();
    frame_with(&mut socket, |batch| batch["frames"][0]["price"] == 1_500).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sighup_loads_a_chain_saved_on_windows_and_its_expiry_is_reported() {
    let params = |name: &str| {
        let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params
    };
    let authority = |name: &str| {
        let mut params = params(name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params
    };
    let key = || rcgen::KeyPair::generate().unwrap();
    let root = rcgen::CertifiedIssuer::self_signed(authority("root"), key()).unwrap();
    let intermediate = rcgen::CertifiedIssuer::signed_by(authority("intermediate"), key(), &root).unwrap();
    let (mut leaf, leaf_key) = (params("127.0.0.1"), key());
    leaf.not_after = (std::time::SystemTime::now() + std::time::Duration::from_hours(108)).into();
    let leaf = leaf.signed_by(&leaf_key, &intermediate).unwrap();
    let saved = |pem: String| format!("\u{feff}{}", pem.trim_end().replace('\n', "\r\n"));

    let (dir, old) = (tempfile::tempdir().unwrap(), Pair::expiring_in(2999));
    write_files(dir.path(), &old.cert, &old.key);
    let mut cluster = Cluster::single_node("[tls]\nreload_interval_ms = 3600000").await;
    restart_with_https(&mut cluster, dir.path());
    let base = cluster.nodes[0].http.replace("http://", "https://");
    wait_until("HTTPS", async || old.is_served_at(&format!("{base}/readyz")).await).await;
    let chain = saved(leaf.pem()) + &saved(intermediate.pem());
    write_files(dir.path(), &chain, &saved(leaf_key.serialize_pem()));
    cluster.nodes[0].signal(local_cluster::Signal::HUP).unwrap();
    let (cert, key) = (root.pem(), String::new());
    let trusted = Pair { cert, key };
    wait_until("the chain", async || {
        trusted.is_served_at(&format!("{base}/healthz")).await
    })
    .await;

    let http = trusted.client().build().unwrap();
    let get = async |path: &str| {
        http.get(format!("{base}{path}"))
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap()
    };
    let ready = get("/readyz").await;
    assert!(
        ready.contains("http.tls_cert: the certificate expires within 5 days"),
        "{ready}"
    );
    let page = get("/metrics").await;
    let sample = "rushroom_node_tls_expiry_seconds{what=\"https\"} ";
    let left_s = page.lines().find_map(|line| line.strip_prefix(sample)).unwrap();
    assert_eq!(left_s.parse::<u32>().unwrap() / 86_400, 4);
}

#[test]
fn config_check_validates_the_https_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (valid, expired) = (Pair::expiring_in(2999), Pair::expiring_in(2001));
    let both = "--set http.tls_cert=site.crt --set http.tls_key=site.key";
    for (cert, key, settings, error) in [
        (&valid.cert, &valid.key, both, ""),
        (&valid.cert, &expired.key, both, "tls_key_mismatch"),
        (&expired.cert, &expired.key, both, "site.crt has expired"),
        (&valid.key, &valid.key, both, "site.crt: contains no certificate"),
        (&valid.cert, &valid.cert, both, "site.key: contains no unencrypted"),
        (
            &valid.cert,
            &valid.key,
            "--set http.tls_cert=site.crt",
            "together with http.tls_key",
        ),
    ] {
        write_files(dir.path(), cert, key);
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command.current_dir(&dir).args(["config", "check"]);
        let output = command.args(settings.split(' ')).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.success(), error.is_empty(), "{error}: {stderr}");
        assert!(stderr.contains(error), "{error}: {stderr}");
    }
}
