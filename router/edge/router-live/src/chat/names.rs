//! Keeps users from posting as the seller or as staff, for example to send winners to another bank account.

use crate::ports::UserDirectory;
use auction::Id;
use router_auth::text::{
    CleanText, generated_name,
    lookalike::{NameReadings, Title},
};
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::ids::{is_guest, is_registered},
};
use std::time::Duration;

/// What a sender is in one room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoomRole {
    Seller,
    Moderator,
    Viewer,
}

/// The name under which a sender posts, or why they may not. The caller exempts staff from `StaffName`.
///
/// A generated name is replaced instead of refused. An exemption would let anyone choose a seller's generated name.
pub fn for_chat(
    sender: &Id,
    name: &CleanText,
    role: RoomRole,
    seller_names: &[String],
    site_name: &str,
) -> Result<CleanText, EdgeCode> {
    let check = |name: &CleanText| refusal(name, role, seller_names, site_name);
    match check(name) {
        None => Ok(name.clone()),
        Some(code) if generated_name::is_generated(name) => generated_name::substitutes(sender)
            .find(|other| check(other).is_none())
            .ok_or(code),
        Some(code) => Err(code),
    }
}

fn refusal(name: &CleanText, role: RoomRole, seller_names: &[String], site_name: &str) -> Option<EdgeCode> {
    let name = NameReadings::of(name.as_str());
    let is_seller = role == RoomRole::Seller;
    if !is_seller && (name.claims(Title::Seller) || seller_names.iter().any(|seller| name.imitates(seller))) {
        return Some(EdgeCode::SellerName);
    }
    // A site with one seller often has that seller's name.
    let poses_as_site = !is_seller && name.resembles(site_name);
    let poses_as_moderator = role == RoomRole::Viewer && name.claims(Title::Moderator);
    (poses_as_site || poses_as_moderator || name.claims(Title::Staff)).then_some(EdgeCode::StaffName)
}

/// The name under which pages show a seller.
#[erased::boxed]
pub async fn of_seller(users: &dyn UserDirectory, seller: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
    if is_registered(seller) {
        users.recent_name(seller, timeout).await
    } else if is_guest(seller) {
        // A guest's name is unverified, so an outage of its shard need not stop the chat.
        Ok(users.recent_name(seller, timeout).await.unwrap_or_default())
    } else {
        Ok(None)
    }
}
