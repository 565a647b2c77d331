//! Results that are imported or entered.

use super::{api_token_of, assert_refused, bank_site, client_of, export, promote_seller, site_with_earnings, upload};
use client::api::bank::{BankDownload, BankFile, BankImport, BankOutcome, BankResult, BankResults};
use reqwest::Method;
use router_testkit::{harness::send_json, shop::address, staff::audit_log};
use serde_json::json;

fn result_file(file: &BankFile, status: &str) -> String {
    let reference = &file.transfers[0].reference;
    format!("이체 결과\r\n입금계좌;이체금액;적요;처리결과\r\n1.01E+09;3,900원;{reference};{status}\r\n")
}

fn preview(text: &str) -> BankImport {
    BankImport {
        dry_run: true,
        ..upload(text)
    }
}

fn failure(file: &BankFile, reason: &str) -> BankResults {
    let result = BankResult {
        reference: file.transfers[0].reference.clone(),
        outcome: BankOutcome::Failed,
        reason: reason.into(),
    };
    BankResults {
        results: vec![result],
        rest_paid: false,
    }
}

fn audit_details(file: &BankFile, status: &str) -> String {
    let reference = &file.transfers[0].reference;
    format!("{status}.transfers: {reference}; {status}.amount: 3900 minor units of KRW")
}

#[tokio::test]
async fn an_audit_entry_names_its_transfers_and_marks_a_retry() {
    let site = site_with_earnings("김수").await;
    let operator = client_of(&site, &site.operator);
    let file = export(&site, "a").await;
    let id = &file.summary.id;
    let rest = BankResults {
        results: Vec::new(),
        rest_paid: true,
    };
    let returned = failure(&file, "Closed");
    for request in [&rest, &rest, &returned, &returned] {
        operator.record_bank_results(id, request).await.unwrap();
    }

    let log = audit_log(&site.edge, "kind=action").await;
    let marked = format!("olga: Marked the remaining transfers of bank file {id} as paid");
    let entered = format!("olga: Entered results of bank file {id}: 0 paid, 1 failed");
    for expected in [
        format!("{marked} [{}]", audit_details(&file, "paid")),
        format!("{marked} [effect: repeat]"),
        format!("{entered} [{}]", audit_details(&file, "returned")),
        format!("{entered} [effect: repeat]"),
    ] {
        let count = log.iter().filter(|entry| **entry == expected).count();
        assert_eq!(count, 1, "{expected} in {log:?}");
    }
}

#[tokio::test]
async fn an_import_does_what_its_preview_shows_and_a_return_is_paid_once_more() {
    let site = site_with_earnings("김수").await;
    let operator = client_of(&site, &site.operator);
    let file = export(&site, "a").await;
    let id = &file.summary.id;
    for (status, effect, stored) in [
        ("처리중", "pending", "exported"),
        ("정상", "paid", "paid"),
        // Decomposed Hangul.
        ("\u{110c}\u{1165}\u{11bc}\u{1109}\u{1161}\u{11bc}", "unchanged", "paid"),
        ("반송(해지계좌)", "returned", "returned"),
        ("정상", "unchanged", "returned"),
        ("반송(해지계좌)", "unchanged", "returned"),
    ] {
        let text = result_file(&file, status);
        let before = operator.bank_file(id).await.unwrap();
        let planned = operator.import_bank_results(id, &preview(&text)).await.unwrap();
        assert_eq!(planned.rows[0].effect, effect);
        assert_eq!(planned.unresolved.is_empty(), effect != "pending");
        assert_eq!(operator.bank_file(id).await.unwrap(), before);
        let done = operator.import_bank_results(id, &upload(&text)).await.unwrap();
        assert_eq!(done.rows, planned.rows);
        assert_eq!(done.file.transfers[0].status, stored);
    }
    assert_refused(
        operator.download_bank_file(id, &BankDownload::default()).await,
        409,
        "twice",
    );
    let log = audit_log(&site.edge, "kind=action").await;
    let details = audit_details(&file, "returned");
    let returned = format!("olga: Imported results of bank file {id}: 0 paid, 1 failed [{details}]");
    assert!(log.contains(&returned), "{log:?}");

    site.settle().await;
    let sales = site.ok(Method::GET, "me/sales", &site.seller, json!({})).await;
    assert_eq!(sales["items"][0]["payout"]["wait"], "returned");
    let waiting = site.ok(Method::GET, "admin/exposures", &site.operator, json!({})).await;
    let wait = &waiting["items"][0]["waits"][0];
    assert_eq!(
        json!([wait["step"], wait["amount"]]),
        json!(["release_returned", 3_900])
    );
    site.decide("release", None).await;
    let next = export(&site, "b").await.summary;
    assert_eq!(next.amount, 3_900);
    let stale = upload(result_file(&file, "반송"));
    assert_refused(
        operator.import_bank_results(&next.id, &stale).await,
        422,
        "is not from file",
    );
}

#[tokio::test]
async fn a_refused_file_records_nothing() {
    let site = site_with_earnings("김수").await;
    let operator = client_of(&site, &site.operator);
    let file = export(&site, "a").await;
    let id = &file.summary.id;
    let paid = result_file(&file, "정상");
    let with_stranger = format!("{paid}999;5,000원;월세;정상\r\n");
    let report = operator
        .import_bank_results(id, &preview(&with_stranger))
        .await
        .unwrap();
    assert_eq!(report.errors[0].row, Some(4));
    assert_eq!(report.errors[0].code, "no_reference");
    let unencoded = BankImport {
        content: paid.clone(),
        ..upload("")
    };
    for (request, cause) in [
        (upload(with_stranger), "row 4: no reference"),
        (upload(paid.replace("3,900", "3,400")), "row 3: the amount is 3400"),
        (upload("PK\x03\x04"), "save it as"),
        (upload(vec![b'x'; bank_file::MAX_FILE_BYTES + 1]), "1 MiB"),
        (unencoded, "Base64"),
    ] {
        assert_refused(operator.import_bank_results(id, &request).await, 422, cause);
    }
    assert_refused(
        operator.record_bank_results(id, &failure(&file, " ")).await,
        422,
        "reason",
    );
    assert_eq!(operator.bank_file(id).await.unwrap(), file);

    operator
        .record_bank_results(id, &failure(&file, "Closed"))
        .await
        .unwrap();
    assert_refused(
        operator.import_bank_results(id, &upload(paid)).await,
        422,
        "recorded as failed",
    );
}

#[tokio::test]
async fn an_operator_cannot_return_their_own_transfer() {
    let site = site_with_earnings("김수").await;
    let file = export(&site, "a").await;
    let id = &file.summary.id;
    let promoted = promote_seller(&site).await;
    let own = client_of(&site, &promoted);
    let script = client_of(&site, &api_token_of(&site, &promoted, "payouts:write").await);
    assert_refused(script.cancel_bank_file(id, "Mine").await, 403, "another operator");
    assert_refused(
        script.record_bank_results(id, &failure(&file, "Mine")).await,
        403,
        "another operator",
    );
    let returned = upload(result_file(&file, "반송"));
    assert_refused(own.cancel_bank_file(id, "Mine").await, 403, "another operator");
    assert_refused(own.import_bank_results(id, &returned).await, 403, "another operator");
    let rest = BankResults {
        results: Vec::new(),
        rest_paid: true,
    };
    assert_eq!(
        own.record_bank_results(id, &rest).await.unwrap().summary.status,
        "settled"
    );
    assert_refused(
        own.record_bank_results(id, &failure(&file, "Mine")).await,
        403,
        "another operator",
    );
}

#[tokio::test]
async fn neither_an_operator_nor_their_token_marks_their_own_sale_as_paid() {
    let site = bank_site().await;
    site.sell("jar").await;
    let checkout = json!({"address": address()});
    site.ok(Method::PUT, "orders/jar/checkout", &site.buyer, checkout).await;
    let promoted = promote_seller(&site).await;
    let script = api_token_of(&site, &promoted, api::admin::scopes::ORDERS_MARK_PAID).await;
    for (caller, expected) in [(&promoted, 403), (&script, 403), (&site.operator, 200)] {
        let request = site.edge.request(Method::POST, "admin/orders/jar/mark-paid", caller);
        let (status, body) = send_json(request.json(&json!({"reference": "wire-1", "amount": 4_000}))).await;
        assert_eq!(status.as_u16(), expected, "{body}");
    }
}
