//! After a restore: recovers the files that it lost, and allows exports again.

use super::{convert, upload};
use crate::state::BooksState;
use api::bank::{BankFile, BankRestoreConfirmation, LostBankFile};
use auction::Id;
use axum::{
    extract::{Request, State},
    http::StatusCode,
};
use commerce::bank::{self, Confirmation};
use router_auth::AuthUser;
use router_core::{
    http::{
        Json,
        extract::json_body,
        problem::{Problem, Problems},
        text::invalid,
    },
    sentence,
};
use std::sync::Arc;

/// Recover a bank file that a restore has lost, from its exported CSV. This debits its sellers again. It is safe to
/// repeat. For operators. Recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/bank-restore/files", tag = "balances", request_body = LostBankFile,
    responses((status = 200, body = BankFile), Problems<401, 403, 409, 413, 422, 503>))]
pub(crate) async fn recover(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    request: Request,
) -> Result<axum::Json<BankFile>, Problem> {
    state.admit_operator(&user)?;
    let request: LostBankFile = json_body(request, upload::MAX_BODY_BYTES).await?;
    let parsed = upload::parse(request.content, bank_file::read_recovery_codes).await?;
    let codes = parsed.map_err(|error| invalid("content", &error.to_string()))?;
    let what = sentence!("Recovered a bank file with {} transfers", codes.len());
    let entry = state.audit.begin(&user, what, None).await?;
    let result = bank::recover(&state.commerce, &codes).await;
    let file = entry.finish(result).await?;
    Ok(axum::Json(convert::masked(file)))
}

/// Confirm that every file which went to the bank has been recovered, which allows exports again. For operators.
/// Recorded in the audit log.
///
/// The next export repeats the notice and the delay for a bank account that may have been in its delay at the restore
/// point, or whose successor is in a file. Payouts through the provider resume within an hour. A drill or a paused
/// cluster cannot confirm, export or download.
#[utoipa::path(post, path = "/api/v1/admin/bank-restore/confirm", tag = "balances",
    request_body = BankRestoreConfirmation,
    responses((status = 204, description = "Exports are allowed."), Problems<401, 403, 409, 422, 503>))]
pub(crate) async fn confirm(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<BankRestoreConfirmation>,
) -> Result<StatusCode, Problem> {
    state.admit_operator(&user)?;
    let last_file = request.last_file.as_deref().unwrap_or("none");
    if Id::parse(last_file).is_none() {
        return Err(invalid("last_file", "must be the id of a bank file"));
    }
    let unsent = request.unsent_files.len();
    let what = sentence!(
        "Confirmed the bank files after a restore (last: {}, never sent: {})",
        last_file,
        unsent
    );
    let confirmation = Confirmation {
        restored_ms: request.restored_ms,
        last_file: request.last_file,
        unsent_files: request.unsent_files,
    };
    let entry = state.audit.begin(&user, what, None).await?;
    let result = bank::confirm_restore(&state.commerce, confirmation).await;
    entry.finish(result).await?;
    Ok(StatusCode::NO_CONTENT)
}
