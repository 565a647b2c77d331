//! Bidder approval for one auction: who is approved and up to what amount, and who is banned.
//!
//! ```text
//!   no status --AskIn--> Asked --Stand--> Admitted (up to a limit)   required to bid if the terms demand approval
//!        '-----------------'------Stand--> Barred                     can neither bid nor request approval
//! ```
//!
//! Status changes emit no events, so the public log does not reveal who was banned. Bids made before a ban remain
//! valid, because no command lowers a live auction's price. The seller either accepts them or cancels the auction.

use crate::{Id, Money, Reason, fold::Fold, money::MONEY_MAX};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

/// Maximum number of bidders with a status in one auction. Staff bans have a separate limit of the same size.
pub const BIDDERS_MAX: usize = 2_000;

/// A bidder's approval status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// Approval was requested.
    Asked,
    /// Approved.
    Admitted {
        /// The highest amount that they may bid. `MONEY_MAX` means no limit.
        up_to: Money,
    },
    /// Banned.
    Barred {
        /// Whether a moderator or operator imposed the ban. The seller cannot lift such a ban.
        staff: bool,
    },
}

/// The approval status of one auction's bidders.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bidders {
    /// Status set by the bidder's request or by the seller (or staff acting for the seller).
    said: BTreeMap<Id, Standing>,
    /// Staff bans. They mask the status in `said`, which applies again when the ban is lifted.
    shut: BTreeSet<Id>,
}

/// How a staff ban appears in views and snapshots.
const SHUT: Standing = Standing::Barred { staff: true };

impl Bidders {
    /// Rebuilds the state from the output of `all`.
    pub(crate) fn of(all: Vec<(Id, Standing)>) -> Bidders {
        let mut bidders = Bidders::default();
        for (who, standing) in all {
            if standing == SHUT {
                bidders.shut.insert(who);
            } else {
                bidders.said.insert(who, standing);
            }
        }
        bidders
    }

    /// Every status, by id. A bidder banned by staff can have two entries, with the staff ban last.
    pub(crate) fn all(&self) -> Vec<(Id, Standing)> {
        let said = self.said.iter().map(|(who, standing)| (who.clone(), *standing));
        let mut all: Vec<_> = said.chain(self.shut.iter().map(|who| (who.clone(), SHUT))).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    /// Each bidder's effective status, by id.
    pub(crate) fn shown(&self) -> Vec<(Id, Standing)> {
        let all: BTreeMap<Id, Standing> = self.all().into_iter().collect();
        all.into_iter().collect()
    }

    fn get(&self, who: &Id) -> Option<Standing> {
        if self.shut.contains(who) {
            return Some(SHUT);
        }
        self.said.get(who).copied()
    }

    /// Checks that `who` may bid. With `approval`, only approved bidders may.
    pub(crate) fn may(&self, who: &Id, approval: bool) -> Result<(), Reason> {
        match self.get(who) {
            Some(Standing::Barred { .. }) => Err(Reason::Barred),
            Some(Standing::Admitted { .. }) => Ok(()),
            Some(Standing::Asked) | None if approval => Err(Reason::Approval),
            Some(Standing::Asked) | None => Ok(()),
        }
    }

    /// The highest amount that `who` may bid.
    pub(crate) fn limit(&self, who: &Id) -> Money {
        match self.get(who) {
            Some(Standing::Admitted { up_to }) => up_to,
            _ => MONEY_MAX,
        }
    }

    /// Records a request for approval. Does nothing if the bidder is already pending or approved.
    pub(crate) fn ask(&mut self, who: &Id) -> Result<(), Reason> {
        match self.get(who) {
            Some(Standing::Barred { .. }) => Err(Reason::Barred),
            Some(_) => Ok(()),
            None => self.put(who, Standing::Asked),
        }
    }

    /// Sets or clears a bidder's status. `staff`: the actor is a moderator or operator.
    pub(crate) fn stand(&mut self, who: &Id, standing: Option<Standing>, staff: bool) -> Result<(), Reason> {
        if self.shut.contains(who) && !staff {
            return Err(Reason::Auth);
        }
        match standing {
            Some(Standing::Asked) => return Err(Reason::Invalid),
            Some(Standing::Admitted { up_to }) if up_to > MONEY_MAX => return Err(Reason::TooBig),
            Some(Standing::Barred { .. }) if staff => {
                if self.shut.len() >= BIDDERS_MAX && !self.shut.contains(who) {
                    return Err(Reason::Rate);
                }
                self.shut.insert(who.clone());
            }
            Some(said) => {
                // The sender cannot choose the `staff` flag.
                let bar = Standing::Barred { staff: false };
                self.put(who, if said == SHUT { bar } else { said })?;
                self.shut.remove(who);
            }
            // Staff clear only their own ban. A ban by the seller stays.
            None if staff => drop(self.shut.remove(who)),
            None => drop(self.said.remove(who)),
        }
        Ok(())
    }

    fn put(&mut self, who: &Id, standing: Standing) -> Result<(), Reason> {
        if self.said.len() >= BIDDERS_MAX && !self.said.contains_key(who) {
            return Err(Reason::Rate);
        }
        self.said.insert(who.clone(), standing);
        Ok(())
    }

    /// A checksum, or `None` if no bidder has a status.
    pub(crate) fn digest(&self) -> Option<u64> {
        let one = |fold: Fold, (who, standing): &(Id, Standing)| {
            let (kind, amount) = match standing {
                Standing::Asked => (1, 0),
                Standing::Admitted { up_to } => (2, *up_to),
                Standing::Barred { staff } => (3, u64::from(*staff)),
            };
            fold.bytes(who.as_str().as_bytes()).word(kind).word(amount)
        };
        let all = self.all();
        (!all.is_empty()).then(|| all.iter().fold(Fold::new(0xb1), one).done())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A replica restored from a snapshot matches one that applied every command.
    #[test]
    fn what_is_kept_is_what_was_said() {
        let id = |text| Id::parse(text).unwrap();
        let limit = Some(Standing::Admitted { up_to: 5 });
        let mut bidders = Bidders::default();
        // bidder | status | by staff
        for (who, standing, staff) in [
            ("eve", Some(SHUT), false),
            ("zoe", limit, false),
            ("bob", limit, false),
            ("bob", Some(SHUT), true),
            ("eve", None, false),
            ("eve", Some(SHUT), false),
            ("bob", None, true),
            ("zoe", Some(SHUT), true),
        ] {
            bidders.stand(&id(who), standing, staff).unwrap();
            let copy = Bidders::of(bidders.all());
            assert_eq!(copy.digest(), bidders.digest(), "{who} {standing:?} {staff}");
            assert_eq!((copy.shown(), copy.shut), (bidders.shown(), bidders.shut.clone()));
        }
        assert_eq!(bidders.limit(&id("bob")), 5, "the seller's approval applies again");
    }
}
