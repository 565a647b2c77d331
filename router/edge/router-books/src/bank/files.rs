//! Lists, creates and reads bank files.

use super::convert;
use crate::state::BooksState;
use api::bank::{BankFile, BankFilePage, BankRestore, NewBankFile, WaitingTransfers};
use auction::{Currency, Id};
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use commerce::bank;
use router_auth::AuthUser;
use router_core::{
    http::{
        IdempotencyKey, Json,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::invalid,
    },
    sentence,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::IntoParams;

const PAGE_DEFAULT: usize = 20;
const PAGE_MAX: usize = 50;

/// Pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BankFileQuery {
    /// At most 50.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// List the bank files, and the payouts that wait for one. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/bank-files", tag = "balances", params(BankFileQuery),
    responses((status = 200, body = BankFilePage), Problems<400, 401, 403, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<BankFileQuery>, QueryRejection>,
) -> Result<axum::Json<BankFilePage>, Problem> {
    state.admit_staff(&user)?;
    let request = query(params)?;
    let cx = &state.commerce;
    let cursor = request.cursor.as_deref().filter(|text| !text.is_empty());
    if cursor.is_some_and(|cursor| Id::parse(cursor).is_none()) {
        return Err(Problem::edge(EdgeCode::BadRequest).with_field("cursor", "must be the next of a previous page"));
    }
    let limit = request
        .limit
        .map_or(PAGE_DEFAULT, |limit| limit as usize)
        .clamp(1, PAGE_MAX);
    let mut files = bank::list_files(cx, cursor, limit + 1).await?;
    let next = (files.len() > limit).then(|| files[limit - 1].id.clone());
    files.truncate(limit);
    let restore = bank::restore_status(cx).await?;
    let totals = bank::waiting(cx).await?;
    let waiting = totals.into_iter().map(|total| WaitingTransfers {
        currency: total.currency.as_str().into(),
        transfers: total.transfers,
        amount: total.amount,
        since_ms: total.since_ms,
    });
    Ok(axum::Json(BankFilePage {
        enabled: cx.pays_by_bank_file(),
        waiting: waiting.collect(),
        restore: restore.map(|restore| BankRestore {
            restored_ms: restore.restored_ms,
            last_file: restore.last_file,
            missing_files: restore.missing_files,
        }),
        items: files.into_iter().map(convert::summary).collect(),
        next,
    }))
}

/// Move the waiting payouts of one currency from the sellers' balances into a new bank file. The same
/// `Idempotency-Key` returns the same file. For operators. Recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/bank-files", tag = "balances", request_body = NewBankFile,
    params(("Idempotency-Key" = String, Header)),
    responses((status = 200, body = BankFile), Problems<401, 403, 409, 422, 503>))]
pub(crate) async fn create(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    IdempotencyKey(key): IdempotencyKey,
    Json(request): Json<NewBankFile>,
) -> Result<axum::Json<BankFile>, Problem> {
    state.admit_operator(&user)?;
    let key = key.ok_or_else(|| invalid("Idempotency-Key", "is required, so that a retry returns the same file"))?;
    let currency = Currency::parse(&request.currency)
        .ok_or_else(|| invalid("currency", "must be an ISO 4217 code, such as KRW"))?;
    let what = sentence!("Exported the waiting payouts in {} to a bank file", currency.as_str());
    let mut entry = state.audit.begin(&user, what, None).await?;
    let result = bank::export(&state.commerce, currency, key.as_str(), &user.id).await;
    if let Ok(bank::BankFile { summary, .. }) = &result {
        entry.amend(|what| {
            what.with("file", &summary.id)
                .with_amount(summary.amount, currency.as_str())
        });
    }
    let file = entry.finish(result).await?;
    Ok(axum::Json(convert::masked(file)))
}

/// Read a bank file, with its account numbers masked. For operators and auditors. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/bank-files/{id}", tag = "balances", params(("id" = String, Path)),
    responses((status = 200, body = BankFile), Problems<401, 403, 404, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BankFile>, Problem> {
    state.admit_staff(&user)?;
    let file = bank::file(&state.commerce, &id).await?;
    let what = sentence!("Read bank file {}", file.summary.id);
    state.audit.record_bulk_read(&user, &what).await?;
    Ok(axum::Json(convert::masked(file)))
}
