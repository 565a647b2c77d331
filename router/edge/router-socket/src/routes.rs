//! The WebSocket endpoint. AsyncAPI describes it, so it is not an operation of the OpenAPI description.

use crate::ws::{SocketState, handshake};
use axum::routing::get;
use router_core::http::route_table::RouteTable;
use utoipa_axum::router::OpenApiRouter;

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct SocketRoutes {
        ws: SocketState,
    }
    routes = table;
}

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: OpenApiRouter::default().route("/ws", get(handshake::connect)),
        ..RouteTable::default()
    }
}
