//! E-mail, from a sale to what a real SMTP server receives.

use crate::smtp_server::{DELAY_MS, SmtpServer, login};
use auction::Rights;
use placement::ClusterMode;
use reqwest::Method;
use router::{MailError, MailOptions, Options, ServiceSecrets, ports::Records as _};
use router_testkit::{
    harness::{TestUser, options},
    shop::Shop,
};
use serde_json::json;

const SITE: &str = "https://shop.example";
const HOUR_MS: u64 = 3_600_000;

async fn shop_with(mail: Option<MailOptions>) -> Shop {
    let public_url = SITE.into();
    Shop::with(Options {
        mail,
        public_url,
        ..options()
    })
    .await
}

async fn request_code(shop: &Shop, who: &TestUser, address: &str) -> u16 {
    shop.send(Method::POST, "me/email/address", who, json!({"address": address}))
        .await
        .0
}

async fn verify(shop: &Shop, server: &SmtpServer, who: &TestUser, address: &str) {
    assert_eq!(request_code(shop, who, address).await, 200);
    let [mail] = server.take();
    let code = json!({"code": mail["plain"].lines().nth(1)});
    assert_eq!(shop.post("me/email/verification", who, code).await["address"], address);
}

/// A site, and a buyer with a verified address.
pub(crate) async fn set_up() -> (SmtpServer, Shop, TestUser) {
    let server = SmtpServer::start("starttls").await;
    let shop = shop_with(Some(server.options.clone())).await;
    let ann = shop.edge.member("ann");
    verify(&shop, &server, &ann, "ann@example.com").await;
    (server, shop, ann)
}

#[tokio::test]
async fn a_win_is_mailed_in_the_buyers_language_with_its_title_as_text() {
    let (server, shop, ann) = set_up().await;
    shop.post(
        "me/email/preferences",
        &ann,
        json!({"language": "ko", "utc_offset_minutes": 540}),
    )
    .await;
    let title = "달항아리 <a href=x> =?utf-8?q?=0D=0ABcc:_eve?= {}";
    shop.sell_and_archive("jar", title, &ann, 1).await;
    server.take::<0>();
    shop.skip(DELAY_MS).await;
    let [mail] = server.take();
    assert_eq!(mail["recipients"], "ann@example.com");
    assert_eq!(mail["From"], "Rushroom <orders@shop.example>");
    assert_eq!(mail["Subject"], format!("낙찰 상품을 결제해 주세요: {title}"));
    for part in ["(UTC+9)", "https://shop.example/orders/jar?offer=1"] {
        assert!(
            mail["plain"].contains(part) && mail["html"].contains(part),
            "{part}: {mail:?}"
        );
    }
    assert!(!mail["plain"].contains('₩'), "the amount is unknown until the checkout");
    assert!(mail["plain"].contains(title) && !mail["html"].contains("<a href=x"));
    shop.skip(HOUR_MS).await;
    server.take::<0>();
}

#[tokio::test]
async fn an_unverified_address_gets_only_its_code() {
    let (server, shop, _) = set_up().await;
    let bob = shop.edge.member("bob");
    assert_eq!(
        request_code(&shop, &bob, "bob@example.com\r\nBcc: eve@example.com").await,
        422
    );
    assert_eq!(request_code(&shop, &bob, "bob@example.com").await, 200);
    server.take::<1>();
    assert_eq!(
        shop.post("me/email/verification", &bob, json!({"code": "x"})).await["status"],
        422
    );
    shop.sell("jar", &bob).await;
    shop.skip(HOUR_MS).await;
    server.take::<0>();
}

#[tokio::test]
async fn routine_news_share_one_mail_which_omits_what_was_done_read_or_muted() {
    let (server, shop, ann) = set_up().await;
    shop.sell("first", &ann).await;
    shop.skip(DELAY_MS).await;
    server.take::<1>();
    for lot in ["second", "third", "paid"] {
        shop.sell(lot, &ann).await;
        shop.skip(DELAY_MS).await;
    }
    server.take::<0>();
    shop.check_out("paid", &ann).await;
    shop.act("paid", &shop.seller, "confirm_payment", "paid").await;
    shop.act("paid", &shop.seller, "ship", "shipped").await;
    shop.skip(0).await;
    shop.post("me/activity/read", &ann, json!({"up_to": 100})).await;
    shop.ok(
        Method::POST,
        "orders/paid/messages",
        &shop.seller,
        json!({"text": "Thanks"}),
    )
    .await;
    shop.skip(0).await;
    shop.post("me/email/preferences", &ann, json!({"topics": {"messages": false}}))
        .await;
    shop.skip(HOUR_MS).await;
    let [mail] = server.take();
    let linked = ["first", "second", "third", "paid"].map(|lot| mail["plain"].contains(&format!("/orders/{lot}?")));
    assert_eq!(linked, [false, true, true, false]);

    let problem = json!({"description": "Wrong parcel", "reason": "other"});
    shop.ok(Method::POST, "orders/paid/problems", &shop.seller, problem)
        .await;
    shop.skip(0).await;
    shop.skip(DELAY_MS).await;
    let [urgent] = server.take();
    assert!(urgent["Subject"].starts_with("A dispute was opened"));
}

#[tokio::test]
async fn one_click_unsubscribes_and_following_the_link_does_not() {
    let (server, shop, ann) = set_up().await;
    shop.sell("jar", &ann).await;
    shop.skip(DELAY_MS).await;
    let [mail] = server.take();
    assert_eq!(mail["List-Unsubscribe-Post"], "List-Unsubscribe=One-Click");
    let url = shop.edge.url(
        mail["List-Unsubscribe"]
            .trim_matches(['<', '>'])
            .strip_prefix(SITE)
            .unwrap(),
    );
    let click = async |url: &str| {
        let request = shop
            .edge
            .http
            .post(url)
            .header("content-type", "application/x-www-form-urlencoded");
        request
            .body("List-Unsubscribe=One-Click")
            .send()
            .await
            .unwrap()
            .status()
    };
    assert_eq!(
        shop.edge.http.get(&url).send().await.unwrap().url().path(),
        "/unsubscribe"
    );
    assert_eq!(click(&format!("{url}0")).await, 404);
    assert_eq!(shop.get("me/email", &ann).await["topics"]["payments"], true);
    shop.sell("queued", &ann).await;
    for _ in 0..2 {
        assert_eq!(click(&url).await, 204);
    }
    assert_eq!(mail["List-Id"], "<payments.shop.example>");
    let topics = |is_on: bool| json!({"payments": false, "purchases": is_on, "sales": is_on, "messages": is_on, "disputes": is_on});
    assert_eq!(shop.get("me/email", &ann).await["topics"], topics(true));
    assert_eq!(click(&url.replace("payments", "nothing")).await, 400);
    // The links of release 0.4.0 have no topic.
    assert_eq!(click(&url.replace("topic=payments&", "")).await, 204);
    assert_eq!(shop.get("me/email", &ann).await["topics"], topics(false));
    shop.skip(HOUR_MS).await;
    server.take::<0>();
    verify(&shop, &server, &ann, "new@example.com").await;
    assert_eq!(click(&url).await, 404, "the old mailbox has no say over the new one");
}

#[tokio::test]
async fn the_sites_failure_is_reported_and_retried_and_a_missing_mailbox_is_given_up() {
    let (server, shop, ann) = set_up().await;
    shop.sell("jar", &ann).await;
    let is_reported = || shop.edge.edge.warnings().iter().any(|line| line.contains("queue mail"));
    for reply in ["421 4.3.2 Shutting down", "530 5.7.0 Authentication required"] {
        server.set("reply", Some(reply));
        shop.skip(DELAY_MS).await;
        assert!(is_reported(), "{reply}");
    }
    server.set("reply", None);
    shop.skip(DELAY_MS).await;
    server.take::<1>();
    assert!(!is_reported());

    server.set("reply", Some("550 5.1.1 No such user"));
    shop.sell("vase", &ann).await;
    shop.skip(HOUR_MS).await;
    assert_eq!(shop.get("me/email", &ann).await["refused"], true);
    server.set("reply", None);
    shop.sell("bowl", &ann).await;
    shop.skip(HOUR_MS).await;
    server.take::<0>();
}

#[tokio::test]
async fn a_reloaded_password_is_used_at_once_over_implicit_tls() {
    let server = SmtpServer::start("tls").await;
    server.set("password", Some("second"));
    let shop = shop_with(Some(server.options.clone())).await;
    let ann = shop.edge.member("ann");
    // More than the daily limit, which counts only the codes that were sent.
    for _ in 0..6 {
        assert_eq!(request_code(&shop, &ann, "ann@example.com").await, 503);
    }
    let secrets = ServiceSecrets {
        providers: &[],
        turn_secret: "",
        webhook_endpoints: &[],
        redis_url: "",
        smtp_login: &login("second"),
    };
    shop.edge.edge.replace_service_secrets(&secrets).unwrap();
    verify(&shop, &server, &ann, "ann@example.com").await;
}

#[tokio::test]
async fn nothing_is_sent_without_settings_without_tls_or_to_an_untrusted_server() {
    let (plain, other) = (SmtpServer::start("none").await, SmtpServer::start("starttls").await);
    let untrusted = MailOptions {
        port: other.options.port,
        ..plain.options.clone()
    };
    for (mail, status) in [(None, 409), (Some(plain.options.clone()), 503), (Some(untrusted), 503)] {
        let shop = shop_with(mail).await;
        assert_eq!(
            request_code(&shop, &shop.edge.member("ann"), "ann@example.com").await,
            status
        );
    }
    plain.take::<0>();
    other.take::<0>();
}

#[tokio::test]
async fn a_drill_sends_nothing_until_it_is_promoted() {
    let (server, shop, ann) = set_up().await;
    shop.sell("jar", &ann).await;
    shop.edge.fake.set_mode(ClusterMode::Drill);
    shop.edge.fake.skip_wall_time(HOUR_MS);
    assert_eq!(request_code(&shop, &ann, "new@example.com").await, 503);
    server.take::<0>();
    shop.edge.fake.set_mode(ClusterMode::Live);
    shop.skip(0).await;
    server.take::<1>();
}

#[tokio::test]
async fn the_export_has_the_inbox_and_the_address_and_an_erasure_removes_both() {
    let (server, shop, ann) = set_up().await;
    shop.sell("jar", &ann).await;
    let export = shop.get("me/export", &ann).await;
    assert_eq!(export["email_settings"]["address"], "ann@example.com");
    assert_eq!(export["activity"][0]["kind"], "payment_due");
    shop.ok(Method::DELETE, "me", &ann, json!({})).await;
    // The order expires after the erasure.
    shop.skip(100 * HOUR_MS).await;
    assert_eq!(
        shop.get("me/activity", &shop.seller).await["items"][0]["kind"],
        "canceled"
    );
    server.take::<0>();
    for kind in ["contact", "inbox", "inbox_entry"] {
        let records = shop.edge.fake.led_records(kind);
        assert!(
            records.iter().all(|record| record.partition.as_str() != ann.id),
            "{kind}"
        );
    }
}

#[tokio::test]
async fn a_subject_keeps_two_spaces_between_korean_words() {
    let (server, shop, ann) = set_up().await;
    shop.sell_and_archive("jar", "백자  달항아리", &ann, 1).await;
    shop.skip(DELAY_MS).await;
    let [mail] = server.take();
    assert!(mail["Subject"].ends_with(": 백자  달항아리"), "{mail:?}");
}

#[tokio::test]
async fn the_doctors_probe_tries_the_login_and_sends_nothing() {
    let server = SmtpServer::start("starttls").await;
    assert_eq!(router::probe_smtp(server.options.clone()).await, Ok(()));
    server.set("password", Some("second"));
    let refused = router::probe_smtp(server.options.clone()).await;
    assert!(
        matches!(&refused, Err(MailError::Failed(why)) if why.starts_with("SMTP AUTH")),
        "{refused:?}"
    );
    server.take::<0>();
}

#[tokio::test]
async fn a_reported_hard_bounce_or_complaint_stops_e_mail_until_the_address_is_verified_again() {
    let server = SmtpServer::start("starttls").await;
    let options = Options {
        mail: Some(server.options.clone()),
        ..options()
    };
    let shop = Shop::with(options).await;
    let ann = shop.edge.member("ann");
    let operator = shop.staff(Rights::OPERATOR);
    let report = async |address: &str, kind: &str| {
        let body = json!({"address": address, "kind": kind});
        shop.post("admin/email/feedback", &operator, body).await
    };
    let problem = async || shop.get("me/email", &ann).await["delivery_problem"].take();
    let sell = async |lot: &str| {
        shop.sell(lot, &ann).await;
        shop.skip(HOUR_MS).await;
    };
    verify(&shop, &server, &ann, "ann@example.com").await;
    sell("jar").await;
    server.take::<1>();
    assert_eq!(report("Ann <ann@example.com>", "complaint").await["status"], 422);
    assert_eq!(report("bob@example.com", "complaint").await["accounts"], 0);
    assert_eq!(report("ANN@example.com", "soft_bounce").await["accounts"], 1);
    assert_eq!(problem().await, "soft_bounce");
    sell("vase").await;
    server.take::<1>();
    for (kind, lot) in [("hard_bounce", "bowl"), ("complaint", "cup")] {
        assert!(problem().await.is_null());
        for reported in [kind, kind, "soft_bounce"] {
            assert_eq!(report("ann@example.com", reported).await["accounts"], 1);
            assert_eq!(problem().await, kind);
        }
        sell(lot).await;
        server.take::<0>();
        verify(&shop, &server, &ann, "ann@example.com").await;
    }
    let audit = shop.get("admin/audit", &operator).await.to_string();
    for what in ["a hard bounce", "a spam complaint"] {
        assert!(
            audit.contains(&format!("Reported {what} for user {}", ann.id)),
            "{audit}"
        );
    }
    assert!(!audit.contains("@example.com"), "{audit}");
    verify(&shop, &server, &ann, "new@example.com").await;
    assert_eq!(report("ann@example.com", "complaint").await["accounts"], 0);
    shop.ok(Method::DELETE, "me/email/address", &ann, json!({})).await;
    shop.skip(38 * 24 * HOUR_MS).await;
    assert!(shop.edge.fake.led_records("mail_recipient").is_empty());
}
