//! Starts a process with a member's id or address, and observes for C33 whether the cluster admits it.

use crate::run::testbed::Testbed;
use anyhow::{Context as _, Result};
use judge::history::Impostor;
use local_cluster::Node;
use serde::Deserialize;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep};

const REFUSAL_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The output of `admin --json status`.
#[derive(Deserialize)]
struct Status {
    nodes: BTreeSet<MemberAddress>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct MemberAddress {
    id: u64,
    grpc: String,
}

/// Runs `node` on `machine` until it exits or appears in the map of `witness`. `refusal` is the expected error code.
pub(super) async fn run(
    testbed: &Testbed,
    mut node: Node,
    machine: u64,
    witness: u64,
    refusal: &str,
) -> Result<Impostor> {
    let before = members(testbed, witness).await?;
    node.spawn(&mut testbed.node_command(machine))?;
    let deadline = Instant::now() + REFUSAL_TIMEOUT;
    loop {
        sleep(POLL_INTERVAL).await;
        let exit = node.reap()?;
        let has_changed_map = members(testbed, witness).await? != before;
        if exit.is_some() || has_changed_map || Instant::now() >= deadline {
            return Ok(Impostor {
                node: machine,
                is_refused: exit.is_some_and(|status| !status.success()) && node.read_log().contains(refusal),
                has_changed_map,
                ..Impostor::default()
            });
        }
    }
}

async fn members(testbed: &Testbed, witness: u64) -> Result<BTreeSet<MemberAddress>> {
    let mut command = testbed.admin_command_at(witness)?;
    let output = command.args(["--json", "status"]).output().await?;
    let status: Status = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("`admin status` failed: {}", String::from_utf8_lossy(&output.stderr)))?;
    Ok(status.nodes)
}
