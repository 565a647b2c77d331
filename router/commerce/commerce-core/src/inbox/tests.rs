//! The inbox's bounds and idempotency, and the verification of addresses.

use super::{
    contact::{Contact, is_address},
    *,
};
use crate::testing::MemoryCluster;
use commerce_types::{error::Error, ids::fixed_id};

fn read_up_to(user: &Id, number: u64) -> MarkRead {
    MarkRead {
        user: user.clone(),
        numbers: 0..=number,
        area: None,
        auctions: None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_or_late_job_leaves_an_entry_read_and_a_newer_one_replaces_it() {
    let (cx, ann) = (MemoryCluster::new().context(), fixed_id("m-ann"));
    let message = |at_ms| Activity::new(ActivityKind::Message, "order", at_ms);
    deliver(&cx, &ann, message(5)).await.unwrap();
    cx.call(&read_up_to(&ann, 1)).await.unwrap();
    for (at_ms, unread) in [(5, 0), (4, 0), (6, 1), (7, 1)] {
        deliver(&cx, &ann, message(at_ms)).await.unwrap();
        assert_eq!(cx.call(&read_up_to(&ann, 1)).await.unwrap().unread.purchases, unread);
        assert_eq!(list(&cx, &ann).await.unwrap().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_keeps_the_inbox_bounded_its_counts_right_and_an_unread_dispute() {
    let (cx, sue) = (MemoryCluster::new().context(), fixed_id("m-sue"));
    deliver(&cx, &sue, Activity::new(ActivityKind::DisputeOpened, "", 0))
        .await
        .unwrap();
    for lot in 1..=1_000 {
        let paid = Activity::new(ActivityKind::PaymentReceived, format!("{lot}"), lot);
        deliver(&cx, &sue, paid).await.unwrap();
    }
    let (entries, inbox) = (list(&cx, &sue).await.unwrap(), Inbox::of(&cx, &sue).await.unwrap());
    assert!((KEPT_ENTRIES..=MAX_ENTRIES).contains(&entries.len()));
    assert_eq!(
        (inbox.len, inbox.unread.purchases as usize),
        (entries.len(), entries.len())
    );
    assert_eq!(entries[0].activity.at_ms, 1_000);
    assert_eq!(entries.last().unwrap().activity.kind, ActivityKind::DisputeOpened);
}

#[test]
fn only_one_plain_address_is_accepted() {
    assert!(is_address("o'neil+shop@mail.example.co.kr"));
    let injected = "a@example.com\r\nBcc: b@example.com";
    for text in [
        "",
        "a@b",
        "a..b@c.de",
        "A <a@b.cd>",
        "a@b.cd,e@f.gh",
        "a%b.cd@e.fg",
        "민@b.kr",
        injected,
    ] {
        assert!(!is_address(text), "{text}");
    }
}

#[test]
fn guesses_and_codes_are_limited() {
    let mut contact = Contact::default();
    for code in ["1", "2", "3", "4", "5"] {
        contact.challenge("a@example.com", code, 0).unwrap();
        assert!(contact.verify(code, 30 * 60_000).is_err(), "expired");
        for _ in 0..5 {
            assert_eq!(contact.verify("0", 1), Ok(false));
        }
        assert!(contact.verify(code, 1).is_err(), "used up");
        contact.withdraw_challenge(code);
    }
    assert!(matches!(
        contact.challenge("a@example.com", "6", 1),
        Err(Error::Limit(_))
    ));
    assert!(contact.mailbox.is_none());
    contact.challenge("a@example.com", "6", 86_400_000).unwrap();
    assert_eq!(contact.verify("6", 86_400_000), Ok(true));
}

#[test]
fn a_sign_in_does_not_undo_the_users_choice() {
    let address = |contact: &Contact| contact.mailbox.clone().map(|mailbox| mailbox.address);
    let mut contact = Contact::default();
    contact.adopt("provider@example.com");
    contact.challenge("own@example.com", "1", 0).unwrap();
    assert_eq!(address(&contact).unwrap(), "provider@example.com");
    contact.verify("1", 0).unwrap();
    contact.adopt("provider@example.com");
    assert_eq!(address(&contact).unwrap(), "own@example.com");
    contact.remove_address();
    contact.adopt("provider@example.com");
    assert_eq!(address(&contact), None);
}

#[test]
fn the_stored_form_of_a_contact_is_stable() {
    let stored = serde_json::json!({
        "mailbox": {"address": "a@example.com", "is_refused": false, "key": "k"},
        "muted": ["payments", "purchases", "sales", "messages", "disputes"],
        "locale": {"language": "ko", "utc_offset_minutes": 540}, "is_chosen": true, "codes_ms": [1],
        "challenge": {"address": "b@example.com", "code": "1", "expires_ms": 2, "guesses": 0, "is_met": false},
    });
    assert_eq!(serde_json::json!(Contact::deserialize(&stored).unwrap()), stored);
}
