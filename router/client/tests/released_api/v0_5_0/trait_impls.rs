//! Trait implementations in 0.5.0. Generated: see `main.rs`.

fn api_moderation_list()
where
    client::api::ModerationList: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_moderation_list_change()
where
    client::api::ModerationListChange:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_seller_moderation()
where
    client::api::SellerModeration: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_planned_handover()
where
    client::api::admin::PlannedHandover: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_stop_waiting_request()
where
    client::api::admin::StopWaitingRequest: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_stop_waiting_result()
where
    client::api::admin::StopWaitingResult: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_waiting_replica()
where
    client::api::admin::WaitingReplica: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_bank_bank_account()
where
    client::api::bank::BankAccount:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_account_settings()
where
    client::api::bank::BankAccountSettings:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_download()
where
    client::api::bank::BankDownload: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn api_bank_bank_file()
where
    client::api::bank::BankFile:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_file_cancellation()
where
    client::api::bank::BankFileCancellation:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_file_encoding()
where
    client::api::bank::BankFileEncoding: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_bank_bank_file_layout()
where
    client::api::bank::BankFileLayout: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_bank_bank_file_page()
where
    client::api::bank::BankFilePage:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_file_summary()
where
    client::api::bank::BankFileSummary:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_import()
where
    client::api::bank::BankImport:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned,
{
}

fn api_bank_bank_import_error()
where
    client::api::bank::BankImportError:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_import_report()
where
    client::api::bank::BankImportReport:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_import_row()
where
    client::api::bank::BankImportRow:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_outcome()
where
    client::api::bank::BankOutcome: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_bank_bank_restore()
where
    client::api::bank::BankRestore:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_restore_confirmation()
where
    client::api::bank::BankRestoreConfirmation:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_result()
where
    client::api::bank::BankResult:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_results()
where
    client::api::bank::BankResults:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_bank_transfer()
where
    client::api::bank::BankTransfer:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_korean_bank()
where
    client::api::bank::KoreanBank:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_lost_bank_file()
where
    client::api::bank::LostBankFile:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned,
{
}

fn api_bank_new_bank_account()
where
    client::api::bank::NewBankAccount:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned,
{
}

fn api_bank_new_bank_file()
where
    client::api::bank::NewBankFile:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_bank_waiting_transfers()
where
    client::api::bank::WaitingTransfers:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}
