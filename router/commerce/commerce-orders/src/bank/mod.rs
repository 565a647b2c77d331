//! Payouts by bank file: sellers' bank accounts, exported batches and their results.
//! `docs/decisions/0064-bank-files.md` explains why no money is paid twice.
//!
//! ```text
//!   exports    takes the waiting balances into a file     accounts   a seller's bank account
//!   results    what the bank did, and cancellation        holders    checks who holds an account
//!   restores   lost files, and the block on exports       reads      files and waiting balances
//!   ledgers    has the sellers' ledgers follow the files  records    the stored files
//!   returned   the lots whose transfer has come back
//! ```

mod accounts;
mod exports;
mod holders;
mod ledgers;
mod reads;
mod records;
mod restores;
mod results;
pub(crate) mod returned;

pub use accounts::{account_etag, account_of, set_account, set_account_if};
pub use commerce_bank::{BANKS, Bank, MAX_TRANSFERS};
pub use commerce_core::payout_accounts::{BankAccount, BankDetails, FILES_PARTITION, TransferStatus, WaitingTransfer};
pub use exports::export;
pub use ledgers::{Disagreement, disagreements};
pub use reads::{BankFile, BankTransfer, WaitingTotal, download, file, list_files, waiting};
pub use records::{FileStatus, FileSummary};
pub use restores::{Confirmation, PendingRestore, confirm_restore, recover, restore_status};
pub use results::{Outcome, Recorded, TransferResult, cancel, record_rest, record_results};
pub use returned::has_failed_transfer;

use commerce_bank::{recovery_code, validate};
use commerce_core::{context::Context, options::BankFileOptions, registry::Registry};
use commerce_types::error::{Error, Result};

/// The queue of all payouts.
const QUEUE: &str = "transfers";
/// The requests to shards that one call has in flight.
const CONCURRENCY: usize = 16;

pub(crate) fn register(registry: &mut Registry) {
    accounts::register(registry);
    exports::register(registry);
    holders::register(registry);
    ledgers::register(registry);
    reads::register(registry);
    records::register(registry);
    restores::register(registry);
    results::register(registry);
}

fn require_enabled(cx: &Context) -> Result<BankFileOptions> {
    let disabled = || Error::WrongState("this site does not pay sellers by bank file".into());
    cx.options.bank_files.ok_or_else(disabled)
}

/// A person carries a file to the bank, so no outbound port can stop a copy of the site from paying.
fn require_live(cx: &Context) -> Result<()> {
    if !cx.ports.cluster.is_live() {
        let why = "the cluster is a drill or is paused; promote or resume it before you send bank files";
        return Err(Error::WrongState(why.into()));
    }
    Ok(())
}
