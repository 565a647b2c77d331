//! The table of topics by channels, as the API shows and changes it.

use commerce::inbox::{Channel, NoticeTopic, preferences::Preferences};
use serde::{Deserialize, Serialize};
use utoipa::{
    ToSchema,
    openapi::{ObjectBuilder, Type},
};

/// How the user is told of one topic. In a change, a channel that is `null` stays as it is.
///
/// The topics are `payments` (what the user owes, and second-chance offers), `purchases` (receipts, shipments, refunds
/// and returns), `sales`, `messages`, `disputes`, `bids`, `reminders` (of shows and lots), `following` and `staff`.
/// Every channel is on by default, except push for `sales`, and e-mail for `reminders` and `following`.
/// A change of the bank account is sent on every channel, and the receipt of a withdrawal is always e-mailed.
/// The kinds `won`, `payment_confirmed`, `sold` and `paid_out` are never e-mailed.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicChannels {
    #[schema(schema_with = topic_schema)]
    topic: NoticeTopic,
    /// Badges and banners. If it is off, activities are listed as read.
    inbox: Option<bool>,
    push: Option<bool>,
    email: Option<bool>,
}

fn topic_schema() -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .description(Some("Later releases may add topics."))
        .enum_values(Some(NoticeTopic::ALL.map(|topic| serde_json::json!(topic))))
}

impl TopicChannels {
    /// The whole table.
    pub(crate) fn rows(preferences: &Preferences) -> Vec<TopicChannels> {
        let cell = |topic, channel| Some(preferences.is_on(topic, channel));
        let row = |topic| TopicChannels {
            topic,
            inbox: cell(topic, Channel::Inbox),
            push: cell(topic, Channel::Push),
            email: cell(topic, Channel::Email),
        };
        NoticeTopic::ALL.map(row).into()
    }

    fn changes(&self) -> impl Iterator<Item = (Channel, bool)> {
        let cells = [
            (Channel::Inbox, self.inbox),
            (Channel::Push, self.push),
            (Channel::Email, self.email),
        ];
        cells.into_iter().filter_map(|(channel, is_on)| Some((channel, is_on?)))
    }

    pub(crate) fn apply(&self, preferences: &mut Preferences) {
        for (channel, is_on) in self.changes() {
            preferences.set(self.topic, channel, is_on);
        }
    }
}
