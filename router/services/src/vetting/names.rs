//! Keeps a guest from posting under the seller's name, for example to send winners to another bank account.

use crate::account_store::AccountStore;
use auction::Id;
use router_auth::VerifiedToken;
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
    util::{ids::is_registered, text::normalize_code},
};
use std::time::Duration;

/// The length of the random part that ends a guest's id.
const RANDOM_CHARS: usize = 8;

/// Refuses a guest whose name matches the seller's. Chat goes on while the seller's account cannot be read.
#[erased::boxed]
pub async fn check(
    options: &Options,
    accounts: &AccountStore,
    guest: &VerifiedToken,
    seller: &Id,
) -> Result<(), Problem> {
    let seller_name = if is_registered(seller) {
        let timeout = Duration::from_millis(options.node_timeout_ms);
        let lookup = tokio::time::timeout(timeout, accounts.name_of(seller)).await;
        lookup.ok().and_then(Result::ok).flatten()
    } else {
        name_in_guest_id(seller)
    };
    if guest.id != *seller && seller_name.is_some_and(|name| skeleton(&name) == skeleton(&guest.name)) {
        return Err(Problem::edge(EdgeCode::SellerName));
    }
    Ok(())
}

/// Decodes the name from an id that `accounts::guest` generated.
fn name_in_guest_id(id: &Id) -> Option<String> {
    let (plain, rest) = id.as_str().strip_prefix("guest-")?.split_once('-')?;
    let encoded = rest.get(..rest.len().saturating_sub(RANDOM_CHARS))?;
    let full = hex::decode(encoded)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
    Some(full.filter(|name| !name.is_empty()).unwrap_or_else(|| plain.to_owned()))
}

/// A name without case, width, spacing, invisible characters and decoration. A name of only symbols keeps those.
fn skeleton(name: &str) -> String {
    let folded = normalize_code(name).to_uppercase().to_lowercase();
    let has_letters = folded.contains(char::is_alphanumeric);
    let is_kept = |c: &char| if has_letters { c.is_alphanumeric() } else { *c != ' ' };
    folded.chars().filter(is_kept).collect()
}
