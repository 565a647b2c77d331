//! The site's tax report: a period's tax by currency, kind, jurisdiction and rate.

use super::{pages::ReportReader, period::PeriodQuery};
use crate::{state::BooksState, statements::paging::CursorQuery};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::statements::TaxSums;
use commerce_types::tax::{TaxKind, TaxPosting};
use router_auth::AuthUser;
use router_core::http::{
    problem::{Problem, Problems},
    query,
};
use router_orders::spreadsheet::{Cell, RowPage, RowSource};
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// What was taxed at one rate, in minor units. Refunds count as negative amounts.
#[derive(Serialize, ToSchema)]
pub(crate) struct TaxLine {
    /// The site owes the tax of `site_sale` and `commission`, and sellers that of `seller_sale` and `reverse_charge`.
    #[schema(value_type = String)]
    kind: &'static str,
    /// Such as `US-CA`. Empty for commission.
    jurisdiction: String,
    /// In parts per million.
    rate_ppm: u32,
    /// The amount without tax.
    net: i64,
    tax: i64,
}

impl TaxLine {
    pub(super) const COLUMNS: [&'static str; 5] = ["currency", "kind", "rate_percent", "net", "tax"];

    pub(super) fn of(posting: &TaxPosting) -> TaxLine {
        TaxLine {
            kind: match posting.kind {
                TaxKind::SiteSale => "site_sale",
                TaxKind::SellerSale => "seller_sale",
                TaxKind::Commission => "commission",
                TaxKind::ReverseCharge => "reverse_charge",
            },
            jurisdiction: posting.jurisdiction.clone(),
            rate_ppm: posting.rate_ppm,
            net: posting.taxable,
            tax: posting.tax,
        }
    }

    pub(super) fn cells(&self, currency: &str) -> [Cell; 5] {
        [
            Cell::text(currency),
            Cell::text(self.kind),
            Cell::Literal((f64::from(self.rate_ppm) / 10_000.0).to_string()),
            Cell::amount(self.net.into(), currency),
            Cell::amount(self.tax.into(), currency),
        ]
    }
}

/// The tax in one currency.
#[derive(Serialize, ToSchema)]
pub(crate) struct TaxReportSums {
    currency: String,
    lines: Vec<TaxLine>,
    /// The change of the ledgers' `tax_owed`. It equals the tax of the `site_sale` and `commission` lines.
    #[schema(value_type = i64)]
    tax_owed: i128,
}

/// A page of the tax report. It covers a part of the ledgers, so add up the pages.
#[derive(Serialize, ToSchema)]
pub(crate) struct TaxReport {
    /// The start of the period, in Unix milliseconds.
    from_ms: u64,
    /// The start of the next period.
    to_ms: u64,
    items: Vec<TaxReportSums>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

pub(super) struct TaxSheet {
    reader: ReportReader,
    currencies: BTreeMap<String, TaxSums>,
}

impl TaxSheet {
    pub(super) fn new(reader: ReportReader) -> TaxSheet {
        TaxSheet {
            reader,
            currencies: BTreeMap::new(),
        }
    }

    pub(super) fn header() -> Vec<&'static str> {
        ["period", "jurisdiction"].into_iter().chain(TaxLine::COLUMNS).collect()
    }

    async fn add_page(&mut self) -> Result<(), Problem> {
        let bounds_ms = [self.reader.period.start_ms(), self.reader.period.to_ms];
        while let Some(part) = self.reader.next_part(&bounds_ms).await? {
            for (currency, figures) in part.currencies {
                let sums = self.currencies.entry(currency).or_default();
                sums.include(&figures.tax.rows, figures.tax.owed);
            }
        }
        self.currencies.retain(|_, sums| *sums != TaxSums::default());
        Ok(())
    }
}

#[erased::boxed]
impl RowSource for TaxSheet {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        self.add_page().await?;
        let is_last = self.reader.next_cursor().is_none();
        let period = self.reader.period.name.as_str();
        let mut rows = Vec::new();
        for (currency, sums) in self.currencies.iter().filter(|_| is_last) {
            for posting in &sums.rows {
                let mut row = vec![Cell::Literal(period.into()), Cell::text(&posting.jurisdiction)];
                row.extend(TaxLine::of(posting).cells(currency));
                rows.push(row);
            }
            let mut total =
                Vec::from([period, "", currency.as_str(), "tax_owed", "", ""].map(|own| Cell::Literal(own.into())));
            total.push(Cell::amount(sums.owed, currency));
            rows.push(total);
        }
        Ok(RowPage { rows, is_last })
    }
}

/// Get a period's tax by jurisdiction and rate. For operators and auditors. It fails if a shard is unavailable.
#[utoipa::path(get, path = "/api/v1/admin/tax-report", tag = "balances", params(PeriodQuery, CursorQuery),
    responses((status = 200, body = TaxReport), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    period: Result<Query<PeriodQuery>, QueryRejection>,
    cursor: Result<Query<CursorQuery>, QueryRejection>,
) -> Result<axum::Json<TaxReport>, Problem> {
    state.admit_staff(&user)?;
    let mut sheet = TaxSheet::new(ReportReader::open(&state, &query(period)?.period).await?);
    sheet.reader.resume(&query(cursor)?)?;
    sheet.add_page().await?;
    let items = sheet.currencies.into_iter().map(|(currency, sums)| TaxReportSums {
        currency,
        lines: sums.rows.iter().map(TaxLine::of).collect(),
        tax_owed: sums.owed,
    });
    Ok(axum::Json(TaxReport {
        from_ms: sheet.reader.period.start_ms(),
        to_ms: sheet.reader.period.to_ms,
        items: items.collect(),
        next: sheet.reader.next_cursor(),
    }))
}
