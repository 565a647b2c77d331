//! The routes of bids.

use crate::auctions::{BidsState, bids, standing};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::routes;

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct LiveRoutes {
        bids: BidsState,
    }
    routes = table;
}

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: mount(vec![routes!(bids::bid), routes!(standing::get)]),
        ..RouteTable::default()
    }
}
