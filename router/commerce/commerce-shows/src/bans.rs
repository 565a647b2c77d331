//! Copies a show's bans, which include its seller's list, to a lot in one command.

use auction::{ApprovalStatus, AuctionId, AuctionView, Id, InheritedBan, Phase};
use commerce_core::{
    context::Context,
    ports::Consistency,
    seller_moderation::{SellerLists, send_bans},
};
use commerce_types::error::Result;
use std::time::Duration;

/// The longest that a lot's start waits for the seller's shard.
const LISTS_TIMEOUT: Duration = Duration::from_secs(1);

fn is_banned(view: &AuctionView, user: &Id) -> bool {
    let found = view.bidders.binary_search_by(|(bidder, _)| bidder.cmp(user));
    found.is_ok_and(|at| matches!(view.bidders[at].1, ApprovalStatus::Banned { .. }))
}

/// `running` is the lot once it has opened. From then on, it keeps the exceptions that are made in it.
#[erased::boxed]
pub(super) async fn copy_to_lot(
    cx: &Context,
    stage: &AuctionView,
    lot: &AuctionId,
    running: Option<&AuctionView>,
) -> Result<()> {
    let mut bans = Vec::new();
    for (user, status) in &stage.bidders {
        if let ApprovalStatus::Banned { staff } = *status
            && running.is_none_or(|view| !is_banned(view, user))
        {
            bans.push(InheritedBan {
                user: user.clone(),
                by_staff: staff,
                is_active: true,
            });
        }
    }
    let masked = masked_bans(cx, &stage.definition.seller, &bans).await;
    bans.extend(masked);
    let mut overrides = running.is_none();
    while !bans.is_empty() {
        send_bans(cx, lot, bans.clone(), overrides).await?;
        // The command may have overwritten a concurrent change of the seller's list.
        let Some(current) = cx.ports.cluster.auction(&stage.id, Consistency::Linearizable).await? else {
            break;
        };
        if matches!(current.phase, Phase::Closed(_)) {
            break;
        }
        bans.retain(|ban| ban.is_active != is_banned(&current, &ban.user));
        for ban in &mut bans {
            ban.is_active = !ban.is_active;
        }
        overrides = false;
    }
    Ok(())
}

/// The seller's bans that staff bans hide in the stage's view. If the list is unavailable, the show's job copies each
/// of them when staff lift theirs.
async fn masked_bans(cx: &Context, seller: &Id, bans: &[InheritedBan]) -> Vec<InheritedBan> {
    if !bans.iter().any(|ban| ban.by_staff) {
        return Vec::new();
    }
    let Ok(Ok(lists)) = tokio::time::timeout(LISTS_TIMEOUT, SellerLists::of(cx, seller)).await else {
        return Vec::new();
    };
    let masking = bans
        .iter()
        .filter(|ban| ban.by_staff && lists.barred.contains(&ban.user));
    masking
        .map(|ban| InheritedBan {
            by_staff: false,
            ..ban.clone()
        })
        .collect()
}
