//! Mutants of a correct run, each of which must fail exactly its checkers.

use crate::{
    check::{Report, Status},
    history::History,
    index::HistoryIndex,
};
use serde_json::{Value, json};

const FORKED: usize = 1;
const STEPPED: usize = 2;
const DAMAGED: usize = 3;
const REPAIRED: usize = 4;
const CLONED: usize = 5;

fn check_with(record: usize, field: &str, value: Value) -> Report {
    let branch = |id: u64, f: &str, history: &str, origin: Option<&str>, lot: &str| {
        json!({
            "k": "branch", "id": id, "f": f, "history": history, "origin": origin, "is_healthy": true,
            "sold": ["first", lot], "restored": ["first", lot], "verified": ["a", "b"], "unchosen": "backup_ambiguous",
        })
    };
    let mut records = json!([
        branch(1, "roll-back-site", "a", None, "abandoned"),
        branch(1, "roll-back-site", "b", Some("diverged"), "later"),
        branch(2, "step-all-clocks", "c", None, "later"),
        branch(3, "lose-backup-objects", "d", None, "later"),
        {"k": "repair", "f": "corrupt-cold", "node": 2},
        {"k": "impostor", "f": "clone-with-lag", "node": 2, "is_refused": true},
    ]);
    records[record][field] = value;
    let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
    let results = super::check(&HistoryIndex::of(&history)).into();
    Report { results }
}

#[test]
#[rustfmt::skip]
fn each_recovery_mutant_fails_exactly_its_checkers() {
    assert_eq!(check_with(REPAIRED, "took_ms", json!(900)).status(), Status::Pass);
    for (what, record, field, value, expected) in [
        ("two histories are spliced", FORKED, "restored", json!(["first", "abandoned", "later"]), &["C29"][..]),
        ("the abandoned history wins", FORKED, "restored", json!(["first", "abandoned"]), &["C29", "C31"]),
        ("a rollback keeps its history", FORKED, "history", json!("a"), &["C29"]),
        ("the new history is silent", FORKED, "origin", Value::Null, &["C29"]),
        ("verify misses the fork", FORKED, "verified", json!(["a"]), &["C29"]),
        ("a restore guesses", FORKED, "unchosen", json!(""), &["C29"]),
        ("a snapshot from the future is the latest", STEPPED, "restored", json!(["first"]), &["C30", "C31"]),
        ("retention deletes everything", STEPPED, "error", json!("[backup_missing]"), &["C30", "C31"]),
        ("the alert is silenced", STEPPED, "ahead_ms", json!(9 * 3_600_000), &["C30"]),
        ("the status misses lost objects", DAMAGED, "error", json!("[backup_damaged]"), &["C31"]),
        ("the backup never resumes", DAMAGED, "is_healthy", json!(false), &["C31"]),
        ("corruption stops the node", REPAIRED, "has_exited", json!(true), &["C32"]),
        ("a replica stays closed", REPAIRED, "unready", json!("shard 1 is offline"), &["C32"]),
        ("a follower is not refilled", REPAIRED, "behind", json!(["lot"]), &["C32"]),
        ("a block is lost", REPAIRED, "unreadable", json!("record 7 has changed"), &["C32"]),
        ("a repair is silent", REPAIRED, "is_uncounted", json!(true), &["C32"]),
        ("the status hides an outage", REPAIRED, "wrong_statuses", json!(["gave no response"]), &["C32"]),
        ("a clone keeps running", CLONED, "is_refused", json!(false), &["C33"]),
        ("a clone rewrites the node's address", CLONED, "has_changed_map", json!(true), &["C33"]),
    ] {
        assert_eq!(check_with(record, field, value).failed(), expected, "{what}");
    }
}

#[test]
fn a_fault_without_a_fork_or_a_sale_is_undecided() {
    assert_eq!(check_with(FORKED, "id", json!(9)).status(), Status::Unknown);
    assert_eq!(check_with(DAMAGED, "sold", json!([])).status(), Status::Unknown);
}
