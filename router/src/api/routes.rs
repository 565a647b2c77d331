//! Collects the routes of the feature crates, for the router and for the OpenAPI description.

use super::problem_catalog;
use crate::app_state::Features;
use axum::Router;
use router_accounts::AccountRoutes;
use router_admin::AdminRoutes;
use router_auctions::AuctionRoutes;
use router_auth::route_state::ExtractorState;
use router_books::BookRoutes;
use router_core::http::route_table::{RouteGroups, RouteTable, mount};
use router_history::HistoryRoutes;
use router_inbox::InboxRoutes;
use router_live::LiveRoutes;
use router_media::MediaRoutes;
use router_orders::OrderRoutes;
use router_outbound::PushRoutes;
use router_shows::ShowRoutes;
use router_site::SiteRoutes;
use router_socket::SocketRoutes;
use utoipa_axum::routes;

fn own_routes() -> RouteTable<()> {
    RouteTable {
        unsharded: mount(vec![routes!(problem_catalog::list)]),
        ..RouteTable::default()
    }
}

/// Generates both functions from one list, so that no route is served without its description.
macro_rules! feature_crates {
    ($($routes:ident { $($field:ident: $($source:ident).+),+ })*) => {
        /// Every route, with its state.
        pub(super) fn bind(features: &Features, extractors: &ExtractorState) -> RouteGroups<Router> {
            own_routes().with_state(&())
                $(.merge($routes { $($field: features.$($source).+.clone()),+ }.bind(extractors)))*
        }

        /// Adds every operation, and the schemas that it uses, to `description`.
        pub(super) fn describe(description: &mut utoipa::openapi::OpenApi) {
            own_routes().describe(description);
            $($routes::describe(description);)*
        }
    };
}

feature_crates! {
    HistoryRoutes { history: history }
    PushRoutes { push: services.push }
    LiveRoutes { bids: bids }
    AuctionRoutes { auctions: auctions, bidders: bidders, moderation: moderation }
    MediaRoutes { hls: hls, item_media: item_media, recordings: recordings, video: video }
    SiteRoutes { site: site, social: social }
    ShowRoutes {
        auctions: auctions, moderation: moderation, public_pages: public_pages, search: search, shows: shows,
        video: video
    }
    OrderRoutes { after_sale: after_sale, orders: orders, payments: payments }
    BookRoutes { books: books }
    InboxRoutes { inbox: inbox }
    SocketRoutes { ws: ws }
    AccountRoutes { accounts: accounts, export: export, my_auctions: my_auctions }
    AdminRoutes { admin: admin, consistency: consistency, webhooks: failed_webhooks }
}
