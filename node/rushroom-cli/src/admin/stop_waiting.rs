//! `rushroom admin node stop-waiting`: lists the restarted replicas that wait for missing nodes, and ends their wait.

use super::args::AdminArgs;
use super::client::{NodeClient, RequestError};
use super::output::{print_json, table};
use crate::{print_stderr, print_stdout};
use anyhow::Result;
use proto::cluster::v1 as pb;
use router::ports::admin_api::WaitingReplica;
use rushroom_admin::{rejection, responses};
use std::process::ExitCode;

pub(super) async fn run(client: &NodeClient, ids: &[u64], force: Option<&str>, args: &AdminArgs) -> Result<ExitCode> {
    let request = pb::StopWaitingRequest {
        nodes: ids.to_vec(),
        who: args.who.clone(),
        force: force.map(str::to_owned),
    };
    let reply = client.stop_waiting(request).await?;
    if let Some(refused) = &reply.refused {
        return Err(RequestError::Rejected(rejection::decode(refused)).into());
    }
    let is_stored = reply.is_stored;
    let result = responses::stop_waiting(reply, force.is_some());
    for node in &result.unreachable {
        print_stderr(&format!(
            "warning: node {node} did not respond; if it is running, replicas may still wait"
        ));
    }
    if args.json {
        return print_json(&result);
    }
    let named = match ids {
        [] => "another node".to_owned(),
        _ => node_list(ids),
    };
    let outlook = match result.done {
        true if is_stored => format!("Later restarts will not wait for {named}, unless it has returned.\n"),
        true => format!("A later restart may wait for {named} again, because some nodes are down.\n"),
        false => String::new(),
    };
    if result.replicas.is_empty() {
        return print_stdout(&format!("No replica is waiting for {named}.\n{outlook}"));
    }
    let rows: Vec<Vec<String>> = result.replicas.iter().map(row).collect();
    let replicas = table(&["shard", "on node", "waiting for", "seconds"], &rows);
    if result.done {
        return print_stdout(&format!(
            "{replicas}\nThese replicas have stopped waiting for {named}.\n{outlook}"
        ));
    }
    print_stdout(&format!(
        "{replicas}\nNothing was changed. Start the missing nodes, or name them and add --force REASON.\n\
         Forcing loses acknowledged writes if a waiting node's disk was rolled back.\n"
    ))
}

fn row(replica: &WaitingReplica) -> Vec<String> {
    vec![
        replica.shard.to_string(),
        replica.node.to_string(),
        node_list(&replica.missing),
        (replica.waited_ms / 1_000).to_string(),
    ]
}

fn node_list(ids: &[u64]) -> String {
    let names: Vec<String> = ids.iter().map(|id| format!("node {id}")).collect();
    names.join(", ")
}
