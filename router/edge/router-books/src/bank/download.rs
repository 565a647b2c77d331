//! The file that goes to the bank, with full account numbers.

use super::convert;
use crate::state::BooksState;
use api::bank::{BankFileEncoding, BankFileLayout};
use auction::Reason;
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::header,
    response::{IntoResponse, Response},
};
use bank_file::{Batch, Encoding, Field, Layout, Sheet};
use commerce::bank;
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        problem::{EdgeCode, Problem, Problems},
        query,
        text::invalid,
    },
    sentence,
};
use router_orders::spreadsheet::{Cell, CsvWriter, SheetWriter, XlsxWriter, csv_text};
use serde::Deserialize;
use std::{io, sync::Arc};
use utoipa::IntoParams;

/// The form of the file.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DownloadQuery {
    /// The columns. The default is `korean` for won, and otherwise `english`.
    #[param(inline)]
    layout: Option<BankFileLayout>,
    /// Applies only to CSV. The default is `utf-8`.
    #[param(inline)]
    encoding: Option<BankFileEncoding>,
    /// `false` omits the last column, which is needed to recover the file after a restore.
    recovery_codes: Option<bool>,
}

impl DownloadQuery {
    fn sheet<'a>(&self, batch: &'a Batch) -> Sheet<'a> {
        let layout = match self.layout {
            Some(BankFileLayout::Korean) => Layout::Korean,
            Some(BankFileLayout::Shinhan) => Layout::Shinhan,
            None if batch.currency.code == "KRW" => Layout::Korean,
            Some(BankFileLayout::English) | None => Layout::English,
        };
        let sheet = Sheet::new(batch, layout);
        if self.recovery_codes == Some(false) {
            sheet.without_recovery_codes()
        } else {
            sheet
        }
    }
}

/// Download a bank file as CSV, with full account numbers. Refused once the file has a result. For operators. Recorded
/// in the audit log.
///
/// The layout `korean` has Hana Bank's order: the bank, the account, the amount, the holder and three memos. `shinhan`
/// has the holder before the amount. `english` has `bank_code`, `account_number`, `amount`, `currency`, `holder` and
/// `reference`. Each memo holds the reference. A name that CP949 lacks is an error in that encoding, and a name that a
/// spreadsheet would evaluate starts with an apostrophe.
#[utoipa::path(get, path = "/api/v1/admin/bank-files/{id}/transfers.csv", tag = "balances",
    params(("id" = String, Path), DownloadQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 404, 409, 422, 503>))]
pub(crate) async fn csv(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    params: Result<Query<DownloadQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    state.admit_operator(&user)?;
    let request = query(params)?;
    let batch = read_unsent(&state, &user, &id).await?;
    let (encoding, media_type) = match request.encoding {
        None | Some(BankFileEncoding::Utf8) => (Encoding::Utf8, CsvWriter::MEDIA_TYPE),
        Some(BankFileEncoding::Cp949) => (Encoding::Cp949, "text/csv; charset=euc-kr"),
    };
    let bytes = request
        .sheet(&batch)
        .to_csv(encoding, csv_text)
        .map_err(|error| invalid("encoding", &error.to_string()))?;
    Ok(attachment(&batch.id, CsvWriter::EXTENSION, media_type, bytes))
}

/// Download a bank file as an Excel workbook, with the same columns and rules as the CSV.
#[utoipa::path(get, path = "/api/v1/admin/bank-files/{id}/transfers.xlsx", tag = "balances",
    params(("id" = String, Path), DownloadQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 404, 409, 503>))]
pub(crate) async fn xlsx(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    params: Result<Query<DownloadQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    state.admit_operator(&user)?;
    let request = query(params)?;
    let batch = read_unsent(&state, &user, &id).await?;
    let id = batch.id.clone();
    let encode = move || workbook(&request.sheet(&batch), &batch.currency.code);
    let Ok(Ok(bytes)) = erased::spawn_blocking(encode).await else {
        return Err(Problem::edge(EdgeCode::Unavailable).with_detail("the workbook could not be written"));
    };
    Ok(attachment(&id, XlsxWriter::EXTENSION, XlsxWriter::MEDIA_TYPE, bytes))
}

async fn read_unsent(state: &BooksState, user: &User, id: &str) -> Result<Batch, Problem> {
    let file = bank::download(&state.commerce, id).await?;
    if file.summary.open < file.summary.transfers {
        let cause = "the file has results, so sending it to the bank now would pay sellers twice";
        return Err(Problem::reason(Reason::WrongPhase).with_detail(cause));
    }
    let what = sentence!("Downloaded bank file {}", file.summary.id);
    state.audit.record_ahead(user.id.as_str(), what).await?;
    Ok(convert::batch(&file))
}

fn workbook(sheet: &Sheet<'_>, currency: &str) -> io::Result<Vec<u8>> {
    let mut writer = XlsxWriter::new(&sheet.header())?;
    for row in sheet.rows() {
        let cells = row.into_iter().map(|field| match field {
            Field::Code(text) | Field::Name(text) => Cell::text(text),
            Field::Amount(amount) => Cell::amount(amount.into(), currency),
        });
        writer.write_row(&cells.collect::<Vec<_>>())?;
    }
    writer.finish()
}

fn attachment(id: &str, extension: &str, media_type: &str, bytes: Vec<u8>) -> Response {
    let disposition = format!("attachment; filename=\"rushroom-{id}.{extension}\"");
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_DISPOSITION, disposition.as_str()),
    ];
    (headers, bytes).into_response()
}
