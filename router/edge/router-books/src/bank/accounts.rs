//! A seller's bank account. Nobody but the seller can change it.

use crate::state::BooksState;
use api::bank::{BankAccount, BankAccountSettings, KoreanBank, NewBankAccount};
use auction::{Id, Reason, Rights};
use axum::extract::{Path, State};
use commerce::{
    bank::{self, BankDetails},
    orders::model::ledger::Balances,
};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        IfMatch, Json, Peer,
        problem::{Problem, Problems},
    },
    sentence,
    util::ids::is_registered,
};
use std::sync::Arc;

/// Read the caller's bank account, with its number masked.
#[utoipa::path(get, path = "/api/v1/me/bank-account", tag = "balances",
    responses((status = 200, body = BankAccountSettings), Problems<401, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BankAccountSettings>, Problem> {
    state.limits.check_command(&user)?;
    Ok(axum::Json(read(&state, &user.id).await?))
}

/// Read a seller's bank account, with its number masked. For operators and auditors. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/users/{id}/bank-account", tag = "balances", params(("id" = String, Path)),
    responses((status = 200, body = BankAccountSettings), Problems<401, 403, 404, 503>))]
pub(crate) async fn of_user(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BankAccountSettings>, Problem> {
    state.admit_staff(&user)?;
    let seller = state.find_seller(&id).await?;
    let settings = read(&state, &seller).await?;
    if settings.account.is_some() {
        let what = sentence!("Read the bank account of seller {}", seller);
        state.audit.record_bulk_read(&user, &what).await?;
    }
    Ok(axum::Json(settings))
}

/// Set the caller's bank account. The payment provider checks its holder if it can. A change delays the next payout
/// and notifies the seller. Recorded in the audit log.
///
/// Only the seller's own access token can set it. A first account is delayed too if the seller already has a ledger or
/// an account at Stripe. The holder must be the legal name or the representative in the seller's identity, and an
/// account that no longer matches is not paid. A 422 names the wrong field, and never the real holder.
///
/// A seller has five attempts and then one a minute, and an IP address has 20 a minute. PortOne is asked about at most
/// 20 accounts a day for each seller.
#[utoipa::path(put, path = "/api/v1/me/bank-account", tag = "balances", request_body = NewBankAccount,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = BankAccountSettings), Problems<401, 403, 409, 412, 422, 503>))]
pub(crate) async fn put(
    State(state): State<Arc<BooksState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<NewBankAccount>,
) -> Result<axum::Json<BankAccountSettings>, Problem> {
    admit_payee(&state, &user).await?;
    state.limits.check_bank_account(&user.id, peer)?;
    let details = BankDetails {
        bank_code: request.bank_code,
        number: request.number,
        holder: request.holder,
    };
    let entry = state
        .audit
        .begin(&user, sentence!("Set their bank account"), None)
        .await?;
    let result = bank::set_account_if(&state.commerce, &user.id, details, &precondition).await;
    let account = entry.finish(result).await?;
    Ok(axum::Json(settings_with(&state, Some(account))))
}

/// A former seller may still be owed money.
async fn admit_payee(state: &BooksState, user: &User) -> Result<(), Problem> {
    if !is_registered(&user.id) {
        return Err(Problem::reason(Reason::Auth).with_detail("sign in to enter a bank account"));
    }
    state.limits.check_command(user)?;
    if !state.commerce.pays_by_bank_file() {
        return Err(Problem::reason(Reason::WrongPhase).with_detail("this site does not pay by bank file"));
    }
    if !user.rights.has(Rights::SELLER) && state.commerce.records.count::<Balances>(&user.id).await? == 0 {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller role or a balance"));
    }
    Ok(())
}

async fn read(state: &BooksState, seller: &Id) -> Result<BankAccountSettings, Problem> {
    if !state.commerce.pays_by_bank_file() {
        return Ok(settings_with(state, None));
    }
    let account = bank::account_of(&state.commerce, seller).await?;
    Ok(settings_with(state, account))
}

fn settings_with(state: &BooksState, account: Option<bank::BankAccount>) -> BankAccountSettings {
    let options = state.commerce.options.bank_files.as_ref();
    let banks = bank::BANKS.iter().map(|bank| KoreanBank {
        code: bank.code.into(),
        name_en: bank.name_en.into(),
        name_ko: bank.name_ko.into(),
    });
    BankAccountSettings {
        etag: bank::account_etag(account.as_ref()).into(),
        enabled: state.commerce.pays_by_bank_file(),
        account: account.map(|account| BankAccount {
            masked_number: account.details.masked_number(),
            bank_code: account.details.bank_code,
            holder: account.details.holder,
            verified: account.is_verified,
            changed_ms: account.changed_ms,
            usable_ms: account.usable_ms,
        }),
        change_delay_ms: options.map_or(0, |options| options.change_delay_ms),
        banks: banks.collect(),
    }
}
