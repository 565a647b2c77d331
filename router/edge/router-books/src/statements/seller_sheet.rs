//! A seller's statement as a spreadsheet: the opening balances, one row for each entry, and the closing balances with
//! the month's totals.

use super::{
    dto::{TAX_COLUMNS, tax_cells, total_cells, total_columns},
    month::MonthQuery,
    seller::{SellerPage, SellerReader, StatementEntry},
};
use crate::{balance::SellerQuery, state::BooksState};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    response::Response,
};
use commerce::statements::{self, Figures};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use router_orders::spreadsheet::{Cell, CsvWriter, RowPage, RowSource, SheetWriter, XlsxWriter, download};
use std::{collections::BTreeMap, sync::Arc};

/// Export a seller's statement for a month as CSV. An export of another seller's is recorded in the audit log. If a
/// read fails, the response is aborted instead of truncated.
#[utoipa::path(get, path = "/api/v1/statement.csv", tag = "balances", params(SellerQuery, MonthQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 404, 422, 503>))]
pub(crate) async fn csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    seller: Result<Query<SellerQuery>, QueryRejection>,
    month: Result<Query<MonthQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<CsvWriter>(state, &user, query(seller)?, query(month)?).await
}

/// Export a seller's statement for a month as an Excel workbook, with the same columns and rules as the CSV.
#[utoipa::path(get, path = "/api/v1/statement.xlsx", tag = "balances", params(SellerQuery, MonthQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 404, 422, 503>))]
pub(crate) async fn xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    seller: Result<Query<SellerQuery>, QueryRejection>,
    month: Result<Query<MonthQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<XlsxWriter>(state, &user, query(seller)?, query(month)?).await
}

async fn export<W: SheetWriter>(
    state: Arc<BooksState>,
    user: &User,
    seller: SellerQuery,
    month: MonthQuery,
) -> Result<Response, Problem> {
    let reader = SellerReader::open(&state, user, &seller, &month).await?;
    let name = format!("statement-{}", reader.period.month);
    if reader.seller != user.id {
        let what = sentence!("Exported {}.{} of seller {}", name, W::EXTENSION, reader.seller);
        state.audit.record_ahead(user.id.as_str(), what).await?;
    }
    let mut header = vec![
        "date",
        "type",
        "currency",
        "order_number",
        "title",
        "reason",
        "references",
    ];
    header.extend(total_columns());
    header.extend(["change", "balance"]);
    if reader.is_for_staff {
        header.extend(["provider_fees", "provider_change", "provider_balance"]);
    }
    header.extend(TAX_COLUMNS);
    let sheet = SellerSheet {
        state,
        reader,
        months: BTreeMap::new(),
        running: BTreeMap::new(),
    };
    download::<W>(&name, header, sheet).await
}

/// The seller's balance, and the operator's at the provider.
#[derive(Clone, Copy, Default)]
struct RunningBalances {
    seller: i128,
    provider: i128,
}

struct SellerSheet {
    state: Arc<BooksState>,
    reader: SellerReader,
    months: BTreeMap<String, Figures>,
    running: BTreeMap<String, RunningBalances>,
}

impl SellerSheet {
    fn row(&self, at_ms: u64, kind: &str, currency: &str, details: [String; 4], changes: &Figures) -> Vec<Cell> {
        let running = self.running.get(currency).copied().unwrap_or_default();
        let amount = |minor_units| Cell::amount(minor_units, currency);
        let mut row = vec![Cell::Time { unix_ms: at_ms }, Cell::text(kind), Cell::text(currency)];
        row.extend(details.map(Cell::Text));
        row.extend(total_cells(&changes.totals, currency));
        row.extend([changes.totals.sum(), running.seller].map(amount));
        if self.reader.is_for_staff {
            row.extend([changes.provider_fees, changes.provider_change, running.provider].map(amount));
        }
        row.extend(tax_cells(changes, currency));
        row
    }

    fn opening_row(&mut self, currency: &str, month: &Figures) -> Vec<Cell> {
        let (seller, provider) = (month.opening(), month.provider_opening());
        self.running
            .insert(currency.into(), RunningBalances { seller, provider });
        let (at_ms, none) = (self.reader.period.from_ms, Figures::default());
        self.row(at_ms, "opening_balance", currency, Default::default(), &none)
    }

    fn entry_row(&mut self, listed: statements::StatementEntry) -> Vec<Cell> {
        let (at_ms, currency) = (listed.entry.at_ms, listed.entry.currency);
        let changes = Figures::of_entry(&listed.entry);
        let running = self.running.entry(currency.as_str().into()).or_default();
        running.seller += changes.totals.sum();
        running.provider += changes.provider_change;
        let entry = StatementEntry::new(listed, self.reader.is_for_staff);
        let (numbers, titles): (Vec<_>, Vec<_>) = entry.orders.into_iter().map(|one| (one.number, one.title)).unzip();
        let (reason, references) = (entry.reason.unwrap_or_default(), entry.references.join(" "));
        let details = [numbers.join(" "), titles.join("; "), reason, references];
        self.row(at_ms, &entry.kind, currency.as_str(), details, &changes)
    }
}

#[erased::boxed]
impl RowSource for SellerSheet {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        let SellerPage { summary, entries } = self.reader.next_page(&self.state.commerce).await?;
        let mut rows = Vec::new();
        for (currency, month) in summary.into_iter().flatten() {
            rows.push(self.opening_row(&currency, &month));
            self.months.insert(currency, month);
        }
        rows.extend(entries.into_iter().map(|listed| self.entry_row(listed)));
        let is_last = self.reader.progress.is_none();
        let end_ms = self.reader.period.to_ms.min(self.state.commerce.now_ms());
        for (currency, month) in self.months.iter().filter(|_| is_last) {
            rows.push(self.row(end_ms, "closing_balance", currency, Default::default(), month));
        }
        Ok(RowPage { rows, is_last })
    }
}
