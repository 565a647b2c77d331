//! What a seller is owed, and what they owe.

use crate::{
    pending_credits::{self, PendingCredit},
    state::BooksState,
};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    balances::{self, PayoutBlock, Wait},
    model::Money,
    order_number,
    staff::balance_etag,
};
use router_auth::{AuthUser, User};
use router_core::http::{
    problem::{Problem, Problems},
    query,
};
use router_orders::payout_wait::PayoutWait;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Selects a seller.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SellerQuery {
    /// A seller's id, for operators and auditors. The default is the caller.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    pub(crate) seller: Option<String>,
}

/// A seller's money in one currency, in minor units, after commission and fees.
#[derive(Serialize, ToSchema)]
pub(crate) struct CurrencyBalance {
    currency: String,
    /// What the site owes the seller, or, if negative, the seller the site. Beyond the amounts below, it includes
    /// commission that the seller has paid on sales that were refunded later.
    #[schema(required = false)]
    net: i64,
    /// It waits for a delivery, for the delay after one, or in the reserve.
    pending: u64,
    /// It waits for a dispute, a confirmation, the staff or a payout account.
    held: u64,
    /// It is being paid out, or leaves with the next batch. `owed` is deducted first.
    available: u64,
    /// The seller's debt, which later payouts repay.
    owed: u64,
    /// The commission on payments outside the provider, which the seller has yet to pay.
    commission_owed: u64,
    /// The parts of `pending`, `held` and `available`, by what they wait for.
    #[schema(required = false)]
    upcoming: Vec<UpcomingAmount>,
}

/// Money that waits for one reason, until one time.
#[derive(Serialize, ToSchema)]
pub(crate) struct UpcomingAmount {
    amount: u64,
    wait: PayoutWait,
    /// Unix milliseconds. For `next_batch`, when it is sent. For `period` and `reserve`, by when it is available for a
    /// batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    until_ms: Option<u64>,
}

fn upcoming_amount((wait, amount): &(Wait, Money)) -> UpcomingAmount {
    UpcomingAmount {
        amount: amount.get(),
        wait: wait.reason.into(),
        until_ms: wait.until_ms,
    }
}

/// Why a seller's due payouts are not made. `held`: by the staff. `no_account`: no payout account is ready.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BalanceBlock {
    Banned,
    Held,
    NoAccount,
}

/// The staff's hold on a seller's payouts.
#[derive(Serialize, ToSchema)]
pub(crate) struct BalanceHold {
    reason: String,
    /// Unix milliseconds.
    since_ms: u64,
    /// The operator's id. Only operators and auditors get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<String>,
}

/// Names one order.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderLabel {
    auction: String,
    offer: u32,
    /// The order number.
    pub(crate) number: String,
    pub(crate) title: String,
}

impl OrderLabel {
    pub(crate) fn new(auction: &Id, offer: u32, title: String) -> OrderLabel {
        OrderLabel {
            auction: auction.into(),
            offer,
            number: order_number(auction, offer),
            title,
        }
    }
}

/// When the earnings of a lot that opens now are sent.
#[derive(Serialize, ToSchema)]
pub(crate) struct PayoutSchedule {
    /// The least time from a delivery until they are available.
    availability_ms: u64,
    /// The share that then stays in the rolling reserve, in hundredths of a percent.
    reserve_bps: u32,
    /// How long it stays there.
    reserve_ms: u64,
    /// The least time between two batches. Available money waits at most this long.
    /// The exception is less than about 0.50 US dollars, which waits for 30 intervals, up to a month.
    batch_interval_ms: u64,
}

/// A seller's balance, as of one moment.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerBalance {
    /// The seller's id.
    seller: String,
    /// Each currency in which the seller has a ledger, by its code.
    currencies: Vec<CurrencyBalance>,
    /// Absent if due payouts are made.
    #[serde(skip_serializing_if = "Option::is_none")]
    block: Option<BalanceBlock>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<BalanceHold>,
    /// How long the payouts for lots that open now wait after their delivery, because the seller is new. Otherwise 0.
    new_seller_delay_ms: u64,
    /// `true` if the earnings of returnable lots that open now wait for the withdrawal period. `end_delay` ends that.
    #[serde(skip_serializing_if = "Option::is_none")]
    awaits_withdrawals: Option<bool>,
    /// Absent unless the lots that open now are paid from the balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    payout_schedule: Option<PayoutSchedule>,
    /// The first 100 orders with a payout or a refund that cannot finish without an operator.
    stuck_orders: Vec<OrderLabel>,
    /// The staff's credits that wait, oldest first. Only operators and auditors get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pending_credits: Option<Vec<PendingCredit>>,
    /// Staff send it as `If-Match` with an action, to get 412 if a colleague has taken one since.
    etag: String,
}

pub(crate) async fn read(state: &BooksState, reader: &User, seller: Id) -> Result<SellerBalance, Problem> {
    // It is read first, so that the tag is never newer than the figures.
    let etag = balance_etag(&state.commerce, &seller).await?;
    let pending_credits = pending_credits::read(&state.commerce, reader, &seller).await?;
    let balance = balances::read(&state.commerce, &seller).await?;
    let currencies = balance.currencies.into_iter().map(|(currency, sums)| CurrencyBalance {
        upcoming: balance
            .upcoming
            .get(&currency)
            .into_iter()
            .flatten()
            .map(upcoming_amount)
            .collect(),
        currency,
        net: sums.net().clamp(i64::MIN.into(), i64::MAX.into()) as i64,
        pending: sums.pending.get(),
        held: sums.held.get(),
        available: sums.available.get(),
        owed: sums.owed.get(),
        commission_owed: sums.commission_owed.get(),
    });
    let policy = state.commerce.balance_policy();
    let terms = balances::earning_terms(&state.commerce);
    let stuck = balance.stuck.into_iter();
    Ok(SellerBalance {
        etag: etag.into(),
        pending_credits,
        seller: String::from(&seller),
        currencies: currencies.collect(),
        block: balance.block.map(|block| match block {
            PayoutBlock::Banned => BalanceBlock::Banned,
            PayoutBlock::Held => BalanceBlock::Held,
            PayoutBlock::NoAccount => BalanceBlock::NoAccount,
        }),
        hold: balance.hold.map(|hold| BalanceHold {
            reason: hold.reason,
            since_ms: hold.since_ms,
            by: reader.can_audit().then(|| String::from(&hold.by)),
        }),
        new_seller_delay_ms: balance.new_seller_delay_ms,
        awaits_withdrawals: balance.awaits_withdrawals.then_some(true),
        payout_schedule: policy.zip(terms).map(|(policy, terms)| PayoutSchedule {
            availability_ms: terms.availability_ms,
            reserve_bps: terms.reserve_bps,
            reserve_ms: terms.reserve_ms,
            batch_interval_ms: policy.batch_interval_ms,
        }),
        stuck_orders: (stuck.map(|lot| OrderLabel::new(&lot.auction, lot.offer, lot.title))).collect(),
    })
}

/// Get a seller's balance: what is pending, held, available and owed, and why payouts wait.
#[utoipa::path(get, path = "/api/v1/balance", tag = "balances", params(SellerQuery),
    responses((status = 200, body = SellerBalance), Problems<400, 401, 403, 404, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<SellerQuery>, QueryRejection>,
) -> Result<axum::Json<SellerBalance>, Problem> {
    let seller = state.admit_reader(&user, query(params)?.seller.as_deref()).await?;
    Ok(axum::Json(read(&state, &user, seller).await?))
}
