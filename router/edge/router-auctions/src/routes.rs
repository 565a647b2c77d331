//! The routes of auctions, their bidders and their chat.

use crate::{AuctionsState, bidders_api::BiddersState, chat::ModerationState};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct AuctionRoutes {
        auctions: AuctionsState,
        bidders: BiddersState,
        moderation: ModerationState,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: auction_routes().merge(chat_routes()).merge(bidder_routes()),
        ..RouteTable::default()
    }
}

/// Routes that read and run an auction.
fn auction_routes() -> Routes {
    use crate::{bidders, commands, pre_bids, queries, reserves};
    mount(vec![
        routes!(queries::list),
        routes!(queries::get),
        routes!(queries::events),
        routes!(queries::export),
        routes!(reserves::get),
        routes!(commands::create),
        routes!(commands::edit),
        routes!(commands::delete),
        routes!(commands::schedule),
        routes!(commands::start),
        routes!(commands::resume),
        routes!(commands::pause),
        routes!(commands::extend),
        routes!(commands::cancel),
        routes!(pre_bids::get),
        routes!(pre_bids::place),
        routes!(pre_bids::withdraw),
        routes!(bidders::list),
        routes!(bidders::request_approval),
        routes!(bidders::set_status),
        routes!(bidders::remove_bids),
    ])
}

/// Routes for an auction's chat and its moderation.
fn chat_routes() -> Routes {
    use crate::{
        chat::{moderation, seller_lists},
        queries,
    };
    mount(vec![
        routes!(queries::chat),
        routes!(moderation::settings),
        routes!(moderation::moderate),
        routes!(seller_lists::get),
        routes!(seller_lists::change),
    ])
}

/// Routes for bidder levels, strikes and bans of guests.
fn bidder_routes() -> Routes {
    use crate::bidders_api::{guest_bans, standing};
    mount(vec![
        routes!(standing::rules),
        routes!(standing::own_record),
        routes!(standing::any_record),
        routes!(standing::clear_strikes),
        routes!(guest_bans::ban),
        routes!(guest_bans::unban),
    ])
}
