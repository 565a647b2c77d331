//! The text of an audit entry. Entries are permanent and are read by people, so they must not depend on Rust's names.

use api::ModerationAction;
use auction::AuctionId;
use serde::Serialize;
use serde_json::Value;
use std::{collections::BTreeSet, fmt};

/// What an actor did, in the past tense and without the subject, and then what they decided:
///
/// ```text
///   Banned user m-1
///   Resolved the dispute about order a-1 [outcome: refund; amount: 103000 minor units of KRW]
///   Saved the site settings [name: "Rushroom" → "Moon Jar"; commission_bps: null → 700]
/// ```
///
/// Only [`sentence!`](crate::sentence) should build one. It must not quote a secret or a user's personal data, which no
/// erasure could reach. The staff's page translates each sentence, and a test of the web app finds any that it lacks.
#[derive(Clone)]
pub struct Sentence {
    text: String,
    details: Vec<String>,
}

impl Sentence {
    #[doc(hidden)]
    pub fn from_macro(text: fmt::Arguments<'_>) -> Sentence {
        Sentence {
            text: text.to_string(),
            details: Vec::new(),
        }
    }

    /// Adds a detail of the decision. The value must not be a user's text.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Sentence {
        self.details.push(format!("{name}: {value}"));
        self
    }

    /// Adds an amount of money.
    #[must_use]
    pub fn with_amount(self, minor_units: u64, currency: &str) -> Sentence {
        self.with("amount", format_args!("{minor_units} minor units of {currency}"))
    }

    /// Adds the old and the new value of each field that differs between two bodies of the API, so that no new setting
    /// can be left out.
    #[must_use]
    pub fn with_changes<T: Serialize>(mut self, before: &T, after: &T) -> Sentence {
        let [before, after] = [before, after].map(|body| serde_json::to_value(body).unwrap_or_default());
        list_changes("", &before, &after, &mut self.details);
        self
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        if self.details.is_empty() {
            return Ok(());
        }
        write!(f, " [{}]", self.details.join("; "))
    }
}

/// Members that only tell versions apart.
const VERSION_FIELDS: [&str; 2] = ["etag", "revision"];

fn list_changes(path: &str, before: &Value, after: &Value, changes: &mut Vec<String>) {
    if before == after || VERSION_FIELDS.contains(&path) {
        return;
    }
    if before.is_object() || after.is_object() {
        let objects = [before, after].into_iter().filter_map(Value::as_object);
        for name in objects.flat_map(|object| object.keys()).collect::<BTreeSet<_>>() {
            let dot = if path.is_empty() { "" } else { "." };
            list_changes(&format!("{path}{dot}{name}"), &before[name], &after[name], changes);
        }
        return;
    }
    changes.push(match (rows_only_in(before, after), rows_only_in(after, before)) {
        (removed, added) if removed == added => format!("{path}: {before} → {after}"),
        (removed, added) => format!("{path}: {} → {}", Value::Array(removed), Value::Array(added)),
    });
}

/// The rows of a table that another lacks. A table can have hundreds, of which one has changed.
fn rows_only_in(table: &Value, other: &Value) -> Vec<Value> {
    let is_own = |row: &&Value| row.is_object() && !other.as_array().is_some_and(|rows| rows.contains(row));
    table.as_array().into_iter().flatten().filter(is_own).cloned().collect()
}

/// Builds a [`Sentence`] like `format!`, except that `Debug` output does not compile: each argument is reduced to
/// `Display`, and `concat!` disables the capture of variables.
#[macro_export]
macro_rules! sentence {
    ($template:literal $(, $argument:expr)* $(,)?) => {{
        // The block drops the arguments, which are not `Send`, before the caller's next `await`.
        $crate::audit_text::Sentence::from_macro(
            format_args!(concat!("", $template) $(, &$argument as &dyn ::std::fmt::Display)*)
        )
    }};
}

/// Describes a moderation action in a room's chat.
pub fn moderation(action: &ModerationAction, room: &AuctionId) -> Sentence {
    let what = match action {
        ModerationAction::Slow { s: 0 } => sentence!("Turned off slow mode"),
        ModerationAction::Slow { s } => sentence!("Set slow mode to {} s", s),
        ModerationAction::Mute { who, minutes: 0 } => sentence!("Unmuted user {}", who),
        ModerationAction::Mute { who, minutes } => sentence!("Muted user {} for {} min", who, minutes),
        ModerationAction::Moderator { who, is: true } => sentence!("Made user {} a moderator", who),
        ModerationAction::Moderator { who, is: false } => sentence!("Removed user {} as a moderator", who),
        ModerationAction::Pin { text } if text.is_empty() => sentence!("Removed the pinned message"),
        ModerationAction::Pin { text } => sentence!("Pinned “{}”", text),
        ModerationAction::Delete { chat_epoch, cseq } => sentence!("Deleted message {}/{}", chat_epoch, cseq),
        ModerationAction::BanWord { word, is: true } => sentence!("Banned the word “{}”", word),
        ModerationAction::BanWord { word, is: false } => sentence!("Allowed the word “{}”", word),
        ModerationAction::Announce { text } => sentence!("Announced “{}”", text),
    };
    sentence!("{} in the chat of {}", what, room)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn only_the_fields_and_rows_that_changed_are_listed() {
        let before = json!({"etag": "1", "name": "A", "same": 1, "codes": ["KR"], "rows": [{"fee": 1}, {"fee": 2}]});
        let after = json!({"etag": "2", "name": "B", "same": 1, "codes": ["KR", "JP"], "rows": [{"fee": 1}, {"fee": 3}],
            "fees": {"bps": 5}});
        assert_eq!(
            sentence!("Saved").with_changes(&before, &after).to_string(),
            r#"Saved [codes: ["KR"] → ["KR","JP"]; fees.bps: null → 5; name: "A" → "B"; rows: [{"fee":2}] → [{"fee":3}]]"#
        );
        assert_eq!(sentence!("Saved").with_changes(&after, &after).to_string(), "Saved");
    }
}
