//! The items of `client::api` in 0.5.0. Generated: see `main.rs`.

fn fields_of_bank_bank_import_row(value: client::api::bank::BankImportRow) {
    let _: u32 = value.row;
    let _: String = value.reference;
    let _: u64 = value.amount;
    let _: String = value.effect;
    let _: String = value.reason;
    let _: bool = value.matched_by_account;
    let _ = client::api::bank::BankImportRow { ..value };
}

fn variant_bank_bank_outcome_paid() {
    let _ = client::api::bank::BankOutcome::Paid;
}

fn variant_bank_bank_outcome_failed() {
    let _ = client::api::bank::BankOutcome::Failed;
}

fn fields_of_bank_bank_restore(value: client::api::bank::BankRestore) {
    let _: u64 = value.restored_ms;
    let _: Option<String> = value.last_file;
    let _: Vec<String> = value.missing_files;
    let _ = client::api::bank::BankRestore { ..value };
}

fn fields_of_bank_bank_restore_confirmation(value: client::api::bank::BankRestoreConfirmation) {
    let _: u64 = value.restored_ms;
    let _: Option<String> = value.last_file;
    let _: Vec<String> = value.unsent_files;
    let _ = client::api::bank::BankRestoreConfirmation { ..value };
}

fn fields_of_bank_bank_result(value: client::api::bank::BankResult) {
    let _: String = value.reference;
    let _: client::api::bank::BankOutcome = value.outcome;
    let _: String = value.reason;
    let _ = client::api::bank::BankResult { ..value };
}

fn fields_of_bank_bank_results(value: client::api::bank::BankResults) {
    let _: Vec<client::api::bank::BankResult> = value.results;
    let _: bool = value.rest_paid;
    let _ = client::api::bank::BankResults { ..value };
}

fn fields_of_bank_bank_transfer(value: client::api::bank::BankTransfer) {
    let _: String = value.reference;
    let _: String = value.seller;
    let _: u64 = value.amount;
    let _: String = value.status;
    let _: String = value.reason;
    let _: Option<String> = value.bank_code;
    let _: Option<String> = value.masked_number;
    let _: Option<String> = value.holder;
    let _ = client::api::bank::BankTransfer { ..value };
}

fn fields_of_bank_korean_bank(value: client::api::bank::KoreanBank) {
    let _: String = value.code;
    let _: String = value.name_en;
    let _: String = value.name_ko;
    let _ = client::api::bank::KoreanBank { ..value };
}

fn fields_of_bank_lost_bank_file(value: client::api::bank::LostBankFile) {
    let _: String = value.content;
    let _ = client::api::bank::LostBankFile { ..value };
}

fn fields_of_bank_new_bank_account(value: client::api::bank::NewBankAccount) {
    let _: String = value.bank_code;
    let _: String = value.number;
    let _: String = value.holder;
    let _ = client::api::bank::NewBankAccount { ..value };
}

fn fields_of_bank_new_bank_file(value: client::api::bank::NewBankFile) {
    let _: String = value.currency;
    let _ = client::api::bank::NewBankFile { ..value };
}

fn fields_of_bank_waiting_transfers(value: client::api::bank::WaitingTransfers) {
    let _: String = value.currency;
    let _: u64 = value.transfers;
    let _: u64 = value.amount;
    let _: u64 = value.since_ms;
    let _ = client::api::bank::WaitingTransfers { ..value };
}
