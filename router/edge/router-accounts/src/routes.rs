//! The routes of sign-in and accounts.

use crate::{AccountsState, export::ExportState, my_auctions::MyAuctionsState};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct AccountRoutes {
        accounts: AccountsState,
        export: ExportState,
        my_auctions: MyAuctionsState,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        unsharded: bootstrap_routes(),
        sharded: account_routes(),
        ..RouteTable::default()
    }
}

/// Routes that a client calls before it has a token.
fn bootstrap_routes() -> Routes {
    use crate::{guest, guest_cookie, login};
    mount(vec![
        routes!(guest::guest),
        routes!(guest_cookie::store),
        routes!(guest_cookie::read),
        routes!(login::providers),
        routes!(login::jwks),
    ])
}

/// Routes for login and accounts.
fn account_routes() -> Routes {
    use crate::{export, handles, identities, login, my_auctions, profile};
    mount(vec![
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
        routes!(my_auctions::list),
        routes!(my_auctions::watch),
    ])
}
