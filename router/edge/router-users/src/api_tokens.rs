//! The records of [API tokens](router_auth::api_token).

use auction::{Id, Reason};
use commerce_core::records::{Erasure, Export, Page, RecordKind, RecordStore, Retention};
use router_auth::api_token::{IssuedToken, IssuedTokens};
use router_core::http::problem::Problem;
use serde::{Deserialize, Serialize};

/// More tokens than a cluster can have.
const LISTED_MAX: usize = 1_024;

/// A token as it is stored, under its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TokenRecord {
    /// SHA-256 of the whole token, in hex.
    pub hash: String,
    pub scopes: Vec<String>,
    /// An account id, or the name under which `rushroom admin` was run.
    pub created_by: String,
    pub created_ms: u64,
    pub expires_ms: Option<u64>,
}

impl RecordKind for TokenRecord {
    const KIND: &'static str = "api_token";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to the site");
    const ERASURE: Erasure = Erasure::Custom("deleted with its creator's account");
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// The partition that holds all tokens.
pub fn partition() -> Result<Id, Problem> {
    Id::parse("api-tokens").ok_or_else(|| Problem::reason(Reason::Invalid))
}

/// Deletes the tokens of an account that is being erased. A later account of the same person has the same id.
#[erased::boxed]
pub async fn revoke_created_by(records: &RecordStore, account: &Id) -> Result<(), Problem> {
    for token in records
        .list::<TokenRecord>(&partition()?, Page::first(LISTED_MAX))
        .await?
    {
        if token.value.created_by == account.as_str() {
            // A record changes only if its name is revoked and used again.
            records.delete_unchanged(&token).await?;
        }
    }
    Ok(())
}

/// Reads tokens from their partition.
pub struct StoredTokens(pub RecordStore);

#[erased::boxed]
impl IssuedTokens for StoredTokens {
    async fn find(&self, name: &str) -> Result<Option<IssuedToken>, Problem> {
        let stored = self.0.get::<TokenRecord>(&partition()?, name).await?;
        Ok(stored.map(|stored| IssuedToken {
            creator: Id::parse(&stored.value.created_by),
            hash: stored.value.hash,
            scopes: stored.value.scopes,
            expires_ms: stored.value.expires_ms,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use router_auth::api_token::hash;

    #[test]
    fn the_stored_format_is_stable() -> serde_json::Result<()> {
        let stored = r#"{"hash":"ab","scopes":["audit:read"],"created_by":"olga","created_ms":1,"expires_ms":2}"#;
        assert_eq!(
            serde_json::to_string(&serde_json::from_str::<TokenRecord>(stored)?)?,
            stored
        );
        let abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!((hash("abc").as_str(), TokenRecord::KIND), (abc, "api_token"));
        Ok(())
    }
}
