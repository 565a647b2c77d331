//! The sender of a command, and their rights.

use crate::Id;

/// An authenticated user and their rights.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Actor {
    /// The user id, or `system` for the leader's own commands.
    pub id: Id,
    /// The rights that their token grants.
    pub rights: Rights,
}

/// A set of rights, as bits. The author of a bid also has the bits of `rules::vetting::standing`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Rights(pub u16);

impl Rights {
    /// Signed in through an identity provider (not a guest).
    pub const MEMBER: Rights = Rights(1);
    /// May bid.
    pub const BIDDER: Rights = Rights(1 << 1);
    /// May create and run auctions of their own.
    pub const SELLER: Rights = Rights(1 << 2);
    /// May moderate.
    pub const MODERATOR: Rights = Rights(1 << 3);
    /// May operate the cluster and freeze any auction.
    pub const OPERATOR: Rights = Rights(1 << 4);
    /// The cluster itself.
    pub const SYSTEM: Rights = Rights(1 << 5);
    /// Has read-only access to the operator views.
    pub const AUDITOR: Rights = Rights(1 << 6);

    /// Whether all of `other` is in `self`.
    #[must_use]
    pub const fn has(self, other: Rights) -> bool {
        self.0 & other.0 == other.0
    }

    /// The union of both sets.
    #[must_use]
    pub const fn and(self, other: Rights) -> Rights {
        Rights(self.0 | other.0)
    }
}
