//! An auction's terms: its price, time and admission rules, which are fixed and published when it goes live.
//!
//! `validate` holds the bounds of every field and reports the first invalid one. The edge calls it before sending a
//! command, and `apply` calls it again because it cannot assume that log entries are valid.

use super::{RULES_V3, reserve::Reserve, vetting::Vetting};
use crate::money::{Currency, MONEY_MAX, Money};
use alloc::{string::String, vec, vec::Vec};
use core::ops::RangeInclusive;

/// The item, its seller and the terms. Editable only before the auction goes live.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Definition {
    /// The seller, who can start, pause and cancel the auction but cannot bid.
    pub seller: crate::Id,
    /// One line, 1..=120 characters.
    pub title: String,
    /// Free text, up to 4,000 characters.
    pub description: String,
    /// The auction's terms.
    pub terms: Terms,
    /// The earlier auction of the same item, if this one relists it.
    pub relist_of: Option<crate::AuctionId>,
}

/// The rules of price, time and admission.
///
/// Every hash and codec destructures the terms without `..`, so that a new field does not compile until each of them
/// handles it. The state digest and the verifier cover the terms through the definition hash and the commitment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Terms {
    /// The currency. All amounts are in its minor units.
    pub currency: Currency,
    /// The minimum first bid.
    pub start_price: Money,
    /// Bid increments as `(from price, increment)` rows, ascending from 0. `p + increment(p)` never decreases.
    pub increments: Vec<(Money, Money)>,
    /// The reserve price, hidden until the close. `None`: any bid can win.
    pub reserve: Option<Reserve>,
    /// Initial bidding time.
    pub duration_ms: u64,
    /// How bids move the deadline.
    pub time: TimeRule,
    /// Guests may bid (tests, demos).
    pub guests: bool,
    /// Pause the countdown while the seller's stream is down.
    pub pause_without_stream: bool,
    /// The buy-now price: a bid of at least this amount wins immediately, at this price.
    pub buy_now: Option<Money>,
    /// Only bidders approved by the seller may bid.
    pub approval: bool,
    /// What bidders need besides the right to bid. `None`: nothing, and neither limits nor strikes apply.
    pub vetting: Option<Vetting>,
}

/// How a bid moves the deadline. The rush applies first, then the soft close applies to its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TimeRule {
    /// Shortens the remaining time in proportion to the raise.
    pub rush: Option<Rush>,
    /// Extends the deadline after a late bid (anti-sniping).
    pub soft_close: Option<SoftClose>,
    // With neither, the deadline is fixed: sudden death (docs/design/clock.md).
}

/// A raise of 1 % cuts N % of the remaining time, at most M %, and never below the floor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rush {
    /// Largest share of the remaining time that one bid can cut, in parts per million (<= 900,000).
    pub cut_ppm_max: u64,
    /// Share of the remaining time that a raise of 100 % cuts, in parts per million.
    pub cut_per_raise_ppm: u64,
    /// A cut never reduces the remaining time below this (>= 3,000).
    pub floor_ms: u64,
}

/// A bid with less than `window_ms` left resets the remaining time to `reset_to_ms`, at most `extensions_max` times.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SoftClose {
    /// A bid within the last `window_ms` extends the deadline.
    pub window_ms: u64,
    /// The remaining time after an extension (>= `window_ms`).
    pub reset_to_ms: u64,
    /// Maximum number of extensions.
    pub extensions_max: u32,
}

/// A validation error: a field that is out of range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ValidationError {
    /// The field's name in the API.
    pub field: &'static str,
    /// The constraint that the field violates.
    pub constraint: &'static str,
    /// The largest valid value or length, if the field exceeds it.
    pub limit: Option<u64>,
    /// The smallest valid value or length, if the field is below it.
    pub minimum: Option<u64>,
}

/// Maximum length of a title, in characters.
pub const TITLE_MAX: usize = 120;
/// Maximum length of a description, in characters.
pub const DESCRIPTION_MAX: usize = 4_000;
/// Maximum number of rows in the increment table.
pub const INCREMENTS_MAX: usize = 32;
/// Allowed initial bidding time: one second to thirty days.
pub const DURATION_MS: RangeInclusive<u64> = 1_000..=2_592_000_000;
/// Maximum time that one `Extend` adds.
pub const EXTEND_MS_MAX: u64 = 86_400_000;
/// Allowed length of a timed pause. A shorter one would end before viewers saw it.
pub const PAUSE_MS: RangeInclusive<u64> = 1_000..=86_400_000;
/// Maximum length of a cancellation reason, in characters.
pub const REASON_MAX: usize = 300;

fn require(field: &'static str, is_valid: bool, constraint: &'static str) -> Result<(), ValidationError> {
    if is_valid {
        return Ok(());
    }
    Err(ValidationError {
        field,
        constraint,
        limit: None,
        minimum: None,
    })
}

fn require_within(
    field: &'static str,
    value: u64,
    range: RangeInclusive<u64>,
    constraint: &'static str,
) -> Result<(), ValidationError> {
    let limit = Some(*range.end()).filter(|max| value > *max);
    let minimum = Some(*range.start()).filter(|min| value < *min);
    require(field, range.contains(&value), constraint).map_err(|error| ValidationError {
        limit,
        minimum,
        ..error
    })
}

impl Definition {
    /// Whether this is the tombstone of a deleted draft. Only tombstones have an empty title.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.title.is_empty()
    }

    /// Checks that every field is in range.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn validate(&self) -> Result<(), ValidationError> {
        let one_line = |text: &str| !text.chars().any(char::is_control);
        let text = |text: &str| !text.chars().any(|c| c.is_control() && c != '\n' && c != '\t');
        let title = self.title.chars().count() as u64;
        require_within("title", title, 1..=TITLE_MAX as u64, "1 to 120 characters")?;
        require("title", one_line(&self.title), "one line, without control characters")?;
        require("title", !self.title.trim().is_empty(), "not only spaces")?;
        let description = self.description.chars().count() as u64;
        require_within(
            "description",
            description,
            0..=DESCRIPTION_MAX as u64,
            "at most 4,000 characters",
        )?;
        require("description", text(&self.description), "no control characters")?;
        self.terms.validate()
    }
}

impl Terms {
    /// The simplest terms: increments of 1, a fixed deadline, and every option off. Set other fields with struct update
    /// syntax, so that a new option does not affect the caller.
    #[must_use]
    pub fn new(currency: Currency, start_price: Money, duration_ms: u64) -> Terms {
        Terms {
            currency,
            start_price,
            increments: vec![(0, 1)],
            reserve: None,
            duration_ms,
            time: TimeRule::default(),
            guests: false,
            pause_without_stream: false,
            buy_now: None,
            approval: false,
            vetting: None,
        }
    }

    /// Checks that every field is in range.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn validate(&self) -> Result<(), ValidationError> {
        let upper = self.currency.0.iter().all(u8::is_ascii_uppercase);
        require("currency", upper, "three capital letters (ISO 4217)")?;
        require_within("start_price", self.start_price, 0..=MONEY_MAX, "at most 10^15")?;
        self.validate_increments()?;
        let reserve = self.reserve.map_or(0, |reserve| reserve.amount);
        require_within("reserve", reserve, 0..=MONEY_MAX, "at most 10^15")?;
        if let Some(buy_now) = self.buy_now {
            let floor = self.start_price.max(reserve).max(1);
            require_within(
                "buy_now",
                buy_now,
                floor..=MONEY_MAX,
                "at least the start price and the reserve, at most 10^15",
            )?;
        }
        require_within(
            "duration_ms",
            self.duration_ms,
            DURATION_MS,
            "one second to thirty days",
        )?;
        if let Some(rush) = self.time.rush {
            require_within("rush.cut_ppm_max", rush.cut_ppm_max, 0..=900_000, "at most 900,000")?;
            require_within(
                "rush.cut_per_raise_ppm",
                rush.cut_per_raise_ppm,
                0..=1_000_000_000,
                "at most 1,000,000,000",
            )?;
            require_within(
                "rush.floor_ms",
                rush.floor_ms,
                3_000..=86_400_000,
                "three seconds to a day",
            )?;
        }
        if let Some(soft) = self.time.soft_close {
            require_within(
                "soft_close.window_ms",
                soft.window_ms,
                1_000..=3_600_000,
                "one second to an hour",
            )?;
            require_within(
                "soft_close.reset_to_ms",
                soft.reset_to_ms,
                soft.window_ms..=3_600_000,
                "from window_ms to an hour",
            )?;
            require_within(
                "soft_close.extensions_max",
                soft.extensions_max.into(),
                1..=10_000,
                "1 to 10,000",
            )?;
        }
        Ok(())
    }

    /// Rows must ascend from 0, and `p + increment(p)` must never decrease, or a higher price could allow a lower bid.
    fn validate_increments(&self) -> Result<(), ValidationError> {
        let rows = &self.increments;
        require_within(
            "increments",
            rows.len() as u64,
            1..=INCREMENTS_MAX as u64,
            "1 to 32 rows",
        )?;
        require(
            "increments",
            rows.first().is_some_and(|row| row.0 == 0),
            "a first row from 0",
        )?;
        require(
            "increments",
            rows.iter().all(|row| row.0 <= MONEY_MAX),
            "rows at most from 10^15",
        )?;
        require(
            "increments",
            rows.iter().all(|row| (1..=MONEY_MAX).contains(&row.1)),
            "increments of 1 to 10^15",
        )?;
        for pair in rows.windows(2) {
            let ((_, before), (from, after)) = (pair[0], pair[1]);
            require("increments", pair[0].0 < from, "rows in rising order")?;
            // At the highest price below this row, the minimum next bid is `from - 1 + before`.
            require(
                "increments",
                from - 1 + before <= from + after,
                "p + increment(p) that never falls",
            )?;
        }
        Ok(())
    }

    /// The increment at a price.
    #[must_use]
    pub fn increment(&self, price: Money) -> Money {
        let row = self.increments.partition_point(|row| row.0 <= price);
        row.checked_sub(1)
            .and_then(|i| self.increments.get(i))
            .map_or(1, |row| row.1)
    }

    /// One increment above `price`. The result can exceed `MONEY_MAX`, in which case no further bid is possible.
    #[must_use]
    pub fn one_increment_above(&self, price: Money) -> Money {
        price.saturating_add(self.increment(price))
    }

    /// The minimum next bid, capped at the buy-now price. Before the first bid it is the start price, but at least 1.
    #[must_use]
    pub fn min_next_bid(&self, price: Money, has_leader: bool) -> Money {
        let next = if has_leader {
            self.one_increment_above(price)
        } else {
            self.start_price.max(1)
        };
        self.buy_now.map_or(next, |now| next.min(now))
    }

    /// Raises `price` to the reserve if the leading bidder's `maximum` covers it. Otherwise a lone bidder who is
    /// willing to pay the reserve would not win.
    #[must_use]
    pub fn raised_to_reserve(&self, price: Money, maximum: Money) -> Money {
        let covered = self
            .reserve
            .map(|reserve| reserve.amount)
            .filter(|reserve| *reserve <= maximum);
        covered.map_or(price, |reserve| price.max(reserve))
    }

    /// The lowest rules version that supports these terms.
    #[must_use]
    pub fn min_rules_version(&self) -> u32 {
        let Terms {
            currency: _,
            start_price: _,
            increments: _,
            reserve: _,
            duration_ms: _,
            time: _,
            guests: _,
            pause_without_stream: _,
            buy_now,
            approval,
            vetting,
        } = *self;
        if buy_now.is_some() || approval || vetting.is_some() {
            RULES_V3
        } else {
            1
        }
    }
}

/// Whether a cancellation reason is short enough and free of control characters.
#[must_use]
pub fn is_valid_cancel_reason(reason: &str) -> bool {
    reason.chars().count() <= REASON_MAX && !reason.chars().any(char::is_control)
}
