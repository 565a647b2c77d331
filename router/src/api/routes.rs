//! The route table. A handler's `#[utoipa::path]` annotation holds its method and path, and its one entry here both
//! mounts it and puts it in the OpenAPI description.
//!
//! The table needs no application state, so `rushroom openapi` builds it without a node. Each `routes!` names one
//! handler: given several with different paths, utoipa-axum would mount all of them at every one of those paths.

use super::{deprecated, problem_catalog};
use crate::app_state::AppState;
use axum::{
    middleware,
    routing::{MethodRouter, options},
};
use utoipa_axum::{
    router::{OpenApiRouter, UtoipaMethodRouter},
    routes,
};

/// A handler with its description.
type Route = UtoipaMethodRouter<AppState>;
type Routes = OpenApiRouter<AppState>;

/// Every described route, grouped by the middleware that it needs.
pub(super) struct RouteTable {
    /// Routes that work without the cluster map.
    pub(super) unsharded: Routes,
    /// Routes that address an auction or an account. They need the cluster map to find its shard.
    pub(super) sharded: Routes,
    /// Backup and restore routes, which are exempt from the request timeout.
    pub(super) backups: Routes,
    /// Upload routes, which are exempt from the request timeout.
    pub(super) uploads: Routes,
    /// HLS routes, which hold requests and have their own timeout.
    pub(super) hls: Routes,
}

impl RouteTable {
    pub(super) fn new() -> RouteTable {
        let sharded = auction_routes()
            .merge(chat_routes())
            .merge(recording_routes())
            .merge(discovery_routes())
            .merge(show_routes())
            .merge(order_routes())
            .merge(after_sale_routes())
            .merge(payment_routes())
            .merge(bidder_routes())
            .merge(video_routes())
            .merge(account_routes())
            .merge(social_routes())
            .merge(site_routes())
            .merge(item_media_routes())
            .merge(operator_routes());
        RouteTable {
            unsharded: bootstrap_routes().merge(media_session_routes()).merge(cluster_routes()),
            sharded,
            backups: backup_routes(),
            uploads: upload_routes(),
            hls: hls_routes(),
        }
    }

    /// Adds every operation, and the schemas that it uses, to `description`.
    pub(super) fn describe(self, description: &mut utoipa::openapi::OpenApi) {
        let RouteTable {
            unsharded,
            sharded,
            backups,
            uploads,
            hls,
        } = self;
        for group in [unsharded, sharded, backups, uploads, hls] {
            description.merge(group.into_openapi());
        }
    }
}

/// Mounts each route at its path, and at its deprecated path if it has one.
fn mount<const N: usize>(list: [Route; N]) -> Routes {
    list.into_iter().fold(Routes::default(), |mut router, route| {
        let (_, described, methods) = &route;
        for old_path in described.paths.keys().filter_map(|path| deprecated::old_path(path)) {
            router = router.route(old_path, methods.clone());
        }
        router.routes(route)
    })
}

/// Adds a protocol's `OPTIONS` handler at a route's path. It is not an operation of the description.
fn with_options((schemas, described, methods): Route, handler: MethodRouter<AppState>) -> Route {
    (schemas, described, methods.merge(handler))
}

/// Routes that a client calls before it has a token.
fn bootstrap_routes() -> Routes {
    use crate::accounts::{guest, login};
    mount([
        routes!(problem_catalog::list),
        routes!(guest::guest),
        routes!(login::providers),
        routes!(login::jwks),
    ])
}

/// Routes that control an existing WHIP or WHEP session.
fn media_session_routes() -> Routes {
    use crate::video::whip_whep;
    mount([
        routes!(whip_whep::get_session),
        routes!(whip_whep::end),
        routes!(whip_whep::patch),
        routes!(whip_whep::select_layer),
    ])
}

/// Routes that inspect and change the cluster.
fn cluster_routes() -> Routes {
    use crate::admin::{cluster, consistency, handlers, tokens};
    mount([
        routes!(cluster::status),
        routes!(cluster::activity),
        routes!(cluster::add),
        routes!(cluster::start),
        routes!(cluster::stop),
        routes!(handlers::overview),
        routes!(handlers::events),
        routes!(handlers::explain),
        routes!(handlers::transfer),
        routes!(handlers::change),
        routes!(handlers::versions),
        routes!(consistency::check_consistency),
        routes!(consistency::repair_consistency),
        routes!(tokens::access),
    ])
}

fn backup_routes() -> Routes {
    use crate::admin::backup;
    mount([
        routes!(backup::download),
        routes!(backup::restore),
        routes!(backup::recover),
    ])
}

fn upload_routes() -> Routes {
    use crate::item_media::tus;
    mount([
        routes!(tus::offset),
        routes!(tus::append),
        routes!(tus::terminate),
        routes!(tus::method_override),
    ])
}

fn hls_routes() -> Routes {
    use crate::hls::handlers;
    mount([routes!(handlers::index), routes!(handlers::file)])
}

/// Routes for API tokens, the audit log and media jobs.
fn operator_routes() -> Routes {
    use crate::{admin::tokens, history, item_media::jobs};
    mount([
        routes!(tokens::list),
        routes!(tokens::create),
        routes!(tokens::revoke),
        routes!(history::handlers::audit),
        routes!(jobs::list),
        routes!(jobs::retry),
    ])
}

/// Routes that read and run an auction.
fn auction_routes() -> Routes {
    use crate::auctions::{bidders, commands, pre_bids, queries, standing};
    mount([
        routes!(queries::list),
        routes!(queries::get),
        routes!(queries::events),
        routes!(queries::export),
        routes!(commands::create),
        routes!(commands::edit),
        routes!(commands::delete),
        routes!(commands::schedule),
        routes!(commands::start),
        routes!(commands::resume),
        routes!(commands::pause),
        routes!(commands::extend),
        routes!(commands::cancel),
        routes!(commands::bid),
        routes!(pre_bids::get),
        routes!(pre_bids::place),
        routes!(pre_bids::withdraw),
        routes!(bidders::list),
        routes!(bidders::request_approval),
        routes!(bidders::set_status),
        routes!(standing::get),
    ])
}

/// Routes for an auction's chat and its moderation.
fn chat_routes() -> Routes {
    use crate::{auctions::queries, chat::moderation, history};
    mount([
        routes!(queries::chat),
        routes!(history::handlers::chat),
        routes!(history::handlers::moderation_log),
        routes!(moderation::settings),
        routes!(moderation::moderate),
    ])
}

/// Routes for recordings and receipts.
fn recording_routes() -> Routes {
    use crate::recordings::{handlers, receipt};
    mount([
        routes!(handlers::list),
        routes!(handlers::playlist),
        routes!(handlers::sale),
        routes!(handlers::file),
        routes!(receipt::receipt),
    ])
}

/// Routes for search, and for the public pages whose responses a CDN may share.
fn discovery_routes() -> Routes {
    use crate::{
        public_pages::{home, show_search, snapshot},
        search,
    };
    mount([
        routes!(search::handlers::search),
        routes!(search::handlers::history),
        routes!(home::home),
        routes!(show_search::search),
        routes!(snapshot::snapshot),
    ])
}

/// Routes for shows and their lots.
fn show_routes() -> Routes {
    use crate::shows::{batches, handlers, lot_details, lots, stage};
    mount([
        routes!(handlers::list),
        routes!(handlers::create),
        routes!(handlers::get),
        routes!(handlers::edit),
        routes!(handlers::end),
        routes!(handlers::of_auction),
        routes!(batches::add),
        routes!(lot_details::get),
        routes!(lots::add),
        routes!(lots::reorder),
        routes!(lots::remove),
        routes!(lots::next),
        routes!(lots::skip),
        routes!(lots::requeue),
        routes!(lots::relist),
        routes!(stage::create_stream_key),
        routes!(stage::encoder_status),
        routes!(stage::chat),
        routes!(stage::chat_settings),
        routes!(stage::moderate),
        routes!(stage::set_bidder_status),
    ])
}

/// Routes for checkout, payment and shipping.
fn order_routes() -> Routes {
    use crate::orders::{
        actions, checkout, details, export, guests, handlers, ledger, lists, offers, parcels, settings, staff,
    };
    mount([
        routes!(handlers::order),
        routes!(handlers::advance),
        routes!(details::get_order),
        routes!(details::history),
        routes!(lists::first_api_list),
        routes!(lists::purchases),
        routes!(lists::sales),
        routes!(offers::sale_terms),
        routes!(offers::create),
        routes!(offers::next),
        routes!(checkout::quote),
        routes!(checkout::check_out),
        routes!(actions::act),
        routes!(actions::mark_paid),
        routes!(ledger::get),
        routes!(export::sales_csv),
        routes!(export::sales_xlsx),
        routes!(parcels::list::list_parcels),
        routes!(parcels::sheet::shipping_list),
        routes!(parcels::recap::show_recap),
        routes!(settings::get_settings),
        routes!(settings::put_settings),
        routes!(settings::shipping_rates),
        routes!(guests::claim),
        routes!(staff::report::get),
        routes!(staff::search::all_orders),
        routes!(staff::export::orders_csv),
        routes!(staff::export::orders_xlsx),
    ])
}

/// Routes for an order's messages, problems and rating.
fn after_sale_routes() -> Routes {
    use crate::aftersale::{disputes, messages, ratings, summary};
    mount([
        routes!(summary::get),
        routes!(messages::list),
        routes!(messages::send),
        routes!(messages::mark_read),
        routes!(messages::report_problem),
        routes!(messages::list_unread),
        routes!(ratings::rate),
        routes!(ratings::reputation),
        routes!(ratings::recent),
        routes!(ratings::remove),
        routes!(disputes::list),
    ])
}

/// Routes for saved cards, payout accounts and the card processor.
fn payment_routes() -> Routes {
    use crate::payments_api::{payout_account, reconciliation, site, wallet, webhook};
    mount([
        routes!(site::get),
        routes!(webhook::receive),
        routes!(reconciliation::get),
        routes!(wallet::get),
        routes!(wallet::put_address),
        routes!(wallet::delete_address),
        routes!(wallet::delete_card),
        routes!(wallet::start_card_setup),
        routes!(payout_account::get),
        routes!(payout_account::start_onboarding),
    ])
}

/// Routes for bidder levels, strikes and bans of guests.
fn bidder_routes() -> Routes {
    use crate::bidders_api::{guest_bans, standing};
    mount([
        routes!(standing::rules),
        routes!(standing::own_record),
        routes!(standing::any_record),
        routes!(standing::clear_strikes),
        routes!(guest_bans::ban),
        routes!(guest_bans::unban),
    ])
}

/// Routes that start a live video session.
fn video_routes() -> Routes {
    use crate::video::{encoder, gateway, stream_key, whip_whep};
    mount([
        routes!(stream_key::create),
        routes!(encoder::status),
        routes!(gateway::authorize_client),
        routes!(whip_whep::get_whip),
        with_options(routes!(whip_whep::publish), options(whip_whep::options)),
        routes!(whip_whep::get_whep),
        with_options(routes!(whip_whep::watch), options(whip_whep::options)),
    ])
}

/// Routes for login and accounts.
fn account_routes() -> Routes {
    use crate::{
        accounts::{export, handles, identities, login, my_auctions, profile},
        push,
    };
    mount([
        routes!(login::begin),
        routes!(login::callback),
        routes!(login::refresh),
        routes!(login::sign_out),
        routes!(profile::get),
        routes!(profile::change),
        routes!(profile::erase),
        routes!(profile::names),
        routes!(profile::get_any),
        routes!(profile::administer),
        routes!(export::export),
        routes!(identities::add),
        routes!(identities::create_ticket),
        routes!(identities::remove),
        routes!(handles::take),
        routes!(handles::find),
        routes!(push::handlers::key),
        routes!(push::handlers::subscribe),
        routes!(my_auctions::list),
        routes!(my_auctions::watch),
    ])
}

/// Routes for profiles, follows, reminders and reports.
fn social_routes() -> Routes {
    use crate::social::{follows, images, notifications, profiles, reminders, reports, user_directory};
    mount([
        routes!(profiles::get),
        routes!(profiles::set),
        routes!(follows::list),
        routes!(follows::follow),
        routes!(follows::unfollow),
        routes!(notifications::list),
        routes!(reminders::list),
        routes!(reminders::set),
        routes!(reminders::delete),
        routes!(images::get),
        routes!(images::set),
        routes!(images::delete),
        routes!(images::take_down),
        routes!(reports::create),
        routes!(reports::list),
        routes!(reports::resolve),
        routes!(user_directory::search),
    ])
}

/// Routes for the site's settings and documents, consent, and the approval of sellers.
fn site_routes() -> Routes {
    use crate::site::{applications, consents, documents, logo, settings, summary};
    mount([
        routes!(summary::get),
        routes!(settings::get),
        routes!(settings::put),
        routes!(logo::get),
        routes!(logo::put),
        routes!(logo::delete),
        routes!(documents::get),
        routes!(documents::publish),
        routes!(documents::withdraw),
        routes!(consents::own),
        routes!(consents::accept),
        routes!(consents::of_user),
        routes!(applications::own),
        routes!(applications::submit),
        routes!(applications::list),
        routes!(applications::decide),
    ])
}

/// Routes for item images and videos.
fn item_media_routes() -> Routes {
    use crate::item_media::{handlers, tus};
    mount([
        routes!(handlers::list),
        routes!(handlers::arrange),
        with_options(routes!(tus::create), options(tus::capabilities)),
        routes!(tus::presign),
        routes!(handlers::delete),
        routes!(handlers::cover),
        routes!(handlers::file),
        routes!(handlers::signed_file),
    ])
    .route_layer(middleware::from_fn(tus::check_version))
}
