//! A site that marks orders as paid and pays by bank file. A sale earns its seller 3,900.

mod accounts;
mod exports;
mod results;

use crate::site::Books;
use auction::Rights;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::api::{
    Api, ApiError, ApiOptions,
    bank::{BankFile, BankImport, NewBankAccount},
};
use commerce::{balance_policy::BalancePolicy, options::BankFileOptions};
use reqwest::Method;
use router::{Ports, payments::Direct};
use router_testkit::{
    harness::{TestUser, site_options},
    shop::address,
};
use serde_json::json;
use std::{fmt::Debug, sync::Arc, time::Duration};

const NUMBER: &str = "01012345678";

async fn bank_site() -> Books {
    bank_site_with(|ports| ports).await
}

async fn bank_site_with(wire: impl FnOnce(Ports) -> Ports) -> Books {
    let mut options = site_options();
    options.edge.admin = true;
    options.orders.bank_files = Some(BankFileOptions::default());
    options.orders.balance_policy = Some(BalancePolicy {
        availability_ms: 0,
        reserve_bps: 0,
        batch_interval_ms: 0,
        ..BalancePolicy::default()
    });
    let payments = Arc::new(Direct);
    Books::with(options, |ports| wire(Ports { payments, ..ports })).await
}

/// The seller has an account in this name, and one sale waits for an export.
async fn site_with_earnings(holder: &str) -> Books {
    let site = Box::pin(bank_site()).await;
    client_of(&site, &site.seller)
        .set_bank_account(&account(NUMBER, holder))
        .await
        .unwrap();
    site.decide("end_delay", None).await;
    site.sell("jar").await;
    let checkout = json!({"address": address()});
    site.ok(Method::PUT, "orders/jar/checkout", &site.buyer, checkout).await;
    let payment = json!({"reference": "wire-1", "amount": 4_000});
    site.ok(Method::POST, "admin/orders/jar/mark-paid", &site.operator, payment)
        .await;
    site.deliver("jar").await;
    site
}

fn client_of(site: &Books, user: &TestUser) -> Api {
    let options = ApiOptions {
        nodes: vec![site.edge.url("")],
        attempt: Duration::from_secs(60),
        patience: Duration::ZERO,
        ..ApiOptions::default()
    };
    Api::new(options).unwrap().with_token(&user.token)
}

fn account(number: &str, holder: &str) -> NewBankAccount {
    NewBankAccount {
        bank_code: "003".into(),
        number: number.into(),
        holder: holder.into(),
    }
}

async fn export(site: &Books, key: &str) -> BankFile {
    client_of(site, &site.operator)
        .export_bank_file("KRW", key)
        .await
        .unwrap()
}

async fn api_token(site: &Books, scope: &str) -> TestUser {
    api_token_of(site, &site.operator, scope).await
}

/// Makes the seller an operator.
async fn promote_seller(site: &Books) -> TestUser {
    let path = format!("admin/users/{}", site.seller.id);
    let roles = json!({"roles": ["bidder", "seller", "operator"]});
    site.ok(Method::PUT, &path, &site.operator, roles).await;
    site.edge.staff(&site.seller.id, Rights::OPERATOR)
}

async fn api_token_of(site: &Books, creator: &TestUser, scope: &str) -> TestUser {
    let id = scope.replace(':', "-");
    let request = json!({"name": id, "scopes": [scope]});
    let created = site.ok(Method::POST, "admin/tokens", creator, request).await;
    TestUser {
        token: created["token"].as_str().unwrap().into(),
        id,
    }
}

fn upload(bytes: impl AsRef<[u8]>) -> BankImport {
    BankImport {
        content: STANDARD.encode(bytes),
        dry_run: false,
        match_by_account: false,
    }
}

#[track_caller]
fn assert_refused<T: Debug>(result: Result<T, ApiError>, status: u16, cause: &str) {
    match result {
        Err(ApiError::Refused(problem)) if problem.status == status && problem.detail.contains(cause) => {}
        other => panic!("expected {status} with {cause:?}, got {other:?}"),
    }
}
