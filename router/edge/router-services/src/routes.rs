//! The routes of chat history, the audit log and Web Push.

use crate::{history::HistoryState, push::PushService};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct ServiceRoutes {
        history: HistoryState,
        push: PushService,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: history_routes().merge(push_routes()),
        ..RouteTable::default()
    }
}

/// Routes that page through archived records.
fn history_routes() -> Routes {
    use crate::history::handlers;
    mount(vec![
        routes!(handlers::chat),
        routes!(handlers::moderation_log),
        routes!(handlers::audit),
    ])
}

/// Routes that subscribe a browser to notifications.
fn push_routes() -> Routes {
    use crate::push::handlers;
    mount(vec![routes!(handlers::key), routes!(handlers::subscribe)])
}
