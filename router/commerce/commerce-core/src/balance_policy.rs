//! The operator's terms for paying sellers from their balance, and the limits on what any one user can cost the site.

use auction::{Currency, Money};

const DAY_MS: u64 = 86_400_000;

/// Roughly the minor units that are worth one US dollar. It only scales defaults, and never converts a payment.
const UNITS_PER_DOLLAR: &[(Money, &str)] = &[
    (150, "AUD CAD ISK JPY NZD SGD"),
    (400, "AED BHD ILS KWD MYR OMR PEN PLN QAR RON SAR"),
    (700, "BRL CNY DKK HKD JOD"),
    (1_000, "CLP NOK SEK"),
    (1_400, "KRW"),
    (2_000, "CZK MXN ZAR"),
    (3_500, "THB TRY TWD"),
    (8_000, "INR PHP"),
    (25_000, "VND"),
    (35_000, "HUF"),
    (1_500_000, "IDR"),
];
const CENTS_PER_DOLLAR: Money = 100;
/// An amount below the minimum of a batch waits this many intervals for more, up to a month. It is then sent, so that no
/// balance is left for ever.
const SMALL_BATCH_INTERVALS: u64 = 30;

fn dollar_in(currency: Currency) -> Money {
    let mut rates = UNITS_PER_DOLLAR.iter();
    let rate = rates.find(|(_, codes)| codes.contains(currency.as_str()));
    rate.map_or(CENTS_PER_DOLLAR, |(units, _)| *units)
}

/// The policy's amounts in one currency, in minor units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrencyLimits {
    /// The exposure limit of a seller without settled sales.
    pub seller_base: Money,
    /// The most that a seller's limit grows to without a review.
    pub seller_max: Money,
    /// How far the fees of new charges may take a seller's exposure above their limit.
    pub fee_allowance: Money,
    /// The exposure limit of a buyer without settled purchases.
    pub buyer_base: Money,
    /// The most that a buyer's limit grows to without a review.
    pub buyer_max: Money,
    /// The debt up to which the site advances a seller's refunds at once.
    pub refund_advance: Money,
    /// What one operator can credit, and one seller can be credited, without waiting, in each `credit_delay_ms`.
    pub staff_credit: Money,
    /// The fixed part of the provider's fee for a charge, until the real fee is known.
    pub charge_fee_estimate: Money,
    /// The provider's fee for a chargeback.
    pub dispute_fee_estimate: Money,
}

impl CurrencyLimits {
    /// The defaults, which are worth about the same in each common currency. Any other gets the numbers of USD.
    #[must_use]
    pub fn default_for(currency: Currency) -> CurrencyLimits {
        let dollar = dollar_in(currency);
        CurrencyLimits {
            seller_base: 2_500 * dollar,
            seller_max: 250_000 * dollar,
            fee_allowance: 2_500 * dollar,
            buyer_base: 10_000 * dollar,
            buyer_max: 100_000 * dollar,
            refund_advance: 500 * dollar,
            staff_credit: 500 * dollar,
            charge_fee_estimate: 30 * dollar / CENTS_PER_DOLLAR,
            dispute_fee_estimate: 15 * dollar,
        }
    }

    /// Scales the other defaults to `seller_base`, `buyer_base` and `refund_advance`. None rises above its default,
    /// except that a maximum is at least its base.
    pub fn derive_defaults(&mut self, currency: Currency) {
        let defaults = CurrencyLimits::default_for(currency);
        let scaled = |base: Money, default_base: Money, default: Money| {
            let share = u128::from(default) * u128::from(base.min(default_base)) / u128::from(default_base);
            // A tiny base, with which staff review everybody, must not stop charges and growth too.
            (share as Money).max(default / 10)
        };
        self.seller_max = scaled(self.seller_base, defaults.seller_base, defaults.seller_max).max(self.seller_base);
        self.fee_allowance = scaled(self.seller_base, defaults.seller_base, defaults.fee_allowance);
        self.buyer_max = scaled(self.buyer_base, defaults.buyer_base, defaults.buyer_max).max(self.buyer_base);
        self.staff_credit = self.refund_advance.min(defaults.staff_credit);
    }
}

/// When sellers are paid, and how much the operator is prepared to lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BalancePolicy {
    /// From a lot's delivery until its earnings join the seller's balance.
    pub availability_ms: u64,
    /// The share of earnings that the rolling reserve keeps, in hundredths of a percent.
    pub reserve_bps: u32,
    /// How long it keeps them.
    pub reserve_ms: u64,
    /// The least time between a seller's payout batches. 0 pays at once.
    pub batch_interval_ms: u64,
    /// How long after a charge its buyer is assumed to be able to take it back. It is settled afterwards.
    pub risk_window_ms: u64,
    /// The share of a user's settled volume that is added to their limit, in hundredths of a percent.
    pub limit_growth_bps: u32,
    /// The longest that an owed refund waits for the seller's money.
    pub refund_deadline_ms: u64,
    /// How long a large credit waits unless a second operator approves it.
    pub credit_delay_ms: u64,
    /// The provider's fee as a share of a charge, until the real fee is known, in hundredths of a percent.
    pub fee_estimate_bps: u32,
    /// The currencies whose amounts differ from [`CurrencyLimits::default_for`].
    pub overrides: Vec<(Currency, CurrencyLimits)>,
}

impl Default for BalancePolicy {
    fn default() -> BalancePolicy {
        BalancePolicy {
            availability_ms: 7 * DAY_MS,
            reserve_bps: 1_000,
            reserve_ms: 90 * DAY_MS,
            batch_interval_ms: DAY_MS,
            risk_window_ms: 120 * DAY_MS,
            limit_growth_bps: 10_000,
            refund_deadline_ms: 2 * DAY_MS,
            credit_delay_ms: DAY_MS,
            fee_estimate_bps: 550,
            overrides: Vec::new(),
        }
    }
}

impl BalancePolicy {
    /// The least time from a seller's last batch to one of this amount. The minimum is about half a US dollar.
    #[must_use]
    pub fn interval_before_ms(&self, currency: Currency, amount: Money) -> u64 {
        let is_small = (1..dollar_in(currency) / 2).contains(&amount);
        let intervals = if is_small { SMALL_BATCH_INTERVALS } else { 1 };
        (intervals * self.batch_interval_ms).min(31 * DAY_MS)
    }

    /// The amounts in one currency.
    #[must_use]
    pub fn limits(&self, currency: Currency) -> CurrencyLimits {
        let own = self.overrides.iter().find(|(listed, _)| *listed == currency);
        own.map_or_else(|| CurrencyLimits::default_for(currency), |(_, limits)| *limits)
    }

    /// The amounts in one currency, to override some of them.
    pub fn limits_mut(&mut self, currency: Currency) -> &mut CurrencyLimits {
        let known = self.overrides.iter().position(|(listed, _)| *listed == currency);
        let position = known.unwrap_or_else(|| {
            self.overrides.push((currency, CurrencyLimits::default_for(currency)));
            self.overrides.len() - 1
        });
        &mut self.overrides[position].1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tiny_balance_waits_a_month_for_more() {
        let policy = BalancePolicy::default();
        let days = [1, 699, 700].map(|won| policy.interval_before_ms(Currency(*b"KRW"), won) / DAY_MS);
        assert_eq!(days, [30, 30, 1]);
    }

    #[test]
    fn an_override_changes_one_amount_in_one_currency() {
        let won = Currency(*b"KRW");
        let mut policy = BalancePolicy::default();
        policy.limits_mut(won).seller_base = 1;
        policy.limits_mut(won).buyer_base = 2;
        assert_eq!(policy.limits(won).seller_base, 1);
        assert_eq!(policy.limits(won).buyer_base, 2);
        assert_eq!(policy.limits(won).dispute_fee_estimate, 21_000);
        assert_eq!(policy.limits(Currency(*b"USD")).seller_base, 250_000);
    }
}
