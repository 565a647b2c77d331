//! Streams orders as a spreadsheet, page by page, and exports a seller's sales that way.

use super::{
    OrdersState,
    address_reads::foreign_addresses,
    dto::OrderDetails,
    lists::{ListScope, PAGE_MAX, Rows},
    spreadsheet::{self, Cell, SheetWriter, csv::CsvWriter, xlsx::XlsxWriter},
};
use async_trait::async_trait;
use axum::{
    body::Body,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::stream;
use router_auth::{AuthUser, User};
use router_core::http::problem::{Problem, Problems};
use std::{io, sync::Arc};

/// Export all of the caller's sales as CSV. If a read fails, the response is aborted instead of truncated.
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
        unrecorded: Some(format!("export sales.{}: read the addresses", W::EXTENSION)),
    };
    stream_export::<W, _>(sales).await
}

/// The rows and columns of one export.
#[async_trait]
pub(super) trait ExportSource: Send + 'static {
    /// Part of the file's name.
    const NAME: &'static str;

    fn header() -> Vec<&'static str>;

    fn row(order: &OrderDetails) -> Vec<Cell>;

    async fn page(&mut self, cursor: Option<&str>) -> Result<Rows<OrderDetails>, Problem>;
}

pub(super) async fn stream_export<W: SheetWriter, S: ExportSource>(mut source: S) -> Result<Response, Problem> {
    // The first page is read before the response starts, so that its failure gets a status code.
    let (orders, next) = source.page(None).await?;
    let export = OrderExport::<W, S> {
        source,
        writer: None,
        orders,
        next,
    };
    let chunks = stream::try_unfold(Some(export), |export| async move {
        match export {
            Some(export) => export.advance().await.map(Some),
            None => Ok(None),
        }
    });
    let disposition = format!("attachment; filename=\"rushroom-{}.{}\"", S::NAME, W::EXTENSION);
    let headers = [
        (header::CONTENT_TYPE, W::MEDIA_TYPE),
        (header::CONTENT_DISPOSITION, disposition.as_str()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// Reads the pages of a seller's sales.
struct SalesReader {
    state: Arc<OrdersState>,
    seller: User,
    /// The export's audit entry, until a page has an address.
    unrecorded: Option<String>,
}

#[async_trait]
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
        let (orders, next) = self.state.rows(&scope, cursor, PAGE_MAX, true).await?;
        let has_address = !foreign_addresses(&self.seller, &orders).is_empty();
        if let Some(what) = self.unrecorded.take_if(|_| has_address) {
            self.state.audit.record_bulk_read(&self.seller, &what).await?;
        }
        Ok((orders, next))
    }
}

/// An export in progress. It holds one page of orders, and no thread while it waits for the client.
struct OrderExport<W, S> {
    source: S,
    /// `None` before the first page.
    writer: Option<W>,
    orders: Vec<OrderDetails>,
    next: Option<String>,
}

impl<W: SheetWriter, S: ExportSource> OrderExport<W, S> {
    /// Encodes the page on a blocking thread and reads the next one. Returns the bytes, and the rest of the export.
    async fn advance(self) -> io::Result<(Vec<u8>, Option<OrderExport<W, S>>)> {
        let OrderExport {
            mut source,
            writer,
            orders,
            next,
        } = self;
        let is_last = next.is_none();
        let encode = move || -> io::Result<(Vec<u8>, Option<W>)> {
            let mut writer = writer.map_or_else(|| W::new(&S::header()), Ok)?;
            for order in &orders {
                writer.write_row(&S::row(order))?;
            }
            if is_last {
                return Ok((writer.finish()?, None));
            }
            Ok((writer.take_output(), Some(writer)))
        };
        let (bytes, writer) = tokio::task::spawn_blocking(encode).await??;
        if is_last {
            return Ok((bytes, None));
        }
        let page = source.page(next.as_deref()).await;
        let (orders, next) = page.map_err(|problem| io::Error::other(problem.code))?;
        Ok((
            bytes,
            Some(OrderExport {
                source,
                writer,
                orders,
                next,
            }),
        ))
    }
}
