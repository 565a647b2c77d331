//! Records what happened to a file: the results of its transfers, or that it was never sent.

use super::{convert, upload::MAX_BODY_BYTES};
use crate::state::BooksState;
use api::bank::{BankFile, BankFileCancellation, BankOutcome, BankResult, BankResults};
use auction::Reason;
use axum::extract::{Path, Request, State};
use commerce::bank::{self, MAX_TRANSFERS, Outcome, TransferResult, TransferStatus};
use router_audit::note_repeat;
use router_auth::{AuthUser, User};
use router_core::{
    audit_text::Sentence,
    http::{
        Json,
        extract::json_body,
        problem::{Problem, Problems},
        text::{invalid, text_line},
    },
    sentence,
};
use std::{collections::BTreeMap, sync::Arc};

const MAX_REASON_CHARS: usize = 200;

/// Record the results of transfers, all or nothing. It is safe to repeat. For operators, who cannot mark a transfer to
/// themselves as failed. Recorded in the audit log.
///
/// A failure cannot be undone. Its amount returns to the seller's balance, and is exported again once they enter
/// another account or staff release their payouts. After failures at two accounts, only a release does that.
#[utoipa::path(post, path = "/api/v1/admin/bank-files/{id}/results", tag = "balances", request_body = BankResults,
    params(("id" = String, Path)),
    responses((status = 200, body = BankFile), Problems<401, 403, 404, 409, 413, 422, 503>))]
pub(crate) async fn post(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    request: Request,
) -> Result<axum::Json<BankFile>, Problem> {
    state.admit_operator(&user)?;
    let request: BankResults = json_body(request, MAX_BODY_BYTES).await?;
    let file = bank::file(&state.commerce, &id).await?;
    let file = match (request.results.len(), request.rest_paid) {
        (0, true) => {
            let what = sentence!(
                "Marked the remaining transfers of bank file {} as paid",
                file.summary.id
            );
            let what = with_transfers(what, &file, |_| Some(true));
            let mut entry = state.audit.begin(&user, what, None).await?;
            let result = bank::record_rest(&state.commerce, &id, Outcome::Paid).await;
            entry.amend(|what| note_repeat(what, changed_nothing(result.as_ref().ok())));
            entry.finish(result).await?.file
        }
        (1..=MAX_TRANSFERS, false) => {
            let results: Result<Vec<_>, Problem> = request.results.into_iter().map(validate).collect();
            let results = results?;
            record(&state, &user, &file, results, "Entered").await?
        }
        _ => {
            let cause = format!("send either 1 to {MAX_TRANSFERS} results or rest_paid");
            return Err(invalid("results", &cause));
        }
    };
    Ok(axum::Json(convert::masked(file)))
}

fn validate(result: BankResult) -> Result<TransferResult, Problem> {
    let outcome = match result.outcome {
        BankOutcome::Paid if result.reason.is_empty() => Outcome::Paid,
        BankOutcome::Paid => return Err(invalid("reason", "does not apply to a paid transfer")),
        BankOutcome::Failed => Outcome::Failed(text_line("reason", &result.reason, MAX_REASON_CHARS, true)?),
    };
    Ok(TransferResult {
        reference: result.reference,
        outcome,
    })
}

/// `verb` tells the audit log where the results came from.
pub(super) async fn record(
    state: &BooksState,
    user: &User,
    file: &bank::BankFile,
    results: Vec<TransferResult>,
    verb: &str,
) -> Result<bank::BankFile, Problem> {
    let failed: Vec<String> = results
        .iter()
        .filter(|result| matches!(result.outcome, Outcome::Failed(_)))
        .map(|result| result.reference.clone())
        .collect();
    refuse_own_credit(user, file, |transfer| failed.contains(&transfer.reference))?;
    let id = &file.summary.id;
    let paid = results.len() - failed.len();
    let what = sentence!(
        "{} results of bank file {}: {} paid, {} failed",
        verb,
        id,
        paid,
        failed.len()
    );
    let is_paid: BTreeMap<String, bool> = results
        .iter()
        .map(|result| (result.reference.clone(), result.outcome == Outcome::Paid))
        .collect();
    let what = with_transfers(what, file, |reference| is_paid.get(reference).copied());
    let mut entry = state.audit.begin(user, what, None).await?;
    let result = bank::record_results(&state.commerce, id, results).await;
    entry.amend(|what| note_repeat(what, changed_nothing(result.as_ref().ok())));
    Ok(entry.finish(result).await?.file)
}

fn changed_nothing(recorded: Option<&bank::Recorded>) -> bool {
    recorded.is_some_and(|recorded| recorded.changed == 0)
}

/// Adds the references and the total of the transfers that the results change, for each new status. `is_paid` gives the
/// result of a reference, if it has one.
fn with_transfers(mut what: Sentence, file: &bank::BankFile, is_paid: impl Fn(&str) -> Option<bool>) -> Sentence {
    let currency = file.summary.currency.as_str();
    for (name, status, paid) in [
        ("paid", TransferStatus::Exported, true),
        ("failed", TransferStatus::Exported, false),
        ("returned", TransferStatus::Paid, false),
    ] {
        let mut references: Vec<&str> = Vec::new();
        let mut total: u64 = 0;
        for transfer in &file.transfers {
            if transfer.status == status && is_paid(transfer.reference.as_str()) == Some(paid) {
                references.push(transfer.reference.as_str());
                total = total.saturating_add(transfer.amount);
            }
        }
        if !references.is_empty() {
            what = what.with(&format!("{name}.transfers"), references.join(", "));
            what = what.with(&format!("{name}.amount"), format!("{total} minor units of {currency}"));
        }
    }
    what
}

/// An operator who returned their own transfer to their balance could be paid any number of times.
fn refuse_own_credit(
    user: &User,
    file: &bank::BankFile,
    is_affected: impl Fn(&bank::BankTransfer) -> bool,
) -> Result<(), Problem> {
    let person = user.token_creator().unwrap_or(&user.id);
    let own = file.transfers.iter().find(|transfer| {
        let is_debited = matches!(transfer.status, TransferStatus::Exported | TransferStatus::Paid);
        transfer.seller == *person && is_debited && is_affected(transfer)
    });
    let Some(own) = own else {
        return Ok(());
    };
    let cause = format!(
        "{} pays you, so another operator must return it to your balance",
        own.reference
    );
    Err(Problem::reason(Reason::Auth).with_detail(cause))
}

/// Cancel a file that never went to the bank, which returns its amounts to the balances. Refused once it has a result.
/// For operators whom it does not pay. Recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/bank-files/{id}/cancel", tag = "balances",
    request_body = BankFileCancellation, params(("id" = String, Path)),
    responses((status = 200, body = BankFile), Problems<401, 403, 404, 409, 422, 503>))]
pub(crate) async fn cancel(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    Json(request): Json<BankFileCancellation>,
) -> Result<axum::Json<BankFile>, Problem> {
    state.admit_operator(&user)?;
    let reason = text_line("reason", &request.reason, MAX_REASON_CHARS, true)?;
    let file = bank::file(&state.commerce, &id).await?;
    refuse_own_credit(&user, &file, |_| true)?;
    let what = sentence!("Canceled bank file {}", file.summary.id);
    let what = what.with_amount(file.summary.amount, file.summary.currency.as_str());
    let entry = state.audit.begin(&user, what, Some(&reason)).await?;
    let result = bank::cancel(&state.commerce, &id).await;
    let file = entry.finish(result).await?;
    Ok(axum::Json(convert::masked(file)))
}
