//! The operator's settings for commerce.

use crate::balance_policy::BalancePolicy;
use auction::{Currency, Id, Money};

const HOUR_MS: u64 = 3_600_000;

/// The settings of payouts by bank file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BankFileOptions {
    /// How long payouts wait after a seller has changed their bank account.
    pub change_delay_ms: u64,
}

impl Default for BankFileOptions {
    fn default() -> BankFileOptions {
        BankFileOptions {
            change_delay_ms: 72 * HOUR_MS,
        }
    }
}

/// Settings that every node of a cluster should share.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long a buyer has to pay, from the close.
    pub payment_period_ms: u64,
    /// The operator's share of each price, in hundredths of a percent, unless the site's settings have one.
    pub commission_bps: u32,
    /// How long a payout waits after a delivery that only the seller has confirmed.
    pub payout_delay_ms: u64,
    /// How long a new seller's payout waits after any delivery, with a card processor.
    pub new_seller_delay_ms: u64,
    /// A node always sets it. Without one, each lot is paid out by itself, and exposure has no limit.
    pub balance_policy: Option<BalancePolicy>,
    /// Set if staff pay the sellers' balances by bank file, instead of the provider. It needs `balance_policy`.
    pub bank_files: Option<BankFileOptions>,
    /// How long a seller has to ship, from the payment.
    pub ship_within_ms: u64,
    /// How long after shipping a lot counts as delivered.
    pub complete_after_ms: u64,
    /// How long a strike for an unpaid win counts.
    pub strike_lifetime_ms: u64,
    /// The highest bid of a new bidder in each currency that has one. The edge copies it from its policy for bidders.
    pub new_bidder_limits: Vec<(Currency, Money)>,
    /// The accounts that the configuration makes operators.
    pub operators: Vec<Id>,
    /// The paid orders that exempt an account from those limits. Also from that policy.
    pub established_orders: usize,
    /// The strikes that suspend a bidder. Also from that policy.
    pub suspension_strikes: usize,
    /// The lifetime of an account's access token. The edge copies it from its own options.
    pub access_token_ttl_ms: u64,
    /// How long an address is kept after checkout.
    pub address_retention_ms: u64,
    /// The delay before the first retry of a webhook. Later ones are multiples of it.
    pub webhook_retry_ms: u64,
    /// What one seller may upload in 30 days. 0 disables the quota.
    pub upload_quota_bytes: u64,
    /// The site's URL, for the links in a dispute's evidence. The edge copies it from its own options.
    pub public_url: String,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            payment_period_ms: 48 * HOUR_MS,
            commission_bps: 0,
            payout_delay_ms: 7 * 24 * HOUR_MS,
            new_seller_delay_ms: 7 * 24 * HOUR_MS,
            balance_policy: None,
            bank_files: None,
            ship_within_ms: 14 * 24 * HOUR_MS,
            complete_after_ms: 30 * 24 * HOUR_MS,
            strike_lifetime_ms: 90 * 24 * HOUR_MS,
            new_bidder_limits: Vec::new(),
            operators: Vec::new(),
            established_orders: 2,
            suspension_strikes: 3,
            access_token_ttl_ms: HOUR_MS / 6,
            address_retention_ms: 180 * 24 * HOUR_MS,
            webhook_retry_ms: 5_000,
            upload_quota_bytes: 1 << 40,
            public_url: String::new(),
        }
    }
}

impl Options {
    /// The longest time from a charge to the batch that pays it, without a reserve or a dispute. The arguments are the
    /// site's own settings.
    #[must_use]
    pub fn longest_payout_wait_ms(&self, ship_ms: Option<u64>, withdrawal_ms: u64) -> u64 {
        let policy = self.balance_policy.as_ref();
        let delay_ms = self.payout_delay_ms.max(self.new_seller_delay_ms).max(withdrawal_ms);
        let available_ms = delay_ms.max(policy.map_or(0, |policy| policy.availability_ms));
        let batch_ms = policy.map_or(0, |policy| policy.batch_interval_ms);
        ship_ms.unwrap_or(self.ship_within_ms) + self.complete_after_ms + available_ms + batch_ms
    }
}
