//! A node serves and exits whatever the reader of its stdout and stderr does.

use crate::common::{Cluster, SHARDS, TIMEOUT, http, wait_for_readyz};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus};
use testkit::polling::{Poller, retry};

/// A node whose output goes to a socket, as with journald.
struct Process(Child);

impl Process {
    fn spawn(cluster: &Cluster, output: &UnixStream) -> Process {
        let output = || OwnedFd::from(output.try_clone().unwrap());
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command.args(["node", "--die-with", &std::process::id().to_string(), "--config"]);
        command.arg(&cluster.nodes[0].config_file);
        Process(command.stdout(output()).stderr(output()).spawn().unwrap())
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    async fn exit_status(&mut self) -> ExitStatus {
        let poller = Poller::every_ms(20);
        loop {
            if let Some(status) = self.0.try_wait().unwrap() {
                return status;
            }
            retry!(poller, "the node does not exit").await;
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn configured_node() -> Cluster {
    let mut cluster = Cluster::empty();
    cluster.add(1, "a", &format!("shards = {SHARDS}"), "");
    cluster
}

/// The reading and the writing end of a socket whose buffer is full.
fn full_socket() -> (UnixStream, UnixStream) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write_all(b"\n").is_ok() {}
    writer.set_nonblocking(false).unwrap();
    reader.set_read_timeout(Some(TIMEOUT)).unwrap();
    (reader, writer)
}

async fn wait_until_ready(cluster: &Cluster) {
    let ready = wait_for_readyz(&cluster.nodes[0], 200, "");
    tokio::time::timeout(TIMEOUT, ready).await.expect("the node is frozen");
}

/// Sends SIGHUP, which makes the node log, until it reports dropped lines.
async fn log_until_lines_are_dropped(cluster: &Cluster, node: &Process) {
    let url = format!("{}/metrics", cluster.nodes[0].http);
    let poller = Poller::every_ms(50);
    loop {
        let page = http::get(&url).await.unwrap().text().await.unwrap();
        let mut samples = page.lines();
        let dropped = samples.find_map(|line| line.strip_prefix("rushroom_node_log_dropped_lines_total "));
        if dropped.unwrap() != "0" {
            return;
        }
        assert!(!poller.is_expired(), "no line was dropped");
        node.signal(Signal::HUP);
        poller.pause().await;
    }
}

#[tokio::test]
async fn a_stalled_reader_costs_only_log_lines() {
    let (cluster, (reader, writer)) = (configured_node(), full_socket());
    let mut node = Process::spawn(&cluster, &writer);
    wait_until_ready(&cluster).await;
    // The error of each reload quotes this value.
    cluster.edit_config(
        0,
        "[http]\n",
        &format!("[http]\nmetrics_listen = '{}'\n", "x".repeat(1 << 20)),
    );
    log_until_lines_are_dropped(&cluster, &node).await;
    wait_until_ready(&cluster).await;

    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("dropped log lines")));
    node.signal(Signal::TERM);
    assert!(lines.any(|line| line.contains("stopped in_time=")));
    assert!(node.exit_status().await.success());
}

#[tokio::test]
async fn a_stalled_reader_does_not_prevent_an_exit() {
    let (cluster, (_reader, writer)) = (configured_node(), full_socket());
    let mut node = Process::spawn(&cluster, &writer);
    wait_until_ready(&cluster).await;
    let mut port_conflict = Process::spawn(&cluster, &writer);
    assert_eq!(port_conflict.exit_status().await.code(), Some(1));
    cluster.edit_config(0, "[http]\n", "[http]\nunknown = 1\n");
    let mut invalid_config = Process::spawn(&cluster, &writer);
    assert_eq!(invalid_config.exit_status().await.code(), Some(1));
    node.signal(Signal::TERM);
    assert!(node.exit_status().await.success());
}

#[tokio::test]
async fn lines_for_a_closed_reader_are_counted() {
    let (cluster, (reader, writer)) = (configured_node(), UnixStream::pair().unwrap());
    drop(reader);
    let mut node = Process::spawn(&cluster, &writer);
    wait_until_ready(&cluster).await;
    log_until_lines_are_dropped(&cluster, &node).await;
    node.signal(Signal::TERM);
    assert!(node.exit_status().await.success());
}
