//! Admin commands through one forwarded port of a cluster with mutual TLS. A preloaded library makes every other address
//! unreachable for the command line, as a cluster's private network is from outside.

use crate::common::{Cluster, SHARDS, auction, create_users};
use local_cluster::Signal;
use proto::cluster::v1::{TunnelRequest, tunnel_client::TunnelClient, tunnel_request::Part};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use testkit::polling::{Poller, retry};
use tokio::process::Command;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

/// The index of the stateless node.
const EDGE: usize = 3;

const SHIM: &str = r#"
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>

int connect(int fd, const struct sockaddr *to, socklen_t size) {
    if (to->sa_family != AF_UNIX && ntohs(((const struct sockaddr_in *)to)->sin_port) != atoi(getenv("ONLY_PORT"))) {
        errno = ENETUNREACH;
        return -1;
    }
    return ((int (*)(int, const struct sockaddr *, socklen_t))dlsym(RTLD_NEXT, "connect"))(fd, to, size);
}
"#;

/// A command line that can reach only the node at `address`.
struct RemoteCli<'a> {
    /// Holds the certificates and the library.
    dir: &'a Path,
    address: String,
    certificate: &'a str,
}

impl RemoteCli<'_> {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command
            .env("LD_PRELOAD", self.dir.join("shim.so"))
            .env("ONLY_PORT", self.address.rsplit(':').next().unwrap())
            .env("RUSHROOM_ADMIN", &self.address)
            .env("RUSHROOM_ADMIN_CA", self.dir.join("ca.crt"))
            .env(
                "RUSHROOM_ADMIN_CERT",
                self.dir.join(format!("{}.crt", self.certificate)),
            )
            .env("RUSHROOM_ADMIN_KEY", self.dir.join(format!("{}.key", self.certificate)))
            .args(["admin", "--json"])
            .args(args)
            .kill_on_drop(true);
        command
    }

    async fn json(&self, args: &[&str]) -> Value {
        let output = self.command(args).output().await.unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// The output of a command that must fail.
    async fn error(&self, args: &[&str]) -> String {
        let output = self.command(args).output().await.unwrap();
        assert!(!output.status.success(), "{args:?}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }
}

/// Starts three shard nodes and an edge, and writes the certificates and the library to `dir`.
async fn start_cluster(dir: &Path) -> Cluster {
    let (binary, d) = (Path::new(env!("CARGO_BIN_EXE_rushroom")), dir.to_str().unwrap());
    std::fs::write(dir.join("shim.c"), SHIM).unwrap();
    let mut cc = Command::new("cc");
    cc.current_dir(dir)
        .args(["-shared", "-fPIC", "-o", "shim.so", "shim.c", "-ldl"]);
    assert!(cc.status().await.unwrap().success(), "cc failed");
    local_cluster::issue_certificates(binary, dir, Some("olga"), None).unwrap();
    local_cluster::issue_stateless_certificate(binary, dir, 1_001).unwrap();
    let mut auditor = Command::new(binary);
    auditor.args(["node", "cert", "--ca", d, "--out", d, "--auditor", "ada"]);
    assert!(auditor.output().await.unwrap().status.success());

    let tls = format!("[tls]\nca = '{d}/ca.crt'\ncert = '{d}/node-{{id}}.crt'\nkey = '{d}/node-{{id}}.key'\n");
    let mut cluster = Cluster::prepare(&tls, 4 << 20);
    let join = local_cluster::join_line(&[&cluster.nodes[0].grpc]);
    cluster.add(1_001, "a", &join, &tls);
    cluster.edit_config(EDGE, "[node]", "[node]\nroles = ['edge']");
    cluster.start_all().await;
    cluster
}

/// Runs a rolling restart of node 1, whose restart command waits while this function restarts the node.
async fn restart_first_node(cluster: &mut Cluster, cli: &RemoteCli<'_>) {
    let (flag, old_pid) = (cli.dir.join("restart"), cluster.nodes[0].pid());
    let script = format!("touch {0}; while [ -e {0} ]; do sleep 0.05; done", flag.display());
    let mut command = cli.command(&["rolling-restart", "--nodes", "1", "--command", &script]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let poller = Poller::every_ms(20);
    while !flag.exists() {
        assert!(child.try_wait().unwrap().is_none(), "no restart was requested");
        retry!(poller, "no restart was requested").await;
    }
    cluster.nodes[0].signal(Signal::TERM).unwrap();
    cluster.wait_for_exit(0).await;
    // The command returns before the node is back, as `kubectl delete pod` does.
    std::fs::remove_file(flag).unwrap();
    cluster.start_all().await;
    let output = child.wait_with_output().await.unwrap();
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result, json!({"restarted": [1], "stopped": null}));
    assert_ne!(cluster.nodes[0].pid(), old_pid);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_commands_need_only_one_reachable_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start_cluster(dir.path()).await;
    let through = |index: usize, certificate| RemoteCli {
        dir: dir.path(),
        address: cluster.nodes[index].grpc.clone(),
        certificate,
    };
    let (shard_node, edge) = (through(0, "operator-olga"), through(EDGE, "operator-olga"));
    let auditor = through(EDGE, "auditor-ada");
    let error = shard_node.error(&["status", "--node", &cluster.nodes[1].grpc]).await;
    assert!(error.contains("Network is unreachable"), "{error}");

    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lot", 3_600_000)).await.unwrap();
    let shard = selling.start("lot").await.unwrap().shard.to_string();
    assert!(
        api.with_token(&bidders[0].token)
            .bid("lot", 1_000, "b1")
            .await
            .unwrap()
            .ok
    );
    let url = format!("file://{}/backups", dir.path().display());
    for cli in [&shard_node, &edge] {
        cli.json(&["backup", "--all", "--to", &url]).await;
    }
    assert!(
        api.with_token(&bidders[1].token)
            .bid("lot", 1_100, "b2")
            .await
            .unwrap()
            .ok
    );

    // The node at the far end of a tunnel authorizes the caller's own certificate.
    let top = auditor.json(&["shard", "top"]).await;
    assert_eq!(top.as_array().unwrap().len(), SHARDS as usize, "{top}");
    let error = auditor.error(&["backup", "--shard", &shard, "--to", &url]).await;
    assert!(error.contains("auditor ada may not call"), "{error}");

    let recovery = shard_node
        .json(&["unsafe-recover", "--shard", &shard, "--on", "3", "--dry-run"])
        .await;
    let replicas = recovery["replicas"].as_array().unwrap();
    assert!(
        replicas.len() == 3 && replicas.iter().all(|replica| replica["applied"].is_u64()),
        "{recovery}"
    );

    for cli in [&shard_node, &edge] {
        restart_first_node(&mut cluster, cli).await;
    }
    shard_node
        .json(&[
            "restore", "--from", &url, "--shard", &shard, "--on", "2", "--force", "a drill",
        ])
        .await;
    assert_eq!(api.auction("lot").await.unwrap().price, 1_000);
    let audit = edge.json(&["status"]).await["audit"].to_string();
    assert!(audit.contains("a drill") && audit.contains("operator olga"), "{audit}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tunnels_lead_only_to_members_and_are_limited_in_number() {
    let cluster = Cluster::single_node("").await;
    let node = &cluster.nodes[0];
    let client = TunnelClient::connect(format!("http://{}", node.grpc)).await.unwrap();
    // A tunnel stays open until its sender is dropped.
    let open = async |first: Part| {
        let (sender, requests) = tokio::sync::mpsc::channel(1);
        sender.try_send(TunnelRequest { part: Some(first) }).unwrap();
        let replies = client.clone().open(ReceiverStream::new(requests)).await;
        replies
            .map(|replies| (sender, replies.into_inner()))
            .map_err(|status| status.code())
    };
    let http_port = Part::Address(node.http.trim_start_matches("http://").to_owned());
    assert_eq!(open(http_port).await.err(), Some(Code::NotFound));
    assert_eq!(open(Part::Data("data".into())).await.err(), Some(Code::InvalidArgument));

    let (member, mut tunnels) = (Part::Address(node.grpc.clone()), Vec::new());
    for _ in 0..64 {
        tunnels.push(open(member.clone()).await.unwrap());
    }
    assert_eq!(open(member.clone()).await.err(), Some(Code::ResourceExhausted));
    // The member sends its HTTP/2 SETTINGS frame unprompted.
    let greeting = tunnels[0].1.message().await.unwrap().unwrap();
    assert_eq!(greeting.data[3], 0x4);

    tunnels.pop();
    let poller = Poller::every_ms(20);
    while open(member.clone()).await.is_err() {
        retry!(poller, "a closed tunnel still counts against the limit").await;
    }
}
