//! A seller's commission invoices, and the register of all sellers' invoices.

use super::{
    pages::{ReportReader, require_operator},
    report::TaxLine,
};
use crate::{
    balance::SellerQuery,
    state::BooksState,
    statements::paging::{self, CursorQuery},
};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::{
    Context,
    identity::{self, BusinessDetails, invoices::Invoice},
    records::Page,
};
use router_auth::AuthUser;
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    seller_identity::LegalDetails,
    sentence,
};
use router_orders::spreadsheet::{Cell, RowPage, RowSource};
use router_users::seller_bodies::legal_details;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

const INVOICES_PER_READ: usize = 12;

/// The invoice for a month's commission in one currency, in minor units. With a negative total it is a credit note.
#[derive(Serialize, ToSchema)]
pub(crate) struct CommissionInvoice {
    number: String,
    /// `YYYY-MM-DD`.
    issued_on: String,
    /// Such as `2026-11`.
    month: String,
    currency: String,
    issuer: LegalDetails,
    /// The seller's id.
    seller: String,
    /// Absent if the seller had given no identity, or once that of an erased account has been deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    customer: Option<LegalDetails>,
    /// The charges, and then the credits for the month's refunds. Tax is rounded for each lot, so a line's tax can
    /// differ slightly from its rate times its net amount.
    lines: Vec<TaxLine>,
    #[schema(value_type = i64)]
    net: i128,
    #[schema(value_type = i64)]
    tax: i128,
    #[schema(value_type = i64)]
    total: i128,
}

impl CommissionInvoice {
    fn new(seller: &Id, invoice: Invoice, customer: Option<BusinessDetails>) -> CommissionInvoice {
        let lines = invoice.commission.lines;
        let net: i128 = lines.iter().map(|line| i128::from(line.taxable)).sum();
        let tax: i128 = lines.iter().map(|line| i128::from(line.tax)).sum();
        CommissionInvoice {
            number: invoice.number,
            issued_on: invoice.issued_on,
            month: invoice.commission.month,
            currency: invoice.commission.currency.as_str().into(),
            issuer: legal_details(invoice.issuer),
            seller: String::from(seller),
            customer: customer.map(legal_details),
            lines: lines.iter().map(TaxLine::of).collect(),
            net,
            tax,
            total: net + tax,
        }
    }
}

async fn customer_of(cx: &Context, seller: &Id, invoice: &Invoice) -> Result<Option<BusinessDetails>, Problem> {
    let Some(revision) = invoice.identity_revision else {
        return Ok(None);
    };
    let found = identity::revision_of(cx, seller, revision).await?;
    Ok(found.map(|identity| identity.business_details()))
}

/// A page of a seller's invoices.
#[derive(Serialize, ToSchema)]
pub(crate) struct CommissionInvoicePage {
    /// Newest first.
    items: Vec<CommissionInvoice>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List a seller's commission invoices. Only operators can name another seller, which is recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/invoices", tag = "balances", params(SellerQuery, CursorQuery),
    responses((status = 200, body = CommissionInvoicePage), Problems<400, 401, 403, 404, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    seller: Result<Query<SellerQuery>, QueryRejection>,
    cursor: Result<Query<CursorQuery>, QueryRejection>,
) -> Result<axum::Json<CommissionInvoicePage>, Problem> {
    let seller = state.admit_reader(&user, query(seller)?.seller.as_deref()).await?;
    let after: Option<String> = query(cursor)?.decode(seller.as_str())?;
    if seller != user.id {
        require_operator(&user)?;
        let what = sentence!("Read the invoices of seller {}", seller);
        state.audit.record_ahead(user.id.as_str(), what).await?;
    }
    let page = Page {
        after: after.as_deref(),
        ..Page::last(INVOICES_PER_READ)
    };
    let invoices = state.commerce.records.list::<Invoice>(&seller, page).await?;
    let next = invoices
        .get(INVOICES_PER_READ - 1)
        .map(|last| paging::encode(seller.as_str(), &last.name));
    let mut items = Vec::new();
    for stored in invoices {
        let customer = customer_of(&state.commerce, &seller, &stored.value).await?;
        items.push(CommissionInvoice::new(&seller, stored.value, customer));
    }
    Ok(axum::Json(CommissionInvoicePage { items, next }))
}

/// A row for each line of each invoice for a period's months.
pub(super) struct InvoiceSheet(pub(super) ReportReader);

impl InvoiceSheet {
    pub(super) fn header() -> Vec<&'static str> {
        let invoice = ["issued_on", "number", "month", "seller"];
        let customer = ["legal_name", "address", "country", "register_number", "vat_number"];
        invoice.into_iter().chain(customer).chain(TaxLine::COLUMNS).collect()
    }

    async fn invoices_of(&self, seller: &Id) -> Result<Vec<Invoice>, Problem> {
        let months = &self.0.period.months;
        let mut invoices = Vec::new();
        let mut position = months.first().cloned();
        while let Some(after) = position {
            let page = Page {
                after: Some(&after),
                ..Page::first(INVOICES_PER_READ)
            };
            let mut found = self.0.cx.records.list::<Invoice>(seller, page).await?;
            found.retain(|stored| months.contains(&stored.value.commission.month));
            position = found.get(INVOICES_PER_READ - 1).map(|last| last.name.clone());
            invoices.extend(found.into_iter().map(|stored| stored.value));
        }
        Ok(invoices)
    }
}

fn line_row(seller: &Id, invoice: &Invoice, customer: &BusinessDetails, line: &TaxLine) -> Vec<Cell> {
    let texts: [&str; 8] = [
        &invoice.number,
        &invoice.commission.month,
        seller.as_str(),
        &customer.legal_name,
        &customer.address,
        &customer.country,
        &customer.register_number,
        &customer.vat_number,
    ];
    let mut row = vec![Cell::text(&invoice.issued_on)];
    row.extend(texts.map(Cell::text));
    row.extend(line.cells(invoice.commission.currency.as_str()));
    row
}

#[erased::boxed]
impl RowSource for InvoiceSheet {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        let mut rows = Vec::new();
        while let Some(seller) = self.0.next_seller().await? {
            for invoice in self.invoices_of(&seller).await? {
                let customer = customer_of(&self.0.cx, &seller, &invoice).await?.unwrap_or_default();
                for line in &invoice.commission.lines {
                    rows.push(line_row(&seller, &invoice, &customer, &TaxLine::of(line)));
                }
            }
        }
        let is_last = self.0.next_cursor().is_none();
        Ok(RowPage { rows, is_last })
    }
}
