//! Which display names are accepted.

use router_accounts::NamePolicy;
use router_auth::text::generated_name;

#[test]
fn names_of_any_script_are_accepted() {
    for name in ["O'Brien", "प्रिया", "minji_", "J.R.", "민지🌸"] {
        assert_eq!(NamePolicy::new(&[]).chosen(name).unwrap().as_str(), name);
    }
}

#[test]
fn a_providers_name_is_shortened_or_replaced() {
    let policy = NamePolicy::new(&["PayPal".to_owned()]);
    assert_eq!(policy.initial(Some(&"가".repeat(41))).as_str(), "가".repeat(40));
    assert_eq!(policy.initial(Some("\u{202e}Ann\nLee ")).as_str(), "Ann Lee");
    for unusable in [None, Some(""), Some("\u{3164}"), Some("paypal me")] {
        assert!(generated_name::is_generated(&policy.initial(unusable)), "{unusable:?}");
    }
}
