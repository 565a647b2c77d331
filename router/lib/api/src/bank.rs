//! Payouts by bank file. A type that holds a full account number has no `Debug`, which keeps it out of logs.

use serde::{Deserialize, Serialize};

/// A bank that can receive won.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KoreanBank {
    /// The three-digit code of the Korea Financial Telecommunications and Clearings Institute.
    pub code: String,
    /// The name in English.
    pub name_en: String,
    /// The name in Korean.
    pub name_ko: String,
}

/// The account that a seller wants to be paid to.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewBankAccount {
    /// The `code` of a Korean bank. Omit it for an IBAN.
    #[serde(default)]
    pub bank_code: String,
    /// The account number or the IBAN.
    pub number: String,
    /// The holder's name, as the bank has it.
    pub holder: String,
}

/// A seller's bank account.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankAccount {
    /// Empty for an IBAN.
    pub bank_code: String,
    /// The end of the number, such as `****1234`.
    pub masked_number: String,
    /// The holder's name.
    pub holder: String,
    /// Whether the payment provider has confirmed the holder.
    pub verified: bool,
    /// When it was entered, in Unix milliseconds.
    pub changed_ms: u64,
    /// No payout is exported before this time, in Unix milliseconds.
    pub usable_ms: u64,
}

/// A seller's bank account, and what a form needs to change it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankAccountSettings {
    /// Whether the site pays by bank file.
    pub enabled: bool,
    /// `null` until the seller enters one.
    pub account: Option<BankAccount>,
    /// How long a change of the account delays payouts.
    pub change_delay_ms: u64,
    /// The banks to choose from.
    pub banks: Vec<KoreanBank>,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one.
    #[serde(default)]
    pub etag: String,
}

/// The payouts in one currency that wait for an export.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WaitingTransfers {
    /// ISO 4217 code.
    pub currency: String,
    /// The number of sellers.
    pub transfers: u64,
    /// Their sum, in minor units.
    pub amount: u64,
    /// Since when the oldest has waited, in Unix milliseconds.
    pub since_ms: u64,
}

/// A restore that blocks exports until an operator confirms it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankRestore {
    /// Identifies the restore, in Unix milliseconds.
    pub restored_ms: u64,
    /// The newest file that the cluster knows.
    pub last_file: Option<String>,
    /// Files that were exported, and that the cluster has lost.
    pub missing_files: Vec<String>,
}

/// A batch of transfers in one currency.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankFileSummary {
    /// The start of each transfer's reference.
    pub id: String,
    /// ISO 4217 code.
    pub currency: String,
    /// `open`, `settled` (every transfer has a result) or `canceled`. Later releases may add values.
    pub status: String,
    /// Unix milliseconds.
    pub created_ms: u64,
    /// Who exported it. `null` if it was recovered after a restore.
    pub created_by: Option<String>,
    /// The number of transfers.
    pub transfers: u32,
    /// Their sum, in minor units.
    pub amount: u64,
    /// The number without a result.
    pub open: u32,
    /// The number that are paid.
    pub paid: u32,
    /// The number that failed or were returned.
    pub failed: u32,
}

/// A page of bank files, and the work that waits for staff.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankFilePage {
    /// Whether the site pays by bank file.
    pub enabled: bool,
    /// What the next exports would pay.
    pub waiting: Vec<WaitingTransfers>,
    /// Set while a restore blocks exports.
    pub restore: Option<BankRestore>,
    /// Newest first.
    pub items: Vec<BankFileSummary>,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
}

/// One seller's transfer in a bank file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankTransfer {
    /// The text for the bank statements of both parties.
    pub reference: String,
    /// The seller's user id.
    pub seller: String,
    /// In minor units.
    pub amount: u64,
    /// `exported`, `paid`, `failed`, `returned` or `canceled`. Later releases may add values.
    pub status: String,
    /// Why it failed or was returned, or empty.
    pub reason: String,
    /// Empty for an IBAN. Like the next two fields, `null` if the account is no longer stored.
    pub bank_code: Option<String>,
    /// The end of the account number.
    pub masked_number: Option<String>,
    /// The account holder's name.
    pub holder: Option<String>,
}

/// A bank file with its transfers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankFile {
    /// Its state and totals.
    pub summary: BankFileSummary,
    /// At most 500.
    pub transfers: Vec<BankTransfer>,
}

/// A request to export the waiting payouts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewBankFile {
    /// ISO 4217 code.
    pub currency: String,
}

/// What the bank did with a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum BankOutcome {
    /// The seller has the money.
    Paid,
    /// The bank refused or returned it. The amount goes back to the seller's balance.
    Failed,
}

/// The result of one transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BankResult {
    /// The transfer's reference.
    pub reference: String,
    /// `failed` after `paid` records a return.
    pub outcome: BankOutcome,
    /// Required with `failed`: at most 200 characters, which the seller can read.
    #[serde(default)]
    pub reason: String,
}

/// Results that staff enter by hand. Set exactly one of the fields.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BankResults {
    /// The results of single transfers.
    #[serde(default)]
    pub results: Vec<BankResult>,
    /// Marks every transfer without a result as paid.
    #[serde(default)]
    pub rest_paid: bool,
}

/// A bank's result file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BankImport {
    /// The file's unchanged bytes in Base64. The file has at most 1 MiB.
    pub content: String,
    /// Returns the preview, and records nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Matches rows that lack a reference by account number and amount. An older file's results can match too.
    #[serde(default)]
    pub match_by_account: bool,
}

/// A row of a result file, matched to its transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankImportRow {
    /// The line in the file, from 1.
    pub row: u32,
    /// The transfer's full reference.
    pub reference: String,
    /// In minor units.
    pub amount: u64,
    /// The transfer's new status (`paid`, `failed` or `returned`), `unchanged`, or `pending` if the bank has not
    /// finished.
    pub effect: String,
    /// The bank's reason for a failure, or empty.
    pub reason: String,
    /// Whether the account number and amount identified it, because the reference was cut off or absent.
    pub matched_by_account: bool,
}

/// Why a result file cannot be imported.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankImportError {
    /// The line in the file, or `null` if the error concerns the whole file.
    pub row: Option<u32>,
    /// A stable name of the cause, such as `amount_differs`. Later releases may add values.
    pub code: String,
    /// The cause and what to do, in English.
    pub message: String,
}

/// What an import did, or would do.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BankImportReport {
    /// Empty if there are errors.
    pub rows: Vec<BankImportRow>,
    /// The first 50 errors. Only a dry run lists them; an import fails with 422.
    pub errors: Vec<BankImportError>,
    /// The references that still have no result after this import.
    pub unresolved: Vec<String>,
    /// The file as it is stored now.
    pub file: BankFile,
}

/// A request to cancel a file that never went to the bank.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BankFileCancellation {
    /// Why, for the audit log. At most 200 characters.
    pub reason: String,
}

/// An exported file that a restore has lost.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LostBankFile {
    /// The CSV file with its recovery codes, in Base64. The file has at most 1 MiB.
    pub content: String,
}

/// An operator's statement that every file which went to the bank has been recovered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BankRestoreConfirmation {
    /// The `restored_ms` of the pending restore.
    pub restored_ms: u64,
    /// The last file that was exported according to your own records, or `null` if there never was one.
    pub last_file: Option<String>,
    /// The missing files that never went to the bank.
    #[serde(default)]
    pub unsent_files: Vec<String>,
}

/// The columns of a downloaded file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum BankFileLayout {
    /// Bank, account, amount, holder and memos, as in Hana Bank's form.
    Korean,
    /// Bank, account, holder, amount and memos, as in Shinhan Bank's form.
    Shinhan,
    /// English column names, and the currency.
    English,
}

/// The character encoding of a downloaded CSV file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum BankFileEncoding {
    /// With a byte order mark.
    #[serde(rename = "utf-8")]
    Utf8,
    /// The Korean code page of Windows.
    #[serde(rename = "cp949")]
    Cp949,
}
