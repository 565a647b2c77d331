//! A seller's ledger and sales totals.

use super::OrdersState;
use auction::{Id, Reason};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    lists::ReadLedger,
    model::{
        EventKind,
        ledger::{Account, Balances},
    },
    records::SellerEntryKind,
};
use router_auth::AuthUser;
use router_core::http::{
    problem::{EdgeCode, Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const PAGE_MAX: usize = 100;

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct LedgerQuery {
    /// A seller's id, for operators and auditors. The default is the caller.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
    /// At most 100.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// An amount in one account, in minor units. Debits are positive and credits negative.
#[derive(Serialize, ToSchema)]
pub(crate) struct LedgerPosting {
    /// The account. Later releases may add values.
    ///
    /// - `receivable`: what buyers still owe.
    /// - `escrow`: what the payment provider or the operator holds.
    /// - `seller_cash`: what the seller has received, directly or as payouts.
    /// - `sales`, `shipping`: the prices and shipping fees of the lots that were not cancelled unpaid.
    /// - `commission`, `commission_owed`: the operator's share of paid sales, and the part not yet collected.
    /// - `refunds`, `refunds_owed`: what buyers were granted back, and the part not yet returned.
    /// - `debt`: negative for what the seller owes the operator, and positive for a credit, such as unsent earnings.
    /// - `chargebacks`: what banks have taken back, beyond `refunds`.
    /// - `fees`: the seller's processing and dispute fees.
    /// - `adjustments`: what staff have charged or credited.
    /// - `tax_collected`: the tax that buyers have paid on top of prices and shipping fees.
    /// - `tax_withheld`: the site's tax on sales and commission, which it collects through `commission_owed`.
    ///
    /// Only operators and auditors see these:
    ///
    /// - `provider_balance`: the operator's balance at the provider that comes from this seller.
    /// - `provider_fees`: the provider's fees.
    /// - `provider_funds`: the counterpart of those two accounts.
    /// - `tax_owed`: what the site owes tax authorities.
    /// - `provider_tax`, `outside_tax`: the parts of it that were paid through and outside the provider.
    #[schema(value_type = String)]
    account: Account,
    #[schema(value_type = i64)]
    amount: i128,
}

/// The operator's accounts sum to zero, so the others still do without them.
fn postings(balances: &Balances, is_staff: bool) -> Vec<LedgerPosting> {
    let posting = |(account, amount)| LedgerPosting { account, amount };
    let visible = balances
        .iter()
        .filter(|(account, _)| is_staff || !account.is_operators());
    visible.map(posting).collect()
}

/// A seller's balances in one currency.
#[derive(Serialize, ToSchema)]
pub(crate) struct LedgerBalance {
    currency: String,
    /// The accounts that are not at zero. They sum to zero.
    accounts: Vec<LedgerPosting>,
}

/// The change that one action made.
#[derive(Serialize, ToSchema)]
pub(crate) struct LedgerEntry {
    /// The event of the order's history that caused it.
    #[schema(value_type = Option<String>)]
    event: Option<EventKind>,
    /// The auctions that the event concerned.
    lots: Vec<String>,
    currency: String,
    /// Unix milliseconds.
    at_ms: u64,
    /// They sum to zero.
    postings: Vec<LedgerPosting>,
    /// The provider's ids of the charge, and of its refunds, payouts, reversals and disputes that changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    references: Vec<String>,
    /// For an entry without an order: `adjustment`, `commission_paid`, `debt_paid`, `overdraft` or `credit_payout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    kind: Option<SellerEntryKind>,
    /// The reason that the staff gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

/// The current balances and a page of entries, as of one moment.
#[derive(Serialize, ToSchema)]
pub(crate) struct LedgerPage {
    balances: Vec<LedgerBalance>,
    /// Newest first. A page may have fewer than `limit` although more follow.
    items: Vec<LedgerEntry>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// Get a seller's double-entry ledger.
#[utoipa::path(get, path = "/api/v1/ledger", tag = "orders", params(LedgerQuery),
    responses((status = 200, body = LedgerPage), Problems<400, 401, 403, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<LedgerQuery>, QueryRejection>,
) -> Result<axum::Json<LedgerPage>, Problem> {
    state.limits.check_command(&user)?;
    let LedgerQuery { seller, limit, cursor } = query(params)?;
    let seller = seller.map_or_else(|| Some(user.id.clone()), |seller| Id::parse(&seller));
    let seller = seller.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_field("seller", "must be a user id"))?;
    if seller != user.id && !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("other ledgers require the operator or auditor role"));
    }
    let limit = limit.map_or(50, |limit| limit as usize).clamp(1, PAGE_MAX);
    let before = cursor.filter(|cursor| !cursor.is_empty());
    let page = state.commerce.call(&ReadLedger { seller, before, limit }).await?;
    let next = page.entries.get(limit - 1).map(|(cursor, _)| cursor.clone());
    let balances = page.balances.into_iter().map(|(currency, balances)| LedgerBalance {
        currency,
        accounts: postings(&balances, user.can_audit()),
    });
    let items = page.entries.into_iter().map(|(_, entry)| LedgerEntry {
        event: entry.cause,
        lots: entry.lots.iter().map(String::from).collect(),
        currency: entry.currency.as_str().into(),
        at_ms: entry.at_ms,
        postings: postings(&entry.postings, user.can_audit()),
        references: entry.references,
        kind: entry.seller_entry.as_ref().map(|own| own.kind),
        reason: entry.seller_entry.map(|own| own.reason).filter(|text| !text.is_empty()),
    });
    Ok(axum::Json(LedgerPage {
        balances: balances.collect(),
        items: items.filter(|item| !item.postings.is_empty()).collect(),
        next,
    }))
}
