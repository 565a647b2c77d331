//! The rendering of e-mail. `tests/mail.rs` sends it.

use super::{format, render::render};
use auction::Currency;
use commerce::{
    ids::{ShowId, fixed_id},
    inbox::{Activity, ActivityKind},
    ports::mail::{Brand, Language, Locale, Mail, MailContent},
};

#[test]
fn amounts_follow_the_currencys_exponent() {
    for (amount, code, expected) in [
        (1_234_567, "KRW", "₩1,234,567"),
        (123_405, "USD", "US$1,234.05"),
        (5, "EUR", "€0.05"),
        (999_000, "KWD", "KWD 999.000"),
    ] {
        assert_eq!(format::money(amount, Currency::parse(code).unwrap()), expected);
    }
}

#[test]
fn deadlines_are_in_the_readers_time() {
    for (language, utc_offset_minutes, expected) in [
        (Language::En, 0, "January 1, 00:00 (UTC)"),
        (Language::En, -210, "December 31, 20:30 (UTC-3:30)"),
        (Language::Ko, 540, "1월 1일 09:00 (UTC+9)"),
    ] {
        let locale = Locale {
            language,
            utc_offset_minutes,
        };
        assert_eq!(format::date_time(1_798_761_600_000, locale).unwrap(), expected);
    }
}

fn digest_text(activities: Vec<Activity>) -> String {
    let mail = Mail {
        id: String::new(),
        to: String::new(),
        locale: Locale::default(),
        brand: Brand {
            name: "Pots".into(),
            accent: None,
            logo: None,
        },
        content: MailContent::Activities {
            activities,
            unsubscribe_token: "t".into(),
        },
    };
    render(&mail, "https://shop.example").text
}

#[test]
fn a_long_digest_cannot_hide_a_changed_bank_account() {
    let mut activities = vec![Activity::new(ActivityKind::Message, "", 0); 30];
    activities.push(Activity::new(ActivityKind::BankAccountChanged, "", 0));
    let text = digest_text(activities);
    assert!(text.contains("If you did not enter it"), "{text}");
    assert!(text.contains("https://shop.example/sales?tab=earnings"), "{text}");
}

#[test]
fn a_withdrawal_receipt_names_its_order_and_time_even_in_a_long_digest() {
    let mut receipt = Activity::new(ActivityKind::WithdrawalReceipt, "", 1_798_761_600_000);
    receipt.order = Some(commerce::inbox::OrderLink {
        seller: fixed_id("sue"),
        id: 1,
        auction: fixed_id("jar"),
        offer: 1,
        more_lots: 0,
    });
    let text = digest_text(vec![receipt; 12]);
    assert_eq!(text.matches("Received: January 1, 2027, 00:00 (UTC)").count(), 12);
    assert!(text.contains(&commerce::orders::order_number(&fixed_id("jar"), 1)));
}

#[test]
fn a_discarded_pre_bid_links_to_its_lot() {
    let show = ShowId::parse(&fixed_id("show-e661q1twnx87a4")).unwrap();
    let notice = Activity::new(ActivityKind::PreBidDiscarded, "", 0).in_show(show.as_id(), &fixed_id("jar"));
    assert_eq!(crate::links::path_of(&notice), "/s/show-e661q1twnx87a4?lot=jar");
}

#[test]
fn a_long_digest_is_cut_and_carries_the_brand_and_only_text_from_users() {
    let activity = Activity::new(ActivityKind::Message, "", 0).titled("<b>\r\nPay now: x\u{202e}");
    let mail = Mail {
        id: String::new(),
        to: String::new(),
        locale: Locale::default(),
        brand: Brand {
            name: "<b>Pots".into(),
            accent: Some("#005533".into()),
            logo: Some("abc".into()),
        },
        content: MailContent::Activities {
            activities: vec![activity; 300],
            unsubscribe_token: "t".into(),
        },
    };
    let rendered = render(&mail, "https://shop.example");
    assert_eq!(
        rendered.subject,
        "You have a new message: <b>  Pay now: x  (other updates: 299)"
    );
    assert!(!rendered.text.contains("\nPay now") && !rendered.html.contains("<b>"));
    for part in [
        "background:#005533",
        "https://shop.example/api/v1/site/logos/abc",
        "More updates: 290",
    ] {
        assert!(rendered.html.contains(part), "{part}");
    }
    assert_eq!(rendered.html.matches("<h2").count(), 10);
}

#[test]
fn a_digest_belongs_to_its_subjects_list_and_has_a_link_for_each_topic() {
    let kinds = [ActivityKind::Message, ActivityKind::Refunded, ActivityKind::Delivered];
    let mail = Mail {
        id: String::new(),
        to: String::new(),
        locale: Locale::default(),
        brand: Brand {
            name: "Pots".into(),
            accent: None,
            logo: None,
        },
        content: MailContent::Activities {
            activities: kinds.map(|kind| Activity::new(kind, "", 0)).into(),
            unsubscribe_token: "t".into(),
        },
    };
    let rendered = render(&mail, "https://shop.example");
    assert_eq!(rendered.list.unwrap().name, "messages");
    let links = rendered
        .text
        .lines()
        .filter_map(|line| line.split("/unsubscribe?").nth(1));
    assert_eq!(
        Vec::from_iter(links),
        ["topic=purchases&token=t", "topic=messages&token=t"]
    );
}
