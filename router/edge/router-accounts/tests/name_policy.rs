//! Which display names are accepted, and how a guest's id carries its name.

use router_accounts::{NamePolicy, guest_id};
use router_auth::text::generated_name;

#[test]
fn names_of_any_script_are_accepted() {
    for name in ["O'Brien", "प्रिया", "minji_", "J.R.", "민지🌸"] {
        assert_eq!(NamePolicy::new(&[]).chosen(name).unwrap().as_str(), name);
        assert!(guest_id(name).is_some(), "{name}");
    }
}

#[test]
fn a_long_name_in_another_script_is_read_back_from_the_id() {
    for (name, shown) in [
        ("가나다라마바사아", "가나다라마바사아"),
        ("가나다라마바사아자차카타파하", "가나다라마바사아자차카타파하"),
        ("가나다라마바사아자차카타파하가", "가나다라마바사아자차카타파…"),
        ("가나다라마바사아자차카타🌸🌸", "가나다라마바사아자차카타…"),
        ("도자기 좋아하는 Kim2", "도자기 좋아하는 Kim2"),
    ] {
        let read = router_core::util::ids::name_in_guest_id(guest_id(name).unwrap().as_str());
        assert_eq!(read.as_deref(), Some(shown));
    }
}

#[test]
fn a_guests_id_is_always_an_id_and_tells_the_name() {
    let long = "x".repeat(40);
    let table = [
        ("Ann", "guest-ann-"),
        ("민지", "guest-anon-ebafbceca780"),
        ("J.R.", "guest-jr-4a2e522e"),
        (&long, "guest-xxxxxxxxxxxxxxxxxxxx-"),
    ];
    for (name, prefix) in table {
        let id = guest_id(name).unwrap();
        let tail = id.as_str().strip_prefix(prefix).unwrap();
        assert_eq!(tail.len(), 8, "{id}");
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
