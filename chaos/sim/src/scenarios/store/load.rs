//! A cluster under the clients of the store, and under sellers whose lots end up in the cold store.

use super::{
    model::{Model, Request, Response},
    secrets::Secrets,
};
use crate::{
    scenarios::script::{SHARD, Script, parse_id},
    workload::clients,
};
use auction::Action;
use futures_util::FutureExt as _;
use marketplace::record::RecordRequest;
use raft_store::{Host, ReadError, storage::SimulatedDisk};
use sha2::{Digest as _, Sha256};
use tokio::task::JoinHandle;

const CLIENTS: u64 = 4;
const THINK_MS: [u64; 2] = [5, 80];
const LOT_INTERVAL_MS: u64 = 400;
const DEADLINE_MS: u64 = 40_000;

struct StoreClient {
    model: Model,
    /// Requests without a response. The last one is sent to each new leader until it has one.
    queue: Vec<Request>,
    /// The machine that has the current attempt.
    attempt: Option<(usize, JoinHandle<Result<Response, ReadError>>)>,
    attempts: u64,
    due_ms: u64,
}

pub(super) struct Load {
    pub(super) script: Script,
    pub(super) secrets: Secrets,
    /// Whether the clients make new requests.
    pub(super) is_running: bool,
    pub(super) responses: u64,
    pub(super) faults: u64,
    pub(super) trace: Sha256,
    clients: Vec<StoreClient>,
}

impl Load {
    pub(super) fn new(script: Script) -> Load {
        let client = |number| StoreClient {
            model: Model::new(number, script.rng.fork(100 + number)),
            queue: Vec::new(),
            attempt: None,
            attempts: 0,
            due_ms: 0,
        };
        let clients = (0..CLIENTS).map(client).collect();
        Load {
            script,
            secrets: Secrets::default(),
            is_running: true,
            responses: 0,
            faults: 0,
            trace: Sha256::new(),
            clients,
        }
    }

    pub(super) fn models(&self) -> impl Iterator<Item = &Model> {
        self.clients.iter().map(|client| &client.model)
    }

    pub(super) fn disk(&self, at: usize) -> &SimulatedDisk {
        &self.script.cluster.machines[at].spec.disk
    }

    pub(super) fn run_for(&mut self, ms: u64) -> Result<(), String> {
        (0..ms).try_for_each(|_| self.tick())
    }

    /// `what` starts with the check that a timeout violates.
    pub(super) fn run_until(&mut self, what: &str, condition: impl Fn(&Load) -> bool) -> Result<(), String> {
        for _ in 0..DEADLINE_MS {
            if condition(self) {
                return Ok(());
            }
            self.tick()?;
        }
        let hosts = self
            .script
            .cluster
            .query_hosts(|_, host| (host.leaders(), host.corrupt_replica()));
        Err(format!("{what}: timed out after {DEADLINE_MS} ms, with {hosts:?}"))
    }

    /// Stops new requests, and waits for the outstanding ones.
    pub(super) fn pause(&mut self) -> Result<(), String> {
        self.is_running = false;
        self.run_until("S1: waiting for the store's responses", |load| {
            load.clients.iter().all(|client| client.queue.is_empty())
        })
    }

    /// Pauses the clients, and compares all their data on the leader with the models.
    pub(super) fn audit(&mut self) -> Result<(), String> {
        self.pause()?;
        for client in &mut self.clients {
            client.queue = client.model.audit();
        }
        self.pause()
    }

    fn tick(&mut self) -> Result<(), String> {
        self.script.run_for(1)?;
        let now_ms = self.script.cluster.now_ms;
        if self.is_running && now_ms.is_multiple_of(LOT_INTERVAL_MS) {
            let lot = parse_id(&format!("withdrawn-{now_ms}"));
            let definition = clients::definition(&parse_id("seller"), 1_000);
            self.script.send(&lot, "seller", Action::Create(Box::new(definition)));
            self.script.send(
                &lot,
                "seller",
                Action::Cancel {
                    reason: "withdrawn".into(),
                },
            );
        }
        let leader = self.script.leader(SHARD);
        for number in 0..self.clients.len() {
            self.receive(number)?;
            if let Some(leader) = leader {
                self.send(number, leader);
            }
        }
        Ok(())
    }

    fn receive(&mut self, number: usize) -> Result<(), String> {
        let client = &mut self.clients[number];
        let Some((_, task)) = client.attempt.take_if(|(_, task)| task.is_finished()) else {
            return Ok(());
        };
        let now_ms = self.script.cluster.now_ms;
        client.due_ms = now_ms + self.script.rng.between(THINK_MS[0], THINK_MS[1]);
        if let Some(Ok(Ok(response))) = task.now_or_never()
            && let Some(request) = client.queue.pop()
        {
            let was_resent = std::mem::take(&mut client.attempts) > 1;
            client.model.check(&request, &response, was_resent, &mut self.secrets)?;
            self.responses += 1;
            self.trace.update(now_ms.to_le_bytes());
        }
        Ok(())
    }

    fn send(&mut self, number: usize, leader: usize) {
        let client = &mut self.clients[number];
        if let Some((_, task)) = client.attempt.take_if(|(at, _)| *at != leader) {
            task.abort();
        }
        if client.attempt.is_some() || self.script.cluster.now_ms < client.due_ms {
            return;
        }
        if self.is_running && client.queue.is_empty() {
            client.queue.push(client.model.next_request(&mut self.secrets));
        }
        if let Some(request) = client.queue.last().cloned() {
            let task = self.script.cluster.spawn(leader, |host| execute(host, request));
            client.attempt = task.map(|task| (leader, task));
            client.attempts += 1;
        }
    }
}

async fn execute(host: Host, request: Request) -> Result<Response, ReadError> {
    let request = match request {
        Request::Account(id, op) => return host.execute_account_op(SHARD, id, op).await.map(Response::Account),
        Request::Query(query) => RecordRequest::Query(query),
        Request::Commit(commit) => RecordRequest::Commit(commit),
    };
    host.execute_record_request(SHARD, request).await.map(Response::Records)
}
