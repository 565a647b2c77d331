//! The endpoints that export tax documents. If a read fails, a response is aborted instead of truncated.

use super::{
    invoices::InvoiceSheet,
    pages::{ReportReader, require_operator},
    period::{PeriodQuery, YearQuery},
    report::TaxSheet,
    yearly::YearSheet,
};
use crate::state::BooksState;
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    response::Response,
};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use router_orders::spreadsheet::{CsvWriter, SheetWriter, XlsxWriter, download};
use std::sync::Arc;

#[derive(Clone, Copy)]
enum Document {
    TaxReport,
    Invoices,
    SellerReport,
    OwnReport,
}

/// A caller who is refused learns that before any fault of `period`.
async fn export<W: SheetWriter>(
    state: &BooksState,
    user: &User,
    document: Document,
    period: Result<String, Problem>,
) -> Result<Response, Problem> {
    let admit_operator = || require_operator(user).and_then(|()| state.limits.check_command(user));
    let title = match document {
        Document::TaxReport => state.admit_staff(user).map(|()| "tax-report"),
        Document::Invoices => admit_operator().map(|()| "invoices"),
        Document::SellerReport => admit_operator().map(|()| "seller-report"),
        Document::OwnReport => state.limits.check_command(user).map(|()| "seller-report"),
    }?;
    let reader = ReportReader::open(state, &period?).await?;
    let name = format!("{title}-{}", reader.period.name);
    let seller = matches!(document, Document::OwnReport).then(|| user.id.clone());
    if seller.is_none() {
        let what = sentence!("Exported {}.{}", name, W::EXTENSION);
        state.audit.record_ahead(user.id.as_str(), what).await?;
    }
    match document {
        Document::TaxReport => download::<W>(&name, TaxSheet::header(), TaxSheet::new(reader)).await,
        Document::Invoices => download::<W>(&name, InvoiceSheet::header(), InvoiceSheet(reader)).await,
        Document::SellerReport | Document::OwnReport => {
            download::<W>(&name, YearSheet::header(), YearSheet::new(reader, seller.as_ref())).await
        }
    }
}

/// Export a period's tax report as CSV. For operators and auditors. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/tax-report.csv", tag = "balances", params(PeriodQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn tax_report_csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PeriodQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).map(|own| own.period);
    export::<CsvWriter>(&state, &user, Document::TaxReport, period).await
}

/// Export a period's tax report as an Excel workbook. For operators and auditors. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/tax-report.xlsx", tag = "balances", params(PeriodQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn tax_report_xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PeriodQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).map(|own| own.period);
    export::<XlsxWriter>(&state, &user, Document::TaxReport, period).await
}

/// Export a period's commission invoices as CSV. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/invoices.csv", tag = "balances", params(PeriodQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn invoices_csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PeriodQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).map(|own| own.period);
    export::<CsvWriter>(&state, &user, Document::Invoices, period).await
}

/// Export a period's commission invoices as an Excel workbook. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/invoices.xlsx", tag = "balances", params(PeriodQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn invoices_xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PeriodQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).map(|own| own.period);
    export::<XlsxWriter>(&state, &user, Document::Invoices, period).await
}

/// Export the yearly report on all sellers as CSV. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/seller-report.csv", tag = "balances", params(YearQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn seller_report_csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<YearQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).and_then(|year| year.name());
    export::<CsvWriter>(&state, &user, Document::SellerReport, period).await
}

/// Export the yearly report on all sellers as an Excel workbook. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/seller-report.xlsx", tag = "balances", params(YearQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn seller_report_xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<YearQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).and_then(|year| year.name());
    export::<XlsxWriter>(&state, &user, Document::SellerReport, period).await
}

/// Export what the yearly report says about the caller as CSV.
#[utoipa::path(get, path = "/api/v1/seller-report.csv", tag = "balances", params(YearQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 422, 503>))]
pub(crate) async fn own_report_csv(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<YearQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).and_then(|year| year.name());
    export::<CsvWriter>(&state, &user, Document::OwnReport, period).await
}

/// Export what the yearly report says about the caller as an Excel workbook.
#[utoipa::path(get, path = "/api/v1/seller-report.xlsx", tag = "balances", params(YearQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 422, 503>))]
pub(crate) async fn own_report_xlsx(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<YearQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let period = query(params).and_then(|year| year.name());
    export::<XlsxWriter>(&state, &user, Document::OwnReport, period).await
}
