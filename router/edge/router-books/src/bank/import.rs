//! Previews and imports a bank's result file.

use super::{convert, results, upload};
use crate::state::BooksState;
use api::bank::{BankImport, BankImportError, BankImportReport, BankImportRow};
use axum::extract::{Path, Request, State};
use bank_file::{Cause, FileError, Matching, Outcome, ResultRow, read_results};
use commerce::bank::{self, BankFile, BankTransfer, TransferResult, TransferStatus};
use router_auth::AuthUser;
use router_core::{
    http::{
        extract::json_body,
        problem::{Problem, Problems},
        text::invalid,
    },
    sentence,
};
use std::sync::Arc;

const MAX_LISTED_ERRORS: usize = 50;

/// What an import would do. It has either errors or rows.
#[derive(Default)]
struct ImportPlan {
    errors: Vec<FileError>,
    rows: Vec<BankImportRow>,
    results: Vec<TransferResult>,
}

impl ImportPlan {
    fn refused(errors: Vec<FileError>) -> ImportPlan {
        ImportPlan {
            errors,
            ..ImportPlan::default()
        }
    }

    fn new(file: &BankFile, rows: Vec<ResultRow>) -> ImportPlan {
        let mut plan = ImportPlan::default();
        for row in rows {
            let transfer = &file.transfers[row.transfer];
            match effect_of(transfer, &row.outcome) {
                Ok(effect) => plan.add(transfer, row, effect),
                Err(error) => plan.errors.push(error.at(row.row)),
            }
        }
        if plan.errors.is_empty() {
            plan
        } else {
            ImportPlan::refused(plan.errors)
        }
    }

    fn add(&mut self, transfer: &BankTransfer, row: ResultRow, effect: &str) {
        let (outcome, reason) = match row.outcome {
            Outcome::Paid => (Some(bank::Outcome::Paid), String::new()),
            Outcome::Failed(reason) => (Some(bank::Outcome::Failed(reason.clone())), reason),
            Outcome::Pending => (None, String::new()),
        };
        if let Some(outcome) = outcome {
            let reference = transfer.reference.clone();
            self.results.push(TransferResult { reference, outcome });
        }
        self.rows.push(BankImportRow {
            row: row.row,
            reference: transfer.reference.clone(),
            amount: transfer.amount,
            effect: effect.into(),
            reason,
            matched_by_account: row.is_matched_by_account,
        });
    }

    fn unresolved(&self, file: &BankFile) -> Vec<String> {
        file.transfers
            .iter()
            .filter(|transfer| matches!(transfer.status, TransferStatus::Exported))
            .filter(|transfer| self.results.iter().all(|result| result.reference != transfer.reference))
            .map(|transfer| transfer.reference.clone())
            .collect()
    }
}

/// Predicts [`bank::record_results`], which checks the same rules in its transaction.
fn effect_of(transfer: &BankTransfer, outcome: &Outcome) -> Result<&'static str, FileError> {
    match (&transfer.status, outcome) {
        (TransferStatus::Exported, Outcome::Paid) => Ok("paid"),
        (TransferStatus::Exported, Outcome::Failed(_)) => Ok("failed"),
        (TransferStatus::Exported, Outcome::Pending) => Ok("pending"),
        (TransferStatus::Paid, Outcome::Failed(_)) => Ok("returned"),
        (TransferStatus::Failed, Outcome::Paid) | (TransferStatus::Canceled, _) => {
            Err(Cause::AlreadyFailed.error(format!(
                "{} is recorded as {}, and its amount is back in the seller's balance; if the bank paid it, record \
                 a manual payout, and delete the row",
                transfer.reference,
                transfer.status.as_str()
            )))
        }
        _ => Ok("unchanged"),
    }
}

/// Import the bank's result file, all or nothing, or preview it with `dry_run`. It is safe to repeat. For operators.
/// Recorded in the audit log.
///
/// The file is delimited text in UTF-8, CP949 or UTF-16 with a byte order mark. It has at most 2,000 rows and 100
/// columns. The delimiter is a comma, semicolon, tab or `|`, or is named by `sep=`. The header needs a status, an
/// amount and a memo with the reference, under any common English or Korean name. Titles, totals and footnotes are
/// skipped.
///
/// An account column is checked if there is one, as far as its digits are not masked or rounded. A reference that is
/// cut off after the file's id is completed from the account and the amount, if only one transfer fits. A transfer that
/// is pending or absent stays open.
#[utoipa::path(post, path = "/api/v1/admin/bank-files/{id}/import", tag = "balances", request_body = BankImport,
    params(("id" = String, Path)),
    responses((status = 200, body = BankImportReport), Problems<401, 403, 404, 409, 413, 422, 503>))]
pub(crate) async fn post(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    request: Request,
) -> Result<axum::Json<BankImportReport>, Problem> {
    state.admit_operator(&user)?;
    let request: BankImport = json_body(request, upload::MAX_BODY_BYTES).await?;
    let mut file = bank::file(&state.commerce, &id).await?;
    let batch = convert::batch(&file);
    let matching = if request.match_by_account {
        Matching::ByAccount
    } else {
        Matching::ByReference
    };
    let parsed = upload::parse(request.content, move |bytes| read_results(bytes, &batch, matching)).await?;
    let plan = parsed.map_or_else(ImportPlan::refused, |rows| ImportPlan::new(&file, rows));
    if let Some(first) = plan.errors.first().filter(|_| !request.dry_run) {
        let count = plan.errors.len();
        return Err(invalid(
            "content",
            &format!("{first} (error 1 of {count}; nothing was recorded)"),
        ));
    }
    let unresolved = plan.unresolved(&file);
    if request.dry_run || plan.results.is_empty() {
        let what = sentence!("Previewed results of bank file {}", file.summary.id);
        state.audit.record_bulk_read(&user, &what).await?;
    } else {
        file = results::record(&state, &user, &file, plan.results, "Imported").await?;
    }
    let errors = plan.errors.into_iter().map(|error| BankImportError {
        row: error.row,
        code: error.cause.code().into(),
        message: error.message,
    });
    Ok(axum::Json(BankImportReport {
        rows: plan.rows,
        errors: errors.take(MAX_LISTED_ERRORS).collect(),
        unresolved,
        file: convert::masked(file),
    }))
}
