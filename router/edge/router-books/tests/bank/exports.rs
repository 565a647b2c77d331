//! Creating, downloading, canceling and recovering files.

use super::{NUMBER, api_token, assert_refused, client_of, export, site_with_earnings, upload};
use client::api::bank::{BankDownload, BankFileEncoding, BankRestoreConfirmation, LostBankFile};
use reqwest::Method;
use router_testkit::staff::audit_log;
use std::io::{self, Cursor};
use tokio::task::JoinSet;

#[tokio::test]
async fn a_download_keeps_names_as_text_and_numbers_whole() {
    let site = site_with_earnings("=T(\"Nguyễn\"),x").await;
    let file = export(&site, "a").await;
    let id = &file.summary.id;
    let path = format!("admin/bank-files/{id}/transfers.csv");
    let reader = api_token(&site, "payouts:read").await;
    for user in [&site.seller, &site.auditor, &reader] {
        assert_eq!(site.status_of(&path, user).await, 403, "{}", user.id);
    }
    let writer = api_token(&site, "payouts:write").await;
    let response = site.edge.request(Method::GET, &path, &writer).send().await.unwrap();
    assert_eq!(response.headers()["cache-control"], "no-store");
    let text = response.text().await.unwrap();
    let row = format!(
        "\r\n003,{NUMBER},3900,\"'=T(\"\"Nguyễn\"\"),x\",{},",
        file.transfers[0].reference
    );
    assert!(text.contains(&row), "{text}");
    let log = audit_log(&site.edge, "kind=action").await;
    assert!(
        log.contains(&format!("token-payouts-write: Downloaded bank file {id}")),
        "{log:?}"
    );

    let operator = client_of(&site, &site.operator);
    let cp949 = BankDownload {
        encoding: Some(BankFileEncoding::Cp949),
        ..BankDownload::default()
    };
    assert_refused(operator.download_bank_file(id, &cp949).await, 422, "CP949 lacks");
    let xlsx = BankDownload {
        xlsx: true,
        ..BankDownload::default()
    };
    let bytes = operator.download_bank_file(id, &xlsx).await.unwrap();
    let mut workbook = zip::ZipArchive::new(Cursor::new(bytes)).unwrap();
    let sheet = io::read_to_string(workbook.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap();
    for cell in [">003</t>", ">01012345678</t>", "<v>3900</v>", ">=T(\"Nguyễn\"),x</t>"] {
        assert!(sheet.contains(cell), "{cell} in {sheet}");
    }
}

#[tokio::test]
async fn concurrent_exports_make_one_file_and_a_retry_returns_it() {
    let site = site_with_earnings("김수").await;
    let operator = client_of(&site, &site.operator);
    assert_eq!(operator.bank_files(None).await.unwrap().waiting[0].amount, 3_900);
    let mut requests = JoinSet::new();
    for key in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        let operator = operator.clone();
        requests.spawn(async move { operator.export_bank_file("KRW", key).await.map(|file| (key, file)) });
    }
    let exported: Vec<_> = requests.join_all().await.into_iter().flatten().collect();
    assert_eq!(exported.len(), 1);
    let (key, file) = &exported[0];
    assert_eq!(export(&site, key).await, *file);
    assert_eq!(operator.bank_files(None).await.unwrap().items.len(), 1);
}

#[tokio::test]
async fn a_canceled_file_cannot_be_downloaded_and_its_money_waits_again() {
    let site = site_with_earnings("김수").await;
    let operator = client_of(&site, &site.operator);
    let first = export(&site, "a").await.summary.id;
    operator.cancel_bank_file(&first, "Wrong day").await.unwrap();
    assert_refused(
        operator.download_bank_file(&first, &BankDownload::default()).await,
        409,
        "canceled",
    );
    site.settle().await;
    let second = export(&site, "b").await.summary;
    assert_eq!(second.amount, 3_900);
    let all = site.statement("admin/bank-files?limit=1", &site.auditor).await;
    assert_eq!(all["items"][0]["id"], second.id);
    assert_eq!(all["items"][1]["id"], first);
}

#[tokio::test]
async fn recovering_a_known_file_from_its_download_changes_nothing() {
    let site = site_with_earnings("김똠").await;
    let operator = client_of(&site, &site.operator);
    let file = export(&site, "a").await;
    let mut form = BankDownload {
        encoding: Some(BankFileEncoding::Cp949),
        ..BankDownload::default()
    };
    let lost = |bytes: Vec<u8>| LostBankFile {
        content: upload(bytes).content,
    };
    let bytes = operator.download_bank_file(&file.summary.id, &form).await.unwrap();
    assert_eq!(operator.recover_bank_file(&lost(bytes)).await.unwrap(), file);
    form.omit_recovery_codes = true;
    let bytes = operator.download_bank_file(&file.summary.id, &form).await.unwrap();
    assert_refused(operator.recover_bank_file(&lost(bytes)).await, 422, "recovery_code");
    let confirmation = BankRestoreConfirmation {
        restored_ms: 1,
        last_file: None,
        unsent_files: Vec::new(),
    };
    assert_refused(
        operator.confirm_bank_restore(&confirmation).await,
        409,
        "not the latest restore",
    );
}
