//! HTTP handlers for cluster administration. They authorize the caller and delegate all decisions to the [`Admin`]
//! port.
//!
//! The API is disabled unless the configuration or demo mode enables it. Outside demo mode, operators have full access
//! and auditors have read access. Every change is audited with the caller's id.

use super::AdminState;
use api::admin::{
    ChangePlan, ClusterOverview, ClusterVersions, JoiningNode, LeaderTransfer, LeaderTransferResult,
    MapChange as RequestedChange, MapChangeRequest, PlacementExplanation, RejectedRequest, Rejection,
    StopWaitingRequest, StopWaitingResult, SurvivalGoal,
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
use router_auth::{Caller, User};
use router_core::{
    http::{
        Json,
        problem::{EdgeCode, Problem, Problems},
        text::invalid,
    },
    ports::{AdminChange, AdminTransfer},
    util::time::wall_ms,
};
use std::{sync::Arc, time::Duration};

/// Polling interval of the overview stream.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An overview stream checks its caller's access before each event, and otherwise after this many polls.
const POLLS_PER_ACCESS_CHECK: u32 = 5;
/// Default lifetime of a placement override.
const DEFAULT_OVERRIDE_HOURS: u64 = 168;

fn set_regions(leaders: LeaderRegions, survive: SurvivalGoal) -> MapChange {
    let survival = match survive {
        SurvivalGoal::Zone => Survival::Zone,
        SurvivalGoal::Region => Survival::Region,
    };
    MapChange::Regions(Some(RegionPolicy { leaders, survival }))
}

/// Peers would never reach a member without a usable address, and reads that need every node would fail.
fn check_address(node: &JoiningNode) -> Result<(), Problem> {
    match node.grpc.parse::<Authority>() {
        Ok(address) if address.port().is_some() => Ok(()),
        _ => Err(invalid("grpc", "must be a host and a port, such as 10.0.0.4:7000")),
    }
}

fn to_map_change(change: RequestedChange, owner: &str) -> MapChange {
    let constrain = |shard, constraint, hours: Option<u64>| {
        MapChange::Override(Override {
            shard: ShardId(shard),
            constraint,
            owner: owner.to_owned(),
            until_ms: wall_ms() + hours.unwrap_or(DEFAULT_OVERRIDE_HOURS).min(DEFAULT_OVERRIDE_HOURS * 52) * 3_600_000,
        })
    };
    match change {
        RequestedChange::Drain { node } => MapChange::Drain(NodeId(node)),
        RequestedChange::Resume { node } => MapChange::Resume(NodeId(node)),
        RequestedChange::Weight { node, weight } => MapChange::Weight(NodeId(node), weight),
        RequestedChange::Decommission { node } => MapChange::Decommission(NodeId(node)),
        RequestedChange::Move { shard, from, to } => MapChange::Move {
            shard: ShardId(shard),
            from: NodeId(from),
            to: NodeId(to),
            owner: owner.to_owned(),
        },
        RequestedChange::Pin { shard, node, hours } => constrain(shard, Constraint::Pin(NodeId(node)), hours),
        RequestedChange::Exclude { shard, node, hours } => constrain(shard, Constraint::Exclude(NodeId(node)), hours),
        RequestedChange::PreferLeader { shard, node, hours } => {
            constrain(shard, Constraint::PreferLeader(NodeId(node)), hours)
        }
        RequestedChange::ClearOverride { shard, node } => MapChange::ClearOverride(ShardId(shard), NodeId(node)),
        RequestedChange::Cancel { shard } => MapChange::Cancel(shard.map(ShardId)),
        RequestedChange::Rebalance {} => MapChange::Rebalance,
        RequestedChange::Pause {} => MapChange::PauseRebalance,
        RequestedChange::ResumeRebalance {} => MapChange::ResumeRebalance,
        RequestedChange::Upgrade { to } => MapChange::Upgrade(to),
        RequestedChange::Restart { node } => MapChange::Restart(NodeId(node)),
        RequestedChange::Join(node) => MapChange::Join(Node {
            id: NodeId(node.id),
            zone: node.zone,
            region: node.region,
            weight: node.weight,
            grpc: node.grpc,
            http: node.http,
            trunk: node.trunk,
        }),
        RequestedChange::LeaderRegion { region, survive } => set_regions(LeaderRegions::One(region), survive),
        RequestedChange::Markets { regions, survive } => {
            set_regions(LeaderRegions::Markets(regions.into_iter().collect()), survive)
        }
        RequestedChange::ClearRegions {} => MapChange::Regions(None),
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

/// The error of a read, which only a stateless edge rejects: when it reaches no shard node.
pub(super) fn unavailable(rejection: Rejection) -> Problem {
    Problem::edge(EdgeCode::Unavailable).with_detail(rejection.reason)
}

pub(super) fn conflict(refused: Rejection) -> Response {
    (StatusCode::CONFLICT, axum::Json(RejectedRequest { refused })).into_response()
}

/// Get the cluster map, node liveness, leaders, moves in progress, history and audit entries.
#[utoipa::path(get, path = "/api/v1/admin/overview", tag = "admin", responses((status = 200, body = ClusterOverview),
        Problems<403, 503>))]
pub(crate) async fn overview(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<ClusterOverview>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    state.admin.overview().await.map(axum::Json).map_err(unavailable)
}

/// Stream the overview as server-sent events, one per change. The data of each `overview` event is a
/// `ClusterOverview`.
#[utoipa::path(get, path = "/api/v1/admin/events", tag = "admin",
    responses((status = 200, content_type = "text/event-stream", body = String), Problems<403>))]
pub(crate) async fn events(State(state): State<Arc<AdminState>>, Caller(user): Caller) -> Result<Response, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    let events = stream::unfold((state, user, None), |(state, user, last)| async move {
        let overview = next_overview(&state, user.as_ref(), last).await.ok()?;
        let event = Event::default().event("overview").json_data(&overview);
        Some((event, (state, user, Some(overview))))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::default()).into_response())
}

/// Waits for an overview that differs from `last`. Fails when the caller loses access.
async fn next_overview(
    state: &AdminState,
    user: Option<&User>,
    last: Option<ClusterOverview>,
) -> Result<ClusterOverview, Problem> {
    loop {
        for _ in 0..POLLS_PER_ACCESS_CHECK {
            let now = state.admin.overview().await.ok();
            if let Some(now) = now.filter(|now| last.as_ref() != Some(now)) {
                return state.recheck(user).await.map(|()| now);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        state.recheck(user).await?;
    }
}

/// Explain a shard's placement.
#[utoipa::path(get, path = "/api/v1/admin/shards/{id}", tag = "admin", params(("id" = u32, Path)),
    responses((status = 200, body = PlacementExplanation), Problems<403, 404, 503>))]
pub(crate) async fn explain(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
) -> Result<axum::Json<PlacementExplanation>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    let explanation = state.admin.explain(parse_shard(&id)?).await.map_err(unavailable)?;
    let not_found = || Problem::reason(Reason::NotFound).with_detail("no such shard");
    explanation.map(axum::Json).ok_or_else(not_found)
}

/// Plan a change to the cluster map and apply it, unless `dry_run` is set. Returns 409 with the reason if rejected.
#[utoipa::path(post, path = "/api/v1/admin/changes", tag = "admin", request_body = MapChangeRequest,
    responses((status = 200, body = ChangePlan), Problems<403, 422>, (status = 409, body = RejectedRequest)))]
pub(crate) async fn change(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
    Json(request): Json<MapChangeRequest>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let max_cluster_version = match &request.change {
        RequestedChange::Join(node) => check_address(node).map(|()| node.max_cluster_version)?,
        _ => 0,
    };
    let request = AdminChange {
        max_cluster_version,
        change: to_map_change(request.change, &who),
        who,
        force: request.force,
        version: request.version,
        dry_run: request.dry_run,
    };
    Ok(match state.admin.change(request).await {
        Ok(result) => axum::Json(result).into_response(),
        Err(rejection) => conflict(rejection),
    })
}

/// List the nodes' builds and the highest cluster version that each supports.
#[utoipa::path(get, path = "/api/v1/admin/versions", tag = "admin", responses((status = 200, body = ClusterVersions),
        Problems<403, 503>))]
pub(crate) async fn versions(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<ClusterVersions>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    state.admin.versions().await.map(axum::Json).map_err(unavailable)
}

/// Transfer a shard's leadership. Returns 409 with the reason if rejected.
#[utoipa::path(post, path = "/api/v1/admin/shards/{id}/leader", tag = "admin", params(("id" = u32, Path)), request_body = LeaderTransfer,
    responses((status = 200, body = LeaderTransferResult), Problems<403>, (status = 409, body = RejectedRequest)))]
pub(crate) async fn transfer(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
    Json(request): Json<LeaderTransfer>,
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
            let result = LeaderTransferResult {
                shard: shard.0,
                leader: leader.0,
                done: !request.dry_run,
            };
            axum::Json(result).into_response()
        }
        Err(rejection) => conflict(rejection),
    })
}

/// List the restarted replicas that wait for missing nodes and, with `force`, let them vote without those nodes.
///
/// That loses acknowledged writes if a waiting node's disk was rolled back. Returns 409 with the reason if rejected.
#[utoipa::path(post, path = "/api/v1/admin/stop-waiting", tag = "admin", request_body = StopWaitingRequest,
    responses((status = 200, body = StopWaitingResult), Problems<403>, (status = 409, body = RejectedRequest)))]
pub(crate) async fn stop_waiting(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
    Json(request): Json<StopWaitingRequest>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    Ok(match state.admin.stop_waiting(who, request).await {
        Ok(result) => axum::Json(result).into_response(),
        Err(rejection) => conflict(rejection),
    })
}

#[cfg(test)]
mod tests {
    use super::{Access, MapChangeRequest, Rights, User, check_access, to_map_change};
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
        let request: MapChangeRequest = serde_json::from_str(r#"{"change":{"kind":"upgrade","to":2}}"#).unwrap();
        assert_eq!(to_map_change(request.change, "olga"), MapChange::Upgrade(2));
    }
}
