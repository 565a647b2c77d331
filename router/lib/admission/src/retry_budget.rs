//! A retry budget, as in Finagle: each call earns a tenth of a retry, so retries cannot multiply an overload.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// The calls that earn one retry.
const CALLS_PER_RETRY: u32 = 10;
/// The retries that can be saved up. A new leader refuses every call in flight for a few milliseconds.
const RETRIES_MAX: u32 = 500;

/// The balance, in calls.
pub struct RetryBudget(AtomicU32);

impl Default for RetryBudget {
    fn default() -> RetryBudget {
        RetryBudget(AtomicU32::new(RETRIES_MAX * CALLS_PER_RETRY))
    }
}

impl RetryBudget {
    /// Records the first attempt of a call.
    pub fn deposit(&self) {
        let add = |balance| (balance < RETRIES_MAX * CALLS_PER_RETRY).then_some(balance + 1);
        // An error means that the budget is full.
        let _ = self.0.fetch_update(Relaxed, Relaxed, add);
    }

    /// Pays for one retry, if the budget allows it.
    pub fn try_withdraw(&self) -> bool {
        let take = |balance: u32| balance.checked_sub(CALLS_PER_RETRY);
        self.0.fetch_update(Relaxed, Relaxed, take).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_savings_one_call_in_ten_is_retried() {
        let budget = RetryBudget::default();
        (0..1_000).for_each(|_| budget.deposit());
        let drain = || std::iter::from_fn(|| budget.try_withdraw().then_some(())).count();
        assert_eq!(drain(), RETRIES_MAX as usize);
        (0..1_000).for_each(|_| budget.deposit());
        assert_eq!(drain(), 100);
    }
}
