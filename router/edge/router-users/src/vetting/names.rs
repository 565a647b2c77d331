//! Keeps users from posting as the seller or as staff, for example to send winners to another bank account.

use crate::account_store::AccountStore;
use auction::Id;
use router_auth::lookalike::{NameReadings, Title};
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::ids::{is_registered, name_in_guest_id},
};
use std::time::Duration;

/// What a sender is in one room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoomRole {
    Seller,
    Moderator,
    Viewer,
}

/// Why a sender may not post under a name. The caller exempts staff from `StaffName`.
#[must_use]
pub fn refusal(name: &str, role: RoomRole, seller_names: &[String], site_name: &str) -> Option<EdgeCode> {
    let name = NameReadings::of(name);
    let is_seller = role == RoomRole::Seller;
    if !is_seller && (name.claims(Title::Seller) || seller_names.iter().any(|seller| name.resembles(seller))) {
        return Some(EdgeCode::SellerName);
    }
    // A site with one seller often has that seller's name.
    let poses_as_site = !is_seller && name.resembles(site_name);
    let poses_as_moderator = role == RoomRole::Viewer && name.claims(Title::Moderator);
    (poses_as_site || poses_as_moderator || name.claims(Title::Staff)).then_some(EdgeCode::StaffName)
}

/// The name under which pages show a seller.
#[erased::boxed]
pub async fn of_seller(accounts: &AccountStore, seller: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
    if is_registered(seller) {
        accounts.recent_name_of(seller, timeout).await
    } else {
        Ok(name_in_guest_id(seller.as_str()))
    }
}
