//! The site's rules for withdrawals and returns, and the terms that a lot takes from them.

use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;

/// The `returns` section of the site's settings. Periods are in calendar days.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReturnSettings {
    /// How long after the payment a seller has to ship. `None` leaves it to the nodes' configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ship_days: Option<u16>,
    /// How long after the day of the delivery a buyer can withdraw. 0 turns withdrawals off.
    pub withdrawal_days: u16,
    /// Whether only the lots of traders can be withdrawn from.
    pub traders_only: bool,
    /// How long the buyer then has to send the lot back.
    pub send_days: u16,
    /// How long a parcel is presumed to travel, unless its recipient confirms it.
    pub transit_days: u16,
    /// How long the seller has to refund or contest a return that has arrived.
    pub refund_days: u16,
    /// How long staff have to decide a contested return.
    pub decision_days: u16,
    /// Whether a return that they have not decided by then is rejected. Otherwise it is refunded.
    pub rejects_undecided: bool,
    /// Whether cancelling a paid win earns a strike, as cancelling an unpaid one does.
    pub strikes_cancellations: bool,
}

impl Default for ReturnSettings {
    fn default() -> ReturnSettings {
        ReturnSettings {
            ship_days: None,
            withdrawal_days: 0,
            traders_only: false,
            send_days: 14,
            transit_days: 7,
            refund_days: 3,
            decision_days: 30,
            rejects_undecided: false,
            strikes_cancellations: false,
        }
    }
}

impl ReturnSettings {
    /// Whether nothing has been set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == ReturnSettings::default()
    }

    /// The time to ship, if the site sets one. It applies to every seller, also while withdrawals are off.
    #[must_use]
    pub fn ship_ms(&self) -> Option<u64> {
        self.ship_days.map(|days| u64::from(days) * DAY_MS)
    }

    /// The terms for a seller whom staff have not trusted. `None` if their buyers cannot withdraw.
    #[must_use]
    pub fn terms(&self, is_trader: bool) -> Option<ReturnTerms> {
        let applies = self.withdrawal_days > 0 && (is_trader || !self.traders_only);
        applies.then(|| ReturnTerms {
            // One more day includes all of the last one, in every time zone.
            withdrawal_ms: (u64::from(self.withdrawal_days) + 1) * DAY_MS,
            send_ms: (u64::from(self.send_days) + 1) * DAY_MS,
            transit_ms: u64::from(self.transit_days) * DAY_MS,
            refund_ms: u64::from(self.refund_days) * DAY_MS,
            decision_ms: u64::from(self.decision_days) * DAY_MS,
            rejects_undecided: self.rejects_undecided,
            strikes_cancellations: self.strikes_cancellations,
            is_seller_trusted: false,
        })
    }
}

/// A buyer's right to withdraw from one sale. Its JSON is a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReturnTerms {
    /// From the delivery until the right ends.
    pub withdrawal_ms: u64,
    /// From the withdrawal, or a later delivery, until an unsent return lapses.
    pub send_ms: u64,
    /// From shipping until a parcel is presumed to have arrived.
    pub transit_ms: u64,
    /// From a return's arrival until its refund.
    pub refund_ms: u64,
    /// From when a return is contested until it ends without a decision.
    pub decision_ms: u64,
    /// See [`ReturnSettings::rejects_undecided`].
    pub rejects_undecided: bool,
    /// See [`ReturnSettings::strikes_cancellations`].
    pub strikes_cancellations: bool,
    /// Whether the seller's earnings are available before the right ends.
    pub is_seller_trusted: bool,
}

impl ReturnTerms {
    /// The period as buyers are told it, without the day of the delivery.
    #[must_use]
    pub fn withdrawal_days(&self) -> u64 {
        (self.withdrawal_ms / DAY_MS).saturating_sub(1)
    }
}
