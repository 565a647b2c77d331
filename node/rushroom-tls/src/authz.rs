//! Role-based authorization of gRPC calls: a tower layer that checks the client certificate against one table.
//!
//! | service | shard nodes | stateless nodes | operators | auditors |
//! |---|---|---|---|---|
//! | raft, moves, handover, `Roster.Follow` | yes | | | |
//! | shards, chats, commerce, peer media, relay, forwarding, `Roster.Attach` | yes | yes | | |
//! | `Admin` reads, `Cluster.Status`, `Activity` | yes | yes | yes | yes |
//! | `Admin.Change` | own join or address only (`admin::grpc`) | | yes | |
//! | `Admin.Image` (a whole shard, with hidden maximum bids), `Admin.Refound`, `Admin.Transfer` | | | yes | |
//! | `Admin.StopWaiting` | | | yes | |
//! | `Admin.LocalStopWaiting` | yes | | | |
//! | `Admin.BeginBackup`, `Admin.UpdateCaptures` | `UpdateCaptures` only | | yes | |
//! | `MediaFiles` | | | yes | |
//! | `ApiTokens` | | | yes | `List` only |
//! | `Certificates` | | | yes | |
//! | `Consistency` | | | yes | `Check` only |
//! | `Payments.Reconcile` | | | yes | yes |
//! | `Tunnel` (the target authorizes the calls inside it) | | | yes | yes |
//! | `Cluster.Stop` (demo) | yes | yes | yes | |
//!
//! Paths that are not in the table are denied, so a new service must declare its roles. Without TLS there are no
//! identities and every call is allowed, which is why plaintext beyond loopback requires `grpc.allow_plaintext`.
//!
//! A calling node's id is added to the request (`raft_store::PeerIdentity`, `sfu::CallerNode`), so that handlers can
//! authenticate the sender.

use super::{Caller, Identity};
use std::future::{Ready, ready};
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

/// A set of the bits below.
type AllowedRoles = u8;

const SHARD_NODES: AllowedRoles = 1;
const STATELESS_NODES: AllowedRoles = 1 << 1;
const OPERATORS: AllowedRoles = 1 << 2;
const AUDITORS: AllowedRoles = 1 << 3;
const NODES: AllowedRoles = SHARD_NODES | STATELESS_NODES;
const READ: AllowedRoles = NODES | OPERATORS | AUDITORS;

/// Path prefixes and the roles allowed to call them. The first match wins, so longer prefixes must come first.
const TABLE: &[(&str, AllowedRoles)] = &[
    ("/rushroom.raft.v1.Raft/", SHARD_NODES),
    ("/rushroom.cluster.v1.Moves/", SHARD_NODES),
    ("/rushroom.cluster.v1.Handover/", SHARD_NODES),
    ("/rushroom.cluster.v1.Roster/Follow", SHARD_NODES),
    ("/rushroom.cluster.v1.Roster/Attach", NODES),
    ("/rushroom.cluster.v1.Forwarding/", NODES),
    ("/rushroom.shard.v1.Shards/", NODES),
    ("/rushroom.shard.v1.Chats/", NODES),
    ("/rushroom.shard.v1.Commerce/", NODES),
    ("/rushroom.shard.v1.PeerMedia/", NODES),
    ("/rushroom.relay.v1.Relay/", NODES),
    ("/rushroom.cluster.v1.Activity/", READ),
    ("/rushroom.cluster.v1.ApiTokens/List", OPERATORS | AUDITORS),
    ("/rushroom.cluster.v1.ApiTokens/", OPERATORS),
    ("/rushroom.cluster.v1.Certificates/", OPERATORS),
    ("/rushroom.cluster.v1.Consistency/Check", OPERATORS | AUDITORS),
    ("/rushroom.cluster.v1.Consistency/Repair", OPERATORS),
    ("/rushroom.cluster.v1.Payments/Reconcile", OPERATORS | AUDITORS),
    ("/rushroom.cluster.v1.Webhooks/ListFailed", OPERATORS | AUDITORS),
    ("/rushroom.cluster.v1.Webhooks/Replay", OPERATORS),
    ("/rushroom.cluster.v1.Tunnel/Open", OPERATORS | AUDITORS),
    ("/rushroom.cluster.v1.MediaFiles/", OPERATORS),
    ("/rushroom.cluster.v1.Cluster/Status", READ),
    ("/rushroom.cluster.v1.Cluster/Stop", NODES | OPERATORS),
    ("/rushroom.cluster.v1.Admin/Overview", READ),
    ("/rushroom.cluster.v1.Admin/Watch", READ),
    ("/rushroom.cluster.v1.Admin/Versions", READ),
    ("/rushroom.cluster.v1.Admin/Change", SHARD_NODES | OPERATORS),
    ("/rushroom.cluster.v1.Admin/BeginBackup", OPERATORS),
    ("/rushroom.cluster.v1.Admin/UpdateCaptures", SHARD_NODES | OPERATORS),
    ("/rushroom.cluster.v1.Admin/Image", OPERATORS),
    ("/rushroom.cluster.v1.Admin/Refound", OPERATORS),
    ("/rushroom.cluster.v1.Admin/Transfer", OPERATORS),
    ("/rushroom.cluster.v1.Admin/StopWaiting", OPERATORS),
    ("/rushroom.cluster.v1.Admin/LocalStopWaiting", SHARD_NODES),
];

/// Checks that `identity` may call `path`. The error is the message for the client.
fn authorize(identity: Option<&Identity>, path: &str) -> Result<(), String> {
    let Some(identity) = identity else { return Ok(()) };
    let roles = TABLE
        .iter()
        .find(|(prefix, _)| path.starts_with(prefix))
        .map(|(_, roles)| *roles);
    let role = match identity {
        Identity::Node(_) => SHARD_NODES,
        Identity::StatelessNode(_) => STATELESS_NODES,
        Identity::Operator(_) => OPERATORS,
        Identity::Auditor(_) => AUDITORS,
    };
    if roles.is_some_and(|roles| roles & role != 0) {
        return Ok(());
    }
    Err(format!("[not_allowed] {identity} may not call {path}"))
}

/// The authorization layer for the gRPC server.
#[derive(Clone, Copy, Default)]
pub struct AuthzLayer;

impl<S> tower::Layer<S> for AuthzLayer {
    type Service = Authz<S>;
    fn layer(&self, inner: S) -> Authz<S> {
        Authz { inner }
    }
}

/// The service that `AuthzLayer` creates.
#[derive(Clone)]
pub struct Authz<S> {
    inner: S,
}

impl<S, B> tower::Service<http::Request<B>> for Authz<S>
where
    S: tower::Service<http::Request<B>, Response = http::Response<Body>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = futures_util::future::Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        use futures_util::future::Either;
        let identity = request
            .extensions()
            .get::<Caller>()
            .and_then(|caller| caller.identity.clone());
        if let Err(why) = authorize(identity.as_ref(), request.uri().path()) {
            rushroom_metrics::unauthorized_call();
            tracing::warn!(%why, "denied an unauthorized gRPC call");
            return Either::Right(ready(Ok(Status::permission_denied(why).into_http())));
        }
        if let Some(node) = identity.as_ref().and_then(Identity::node_id) {
            request
                .extensions_mut()
                .insert(raft_store::PeerIdentity(placement::NodeId(node)));
            request.extensions_mut().insert(sfu::CallerNode(node));
        }
        Either::Left(self.inner.call(request))
    }
}

#[cfg(test)]
mod tests {
    use super::{Identity, TABLE, authorize};

    /// Every RPC in the proto files needs a table entry, or it is denied to all clients.
    #[test]
    fn every_call_of_every_service_is_in_the_table() {
        let protos = concat!(env!("CARGO_MANIFEST_DIR"), "/../../proto/rushroom");
        let mut calls = 0;
        for area in std::fs::read_dir(protos).unwrap() {
            for file in std::fs::read_dir(area.unwrap().path().join("v1")).unwrap() {
                let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
                let (mut package, mut service) = (String::new(), String::new());
                for line in text.lines().map(str::trim) {
                    let word = |of: &str| {
                        line.strip_prefix(of)
                            .map(|rest| rest.split([' ', ';', '(']).next().unwrap().to_owned())
                    };
                    package = word("package ").unwrap_or(package);
                    service = word("service ").unwrap_or(service);
                    if let Some(call) = word("rpc ") {
                        let path = format!("/{package}.{service}/{call}");
                        assert!(TABLE.iter().any(|(prefix, _)| path.starts_with(prefix)), "{path}");
                        calls += 1;
                    }
                }
            }
        }
        assert!(calls >= 20, "{calls} calls were found");
    }

    #[test]
    fn a_stateless_node_may_serve_clients_but_not_take_part_in_replication() {
        for (path, is_allowed) in [
            ("/rushroom.raft.v1.Raft/Control", false),
            ("/rushroom.raft.v1.Raft/Snapshot", false),
            ("/rushroom.cluster.v1.Moves/Store", false),
            ("/rushroom.cluster.v1.Admin/Change", false),
            ("/rushroom.cluster.v1.Admin/Image", false),
            ("/rushroom.cluster.v1.Roster/Follow", false),
            ("/rushroom.cluster.v1.Roster/Attach", true),
            ("/rushroom.cluster.v1.Forwarding/PutRecords", true),
            ("/rushroom.shard.v1.Shards/Commands", true),
            ("/rushroom.shard.v1.PeerMedia/GetHlsFile", true),
            ("/rushroom.relay.v1.Relay/Subscribe", true),
        ] {
            let outcome = authorize(Some(&Identity::StatelessNode(9)), path);
            assert_eq!(outcome.is_ok(), is_allowed, "{path}");
        }
    }

    #[test]
    fn each_role_may_make_only_its_own_calls() {
        let node = Identity::Node(1);
        let operator = Identity::Operator("o".into());
        let auditor = Identity::Auditor("a".into());
        // path | node | operator | auditor
        let table: &[(&str, bool, bool, bool)] = &[
            ("/rushroom.raft.v1.Raft/Control", true, false, false),
            ("/rushroom.raft.v1.Raft/Snapshot", true, false, false),
            ("/rushroom.cluster.v1.Moves/Store", true, false, false),
            ("/rushroom.shard.v1.Shards/Commands", true, false, false),
            ("/rushroom.shard.v1.PeerMedia/ReadRecording", true, false, false),
            ("/rushroom.shard.v1.PeerMedia/GetHlsFile", true, false, false),
            ("/rushroom.relay.v1.Relay/Subscribe", true, false, false),
            ("/rushroom.cluster.v1.Cluster/Status", true, true, true),
            ("/rushroom.cluster.v1.Cluster/Stop", true, true, false),
            ("/rushroom.cluster.v1.Admin/Overview", true, true, true),
            ("/rushroom.cluster.v1.Admin/Change", true, true, false),
            ("/rushroom.cluster.v1.Admin/Transfer", false, true, false),
            ("/rushroom.cluster.v1.Admin/StopWaiting", false, true, false),
            ("/rushroom.cluster.v1.Admin/LocalStopWaiting", true, false, false),
            ("/rushroom.cluster.v1.Admin/BeginBackup", false, true, false),
            ("/rushroom.cluster.v1.Admin/UpdateCaptures", true, true, false),
            ("/rushroom.cluster.v1.Admin/Image", false, true, false),
            ("/rushroom.cluster.v1.Admin/Refound", false, true, false),
            ("/rushroom.cluster.v1.ApiTokens/Create", false, true, false),
            ("/rushroom.cluster.v1.ApiTokens/Revoke", false, true, false),
            ("/rushroom.cluster.v1.ApiTokens/List", false, true, true),
            ("/rushroom.cluster.v1.Certificates/Install", false, true, false),
            ("/rushroom.cluster.v1.Consistency/Check", false, true, true),
            ("/rushroom.cluster.v1.Consistency/Repair", false, true, false),
            ("/rushroom.cluster.v1.Payments/Reconcile", false, true, true),
            ("/rushroom.cluster.v1.Webhooks/ListFailed", false, true, true),
            ("/rushroom.cluster.v1.Webhooks/Replay", false, true, false),
            ("/rushroom.cluster.v1.Tunnel/Open", false, true, true),
            ("/rushroom.cluster.v1.Admin/Unheard", false, false, false),
            ("/", false, false, false),
            ("", false, false, false),
        ];
        for (path, by_node, by_operator, by_auditor) in table {
            assert_eq!(authorize(Some(&node), path).is_ok(), *by_node, "node: {path}");
            assert_eq!(
                authorize(Some(&operator), path).is_ok(),
                *by_operator,
                "operator: {path}"
            );
            assert_eq!(authorize(Some(&auditor), path).is_ok(), *by_auditor, "auditor: {path}");
            assert!(authorize(None, path).is_ok(), "without TLS: {path}");
        }
    }
}
