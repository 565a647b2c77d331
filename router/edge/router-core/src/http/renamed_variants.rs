//! The variants of requests whose released names have a standard replacement. Both names are accepted.

/// Schema, tag field, standard value and old value of each renamed variant of a request.
pub const VARIANTS: &[(&str, &str, &str, &str)] = &[
    ("ClientFrame", "t", "latency", "seen"),
    ("MapChange", "kind", "clear_override", "lift"),
    ("MapChange", "kind", "resume_rebalance", "go"),
    ("ModerationAction", "kind", "ban_word", "word"),
    ("ModerationAction", "kind", "moderator", "host"),
    ("ModerationAction", "kind", "mute", "quiet"),
];

/// Removes the old names from serde's list of the expected variants, so that an error recommends none of them.
pub(super) fn without_old_values(mut message: String) -> String {
    for (_, _, standard, old) in VARIANTS {
        if message.contains(&format!("`{standard}`")) {
            message = message.replace(&format!("`{old}`, "), "");
            message = message.replace(&format!(", `{old}`"), "");
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use crate::http::problem::Problem;

    #[test]
    fn an_unknown_variant_is_refused_with_standard_names_only() {
        let error = serde_json::from_str::<api::admin::MapChange>(r#"{"kind": "lose"}"#).unwrap_err();
        let detail = Problem::json(&error).detail.unwrap();
        for standard in ["`lose`", "`drain`", "`clear_override`", "`resume_rebalance`"] {
            assert!(detail.contains(standard), "{detail}");
        }
        assert!(!detail.contains("`lift`") && !detail.contains("`go`"), "{detail}");
    }
}
