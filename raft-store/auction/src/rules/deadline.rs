//! How a bid moves the deadline: the rush cut, then the soft close (anti-sniping extension) on its result.
//!
//! ```text
//!   left  = ends_at - arrived
//!   cut   = min(cut_ppm_max, cut_per_raise_ppm * (price' - price) / max(price, 1))      parts per million of `left`
//!   left' = max(left - left * cut / 10^6, min(left, floor_ms))                          rush
//!   left' = reset_to_ms, if left' < window_ms and extensions are left                   soft close
//!   ends_at' = arrived + left'
//! ```
//!
//! `price` and `price'` are the visible prices before and after the bid, so raising one's own hidden maximum cuts
//! nothing. The code multiplies before dividing, in `u128`: 10^15 minor units times 10^9 ppm needs 80 bits and cannot
//! wrap. With neither rule (sudden death) the deadline does not move.

use crate::{Money, ShardTime, TimeRule};

/// The deadline change caused by a bid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DeadlineChange {
    /// The new deadline.
    pub ends_at: ShardTime,
    /// Time that the rush cut.
    pub cut_ms: u64,
    /// Time that the soft close added.
    pub extended_ms: u64,
    /// Whether an extension was used up.
    pub extended: bool,
}

/// The deadline after a bid at `arrived` raised `price` to `price_after`, with `extensions` soft closes already used.
#[must_use]
pub fn deadline_after_bid(
    rule: &TimeRule,
    extensions: u32,
    ends_at: ShardTime,
    arrived: ShardTime,
    price: Money,
    price_after: Money,
) -> DeadlineChange {
    let left_before = ends_at.since(arrived);
    let mut left = left_before;
    if let Some(rush) = rule.rush {
        let raise = u128::from(price_after.saturating_sub(price));
        let per = u128::from(rush.cut_per_raise_ppm) * raise / u128::from(price.max(1));
        let cut_ppm = per.min(u128::from(rush.cut_ppm_max));
        // At most `left_before`, so the cast is lossless.
        let cut = (u128::from(left_before) * cut_ppm / 1_000_000).min(u128::from(left_before)) as u64;
        left = (left_before - cut).max(left_before.min(rush.floor_ms));
    }
    let cut_ms = left_before - left;
    let mut extended_ms = 0;
    let mut extended = false;
    if let Some(soft) = rule.soft_close
        && left < soft.window_ms
        && left < soft.reset_to_ms
        && extensions < soft.extensions_max
    {
        extended_ms = soft.reset_to_ms - left;
        extended = true;
        left = soft.reset_to_ms;
    }
    DeadlineChange {
        ends_at: arrived.plus(left),
        cut_ms,
        extended_ms,
        extended,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::money::MONEY_MAX;
    use crate::rules::terms::{Rush, SoftClose};

    const RUSH: Rush = Rush {
        cut_ppm_max: 500_000,
        cut_per_raise_ppm: 2_000_000,
        floor_ms: 10_000,
    };
    const SOFT: SoftClose = SoftClose {
        window_ms: 15_000,
        reset_to_ms: 20_000,
        extensions_max: 2,
    };

    fn check(rule: TimeRule, used: u32, left: u64, price: Money, after: Money, want: (u64, u64, u64)) {
        let change = deadline_after_bid(&rule, used, ShardTime(1_000 + left), ShardTime(1_000), price, after);
        assert_eq!(
            (change.ends_at.0 - 1_000, change.cut_ms, change.extended_ms),
            want,
            "{rule:?} left {left} {price} -> {after}"
        );
    }

    #[test]
    fn rush_and_soft_close_table() {
        let rush = TimeRule {
            rush: Some(RUSH),
            soft_close: None,
        };
        let soft = TimeRule {
            rush: None,
            soft_close: Some(SOFT),
        };
        let both = TimeRule {
            rush: Some(RUSH),
            soft_close: Some(SOFT),
        };
        let fixed = TimeRule::default();
        // rule, extensions used, left, price, price after -> (left after, cut, extended)
        check(fixed, 0, 60_000, 100, 200, (60_000, 0, 0));
        check(rush, 0, 60_000, 100, 100, (60_000, 0, 0)); // the visible price is unchanged
        check(rush, 0, 60_000, 100, 101, (58_800, 1_200, 0)); // 1 % cuts 2 %
        check(rush, 0, 60_000, 100, 125, (30_000, 30_000, 0)); // 25 % reaches the cap of 50 %
        check(rush, 0, 60_000, 100, 100_000, (30_000, 30_000, 0));
        check(rush, 0, 12_000, 100, 200, (10_000, 2_000, 0)); // the floor
        check(rush, 0, 10_000, 100, 200, (10_000, 0, 0));
        check(rush, 0, 4_000, 100, 200, (4_000, 0, 0)); // below the floor nothing is cut
        check(rush, 0, 60_000, 0, 1, (30_000, 30_000, 0)); // a start price of 0 counts as 1
        check(rush, 0, 60_000, 3, 4, (30_000, 30_000, 0)); // 666,666 ppm, capped
        check(rush, 0, 60_000, 7_000_000, 7_000_001, (60_000, 0, 0)); // rounds down
        check(
            rush,
            0,
            100_000_000_000,
            MONEY_MAX - 1,
            MONEY_MAX,
            (100_000_000_000, 0, 0),
        );
        check(
            rush,
            0,
            u64::MAX - 1_000,
            1,
            MONEY_MAX,
            (9_223_372_036_854_775_308, 9_223_372_036_854_775_307, 0),
        );
        check(soft, 0, 15_000, 1, 2, (15_000, 0, 0)); // the window excludes its start
        check(soft, 0, 14_999, 1, 2, (20_000, 0, 5_001));
        check(soft, 1, 1, 1, 2, (20_000, 0, 19_999));
        check(soft, 2, 1, 1, 2, (1, 0, 0)); // used up
        check(both, 0, 20_000, 100, 200, (20_000, 10_000, 10_000)); // cut into the window, then extended
        check(both, 2, 20_000, 100, 200, (10_000, 10_000, 0));
    }

    proptest::proptest! {
        /// A rush never extends the deadline, cuts below the floor or exceeds its cap. A higher raise never cuts less.
        #[test]
        fn rush_stays_within_its_bounds(
            (max, per, floor) in (0u64..=900_000, 0u64..=1_000_000_000, 3_000u64..=86_400_000),
            (left, arrived) in (0u64..=3_000_000_000, 0u64..=u64::MAX / 2),
            (price, raise, more) in (0u64..=MONEY_MAX, 0u64..=MONEY_MAX, 0u64..=1_000_000),
        ) {
            let rush = Rush { cut_ppm_max: max, cut_per_raise_ppm: per, floor_ms: floor };
            let rule = TimeRule { rush: Some(rush), soft_close: None };
            let end = ShardTime(arrived + left);
            let change = deadline_after_bid(&rule, 0, end, ShardTime(arrived), price, price + raise);
            let after = change.ends_at.since(ShardTime(arrived));
            proptest::prop_assert!(after <= left && after >= left.min(floor));
            proptest::prop_assert_eq!(left - after, change.cut_ms);
            proptest::prop_assert!(u128::from(change.cut_ms) * 1_000_000 <= u128::from(left) * u128::from(max));
            let higher = deadline_after_bid(&rule, 0, end, ShardTime(arrived), price, price + raise + more);
            proptest::prop_assert!(higher.ends_at <= change.ends_at);
        }

        /// A soft close resets the remaining time exactly when the rush leaves it in the window, if extensions remain.
        #[test]
        fn soft_close_extends_only_inside_its_window(left in 1u64..100_000, used in 0u32..5, price in 1u64..10_000, raise in 0u64..10_000) {
            let rush = deadline_after_bid(&TimeRule { rush: Some(RUSH), soft_close: None }, used, ShardTime(left), ShardTime(0), price, price + raise);
            let both = TimeRule { rush: Some(RUSH), soft_close: Some(SOFT) };
            let change = deadline_after_bid(&both, used, ShardTime(left), ShardTime(0), price, price + raise);
            let in_window = rush.ends_at.0 < SOFT.window_ms && used < SOFT.extensions_max;
            proptest::prop_assert_eq!(change.ends_at.0, if in_window { SOFT.reset_to_ms } else { rush.ends_at.0 });
            proptest::prop_assert_eq!(change.extended, in_window);
        }
    }
}
