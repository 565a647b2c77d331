//! The routes of shows, search and the public pages.

use crate::{public_pages::PublicPagesState, search::SearchState, shows::ShowsState};
use router_auctions::{AuctionsState, chat::ModerationState};
use router_core::http::route_table::{RouteTable, mount};
use router_media::video::VideoState;
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct ShowRoutes {
        auctions: AuctionsState,
        moderation: ModerationState,
        public_pages: PublicPagesState,
        search: SearchState,
        shows: ShowsState,
        video: VideoState,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: show_routes().merge(discovery_routes()),
        ..RouteTable::default()
    }
}

/// Routes for shows and their lots.
fn show_routes() -> Routes {
    use crate::shows::{batches, handlers, lot_details, lots, pre_bids, removals, reserves, schedule, stage};
    mount(vec![
        routes!(handlers::list),
        routes!(handlers::create),
        routes!(handlers::get),
        routes!(handlers::edit),
        routes!(handlers::end),
        routes!(handlers::rehearse),
        routes!(handlers::of_auction),
        routes!(schedule::get),
        routes!(schedule::calendar),
        routes!(batches::add),
        routes!(lot_details::get),
        routes!(lots::add),
        routes!(lots::reorder),
        routes!(lots::remove),
        routes!(lots::next),
        routes!(lots::start),
        routes!(lots::start_with),
        routes!(lots::set_label),
        routes!(lots::skip),
        routes!(lots::requeue),
        routes!(lots::relist),
        routes!(removals::remove),
        routes!(reserves::list),
        routes!(pre_bids::counts),
        routes!(pre_bids::own),
        routes!(stage::create_stream_key),
        routes!(stage::encoder_status),
        routes!(stage::chat),
        routes!(stage::chat_settings),
        routes!(stage::moderate),
        routes!(stage::set_bidder_status),
    ])
}

/// Routes for search, and for the public pages whose responses a CDN may share.
fn discovery_routes() -> Routes {
    use crate::{
        public_pages::{home, own_shows, show_search, snapshot},
        search,
    };
    mount(vec![
        routes!(search::handlers::search),
        routes!(search::handlers::history),
        routes!(home::home),
        routes!(own_shows::list),
        routes!(show_search::search),
        routes!(snapshot::snapshot),
    ])
}
