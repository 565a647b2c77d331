//! The site's statement as a spreadsheet: a row for each seller, one for each of the card processor's balance
//! transactions, and then the sums in each currency.

use super::{
    dto::{TAX_COLUMNS, tax_cells, total_cells, total_columns},
    month::{MonthQuery, StatementPeriod},
    site::next_page,
};
use crate::state::BooksState;
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    response::Response,
};
use commerce::statements::{BalanceCategory, BalanceEntry, Figures, SiteFigures, SiteProgress};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use router_orders::spreadsheet::{Cell, CsvWriter, RowPage, RowSource, SheetWriter, XlsxWriter, download};
use std::sync::Arc;

/// Export the site's statement for a month as CSV, with all of the card processor's balance transactions. For operators
/// and auditors. Recorded in the audit log. If a read fails, the response is aborted instead of truncated.
#[utoipa::path(get, path = "/api/v1/admin/statement.csv", tag = "balances", params(MonthQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    month: Result<Query<MonthQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<CsvWriter>(state, &user, query(month)?).await
}

/// Export the site's statement for a month as an Excel workbook, with the same columns and rules as the CSV.
#[utoipa::path(get, path = "/api/v1/admin/statement.xlsx", tag = "balances", params(MonthQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    month: Result<Query<MonthQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<XlsxWriter>(state, &user, query(month)?).await
}

async fn export<W: SheetWriter>(state: Arc<BooksState>, user: &User, month: MonthQuery) -> Result<Response, Problem> {
    state.admit_staff(user)?;
    let period = month.period(state.commerce.now_ms())?;
    let name = format!("site-statement-{}", period.month);
    let what = sentence!("Exported {}.{}", name, W::EXTENSION);
    state.audit.record_ahead(user.id.as_str(), what).await?;
    let sheet = SiteSheet {
        state,
        period,
        progress: SiteProgress::default(),
    };
    download::<W>(&name, header(), sheet).await
}

fn header() -> Vec<&'static str> {
    let mut header = vec![
        "type",
        "currency",
        "name",
        "id",
        "source",
        "date",
        "amount",
        "opening_balance",
    ];
    header.extend(total_columns());
    header.extend([
        "closing_balance",
        "owed",
        "provider_opening",
        "provider_fees",
        "provider_closing",
    ]);
    header.extend(TAX_COLUMNS);
    header
}

/// Fills the row up, because CSV readers expect every row to have all columns.
fn padded(mut row: Vec<Cell>) -> Vec<Cell> {
    row.resize_with(header().len(), || Cell::text(""));
    row
}

fn ledger_row(kind: &str, currency: &str, [name, id]: [&str; 2], figures: &Figures) -> Vec<Cell> {
    let amount = |minor_units| Cell::amount(minor_units, currency);
    let mut row = Vec::from([kind, currency, name, id, "", "", ""].map(Cell::text));
    row.push(amount(figures.opening()));
    row.extend(total_cells(&figures.totals, currency));
    row.extend([figures.closing, figures.debt].map(amount));
    row.extend(
        [
            figures.provider_opening(),
            figures.provider_fees,
            figures.provider_closing,
        ]
        .map(amount),
    );
    row.extend(tax_cells(figures, currency));
    row
}

fn activity_row(entry: &BalanceEntry) -> Vec<Cell> {
    let kind = match entry.category {
        BalanceCategory::Sale => "sale_transaction",
        BalanceCategory::BankPayout => "bank_payout",
        BalanceCategory::Other => "other_transaction",
    };
    let currency = entry.currency.as_str();
    let mut row = Vec::from(
        [
            kind,
            currency,
            entry.kind.as_str(),
            entry.id.as_str(),
            entry.source.as_str(),
        ]
        .map(Cell::text),
    );
    row.extend([
        Cell::Time { unix_ms: entry.at_ms },
        Cell::amount(entry.net.into(), currency),
    ]);
    padded(row)
}

fn summary_rows(currency: &str, figures: &SiteFigures, has_processor: bool) -> Vec<Vec<Cell>> {
    let (ledgers, processor) = (&figures.ledgers, &figures.processor);
    let mut sums = vec![("revenue", ledgers.revenue())];
    if has_processor {
        sums.extend([
            ("processor_opening_balance", processor.opening()),
            ("processor_sales", processor.sales),
            ("processor_bank_payouts", processor.bank_payouts),
            ("processor_other", processor.other),
            ("processor_closing_balance", processor.closing),
            ("difference", figures.difference()),
        ]);
    }
    let mut rows = vec![ledger_row("all_sellers", currency, ["", ""], ledgers)];
    for (kind, sum) in sums {
        let mut row = Vec::from([kind, currency, "", "", "", ""].map(Cell::text));
        row.push(Cell::amount(sum, currency));
        rows.push(padded(row));
    }
    rows
}

struct SiteSheet {
    state: Arc<BooksState>,
    period: StatementPeriod,
    progress: SiteProgress,
}

#[erased::boxed]
impl RowSource for SiteSheet {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        let (page, names) = next_page(&self.state, &self.period, &mut self.progress).await?;
        let mut rows = Vec::new();
        for (seller, currency, figures) in &page.sellers {
            let name = names.get(seller.as_str()).map_or("", String::as_str);
            rows.push(ledger_row("seller", currency, [name, seller.as_str()], figures));
        }
        rows.extend(page.activity.iter().map(activity_row));
        let has_processor = self.state.commerce.ports.payments.books().is_some();
        for (currency, figures) in self.progress.result().into_iter().flatten() {
            rows.extend(summary_rows(currency, figures, has_processor));
        }
        let is_last = self.progress.result().is_some();
        Ok(RowPage { rows, is_last })
    }
}
