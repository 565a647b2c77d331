//! The routes of Web Push subscriptions.

use crate::push::{PushService, handlers};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::routes;

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct PushRoutes {
        push: PushService,
    }
    routes = table;
}

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: mount(vec![routes!(handlers::key), routes!(handlers::subscribe)]),
        ..RouteTable::default()
    }
}
