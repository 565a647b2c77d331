//! Resolves handles. `accounts::handles` describes the two records, and claims them.

use super::AccountStore;
use auction::Id;
use marketplace::account::{Account, AccountOp};
use router_core::http::problem::{EdgeCode, Problem};
use std::sync::Arc;

/// The id of a handle's record, or `None` if the handle is invalid.
pub fn record_id(handle: &str) -> Option<Id> {
    let fits = (3..=20).contains(&handle.len()) && handle.starts_with(|first: char| first.is_ascii_lowercase());
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    (fits && handle.bytes().all(is_plain)).then(|| Id::parse(&format!("h-{handle}")))?
}

/// The handle that a record id stands for.
pub fn from_record_id(record: &Id) -> String {
    record.as_str().trim_start_matches("h-").to_owned()
}

impl AccountStore {
    /// The account that owns a handle.
    #[erased::boxed]
    pub async fn find_by_handle(&self, handle: &str) -> Result<Arc<Account>, Problem> {
        let not_found = || Problem::edge(EdgeCode::NoAccount);
        let record = record_id(handle).ok_or_else(not_found)?;
        let pointer = self.command(&record, AccountOp::Read).await?;
        self.handle_owner(&pointer).await?.ok_or_else(not_found)
    }

    /// The account that a handle's record points to, if that account points back.
    #[erased::boxed]
    pub async fn handle_owner(&self, pointer: &Account) -> Result<Option<Arc<Account>>, Problem> {
        let Some(owner_id) = &pointer.alias_of else {
            return Ok(None);
        };
        match self.command(owner_id, AccountOp::Read).await {
            Ok(account) => Ok(Some(account).filter(|account| account.handle.as_ref() == Some(&pointer.id))),
            Err(problem) if problem.code == "no_account" => Ok(None),
            Err(problem) => Err(problem),
        }
    }
}
