//! Formats bank files for the terminal.

use crate::admin::{format_time_to_second, table};
use client::api::bank::{BankFile, BankFilePage, BankFileSummary, BankImportReport};

const AMOUNT: &str = "minor units";

fn summaries(files: &[BankFileSummary]) -> String {
    let rows = files.iter().map(|file| {
        vec![
            file.id.clone(),
            format_time_to_second(file.created_ms),
            file.status.clone(),
            file.currency.clone(),
            file.amount.to_string(),
            file.open.to_string(),
            file.paid.to_string(),
            file.failed.to_string(),
        ]
    });
    let head = [
        "file", "created", "status", "currency", AMOUNT, "open", "paid", "failed",
    ];
    table(&head, &rows.collect::<Vec<_>>())
}

pub(super) fn page(page: &BankFilePage) -> String {
    let mut text = String::new();
    if !page.enabled {
        text += "this site does not pay by bank file\n";
    }
    if let Some(restore) = &page.restore {
        text += "a restore blocks exports: `recover` each lost file, and then run `confirm-restore`\n";
        for id in &restore.missing_files {
            text += &format!("missing: {id}\n");
        }
    }
    for total in &page.waiting {
        text += &format!(
            "waiting: {} {AMOUNT} of {}, transfers: {}\n",
            total.amount, total.currency, total.transfers
        );
    }
    text += &summaries(&page.items);
    if let Some(next) = &page.next {
        text += &format!("for older files, add --before {next}\n");
    }
    text
}

pub(super) fn file(file: &BankFile) -> String {
    let rows = file.transfers.iter().map(|transfer| {
        vec![
            transfer.reference.clone(),
            transfer.seller.clone(),
            transfer.masked_number.clone().unwrap_or_default(),
            transfer.amount.to_string(),
            transfer.status.clone(),
            transfer.reason.clone(),
        ]
    });
    let head = ["reference", "seller", "account", AMOUNT, "status", "reason"];
    let transfers = table(&head, &rows.collect::<Vec<_>>());
    format!("{}\n{transfers}", summaries(std::slice::from_ref(&file.summary)))
}

pub(super) fn report(report: &BankImportReport) -> String {
    if !report.errors.is_empty() {
        let lines = report.errors.iter().map(|error| match error.row {
            Some(row) => format!("row {row}: {}\n", error.message),
            None => format!("{}\n", error.message),
        });
        return lines.collect();
    }
    let rows = report.rows.iter().map(|row| {
        let matched_by = if row.matched_by_account { "account" } else { "reference" };
        vec![
            row.row.to_string(),
            row.reference.clone(),
            matched_by.to_owned(),
            row.amount.to_string(),
            row.effect.clone(),
            row.reason.clone(),
        ]
    });
    let head = ["row", "reference", "matched by", AMOUNT, "effect", "reason"];
    let rows = table(&head, &rows.collect::<Vec<_>>());
    format!("{rows}transfers without a result: {}\n", report.unresolved.len())
}
