//! Bidder levels: which ones a site offers, and what one means for a lot's terms.

use api::BidderLevel::{self, Account, Address, Anyone, Card};
use auction::{Money, Terms, Vetting, money::MONEY_MAX};
use commerce_core::context::Context;
use router_core::{
    dto::bidder_level,
    http::{problem::Problem, text::invalid},
    options::{BidderPolicy, Options},
};

/// The levels that a seller should choose from, weakest first. Without an identity provider, nobody has an account.
pub fn offered(options: &Options, cx: &Context) -> Vec<BidderLevel> {
    let is_reachable = |level: &BidderLevel| *level <= options.bidders.min_level || !options.providers.is_empty();
    let all = [Anyone, Account, Address, Card].into_iter().filter(is_reachable);
    all.filter(|level| check(options, cx, *level).is_ok()).collect()
}

/// Checks that the operator allows a level, and that the site can enforce it.
pub fn check(options: &Options, cx: &Context, level: BidderLevel) -> Result<(), Problem> {
    if level < options.bidders.min_level {
        return Err(invalid(
            "bidder_level",
            "is below this site's minimum; see GET /api/v1/bidding",
        ));
    }
    if level == Card && cx.ports.payments.saved_methods().is_none() {
        return Err(invalid("bidder_level", "this site does not take cards"));
    }
    Ok(())
}

/// The weakest level of a new lot, if the operator has set one.
fn required(options: &Options) -> Option<BidderLevel> {
    Some(options.bidders.min_level).filter(|level| *level > Anyone)
}

/// Writes the seller's level, or else the operator's minimum, into a lot's terms. Without either they stay as they are.
pub fn apply(options: &Options, cx: &Context, chosen: Option<BidderLevel>, terms: &mut Terms) -> Result<(), Problem> {
    let Some(level) = chosen.or(required(options)) else {
        return Ok(());
    };
    check(options, cx, level)?;
    terms.guests = level == Anyone;
    terms.vetting = Some(Vetting {
        needs_address: level >= Address,
        needs_card: level == Card,
        new_bidder_limit: new_bidder_limit(&options.bidders, terms),
    });
    Ok(())
}

/// Who may bid on a lot, even if it names no level.
pub fn effective(terms: &Terms) -> BidderLevel {
    bidder_level(terms).unwrap_or(if terms.guests { Anyone } else { Account })
}

/// Brings an earlier lot's terms up to `floor` and to the operator's present policy. It never lowers the level.
pub fn raise(options: &Options, cx: &Context, floor: Option<BidderLevel>, terms: &mut Terms) -> Result<(), Problem> {
    let level = bidder_level(terms).max(floor).max(required(options));
    apply(options, cx, level.map(|level| level.max(effective(terms))), terms)
}

/// It ignores the start price, which the seller chooses.
fn new_bidder_limit(policy: &BidderPolicy, terms: &Terms) -> Option<Money> {
    let mut limits = policy.new_bidder_limits.iter();
    let (_, limit) = limits.find(|(currency, _)| *currency == terms.currency)?;
    Some(MONEY_MAX.min(*limit))
}
