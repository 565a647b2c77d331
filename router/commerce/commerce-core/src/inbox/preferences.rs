//! The table of topics by channels that decides how a user is told.

use crate::activity::{Activity, Channel, NoticeTopic};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The topics that release 0.4.0 can read in `muted`.
const ORDER_TOPICS: [NoticeTopic; 5] = [
    NoticeTopic::Payments,
    NoticeTopic::Purchases,
    NoticeTopic::Sales,
    NoticeTopic::Messages,
    NoticeTopic::Disputes,
];

/// The topics whose e-mail is on by default, unless that of every order topic is off.
const LATER_TOPICS: [NoticeTopic; 2] = [NoticeTopic::Bids, NoticeTopic::Staff];

/// The cells that a user has changed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Preferences {
    /// The order topics whose e-mail is off.
    muted: BTreeSet<NoticeTopic>,
    /// The other cells.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    choices: BTreeMap<NoticeTopic, BTreeMap<Channel, bool>>,
}

/// Whether this cell is stored in `muted` instead of `choices`.
fn is_order_mail(topic: NoticeTopic, channel: Channel) -> bool {
    channel == Channel::Email && ORDER_TOPICS.contains(&topic)
}

impl Preferences {
    /// Reads a cell.
    #[must_use]
    pub fn is_on(&self, topic: NoticeTopic, channel: Channel) -> bool {
        let chosen = self.choices.get(&topic).and_then(|row| row.get(&channel));
        chosen.copied().unwrap_or_else(|| match channel {
            Channel::Inbox => true,
            // A show sells a lot a minute, often from the phone that would ring.
            Channel::Push => topic != NoticeTopic::Sales,
            // A user who has unsubscribed from everything must not get e-mail on a topic that they never saw.
            Channel::Email if LATER_TOPICS.contains(&topic) => self.muted.len() < ORDER_TOPICS.len(),
            // E-mail about shows is advertising, so it is opt-in.
            Channel::Email => ORDER_TOPICS.contains(&topic) && !self.muted.contains(&topic),
        })
    }

    /// Changes a cell.
    pub fn set(&mut self, topic: NoticeTopic, channel: Channel, is_on: bool) {
        if self.is_on(topic, channel) == is_on {
            return;
        }
        if !is_order_mail(topic, channel) {
            self.choices.entry(topic).or_default().insert(channel, is_on);
        } else if is_on {
            // Their default is about to change, which must not turn them on.
            for later in LATER_TOPICS {
                if !self.is_on(later, channel) {
                    self.choices.entry(later).or_default().insert(channel, false);
                }
            }
            self.muted.remove(&topic);
        } else {
            self.muted.insert(topic);
        }
    }

    /// Whether a notice goes out on a channel.
    #[must_use]
    pub fn allows(&self, activity: &Activity, channel: Channel) -> bool {
        // It is the buyer's proof of having withdrawn in time.
        let is_required = activity.kind == super::ActivityKind::WithdrawalReceipt && channel == Channel::Email;
        is_required
            || activity.kind.is_security_alert()
            || (activity.kind.suits(channel) && self.is_on(activity.topic(), channel))
    }
}
