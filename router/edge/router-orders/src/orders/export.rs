//! Streams orders as a spreadsheet, page by page, and exports a seller's sales that way.

use super::{
    OrdersState,
    address_reads::foreign_addresses,
    dto::OrderDetails,
    lists::{ListScope, PAGE_MAX, Rows},
    spreadsheet::{self, Cell, CsvWriter, RowPage, RowSource, SheetWriter, XlsxWriter},
};
use axum::{extract::State, response::Response};
use router_auth::{AuthUser, User};
use router_core::{
    audit_text::Sentence,
    http::problem::{Problem, Problems},
    sentence,
};
use std::sync::Arc;

/// Export all of the caller's sales as CSV. If a read fails, the response is aborted instead of truncated.
///
/// Amounts are in major units, and times in UTC. `price`, `shipping_fee`, `tax` and `total` describe the order in any
/// state. The other amounts add up to the ledger: `paid` is before refunds, `refunded` is all that the buyer was granted
/// back, `net_tax` is after refunds, and only a paid sale that has not ended has a `commission`. `payout` is what the
/// provider pays for the lot, after refunds, the commission and the processing fee, and before any debt.
///
/// An apostrophe precedes text that a spreadsheet would evaluate or convert, such as `=1+1` or `04524`. Some programs
/// show it, so prefer the workbook for spreadsheets and labels.
#[utoipa::path(get, path = "/api/v1/me/sales.csv", tag = "orders",
    responses((status = 200, body = String, content_type = "text/csv"), Problems<401, 503>))]
pub(crate) async fn sales_csv(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
) -> Result<Response, Problem> {
    export_sales::<CsvWriter>(state, &user).await
}

/// Export all of the caller's sales as an Excel workbook, with the same columns as the CSV. Text stays text, amounts
/// are numbers and times are dates in UTC. If a read fails, the response is aborted.
///
/// It holds up to 1,048,575 sales. It is tested with openpyxl, but not with Excel.
#[utoipa::path(get, path = "/api/v1/me/sales.xlsx", tag = "orders",
    responses((status = 200, body = Vec<u8>, content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<401, 503>))]
pub(crate) async fn sales_xlsx(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
) -> Result<Response, Problem> {
    export_sales::<XlsxWriter>(state, &user).await
}

async fn export_sales<W: SheetWriter>(state: Arc<OrdersState>, user: &User) -> Result<Response, Problem> {
    state.limits.check_command(user)?;
    let sales = SalesReader {
        state,
        seller: user.clone(),
        unrecorded: Some(sentence!("Read the addresses in the export sales.{}", W::EXTENSION)),
    };
    stream_export::<W, _>(sales).await
}

/// The rows and columns of one export.
#[erased::boxed]
pub(super) trait ExportSource: Send + 'static {
    /// Part of the file's name.
    const NAME: &'static str;

    fn header() -> Vec<&'static str>;

    fn row(order: &OrderDetails) -> Vec<Cell>;

    async fn page(&mut self, cursor: Option<&str>) -> Result<Rows<OrderDetails>, Problem>;
}

pub(super) async fn stream_export<W: SheetWriter, S: ExportSource>(source: S) -> Result<Response, Problem> {
    spreadsheet::download::<W>(S::NAME, S::header(), OrderRows { source, cursor: None }).await
}

/// Follows the cursors of an export.
struct OrderRows<S> {
    source: S,
    cursor: Option<String>,
}

#[erased::boxed]
impl<S: ExportSource> RowSource for OrderRows<S> {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        let (orders, next) = self.source.page(self.cursor.as_deref()).await?;
        self.cursor = next;
        Ok(RowPage {
            rows: orders.iter().map(S::row).collect(),
            is_last: self.cursor.is_none(),
        })
    }
}

/// Reads the pages of a seller's sales.
struct SalesReader {
    state: Arc<OrdersState>,
    seller: User,
    /// The export's audit entry, until a page has an address.
    unrecorded: Option<Sentence>,
}

#[erased::boxed]
impl ExportSource for SalesReader {
    const NAME: &'static str = "sales";

    fn header() -> Vec<&'static str> {
        spreadsheet::sales::header()
    }

    fn row(order: &OrderDetails) -> Vec<Cell> {
        spreadsheet::sales::row(order)
    }

    async fn page(&mut self, cursor: Option<&str>) -> Result<Rows<OrderDetails>, Problem> {
        let scope = ListScope::Sales(self.seller.id.clone());
        let (orders, next) = self.state.rows(&scope, cursor, PAGE_MAX).await?;
        let has_address = !foreign_addresses(&self.seller, &orders).is_empty();
        if let Some(what) = self.unrecorded.take_if(|_| has_address) {
            self.state.audit.record_bulk_read(&self.seller, &what).await?;
        }
        Ok((orders, next))
    }
}
