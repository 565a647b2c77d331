//! The routes of orders, what follows a sale, and payments.

use crate::{aftersale::AfterSaleState, orders::OrdersState, payments_api::PaymentsState};
use router_core::http::route_table::{RouteTable, mount};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct OrderRoutes {
        after_sale: AfterSaleState,
        orders: OrdersState,
        payments: PaymentsState,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        sharded: order_routes().merge(after_sale_routes()).merge(payment_routes()),
        ..RouteTable::default()
    }
}

/// Routes for checkout, payment and shipping.
#[expect(deprecated, reason = "the previous release's page reads one of them")]
fn order_routes() -> Routes {
    use crate::orders::{
        actions, checkout, details, export, guests, ledger, lists, offers, parcels, previous_page, settings, staff,
    };
    mount(vec![
        routes!(previous_page::get),
        routes!(details::get_order),
        routes!(details::history),
        routes!(parcels::receipt::get),
        routes!(lists::summaries),
        routes!(lists::purchases),
        routes!(lists::sales),
        routes!(crate::sale_terms::sale_terms),
        routes!(offers::create),
        routes!(offers::next),
        routes!(checkout::quote),
        routes!(checkout::check_out),
        routes!(actions::act),
        routes!(actions::mark_paid),
        routes!(actions::mark_refunded),
        routes!(ledger::get),
        routes!(export::sales_csv),
        routes!(export::sales_xlsx),
        routes!(parcels::list::list_parcels),
        routes!(parcels::sheet::shipping_list),
        routes!(parcels::recap::show_recap),
        routes!(settings::get_settings),
        routes!(settings::put_settings),
        routes!(settings::shipping_rates),
        routes!(crate::site_shipping::get),
        routes!(crate::site_shipping::put),
        routes!(guests::claim),
        routes!(staff::report::get),
        routes!(staff::search::all_orders),
        routes!(staff::export::orders_csv),
        routes!(staff::export::orders_xlsx),
    ])
}

/// Routes for an order's messages, problems and rating.
fn after_sale_routes() -> Routes {
    use crate::aftersale::{chargebacks, disputes, messages, photos, ratings, summary};
    mount(vec![
        routes!(summary::get),
        routes!(messages::list),
        routes!(messages::send),
        routes!(messages::mark_read),
        routes!(messages::report_problem),
        routes!(messages::list_unread),
        routes!(photos::get),
        routes!(chargebacks::list),
        routes!(chargebacks::put_statement),
        routes!(ratings::rate),
        routes!(ratings::reputation),
        routes!(ratings::recent),
        routes!(ratings::remove),
        routes!(disputes::list),
    ])
}

/// Routes for saved cards, payout accounts and the card processor.
fn payment_routes() -> Routes {
    use crate::payments_api::{debt, payout_account, reconciliation, site, wallet, webhook};
    mount(vec![
        routes!(site::get),
        routes!(webhook::receive),
        routes!(webhook::receive_by_name),
        routes!(webhook::get_form),
        routes!(webhook::submit_form),
        routes!(reconciliation::get),
        routes!(debt::start),
        routes!(wallet::get),
        routes!(wallet::put_address),
        routes!(wallet::delete_address),
        routes!(wallet::delete_card),
        routes!(wallet::start_card_setup),
        routes!(payout_account::get),
        routes!(payout_account::start_onboarding),
        routes!(payout_account::open_dashboard),
        routes!(payout_account::get_any),
        routes!(payout_account::reset),
    ])
}
