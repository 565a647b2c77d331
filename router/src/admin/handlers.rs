//! HTTP handlers for cluster administration. They authorize the caller and delegate all decisions to the [`Admin`]
//! port.
//!
//! The API is disabled unless the configuration or demo mode enables it. Outside demo mode, operators have full access
//! and auditors have read access. Every change is audited with the caller's id.

use super::AdminState;
use crate::{
    auth::{Caller, User},
    http::{
        Json,
        problem::{EdgeCode, Problem},
        text::invalid,
    },
    ports::{AdminChange, AdminTransfer},
    util::time::wall_ms,
};
use auction::{Reason, Rights};
use axum::{
    extract::{Path, State},
    http::{StatusCode, uri::Authority},
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use futures_util::stream;
use placement::{Constraint, LeaderRegions, MapChange, Node, NodeId, Override, RegionPolicy, ShardId, Survival};
use serde::Deserialize;
use serde_json::Value;
use std::{convert::Infallible, sync::Arc, time::Duration};
use utoipa::ToSchema;

/// Polling interval of the overview stream.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An overview stream checks its caller's access before each event, and otherwise after this many polls.
const POLLS_PER_ACCESS_CHECK: u32 = 5;
/// Default lifetime of a placement override.
const DEFAULT_OVERRIDE_HOURS: u64 = 168;

/// A change to the cluster map.
#[derive(Deserialize, ToSchema, Debug)]
#[schema(as = MapChange)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
enum MapChangeRequest {
    Drain {
        node: u64,
    },
    Resume {
        node: u64,
    },
    Weight {
        node: u64,
        weight: u32,
    },
    Decommission {
        node: u64,
    },
    Move {
        shard: u32,
        from: u64,
        to: u64,
    },
    Pin {
        shard: u32,
        node: u64,
        hours: Option<u64>,
    },
    Exclude {
        shard: u32,
        node: u64,
        hours: Option<u64>,
    },
    PreferLeader {
        shard: u32,
        node: u64,
        hours: Option<u64>,
    },
    #[serde(alias = "lift")]
    ClearOverride {
        shard: u32,
        node: u64,
    },
    Cancel {
        shard: Option<u32>,
    },
    Rebalance {},
    Pause {},
    #[serde(alias = "go")]
    ResumeRebalance {},
    Upgrade {
        to: u32,
    },
    Restart {
        node: u64,
    },
    Join(JoinRequest),
    /// Sets a region policy that leads all auction shards from one region.
    LeaderRegion {
        region: String,
        #[serde(default)]
        survive: SurvivalGoal,
    },
    /// Sets a region policy that divides the auction shards equally among several regions.
    Markets {
        regions: Vec<String>,
        #[serde(default)]
        survive: SurvivalGoal,
    },
    /// Removes the region policy, so that placement ignores regions.
    ClearRegions {},
}

/// The largest failure that every shard must survive. `zone`, the default, keeps all replicas in the leader's region.
/// `region` spreads them over three regions.
#[derive(Deserialize, ToSchema, Debug, Default, Clone, Copy)]
#[serde(rename_all = "snake_case")]
enum SurvivalGoal {
    #[default]
    Zone,
    Region,
}

fn set_regions(leaders: LeaderRegions, survive: SurvivalGoal) -> MapChange {
    let survival = match survive {
        SurvivalGoal::Zone => Survival::Zone,
        SurvivalGoal::Region => Survival::Region,
    };
    MapChange::Regions(Some(RegionPolicy { leaders, survival }))
}

/// A node that is added manually. A node with `cluster.join` set adds itself.
#[derive(Deserialize, ToSchema, Debug)]
#[schema(as = JoiningNode)]
#[serde(deny_unknown_fields)]
struct JoinRequest {
    id: u64,
    zone: String,
    region: String,
    #[serde(default = "one")]
    weight: u32,
    grpc: String,
    http: String,
    #[serde(default)]
    trunk: String,
    /// The highest cluster version that the node supports.
    #[serde(default)]
    newest: u32,
}

impl JoinRequest {
    /// Peers would never reach a member without a usable address, and reads that need every node would fail.
    fn check(&self) -> Result<(), Problem> {
        match self.grpc.parse::<Authority>() {
            Ok(address) if address.port().is_some() => Ok(()),
            _ => Err(invalid("grpc", "must be a host and a port, such as 10.0.0.4:7000")),
        }
    }
}

fn one() -> u32 {
    1
}

/// A change to the cluster map, with its options.
#[derive(Deserialize, ToSchema, Debug)]
#[schema(as = MapChangeRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeRequest {
    change: MapChangeRequest,
    #[serde(default)]
    dry_run: bool,
    version: Option<u64>,
    force: Option<String>,
}

/// A leadership transfer.
#[derive(Deserialize, ToSchema, Debug)]
#[schema(as = LeaderTransfer)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransferRequest {
    to: Option<u64>,
    force: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

impl MapChangeRequest {
    fn change(self, owner: &str) -> MapChange {
        let wish = |shard, wish, hours: Option<u64>| {
            MapChange::Override(Override {
                shard: ShardId(shard),
                constraint: wish,
                owner: owner.to_owned(),
                until_ms: wall_ms()
                    + hours.unwrap_or(DEFAULT_OVERRIDE_HOURS).min(DEFAULT_OVERRIDE_HOURS * 52) * 3_600_000,
            })
        };
        match self {
            MapChangeRequest::Drain { node } => MapChange::Drain(NodeId(node)),
            MapChangeRequest::Resume { node } => MapChange::Resume(NodeId(node)),
            MapChangeRequest::Weight { node, weight } => MapChange::Weight(NodeId(node), weight),
            MapChangeRequest::Decommission { node } => MapChange::Decommission(NodeId(node)),
            MapChangeRequest::Move { shard, from, to } => MapChange::Move {
                shard: ShardId(shard),
                from: NodeId(from),
                to: NodeId(to),
                owner: owner.to_owned(),
            },
            MapChangeRequest::Pin { shard, node, hours } => wish(shard, Constraint::Pin(NodeId(node)), hours),
            MapChangeRequest::Exclude { shard, node, hours } => wish(shard, Constraint::Exclude(NodeId(node)), hours),
            MapChangeRequest::PreferLeader { shard, node, hours } => {
                wish(shard, Constraint::PreferLeader(NodeId(node)), hours)
            }
            MapChangeRequest::ClearOverride { shard, node } => MapChange::ClearOverride(ShardId(shard), NodeId(node)),
            MapChangeRequest::Cancel { shard } => MapChange::Cancel(shard.map(ShardId)),
            MapChangeRequest::Rebalance {} => MapChange::Rebalance,
            MapChangeRequest::Pause {} => MapChange::PauseRebalance,
            MapChangeRequest::ResumeRebalance {} => MapChange::ResumeRebalance,
            MapChangeRequest::Upgrade { to } => MapChange::Upgrade(to),
            MapChangeRequest::Restart { node } => MapChange::Restart(NodeId(node)),
            MapChangeRequest::Join(node) => MapChange::Join(Node {
                id: NodeId(node.id),
                zone: node.zone,
                region: node.region,
                weight: node.weight,
                grpc: node.grpc,
                http: node.http,
                trunk: node.trunk,
            }),
            MapChangeRequest::LeaderRegion { region, survive } => set_regions(LeaderRegions::One(region), survive),
            MapChangeRequest::Markets { regions, survive } => {
                set_regions(LeaderRegions::Markets(regions.into_iter().collect()), survive)
            }
            MapChangeRequest::ClearRegions {} => MapChange::Regions(None),
        }
    }
}

/// The access level that an endpoint requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    Read,
    Write,
}

/// Checks that the admin API is enabled and the caller is authorized. Returns the caller's name for the audit log.
pub(crate) fn authorize(state: &AdminState, user: Option<&User>, access: Access) -> Result<String, Problem> {
    if !state.options.admin {
        return Err(Problem::edge(EdgeCode::NoSuchPath));
    }
    check_access(state.options.demo, user, access)
}

/// Operators may read and write, and auditors may read. In demo mode everyone is an operator.
pub(crate) fn check_access(demo: bool, user: Option<&User>, access: Access) -> Result<String, Problem> {
    match user {
        Some(user) if demo || user.rights.has(Rights::OPERATOR) => Ok(user.id.to_string()),
        Some(user) if access == Access::Read && user.rights.has(Rights::AUDITOR) => Ok(user.id.to_string()),
        None if demo => Ok("demo".into()),
        None => Err(Problem::unauthenticated("requires the operator role")),
        Some(_) => Err(Problem::reason(Reason::Auth).with_detail("requires the operator role")),
    }
}

pub(crate) fn parse_shard(text: &str) -> Result<ShardId, Problem> {
    let id = text
        .parse()
        .map_err(|_| Problem::reason(Reason::NotFound).with_detail("no such shard"))?;
    Ok(ShardId(id))
}

/// The response to a read, which only a stateless edge refuses: when it reaches no shard node.
pub(super) fn read_response(result: Value) -> Result<axum::Json<Value>, Problem> {
    if let Some(why) = result["refused"]["why"].as_str() {
        return Err(Problem::edge(EdgeCode::Unavailable).with_detail(why));
    }
    Ok(axum::Json(result))
}

/// Get the cluster map, node liveness, leaders, moves in progress, history and audit entries.
#[utoipa::path(get, path = "/api/v1/admin/overview", responses((status = 200, body = Value), (status = 403, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn overview(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<Value>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    read_response(state.admin.overview().await)
}

/// Stream the overview as server-sent events, one per change.
#[utoipa::path(get, path = "/api/v1/admin/events",
    responses((status = 200, content_type = "text/event-stream", body = String), (status = 403, body = Problem)))]
pub(crate) async fn events(State(state): State<Arc<AdminState>>, Caller(user): Caller) -> Result<Response, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    let events = stream::unfold((state, user, None), |(state, user, last)| async move {
        let overview = next_overview(&state, user.as_ref(), last).await.ok()?;
        let event = Event::default().event("overview").data(overview.to_string());
        Some((Ok::<_, Infallible>(event), (state, user, Some(overview))))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::default()).into_response())
}

/// Waits for an overview that differs from `last`. Fails when the caller loses access.
async fn next_overview(state: &AdminState, user: Option<&User>, last: Option<Value>) -> Result<Value, Problem> {
    loop {
        for _ in 0..POLLS_PER_ACCESS_CHECK {
            let now = state.admin.overview().await;
            if last.as_ref() != Some(&now) && now.get("refused").is_none() {
                return state.recheck(user).await.map(|()| now);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        state.recheck(user).await?;
    }
}

/// Explain a shard's placement.
#[utoipa::path(get, path = "/api/v1/admin/shards/{id}", params(("id" = u32, Path)),
    responses((status = 200, body = Value), (status = 403, body = Problem), (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn explain(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
) -> Result<axum::Json<Value>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    let result = state.admin.explain(parse_shard(&id)?).await;
    read_response(result.ok_or_else(|| Problem::reason(Reason::NotFound).with_detail("no such shard"))?)
}

/// Plan a change to the cluster map and apply it, unless `dry_run` is set. Returns 409 with the reason if rejected.
#[utoipa::path(post, path = "/api/v1/admin/changes", request_body = ChangeRequest,
    responses((status = 200, body = Value), (status = 403, body = Problem), (status = 409, body = Value), (status = 422, body = Problem)))]
pub(crate) async fn change(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
    Json(request): Json<ChangeRequest>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let newest = match &request.change {
        MapChangeRequest::Join(node) => node.check().map(|()| node.newest)?,
        _ => 0,
    };
    let request = AdminChange {
        max_cluster_version: newest,
        change: request.change.change(&who),
        who,
        force: request.force,
        version: request.version,
        dry_run: request.dry_run,
    };
    Ok(match state.admin.change(request).await {
        Ok(result) => axum::Json(result).into_response(),
        Err(why) => (StatusCode::CONFLICT, axum::Json(why)).into_response(),
    })
}

/// List the nodes' builds and the highest cluster version that each supports.
#[utoipa::path(get, path = "/api/v1/admin/versions", responses((status = 200, body = Value), (status = 403, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn versions(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<Value>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    read_response(state.admin.versions().await)
}

/// Transfer a shard's leadership. Returns 409 with the reason if rejected.
#[utoipa::path(post, path = "/api/v1/admin/shards/{id}/leader", params(("id" = u32, Path)), request_body = TransferRequest,
    responses((status = 200, body = Value), (status = 403, body = Problem), (status = 409, body = Value)))]
pub(crate) async fn transfer(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
    Json(request): Json<TransferRequest>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let shard = parse_shard(&id)?;
    let options = AdminTransfer {
        who,
        force: request.force,
        dry_run: request.dry_run,
    };
    let moved = state.admin.transfer(shard, request.to.map(NodeId), options).await;
    Ok(match moved {
        Ok(leader) => {
            let result = serde_json::json!({"shard": shard.0, "leader": leader.0, "done": !request.dry_run});
            axum::Json(result).into_response()
        }
        Err(why) => (StatusCode::CONFLICT, axum::Json(why)).into_response(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Access, ChangeRequest, Rights, User, check_access};
    use auction::Id;
    use placement::MapChange;

    fn user(rights: Rights) -> User {
        User::for_test(Id::parse("olga").unwrap(), rights)
    }

    #[test]
    fn operators_write_auditors_read_and_others_are_denied() {
        // rights | may read | may write
        let table = [
            (Rights::OPERATOR, true, true),
            (Rights::AUDITOR, true, false),
            (Rights::MEMBER.and(Rights::MODERATOR), false, false),
            (Rights::default(), false, false),
        ];
        for (rights, can_read, can_write) in table {
            let user = user(rights);
            assert_eq!(
                check_access(false, Some(&user), Access::Read).is_ok(),
                can_read,
                "{rights:?} looks"
            );
            assert_eq!(
                check_access(false, Some(&user), Access::Write).is_ok(),
                can_write,
                "{rights:?} acts"
            );
            assert_eq!(
                check_access(true, Some(&user), Access::Write).unwrap(),
                "olga",
                "a demo"
            );
        }
        assert!(check_access(false, None, Access::Read).is_err());
        assert_eq!(check_access(true, None, Access::Write).unwrap(), "demo");
    }

    #[test]
    fn an_upgrade_request_parses() {
        let request: ChangeRequest = serde_json::from_str(r#"{"change":{"kind":"upgrade","to":2}}"#).unwrap();
        assert_eq!(request.change.change("olga"), MapChange::Upgrade(2));
    }
}
