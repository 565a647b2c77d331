//! The rules of message threads, and the amounts in order webhooks.
#![allow(clippy::unwrap_used)]

use auction::Currency;
use commerce_settlement::{
    records::LotLink,
    related::thread::{MAX_MESSAGES_PER_ROLE, REMEMBERED_REQUESTS, Thread},
    webhook_data,
};
use commerce_types::{
    error::Error,
    ids::fixed_id,
    tax::{TaxSettings, TaxedSeller},
};
use order_model::{Line, LineIndex, Order, Role, SaleTerms};

fn thread() -> Thread {
    let lot = LotLink {
        auction: fixed_id("jar"),
        offer: 1,
        title: String::new(),
    };
    Thread::new(lot, fixed_id("ann"), fixed_id("sue"))
}

fn unread(thread: &Thread, role: Role) -> &[u32] {
    &thread.participant(role).unwrap().unread
}

#[test]
fn no_role_can_use_up_the_messages_of_another() {
    let mut thread = thread();
    for role in [Role::Seller, Role::Operator, Role::Buyer] {
        for _ in 0..MAX_MESSAGES_PER_ROLE {
            thread.add(role, "k", 0).unwrap();
        }
        assert!(matches!(thread.add(role, "k", 0), Err(Error::Limit(_))), "{role:?}");
    }
    let stored = serde_json::to_value(&thread).unwrap();
    assert_eq!(stored["requests"].as_array().unwrap().len(), REMEMBERED_REQUESTS);
}

#[test]
fn a_message_that_crosses_a_reply_stays_unread() {
    let mut thread = thread();
    for (role, key) in [(Role::Seller, "a"), (Role::Seller, "b"), (Role::Buyer, "c")] {
        thread.add(role, key, 0).unwrap();
    }
    assert!(!thread.mark_read(Role::Buyer, 1));
    assert!(!thread.mark_read(Role::Operator, 3));
    assert_eq!(unread(&thread, Role::Buyer), [2]);
    assert_eq!(unread(&thread, Role::Seller), [3]);
    assert!(thread.mark_read(Role::Buyer, u32::MAX));
    thread.add(Role::Seller, "d", 0).unwrap();
    assert_eq!(unread(&thread, Role::Buyer), [4]);
}

#[test]
fn no_amount_is_due_until_its_tax_is_known() {
    for (is_enabled, amount_due) in [(false, Some(1_000)), (true, None)] {
        let settings = TaxSettings {
            is_enabled,
            ..TaxSettings::default()
        };
        let terms = SaleTerms {
            tax: settings.terms_for(&TaxedSeller::default()),
            ..SaleTerms::default()
        };
        let mut order = Order::new(1, fixed_id("sue"), Currency::parse("KRW").unwrap(), None);
        order
            .lines
            .push(Line::new(fixed_id("jar"), 1, fixed_id("ann"), 1_000.into(), terms));
        assert_eq!(webhook_data(&order, LineIndex(0), 1).amount_due, amount_due);
    }
}
