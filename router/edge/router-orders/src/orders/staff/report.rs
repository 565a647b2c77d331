//! The site's sales report, for the staff's dashboard.

use super::authorize;
use crate::orders::{OrdersState, dto::OrderParty};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    model::ledger::Account,
    sales_report::{self, CurrencyReport, Period, SellerReport},
    sales_totals::SalesTotals,
};
use futures_util::future::join_all;
use router_auth::AuthUser;
use router_core::http::{
    problem::{Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const DEFAULT_DAYS: u32 = 30;

/// The days to report.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PeriodQuery {
    /// The start of the first day in Unix milliseconds, rounded down to an hour. Send a local midnight to get local
    /// days. By default, the last day is the current one in UTC.
    from_ms: Option<u64>,
    /// The number of days, of 24 hours each. The default is 30.
    #[param(minimum = 1, maximum = 366)]
    days: Option<u32>,
}

/// Sums of ledger entries, in minor units. Each counts when it was posted, so a refund does not change an earlier day.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedTotals {
    /// What buyers paid, with shipping.
    #[schema(value_type = i64)]
    paid: i128,
    /// What buyers were granted back.
    #[schema(value_type = i64)]
    refunds: i128,
    /// The operator's share, less that of the refunded sales.
    #[schema(value_type = i64)]
    commission: i128,
}

impl From<SalesTotals> for ReportedTotals {
    fn from(totals: SalesTotals) -> ReportedTotals {
        ReportedTotals {
            paid: totals.paid,
            refunds: totals.refunds,
            commission: totals.commission,
        }
    }
}

/// One day's sales.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedDay {
    /// Unix milliseconds.
    start_ms: u64,
    totals: ReportedTotals,
}

/// One seller's sales.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedSeller {
    seller: OrderParty,
    totals: ReportedTotals,
    /// The commission that the operator has not collected from this seller, of all time.
    #[schema(value_type = i64)]
    commission_owed: i128,
}

/// All sellers' current balances, in minor units. They do not depend on the period.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedBalances {
    /// What buyers still owe.
    #[schema(value_type = i64)]
    unpaid: i128,
    /// What the payment provider or the operator holds.
    #[schema(value_type = i64)]
    escrow: i128,
    /// The refunds that buyers have not received.
    #[schema(value_type = i64)]
    refunds_owed: i128,
    /// The commission that the operator has not collected.
    #[schema(value_type = i64)]
    commission_owed: i128,
    /// The sellers' debts, less their credits.
    #[schema(value_type = i64)]
    debt: i128,
}

/// The sales in one currency.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedCurrency {
    currency: String,
    /// The sum of `days`.
    totals: ReportedTotals,
    /// Every day of the period, oldest first.
    days: Vec<ReportedDay>,
    /// The number of sellers with a payment or a refund in the period.
    sellers: u64,
    /// The 20 of them who were paid most, in descending order.
    top_sellers: Vec<ReportedSeller>,
    balances: ReportedBalances,
}

/// The site's sales. Currencies are never converted.
#[derive(Serialize, ToSchema)]
pub(crate) struct SalesReport {
    /// Each currency in which a lot was ever sold, by its code.
    currencies: Vec<ReportedCurrency>,
}

async fn render_seller(state: &OrdersState, report: SellerReport) -> ReportedSeller {
    ReportedSeller {
        seller: state.party(&report.seller).await,
        totals: report.totals.into(),
        commission_owed: -report.balances.of(Account::CommissionOwed),
    }
}

async fn render(state: &OrdersState, period: Period, currency: String, report: CurrencyReport) -> ReportedCurrency {
    let (mut sum, mut days, mut sellers) = (SalesTotals::default(), Vec::new(), Vec::new());
    for start_ms in period.day_starts_ms() {
        let day = report.days.get(&start_ms).copied().unwrap_or_default();
        sum += day;
        let totals = day.into();
        days.push(ReportedDay { start_ms, totals });
    }
    for seller in report.top_sellers {
        sellers.push(render_seller(state, seller));
    }
    ReportedCurrency {
        currency,
        totals: sum.into(),
        days,
        sellers: report.sellers,
        top_sellers: join_all(sellers).await,
        balances: ReportedBalances {
            unpaid: report.balances.of(Account::Receivable),
            escrow: report.balances.of(Account::Escrow),
            refunds_owed: -report.balances.of(Account::RefundsOwed),
            debt: -report.balances.of(Account::Debt),
            commission_owed: -report.balances.of(Account::CommissionOwed),
        },
    }
}

/// Get the site's sales by currency, day and seller, from all sellers' ledgers. For operators and auditors. It fails if
/// a shard is unavailable.
#[utoipa::path(get, path = "/api/v1/admin/sales", tag = "orders", params(PeriodQuery),
    responses((status = 200, body = SalesReport), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PeriodQuery>, QueryRejection>,
) -> Result<axum::Json<SalesReport>, Problem> {
    authorize(&state, &user)?;
    let PeriodQuery { from_ms, days } = query(params)?;
    let period = Period::new(from_ms, days.unwrap_or(DEFAULT_DAYS), state.commerce.now_ms())?;
    let mut currencies = Vec::new();
    for (currency, report) in sales_report::read(&state.commerce, period).await? {
        currencies.push(render(&state, period, currency, report).await);
    }
    Ok(axum::Json(SalesReport { currencies }))
}
