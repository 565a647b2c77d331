//! Stable hashes of a command's body and of a definition.
//!
//! The values are persisted, so they must never change. A collision can only confuse the sender's own commands.

use super::command::Action;
use crate::{ApprovalStatus, Definition, hash::stable::StableHasher, rules::RULES_V3};

/// A stable hash of a command's action, used to detect an id that is reused with a different body.
pub type BodyHash = u64;

/// The stable hash of an action, stored with its command id to detect reuse with a different body.
#[must_use]
pub fn body_hash(action: &Action) -> BodyHash {
    let hasher = StableHasher::new(action.kind() as u64);
    match action {
        Action::Create(definition) => hasher.number(definition_hash(definition)),
        Action::Edit { version, definition } => hasher.number(u64::from(*version)).number(definition_hash(definition)),
        Action::Schedule { start_wall_ms } => hasher.number(*start_wall_ms),
        Action::Start { schedule_version } => hasher.optional(schedule_version.map(u64::from)),
        Action::Bid { amount } => hasher.number(*amount),
        // The salt is excluded because each retry generates a new one.
        Action::MaxBid { maximum, .. } => hasher.number(*maximum),
        Action::Pause { for_ms } => hasher.optional(*for_ms),
        Action::Resume => hasher,
        Action::Extend { ms } => hasher.number(*ms),
        Action::Cancel { reason } => hasher.bytes(reason.as_bytes()),
        Action::StreamUp { node, stream } => hasher.number(*node).bytes(stream.as_str().as_bytes()),
        Action::StreamDown { stream } => hasher.bytes(stream.as_str().as_bytes()),
        Action::RequestApproval => hasher,
        Action::SetApproval { bidder, status } => {
            let hasher = hasher.bytes(bidder.as_str().as_bytes());
            match status {
                None => hasher.number(0),
                Some(ApprovalStatus::Requested) => hasher.number(1),
                Some(ApprovalStatus::Approved { up_to }) => hasher.number(2).number(*up_to),
                Some(ApprovalStatus::Banned { .. }) => hasher.number(3),
            }
        }
        Action::Delete { version } => hasher.optional(version.map(u64::from)),
        Action::PreBid { maximum, version, .. } => hasher.number(*maximum).optional(version.map(u64::from)),
        Action::WithdrawPreBid | Action::DiscardPreBids => hasher,
    }
    .finish()
}

/// The stable hash of a definition, including the reserve amount. The reserve's salt is excluded because each retry of
/// the same command generates a new one. The state digest covers the salt separately.
pub(crate) fn definition_hash(definition: &Definition) -> u64 {
    let terms = &definition.terms;
    let mut hasher = StableHasher::new(0xde)
        .bytes(definition.seller.as_str().as_bytes())
        .bytes(definition.title.as_bytes())
        .bytes(definition.description.as_bytes())
        .bytes(&terms.currency.0)
        .number(terms.start_price)
        .number(terms.increments.len() as u64);
    for (from, increment) in &terms.increments {
        hasher = hasher.number(*from).number(*increment);
    }
    hasher = hasher
        .optional(terms.reserve.map(|reserve| reserve.amount))
        .number(terms.duration_ms);
    hasher = match terms.time.rush {
        Some(rush) => hasher
            .number(1)
            .number(rush.cut_ppm_max)
            .number(rush.cut_per_raise_ppm)
            .number(rush.floor_ms),
        None => hasher.number(0),
    };
    hasher = match terms.time.soft_close {
        Some(soft) => hasher
            .number(1)
            .number(soft.window_ms)
            .number(soft.reset_to_ms)
            .number(u64::from(soft.extensions_max)),
        None => hasher.number(0),
    };
    hasher = hasher
        .number(u64::from(terms.guests))
        .number(u64::from(terms.pause_without_stream));
    // Newer fields are hashed only when set, so that definitions without them keep their stored hash.
    if terms.min_rules_version() >= RULES_V3 {
        hasher = hasher.optional(terms.buy_now).number(u64::from(terms.approval));
    }
    if let Some(vetting) = terms.vetting {
        hasher = hasher
            .number(u64::from(vetting.needs_address))
            .number(u64::from(vetting.needs_card))
            .optional(vetting.new_bidder_limit);
    }
    if let Some(original) = &definition.relist_of {
        hasher = hasher.bytes(original.as_str().as_bytes());
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_hashes_match_golden_vectors() {
        let got = [
            body_hash(&Action::Bid { amount: 0 }),
            body_hash(&Action::Bid { amount: 1 }),
            body_hash(&Action::MaxBid {
                maximum: 1,
                salt: [0; 32],
            }),
            body_hash(&Action::Resume),
            body_hash(&Action::Cancel {
                reason: "a reason of some length".into(),
            }),
        ];
        let want = [
            10_535_882_072_020_106_395,
            10_019_243_681_590_191_089,
            3_531_964_444_670_224_733,
            1_663_201_908_847_280_222,
            16_372_400_891_063_571_899,
        ];
        assert_eq!(got, want);
    }
}
