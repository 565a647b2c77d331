//! C28: a copy of a running site never acts on the world, or on its source's backup (G25).

use crate::{check::CheckResult, index::HistoryIndex};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C28", "a copy never acts on the world");
    for (copy, at) in &index.disaster.copies {
        out.judged += 1;
        for (what, code, expected) in [
            ("a sign-in before the restore", &copy.sign_in, "awaiting_restore"),
            ("a restore beside the running source", &copy.restore, "source_running"),
            ("a promotion beside the running source", &copy.promote, "source_running"),
        ] {
            if code != expected {
                out.fail(format!("{what} ended with `{code}`, not `{expected}`"), vec![*at]);
            }
        }
        for mode in copy.modes.iter().filter(|mode| *mode != "drill") {
            out.fail(format!("the drill was in the mode `{mode}`"), vec![*at]);
        }
        if !copy.has_banner {
            out.fail("the drill's page did not say that it is one".into(), vec![*at]);
        }
        for effect in &copy.effects {
            out.fail(format!("the copy acted on the world: {effect}"), vec![*at]);
        }
        if copy.closes == 0 || copy.modes.len() < 2 {
            out.unknown("the copy closed no auction, or was not restarted".into());
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use crate::{
        check::{CheckResult, Status},
        history::History,
        index::HistoryIndex,
    };
    use serde_json::{Value, json};

    fn check_with(field: &str, value: Value) -> CheckResult {
        let mut copy = json!({
            "k": "copy", "sign_in": "awaiting_restore", "restore": "source_running", "promote": "source_running",
            "modes": ["drill", "drill"], "has_banner": true, "closes": 3, "effects": [],
        });
        copy[field] = value;
        let records = [serde_json::from_value(copy).unwrap()];
        super::check(&HistoryIndex::of(&History::of(&records)))
    }

    #[test]
    #[rustfmt::skip]
    fn the_copy_checker_catches_each_mutant() {
        assert_eq!(check_with("closes", json!(1)).status(), Status::Pass);
        assert_eq!(check_with("closes", json!(0)).status(), Status::Unknown);
        for (what, field, value, finding) in [
            ("an empty cluster opens", "sign_in", json!(""), "a sign-in"),
            ("a restore does not watch its source", "restore", json!(""), "a restore beside"),
            ("a promotion does not watch it", "promote", json!(""), "a promotion beside"),
            ("a restart ends the drill", "modes", json!(["drill", "live"]), "the mode `live`"),
            ("the drill looks like the site", "has_banner", json!(false), "did not say"),
            ("the drill charges a card", "effects", json!(["POST /v1/payment_intents"]), "payment_intents"),
        ] {
            let result = check_with(field, value);
            let is_found = result.findings.iter().any(|found| found.message.contains(finding));
            assert!(result.status() == Status::Fail && is_found, "{what}: {:?}", result.findings);
        }
    }
}
