//! The `payments` keys that make up the policy for sellers' balances, and their validation rules.

use super::Rule;
use crate::{Config, PaymentsProvider, PayoutMethod, value::CurrencyAmounts};
use auction::Money;
use commerce_core::balance_policy::{BalancePolicy, CurrencyLimits};
use commerce_core::options::BankFileOptions;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

impl Config {
    /// `None` unless sellers are paid by bank file.
    #[must_use]
    pub fn bank_files(&self) -> Option<BankFileOptions> {
        let is_implied = self.payments_provider == PaymentsProvider::PortOne;
        let change_delay_ms = self.payments_bank_change_delay_hours.saturating_mul(HOUR_MS);
        (is_implied || self.payments_payouts == PayoutMethod::BankFile).then_some(BankFileOptions { change_delay_ms })
    }

    /// When sellers are paid, and the limits on exposure.
    #[must_use]
    pub fn balance_policy(&self) -> BalancePolicy {
        // The rules below call this before the ranges are known to be valid.
        let mut policy = BalancePolicy {
            availability_ms: self.payments_availability_days.saturating_mul(DAY_MS),
            reserve_bps: self.payments_reserve_bps,
            reserve_ms: self.payments_reserve_days.saturating_mul(DAY_MS),
            batch_interval_ms: self.payments_batch_hours.saturating_mul(HOUR_MS),
            risk_window_ms: self.payments_risk_window_days.saturating_mul(DAY_MS),
            limit_growth_bps: self.payments_limit_growth_bps,
            refund_deadline_ms: self.payments_refund_deadline_hours.saturating_mul(HOUR_MS),
            credit_delay_ms: self.payments_credit_delay_hours.saturating_mul(HOUR_MS),
            fee_estimate_bps: self.payments_fee_estimate_bps,
            overrides: Vec::new(),
        };
        set(&mut policy, &self.payments_seller_limits, |it| &mut it.seller_base);
        set(&mut policy, &self.payments_buyer_limits, |it| &mut it.buyer_base);
        set(&mut policy, &self.payments_refund_advances, |it| &mut it.refund_advance);
        for (currency, limits) in &mut policy.overrides {
            limits.derive_defaults(*currency);
        }
        set(&mut policy, &self.payments_seller_max_limits, |it| &mut it.seller_max);
        set(&mut policy, &self.payments_fee_allowances, |it| &mut it.fee_allowance);
        set(&mut policy, &self.payments_buyer_max_limits, |it| &mut it.buyer_max);
        set(&mut policy, &self.payments_staff_credits, |it| &mut it.staff_credit);
        set(&mut policy, &self.payments_charge_fee_estimates, |it| {
            &mut it.charge_fee_estimate
        });
        set(&mut policy, &self.payments_dispute_fee_estimates, |it| {
            &mut it.dispute_fee_estimate
        });
        policy
    }
}

fn set(policy: &mut BalancePolicy, amounts: &CurrencyAmounts, field: fn(&mut CurrencyLimits) -> &mut Money) {
    for (currency, amount) in &amounts.0 {
        *field(policy.limits_mut(*currency)) = *amount;
    }
}

fn in_every_currency(config: &Config, is_valid: fn(&CurrencyLimits) -> bool) -> bool {
    let policy = config.balance_policy();
    policy.overrides.iter().all(|(_, limits)| is_valid(limits))
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["payments.bank_change_delay_hours"],
        is_valid: |c| (1..=720).contains(&c.payments_bank_change_delay_hours),
        message: "must be between 1 and 720",
    },
    Rule {
        keys: &["payments.availability_days"],
        is_valid: |c| c.payments_availability_days <= 60,
        message: "must be between 0 and 60",
    },
    Rule {
        keys: &["payments.reserve_bps"],
        is_valid: |c| c.payments_reserve_bps <= 10_000,
        message: "must be between 0 and 10000",
    },
    Rule {
        keys: &["payments.reserve_days"],
        is_valid: |c| c.payments_reserve_days <= 365,
        message: "must be between 0 and 365",
    },
    Rule {
        keys: &["payments.batch_hours"],
        is_valid: |c| c.payments_batch_hours <= 744,
        message: "must be between 0 and 744",
    },
    Rule {
        keys: &["payments.refund_deadline_hours"],
        is_valid: |c| c.payments_refund_deadline_hours <= 336,
        message: "must be between 0 and 336",
    },
    Rule {
        keys: &["payments.credit_delay_hours"],
        is_valid: |c| (1..=720).contains(&c.payments_credit_delay_hours),
        message: "must be between 1 and 720",
    },
    Rule {
        keys: &["payments.risk_window_days"],
        is_valid: |c| (1..=730).contains(&c.payments_risk_window_days),
        message: "must be between 1 and 730",
    },
    Rule {
        keys: &["payments.limit_growth_bps"],
        is_valid: |c| c.payments_limit_growth_bps <= 10_000,
        message: "must be between 0 and 10000",
    },
    Rule {
        keys: &["payments.fee_estimate_bps"],
        is_valid: |c| c.payments_fee_estimate_bps <= 5_000,
        message: "must be between 0 and 5000",
    },
    Rule {
        keys: &["payments.seller_limits", "payments.seller_max_limits"],
        is_valid: |c| in_every_currency(c, |it| it.seller_base <= it.seller_max),
        message: "must be at most payments.seller_max_limits in each currency, including their defaults",
    },
    Rule {
        keys: &["payments.buyer_limits", "payments.buyer_max_limits"],
        is_valid: |c| in_every_currency(c, |it| it.buyer_base <= it.buyer_max),
        message: "must be at most payments.buyer_max_limits in each currency, including their defaults",
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Flags, read};
    use auction::Currency;

    /// The policy, or the keys of the errors.
    fn policy_with(settings: &str) -> Result<BalancePolicy, Vec<String>> {
        match read(&[&Flags::parse(&Vec::from_iter(settings.split(' ').map(String::from)))]) {
            Ok(config) => Ok(config.balance_policy()),
            Err(errors) => Err(errors.into_iter().map(|error| error.key).collect()),
        }
    }

    #[test]
    fn an_amount_changes_only_its_own_currency() {
        let mut expected = BalancePolicy::default();
        expected.limits_mut(Currency(*b"EUR")).dispute_fee_estimate = 7;
        assert_eq!(policy_with("payments.dispute_fee_estimates=EUR=7"), Ok(expected));
    }

    #[test]
    fn three_limits_scale_the_others_and_loosen_none() {
        for (dollars, expected) in [
            (1, [25_000, 250, 10_000, 1]),
            (400, [40_000, 400, 10_000, 400]),
            (50_000, [250_000, 2_500, 100_000, 500]),
        ] {
            let keys = ["seller_limits", "buyer_limits", "refund_advances"];
            let settings = keys.map(|key| format!("payments.{key}=USD={}", dollars * 100));
            let own = policy_with(&settings.join(" ")).unwrap().limits(Currency(*b"USD"));
            let derived = [own.seller_max, own.fee_allowance, own.buyer_max, own.staff_credit];
            assert_eq!(derived.map(|cents| cents / 100), expected);
        }
    }

    #[test]
    fn a_value_out_of_range_is_reported_under_its_key() {
        for setting in [
            "payments.availability_days=18446744073709551615",
            "payments.bank_change_delay_hours=0",
            "payments.payouts=bank",
            "payments.reserve_bps=10001",
            "payments.risk_window_days=0",
            "payments.seller_limits=USD=2 payments.seller_max_limits=USD=1",
            "payments.buyer_limits=USD=2 payments.buyer_max_limits=USD=1",
            "payments.staff_credits=500",
        ] {
            let key = setting.split('=').next().unwrap();
            assert_eq!(policy_with(setting), Err(vec![key.to_owned()]));
        }
    }
}
