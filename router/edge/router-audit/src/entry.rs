//! An audit entry, and the record that stores it.

use archive::Cursor;
use commerce_core::records::{Erasure, Export, RecordKind, Retention, Stored};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use utoipa::ToSchema;

/// Ends the text of an action's entry until its outcome is stored.
pub(super) const OUTCOME_UNKNOWN: &str = " (outcome unknown)";
pub(super) const REFUSED: &str = " (refused)";

/// What an audit entry records: a change (`action`), or a read of another user's personal data (`read`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AuditKind {
    Action,
    Read,
}

impl AuditKind {
    pub const ALL: [AuditKind; 2] = [AuditKind::Action, AuditKind::Read];

    /// The kind of an entry in the archive, which stores only the text.
    fn of_text(what: &str) -> AuditKind {
        match what.rsplit_once(": ") {
            _ if what.starts_with("Read ") => AuditKind::Read,
            // The wording of releases up to 0.3.0.
            Some((_, "read the address" | "read the addresses" | "read the messages")) => AuditKind::Read,
            _ => AuditKind::Action,
        }
    }

    fn prefix(self) -> &'static str {
        match self {
            AuditKind::Action => "action/",
            AuditKind::Read => "read/",
        }
    }

    /// The record name of a list position. Within a kind, names sort like the archive's lists: by time descending,
    /// then by id. Without a position, it sorts before all names of this kind.
    pub(super) fn name_at(self, position: Option<&Cursor>) -> String {
        let position = position.map(|(at_ms, id)| format!("{:016x}/{id}", !at_ms));
        format!("{}{}", self.prefix(), position.unwrap_or_default())
    }
}

/// An entry in the audit log.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct AuditRecord {
    /// Unix milliseconds.
    pub at_ms: u64,
    pub who: String,
    /// A sentence in English. It ends in `(refused)` or `(outcome unknown)` unless the action succeeded.
    pub what: String,
    /// The reason given, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

impl RecordKind for AuditRecord {
    const KIND: &'static str = "audit_entry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the operator's record of who did what, for operators and auditors only");
    const ERASURE: Erasure = Erasure::Keep("accountability; an entry names users by id and copies none of their data");
    const RETENTION: Retention = Retention::Permanent;
}

/// An entry of the audit log. Its time and id identify it.
#[derive(Clone)]
pub struct AuditEntry {
    pub kind: AuditKind,
    pub id: String,
    pub record: AuditRecord,
}

impl AuditEntry {
    /// A change of the cluster map. Every node derives the same entry. A new cluster repeats the map versions of the
    /// one that it is restored from, but not their times.
    pub(super) fn of_map(entry: &placement::AuditEntry) -> AuditEntry {
        AuditEntry {
            kind: AuditKind::Action,
            id: format!("map-{}", entry.version),
            record: AuditRecord {
                at_ms: entry.at_ms,
                who: entry.actor.clone(),
                what: entry.description.clone(),
                why: entry.force_reason.clone(),
            },
        }
    }

    pub(super) fn from_archive(row: &archive::Record) -> Option<AuditEntry> {
        let record: AuditRecord = serde_json::from_str(&row.body).ok()?;
        Some(AuditEntry {
            kind: AuditKind::of_text(&record.what),
            id: row.id.clone(),
            record,
        })
    }

    /// `None` if the record is of another kind.
    pub(super) fn from_stored(kind: AuditKind, stored: Stored<AuditRecord>) -> Option<AuditEntry> {
        let (_, id) = stored.name.strip_prefix(kind.prefix())?.split_once('/')?;
        Some(AuditEntry {
            kind,
            id: id.into(),
            record: stored.value,
        })
    }

    pub(super) fn with_suffix(mut self, suffix: &str) -> AuditEntry {
        self.record.what.push_str(suffix);
        self
    }

    /// Whether another version of this entry may have the action's outcome.
    pub(super) fn is_provisional(&self) -> bool {
        self.record.what.ends_with(OUTCOME_UNKNOWN)
    }

    pub fn name(&self) -> String {
        self.kind.name_at(Some(&(self.record.at_ms, self.id.clone())))
    }

    pub fn sort_key(&self) -> (Reverse<u64>, &str) {
        (Reverse(self.record.at_ms), &self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_does_not_change() -> commerce_types::error::Result<()> {
        let entry = AuditEntry::of_map(&placement::AuditEntry {
            at_ms: 255,
            actor: "olga".into(),
            description: "pause".into(),
            force_reason: Some("test".into()),
            version: 7,
        });
        assert_eq!(entry.name(), "action/ffffffffffffff00/map-7");
        assert_eq!(
            *commerce_core::records::kind::encode(&entry.record)?,
            *br#"{"at_ms":255,"who":"olga","what":"pause","why":"test"}"#
        );
        Ok(())
    }

    #[test]
    fn an_action_that_quotes_a_read_is_an_action() {
        assert_eq!(AuditKind::of_text("orders a b: read the addresses"), AuditKind::Read);
        let pin = r#"chat of a: {"kind":"pin","text":"a: read the address"}"#;
        assert_eq!(AuditKind::of_text(pin), AuditKind::Action);
    }
}
