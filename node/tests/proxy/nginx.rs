//! Three nodes behind a real nginx: round robin, no session affinity, and the default 1 MB limit on request bodies.

use super::forwarding::{assert_file_served_through, assert_session_works_through, finish_recording, go_live};
use crate::common::{Cluster, NO_ELECTIONS, PORT_RANGE, auction, http};
use local_cluster::PortBlock;
use reqwest::RequestBuilder;
use serde_json::Value;
use std::path::Path;
use std::process::{Child, Command};
use testkit::polling::{Poller, retry};

const CHUNK_BYTES: usize = 512 << 10;

/// Defaults, except for the paths, the process model, gzip and the headers that WebSockets need. `user` applies only to
/// root, and stops it from handing the directories to a user that a user namespace may lack.
const CONFIG: &str = "
daemon off;
master_process off;
user root root;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    gzip on;
    gzip_types application/json;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    upstream nodes { SERVERS }
    server {
        listen ADDRESS;
        location / { proxy_pass http://nodes; }
        location /ws {
            proxy_pass http://nodes;
            proxy_http_version 1.1;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection upgrade;
        }
    }
}
";

/// A single nginx process, killed on drop.
struct Nginx(Child);

impl Nginx {
    async fn start(dir: &Path, address: &str, cluster: &Cluster) -> Nginx {
        let servers: Vec<String> = cluster
            .nodes
            .iter()
            .map(|node| node.http.replace("http://", "server ") + ";")
            .collect();
        let config = CONFIG
            .replace("SERVERS", &servers.join(" "))
            .replace("ADDRESS", address);
        std::fs::write(dir.join("nginx.conf"), config).unwrap();
        // Debian installs it outside an ordinary user's PATH.
        let program = Some("/usr/sbin/nginx").filter(|path| Path::new(path).exists());
        let mut command = Command::new(program.unwrap_or("nginx"));
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(dir);
        let mut nginx = Nginx(command.spawn().expect("install nginx-light"));
        let poller = Poller::every_ms(50);
        while tokio::net::TcpStream::connect(address).await.is_err() {
            assert_eq!(nginx.0.try_wait().unwrap(), None, "nginx exited");
            retry!(poller, "nginx does not listen").await;
        }
        nginx
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Uploads 3 MiB in chunks, which nginx spreads over the nodes. Only the file's signature is that of a JPEG.
async fn assert_upload_works(base: &str, token: &str) {
    let (http, mut file) = (http::client(), vec![0_u8; 6 * CHUNK_BYTES]);
    file[..4].copy_from_slice(&[0xff, 0xd8, 0xff, 0xe0]);
    let create = http.post(format!("{base}/api/v1/auctions/lamp/media"));
    let created = create
        .bearer_auth(token)
        .header("upload-length", file.len())
        .send()
        .await
        .unwrap();
    assert_eq!(created.status(), 201);
    let url = format!("{base}{}", created.headers()["location"].to_str().unwrap());
    for (index, chunk) in file.chunks(CHUNK_BYTES).enumerate() {
        let request = http
            .patch(&url)
            .bearer_auth(token)
            .header("upload-offset", index * CHUNK_BYTES);
        let request = request.header("content-type", "application/offset+octet-stream");
        assert_eq!(
            request.body(chunk.to_vec()).send().await.unwrap().status(),
            204,
            "chunk {index}"
        );
    }
}

/// nginx marks the ETag of a response that it compresses as weak.
async fn assert_weak_etags_work(base: &str, token: &str) {
    let (http, draft) = (http::client(), auction("vase", 600_000));
    let url = format!("{base}/api/v1/auctions/vase");
    let send = async |request: RequestBuilder| {
        let request = request.bearer_auth(token).header("accept-encoding", "gzip");
        request.send().await.unwrap()
    };
    assert_eq!(
        send(http.post(format!("{base}/api/v1/auctions")).json(&draft))
            .await
            .status(),
        201
    );
    let first = send(http.get(&url)).await.headers()["etag"].clone();
    assert!(first.as_bytes().starts_with(b"W/"), "{first:?}");
    assert_eq!(send(http.get(&url).header("if-none-match", &first)).await.status(), 304);
    assert_eq!(
        send(http.put(&url).header("if-match", &first).json(&draft))
            .await
            .status(),
        200
    );
    assert_eq!(send(http.delete(&url).header("if-match", &first)).await.status(), 412);
    let second = send(http.get(&url)).await.headers()["etag"].clone();
    assert_eq!(send(http.delete(&url).header("if-match", second)).await.status(), 204);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_work_behind_stock_nginx() {
    let (dir, mut ports) = (tempfile::tempdir().unwrap(), PortBlock::reserve(PORT_RANGE));
    let address = format!("127.0.0.1:{}", ports.take().unwrap().http);
    let (base, store) = (
        format!("http://{address}"),
        format!("file://{}/items", dir.path().display()),
    );
    let environment = [
        ("RUSHROOM_AUTH_URL", base.as_str()),
        ("RUSHROOM_ITEMS_STORE", store.as_str()),
    ];
    let cluster = Cluster::start_with(&format!("media.record = true\n{NO_ELECTIONS}"), &environment).await;
    let _nginx = Nginx::start(dir.path(), &address, &cluster).await;
    let (publisher, token) = go_live(&cluster).await;
    publisher.sent().wait_for(|sent| *sent > 100).await.unwrap();

    for _ in &cluster.nodes {
        let request = http::client().post(format!("{base}/api/v1/auctions/lamp/stream-key"));
        let response = request.bearer_auth(&token).send().await.unwrap();
        let policy = response.headers()["content-security-policy"].to_str().unwrap();
        assert!(!policy.contains("127.0.0.1"), "{policy}");
        let key: Value = response.json().await.unwrap();
        assert_eq!(key["url"], format!("{base}/whip/lamp"));
    }
    tokio_tungstenite::connect_async(format!("ws://{address}/ws"))
        .await
        .unwrap();
    assert_session_works_through([base.as_str(); 3]).await;
    let file = finish_recording(&cluster, publisher).await;
    assert_file_served_through([base.as_str(); 3], &file).await;
    assert_upload_works(&base, &token).await;
    assert_weak_etags_work(&base, &token).await;
    cluster.assert_no_panic();
}
