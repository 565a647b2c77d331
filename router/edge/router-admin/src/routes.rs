//! The routes of the admin API.

use crate::{AdminState, consistency::ConsistencyCheck, webhooks::FailedWebhooks};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct AdminRoutes {
        admin: AdminState,
        consistency: ConsistencyCheck,
        webhooks: FailedWebhooks,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        unsharded: cluster_routes(),
        sharded: token_routes(),
        backups: backup_routes(),
        ..RouteTable::default()
    }
}

/// Routes that inspect and change the cluster.
fn cluster_routes() -> Routes {
    use crate::{cluster, consistency, demo, handlers, tokens, webhooks};
    mount(vec![
        routes!(cluster::status),
        routes!(cluster::activity),
        routes!(cluster::add),
        routes!(cluster::start),
        routes!(cluster::stop),
        routes!(demo::status),
        routes!(demo::rush),
        routes!(demo::kill),
        routes!(handlers::overview),
        routes!(handlers::events),
        routes!(handlers::explain),
        routes!(handlers::transfer),
        routes!(handlers::stop_waiting),
        routes!(handlers::change),
        routes!(handlers::versions),
        routes!(consistency::check_consistency),
        routes!(consistency::repair_consistency),
        routes!(tokens::access),
        routes!(webhooks::list),
        routes!(webhooks::replay),
    ])
}

fn backup_routes() -> Routes {
    use crate::backup;
    mount(vec![
        routes!(backup::download),
        routes!(backup::restore),
        routes!(backup::recover),
    ])
}

/// Routes that manage API tokens.
fn token_routes() -> Routes {
    use crate::tokens;
    mount(vec![
        routes!(tokens::list),
        routes!(tokens::create),
        routes!(tokens::revoke),
    ])
}
