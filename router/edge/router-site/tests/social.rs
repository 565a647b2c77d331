//! Profiles, follows, reports, the user directory, link previews and a bidder's own standing.

use auction::Rights;
use reqwest::Method;
use router::{Options, ports::Records as _};
use router_testkit::harness::{TestEdge, TestUser, item, options};
use serde_json::{Value, json};

async fn send(kit: &TestEdge, method: Method, path: &str, who: &TestUser, body: Value) -> u16 {
    kit.call(method, &format!("/api/v1{path}"), Some(who), body)
        .await
        .0
        .as_u16()
}

async fn read(kit: &TestEdge, path: &str, who: &TestUser) -> Value {
    let (status, body) = kit
        .call(Method::GET, &format!("/api/v1{path}"), Some(who), json!({}))
        .await;
    assert_eq!(status, 200, "{path}: {body}");
    body
}

#[tokio::test]
async fn a_follow_counts_once_and_ends_with_the_account() {
    let kit = TestEdge::new().await;
    let (ann, eve) = (kit.member("ann"), kit.member("eve"));
    for _ in 0..2 {
        assert_eq!(
            send(&kit, Method::PUT, "/me/following/m-eve", &ann, json!({})).await,
            204
        );
    }
    assert_eq!(
        send(&kit, Method::PUT, "/me/following/m-ann", &ann, json!({})).await,
        422
    );
    assert_eq!(
        send(&kit, Method::PUT, "/me/following/m-nobody", &ann, json!({})).await,
        404
    );
    assert_eq!(
        send(&kit, Method::PUT, "/me/profile", &eve, json!({"bio": " Tea bowls "})).await,
        204
    );
    assert_eq!(
        send(&kit, Method::PUT, "/me/handle", &eve, json!({"handle": "teapot"})).await,
        200
    );
    let seller = read(&kit, "/sellers/teapot", &ann).await;
    let shown = json!([seller["id"], seller["bio"], seller["followers"], seller["following"]]);
    assert_eq!(shown, json!(["m-eve", "Tea bowls", 1, true]));
    assert_eq!(read(&kit, "/me/following", &ann).await["items"][0]["id"], "m-eve");
    assert_eq!(send(&kit, Method::DELETE, "/me", &ann, json!({})).await, 204);
    assert_eq!(read(&kit, "/sellers/m-eve", &eve).await["followers"], 0);
    assert_eq!(kit.get("/api/v1/sellers/m-ann").await.0, 404);
}

#[tokio::test]
async fn a_follower_is_notified_when_a_show_goes_live() {
    let kit = TestEdge::new().await;
    kit.fake.run_jobs();
    let (ann, eve) = (kit.member("ann"), kit.guest("seller").await);
    send(&kit, Method::PUT, &format!("/me/following/{}", eve.id), &ann, json!({})).await;
    let mut ws = kit.authed_socket(&ann).await;
    ws.send(json!({"t": "watch", "what": "me"})).await;
    ws.until(&["invalidate"]).await;
    let (_, show) = kit
        .call(Method::POST, "/api/v1/shows", Some(&eve), json!({"title": "Tea time"}))
        .await;
    let path = format!("/shows/{}", show["id"].as_str().unwrap());
    kit.draft(&eve, "tea").await;
    send(
        &kit,
        Method::POST,
        &format!("{path}/lots"),
        &eve,
        json!({"auction": "tea"}),
    )
    .await;
    assert_eq!(
        send(&kit, Method::POST, &format!("{path}/next"), &eve, json!({})).await,
        200
    );
    ws.until(&["invalidate"]).await;
    let notice = &read(&kit, "/me/notifications", &ann).await["items"][0];
    assert_eq!((&notice["show"], &notice["title"]), (&show["id"], &json!("Tea time")));
    send(
        &kit,
        Method::DELETE,
        &format!("/me/following/{}", eve.id),
        &ann,
        json!({}),
    )
    .await;
    assert_eq!(read(&kit, "/me/notifications", &ann).await["items"], json!([]));
}

#[tokio::test]
async fn reports_of_one_item_form_one_case_that_only_staff_see() {
    let kit = TestEdge::new().await;
    let (seller, ann, eve) = (kit.guest("seller").await, kit.member("ann"), kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let report = |id: &str| json!({"kind": "auction", "id": id, "reason": "counterfeit", "note": "Wrong mark"});
    for who in [&ann, &ann, &eve] {
        assert_eq!(send(&kit, Method::POST, "/reports", who, report("tea")).await, 204);
    }
    assert_eq!(send(&kit, Method::POST, "/reports", &ann, report("none")).await, 404);
    assert_eq!(send(&kit, Method::GET, "/admin/reports", &ann, json!({})).await, 403);
    let (auditor, moderator) = (
        kit.user_with("olga", "Olga", Rights::AUDITOR),
        kit.user_with("olga", "Olga", Rights::MODERATOR),
    );
    let open = read(&kit, "/admin/reports", &auditor).await["items"].clone();
    assert_eq!((open.as_array().unwrap().len(), &open[0]["count"]), (1, &json!(2)));
    let (path, decision) = ("/admin/reports/auction-tea/resolve", json!({"outcome": "dismissed"}));
    assert_eq!(send(&kit, Method::POST, path, &auditor, decision.clone()).await, 403);
    assert_eq!(send(&kit, Method::POST, path, &moderator, decision).await, 204);
    assert_eq!(read(&kit, "/admin/reports", &moderator).await["items"], json!([]));
    let closed = read(&kit, "/admin/reports?status=closed", &moderator).await;
    assert_eq!(closed["items"][0]["resolution"]["outcome"], "dismissed");
}

#[tokio::test]
async fn guests_cannot_fill_the_report_queue() {
    let kit = TestEdge::with(Options {
        loopback_unlimited: false,
        ..options()
    })
    .await;
    let (guest, ann) = (kit.guest("bidder").await, kit.member("ann"));
    for n in 1..1_000 {
        kit.fake
            .put_record("report-case", "reports-open", &format!("case{n}"), &json!({}));
    }
    let report = async |who: &TestUser, subject: &str| {
        let body = json!({"kind": "user", "id": subject, "reason": "spam"});
        send(&kit, Method::POST, "/reports", who, body).await
    };
    assert_eq!(report(&guest, "guest-a").await, 204);
    assert_eq!(report(&guest, "guest-b").await, 503);
    assert_eq!(report(&ann, "guest-b").await, 204);
    let mut accepted = 0;
    while report(&guest, "guest-a").await != 429 {
        accepted += 1;
        assert!(accepted < 1_000, "reports have no rate limit");
    }
}

async fn report_user(kit: &TestEdge, who: &TestUser, subject: &str, note: &str) -> u16 {
    let body = json!({"kind": "user", "id": subject, "reason": "fraud", "note": note});
    send(kit, Method::POST, "/reports", who, body).await
}

async fn dismiss(kit: &TestEdge, subject: &str) {
    let (path, moderator) = (
        format!("/admin/reports/user-{subject}/resolve"),
        kit.user_with("olga", "Olga", Rights::MODERATOR),
    );
    assert_eq!(
        send(kit, Method::POST, &path, &moderator, json!({"outcome": "dismissed"})).await,
        204
    );
}

/// The notes of all open or closed cases, sorted.
async fn notes(kit: &TestEdge, status: &str) -> Vec<String> {
    let page = read(
        kit,
        &format!("/admin/reports?status={status}"),
        &kit.user_with("olga", "Olga", Rights::AUDITOR),
    )
    .await;
    let cases = page["items"].as_array().unwrap().iter();
    let reports = cases.flat_map(|case| case["reports"].as_array().unwrap());
    let mut notes: Vec<String> = reports.map(|report| report["note"].as_str().unwrap().into()).collect();
    notes.sort();
    notes
}

#[tokio::test]
async fn guests_cannot_push_an_accounts_report_out_of_its_case() {
    let kit = TestEdge::new().await;
    assert_eq!(report_user(&kit, &kit.member("ann"), "guest-a", "Fraud").await, 204);
    for _ in 0..25 {
        assert_eq!(
            report_user(&kit, &kit.guest("bidder").await, "guest-a", "Noise").await,
            204
        );
    }
    assert_eq!(notes(&kit, "open").await, [vec!["Fraud"], vec!["Noise"; 19]].concat());
    for n in 0..19 {
        assert_eq!(
            report_user(&kit, &kit.member(&format!("u{n}")), "guest-a", "Fraud").await,
            204
        );
    }
    assert_eq!(
        report_user(&kit, &kit.guest("bidder").await, "guest-a", "Noise").await,
        204
    );
    assert_eq!(notes(&kit, "open").await, ["Fraud"; 20]);
}

#[tokio::test]
async fn a_reporter_has_a_quota_of_open_cases() {
    let kit = TestEdge::new().await;
    for (who, quota) in [(kit.member("ann"), 20), (kit.guest("bidder").await, 5)] {
        let subjects: Vec<_> = (0..30).map(|n| format!("guest-{quota}-{n}")).collect();
        let reports = subjects.iter().map(|subject| report_user(&kit, &who, subject, ""));
        let statuses = futures_util::future::join_all(reports).await;
        let with = |wanted: u16| -> Vec<&String> {
            let outcomes = subjects.iter().zip(&statuses);
            outcomes
                .filter(|(_, status)| **status == wanted)
                .map(|(subject, _)| subject)
                .collect()
        };
        let (opened, refused) = (with(204), with(429));
        assert_eq!((opened.len(), refused.len()), (quota, 30 - quota));

        // Another user can open the case, and adding to it needs no quota.
        assert_eq!(
            report_user(&kit, &kit.member(&format!("u{quota}")), refused[0], "").await,
            204
        );
        assert_eq!(report_user(&kit, &who, refused[0], "").await, 204);
        dismiss(&kit, opened[0]).await;
        assert_eq!(report_user(&kit, &who, refused[1], "").await, 204);
        assert_eq!(report_user(&kit, &who, refused[2], "").await, 429);
    }
}

#[tokio::test]
async fn erasing_an_account_erases_its_report_notes() {
    let kit = TestEdge::new().await;
    let (ann, eve, guest) = (kit.member("ann"), kit.member("eve"), kit.guest("bidder").await);
    for subject in ["guest-a", "guest-b"] {
        for (who, note) in [(&ann, "By Ann"), (&guest, "By Ann as a guest"), (&eve, "By Eve")] {
            assert_eq!(report_user(&kit, who, subject, note).await, 204);
        }
    }
    dismiss(&kit, "guest-a").await;
    let claim = json!({"token": guest.token});
    assert!(send(&kit, Method::POST, "/me/guests", &ann, claim).await < 300);
    assert_eq!(send(&kit, Method::DELETE, "/me", &ann, json!({})).await, 204);
    for status in ["open", "closed"] {
        assert_eq!(notes(&kit, status).await, ["", "", "By Eve"], "{status}");
    }
}

#[tokio::test]
async fn a_whole_address_or_handle_is_found_without_a_scan_until_the_account_is_deleted() {
    let kit = TestEdge::new().await;
    let ann = kit.member("ann");
    let auditor = kit.user_with("olga", "Olga", Rights::AUDITOR);
    let find = async |text: &str| {
        let found = read(&kit, &format!("/admin/users?q={text}"), &auditor).await;
        let items = found["items"].as_array().unwrap().iter();
        items.map(|user| user["id"].clone()).collect::<Vec<Value>>()
    };
    let store = |account: &str, email: &str| {
        let entry = json!({"name": "Someone", "email": email});
        kit.fake.put_record("user", "user-directory", account, &entry);
    };
    for number in 0..500 {
        store(&format!("m-{number}"), &format!("user{number}@example.com"));
    }
    store("m-ann", "Ann@example.com");
    store("m-twin", "ann@example.com");
    assert_eq!(
        send(&kit, Method::PUT, "/me/handle", &ann, json!({"handle": "potter"})).await,
        200
    );
    assert_eq!(
        find("ann@example.com").await,
        ["m-ann", "m-twin"],
        "before the backfill"
    );
    assert_eq!(find("ann@example.com&exact=true").await, ["m-ann", "m-twin"]);
    assert_eq!(find("user499&prefix=true").await, ["m-499"]);
    kit.fake.run_jobs();
    kit.fake.finish_jobs().await;

    let [before, _] = kit.fake.traffic.record_bytes();
    assert_eq!(find("ANN@example.com").await, ["m-ann", "m-twin"]);
    assert_eq!(find("@Potter").await, ["m-ann"]);
    assert_eq!(find("potter&exact=true").await, ["m-ann"]);
    for mistyped in ["potte", "@potte", "nn@example.com"] {
        assert!(find(&format!("{mistyped}&exact=true")).await.is_empty(), "{mistyped}");
    }
    let [after, _] = kit.fake.traffic.record_bytes();
    assert!(after - before < 5_000, "a scan reads over 25,000 bytes");
    assert_eq!(find("499@example.com").await, ["m-499"]);
    assert_eq!(find("@example").await.len(), 50);
    assert_eq!(find("User49&prefix=true").await.len(), 11);
    assert_eq!(find("some&prefix=true").await.len(), 50);
    assert_eq!(find("pott&prefix=true").await, ["m-ann"]);
    assert!(find("otter&prefix=true").await.is_empty());
    send(&kit, Method::PUT, "/me", &ann, json!({"name": "김민수"})).await;
    assert_eq!(find("민수&prefix=true").await, ["m-ann"]);

    assert_eq!(send(&kit, Method::DELETE, "/me", &ann, json!({})).await, 204);
    assert_eq!(find("ann@example.com").await, ["m-twin"]);
    assert!(find("@potter").await.is_empty());
    assert_eq!(kit.fake.led_records("email_key").len(), 501);
    assert_eq!(kit.fake.led_records("user_word").len(), 2 * 501);
}

#[tokio::test]
async fn staff_find_an_account_by_name_until_it_is_deleted() {
    let kit = TestEdge::new().await;
    let (ann, auditor) = (kit.member("ann"), kit.user_with("olga", "Olga", Rights::AUDITOR));
    send(&kit, Method::PUT, "/me", &ann, json!({"name": "Ann O'Brien"})).await;
    assert_eq!(
        read(&kit, "/admin/users?q=o'bri", &auditor).await["items"][0]["id"],
        "m-ann"
    );
    assert_eq!(
        send(&kit, Method::GET, "/admin/users?q=ann", &ann, json!({})).await,
        403
    );
    send(&kit, Method::DELETE, "/me", &ann, json!({})).await;
    assert_eq!(read(&kit, "/admin/users?q=o'bri", &auditor).await["items"], json!([]));
}

#[tokio::test]
async fn a_link_preview_escapes_its_title_and_hides_a_draft() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    for id in ["tea", "draft"] {
        let mut body = item(id);
        body["title"] = json!("\"><script>&");
        assert_eq!(send(&kit, Method::POST, "/auctions", &seller, body).await, 201);
    }
    send(&kit, Method::POST, "/auctions/tea/start", &seller, json!({})).await;
    let page = async |path| kit.http.get(kit.url(path)).send().await.unwrap().text().await.unwrap();
    let tag = r#"<meta property="og:title" content="&quot;&gt;&lt;script&gt;&amp;" />"#;
    assert!(page("/a/tea").await.contains(tag));
    assert_eq!(page("/a/draft").await, page("/").await);
}

#[tokio::test]
async fn only_its_owner_sees_a_max_bid_and_only_while_it_leads() {
    let kit = TestEdge::new().await;
    let (seller, ann, eve) = (kit.guest("seller").await, kit.member("ann"), kit.member("eve"));
    kit.live(&seller, "tea").await;
    let standing = async |who| {
        let body = read(&kit, "/auctions/tea/standing", who).await;
        json!([body["status"], body["max_bid"]])
    };
    let max = json!({"amount": 50_000, "max": true});
    let request = kit.http.post(kit.url("/api/v1/auctions/tea/bids")).json(&max);
    let request = request.bearer_auth(&ann.token).header("idempotency-key", "max");
    assert_eq!(request.send().await.unwrap().status(), 200);
    assert_eq!(standing(&ann).await, json!(["leading", 50_000]));
    assert_eq!(standing(&eve).await, json!(["none", null]));
    assert_eq!(kit.bid("tea", &eve, "high", 60_000).await.0, 200);
    assert_eq!(standing(&ann).await, json!(["outbid", null]));
    assert_eq!(standing(&eve).await, json!(["leading", null]));
}
