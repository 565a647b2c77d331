//! Saved shows and their notices, weekly shows, calendar files, and where an ended show leads.

use super::{START_AT_MS, column, create_show, send, uncached_edge};
use auction::Rights;
use reqwest::Method;
use router_core::util::time::wall_ms;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser},
    shop::Shop,
    shows::store_follow,
};
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;
const WEEK_MS: u64 = 7 * 24 * HOUR_MS;
const LOT: [(&str, &str, &str); 1] = [("pot", "Pot", "")];

fn details(title: &str, start_at_ms: u64) -> Value {
    json!({"title": title, "start_at_ms": start_at_ms, "time_zone": "Asia/Seoul"})
}

fn weekly(start_at_ms: u64) -> Value {
    let mut details = details("Tea", start_at_ms);
    details["repeats_weekly"] = json!(true);
    details
}

fn id_of(show: &str) -> &str {
    show.strip_prefix("/shows/").unwrap()
}

async fn read(kit: &TestEdge, who: &TestUser, path: &str) -> Value {
    send(kit, who, Method::GET, path, json!({})).await
}

async fn act(kit: &TestEdge, who: &TestUser, show: &str, action: &str) {
    send(kit, who, Method::POST, &format!("{show}/{action}"), json!({})).await;
}

async fn text(kit: &TestEdge, path: &str) -> String {
    kit.http.get(kit.url(path)).send().await.unwrap().text().await.unwrap()
}

async fn set_saved(kit: &TestEdge, who: &TestUser, method: Method, show: &str) -> u16 {
    let path = format!("/api/v1/me/saved-shows/{}", id_of(show));
    let (status, _) = kit.call(method, &path, Some(who), json!({})).await;
    kit.fake.finish_jobs().await;
    status.as_u16()
}

async fn skip(kit: &TestEdge, ms: u64) {
    kit.fake.skip_wall_time(ms);
    kit.fake.finish_jobs().await;
}

/// One field of each of a user's notices, newest first.
async fn notices(kit: &TestEdge, who: &TestUser, field: &str) -> String {
    column(&read(kit, who, "/me/activity").await["items"], field)
}

/// The starts of a seller's shows, in order.
async fn starts(kit: &TestEdge, seller: &TestUser) -> Vec<u64> {
    let (_, list) = kit.get(&format!("/api/v1/shows?seller={}", seller.id)).await;
    let shows = list["items"].as_array().unwrap().iter();
    let mut starts: Vec<u64> = shows.map(|show| show["start_at_ms"].as_u64().unwrap()).collect();
    starts.sort_unstable();
    starts
}

#[tokio::test]
async fn followers_get_one_notice_a_day_however_many_shows_are_scheduled() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let ann = kit.member("ann");
    store_follow(&kit, &ann.id, &sue);
    create_show(&kit, &sue, details("Tea", START_AT_MS), &[]).await;
    let mistake = create_show(&kit, &sue, details("Mistake", START_AT_MS), &[]).await;
    create_show(&kit, &sue, details("Coffee", START_AT_MS + 1), &[]).await;
    act(&kit, &sue, &mistake, "end").await;
    assert_eq!(notices(&kit, &ann, "title").await, "Tea");
    for _ in 0..2 {
        skip(&kit, 24 * HOUR_MS).await;
        assert_eq!(notices(&kit, &ann, "title").await, "Coffee,Tea");
    }
}

#[tokio::test]
async fn a_burst_of_edits_is_two_notices_even_for_a_saver_who_follows() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let ann = kit.member("ann");
    let show = create_show(&kit, &sue, details("0", START_AT_MS), &[]).await;
    store_follow(&kit, &ann.id, &sue);
    assert_eq!(set_saved(&kit, &ann, Method::PUT, &show).await, 204);
    for n in 1..4_u64 {
        send(&kit, &sue, Method::PUT, &show, details(&n.to_string(), START_AT_MS + n)).await;
        assert_eq!(notices(&kit, &ann, "title").await, "1");
    }
    skip(&kit, 24 * HOUR_MS).await;
    assert_eq!(notices(&kit, &ann, "title").await, "3");
    act(&kit, &sue, &show, "end").await;
    assert_eq!(notices(&kit, &ann, "kind").await, "show_canceled,show_rescheduled");
    assert_eq!(set_saved(&kit, &ann, Method::PUT, &show).await, 409);
}

#[tokio::test]
async fn only_a_user_who_still_has_the_show_saved_is_told_of_its_start() {
    let shop = Shop::new().await;
    let kit = shop.edge;
    let sue = kit.seller("sue");
    let [ann, bob] = ["ann", "bob"].map(|name| kit.member(name));
    let show = create_show(&kit, &sue, json!({"title": "Tea"}), &LOT).await;
    for who in [&ann, &ann, &bob] {
        assert_eq!(set_saved(&kit, who, Method::PUT, &show).await, 204);
    }
    assert_eq!(set_saved(&kit, &bob, Method::DELETE, &show).await, 204);
    act(&kit, &sue, &show, "next").await;
    assert_eq!(notices(&kit, &ann, "kind").await, "show_started");
    assert_eq!(notices(&kit, &bob, "kind").await, "");
    assert_eq!(set_saved(&kit, &bob, Method::PUT, &show).await, 409);
    let mut page = kit.authed_socket(&ann).await;
    page.send(json!({"t": "watch", "what": "summary"})).await;
    let frame = page.until(&["summary"]).await;
    assert_eq!(frame["summary"]["saved_shows"], json!([id_of(&show)]));
    assert_eq!(frame["summary"]["started_show"]["title"], "Tea");
    let export = read(&kit, &ann, "/me/export").await;
    assert_eq!(column(&export["saved_shows"], "show"), id_of(&show));
}

#[tokio::test]
async fn a_weekly_show_creates_one_next_show_and_leads_to_it() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let show = create_show(&kit, &sue, weekly(START_AT_MS), &LOT).await;
    let of_old_client = json!({"title": "Green tea", "start_at_ms": START_AT_MS});
    send(&kit, &sue, Method::PUT, &show, of_old_client).await;
    let schedule = read(&kit, &sue, &format!("{show}/schedule")).await;
    assert_eq!(schedule, json!({"time_zone": "Asia/Seoul", "repeats_weekly": true}));
    act(&kit, &sue, &show, "next").await;
    // This is also the state after a crash that follows the next show's creation.
    send(&kit, &sue, Method::PUT, &show, weekly(START_AT_MS)).await;
    assert_eq!(starts(&kit, &sue).await, [START_AT_MS, START_AT_MS + WEEK_MS]);

    kit.fake.advance(60_000);
    let mut page = kit.authed_socket(&kit.member("ann")).await;
    page.send(json!({"t": "join", "show": id_of(&show), "deltas": true}))
        .await;
    page.until(&["show"]).await;
    act(&kit, &sue, &show, "end").await;
    let mut frame = Value::Null;
    while frame["next"].is_null() {
        frame = page.until(&["show_delta"]).await;
    }
    assert_eq!(frame["next"]["title"], "Green tea");
    assert_eq!(frame["next"]["start_at_ms"], START_AT_MS + WEEK_MS);
}

#[tokio::test]
async fn a_series_stops_when_it_is_abandoned_or_its_seller_is_banned_or_erased() {
    let kit = uncached_edge(Fake::new()).await;
    let start_ms = wall_ms() + HOUR_MS;
    let [absent, banned, erased] = ["sue", "sam", "sid"].map(|name| kit.seller(name));
    for who in [&absent, &banned, &erased] {
        create_show(&kit, who, weekly(start_ms), &[]).await;
    }
    // Their shows have not been ended yet.
    for (who, status) in [
        (&banned, json!({"is_banned": true})),
        (&erased, json!({"erased_ms": start_ms})),
    ] {
        kit.fake.put_record("seller_status", &who.id, "", &status);
    }
    for ms in [24 * HOUR_MS, WEEK_MS, WEEK_MS] {
        skip(&kit, ms).await;
        assert_eq!(starts(&kit, &absent).await, [start_ms, start_ms + WEEK_MS]);
    }
    assert_eq!(starts(&kit, &banned).await, [start_ms]);
    assert_eq!(starts(&kit, &erased).await, [start_ms]);
}

#[tokio::test]
async fn a_series_needs_a_start_and_a_known_zone() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    for (field, value, expected) in [
        ("start_at_ms", Value::Null, 422),
        ("time_zone", Value::Null, 422),
        ("time_zone", json!("Mars/Olympus"), 422),
        ("repeats_weekly", json!(true), 201),
        ("repeats_weekly", json!(false), 201),
    ] {
        let mut body = weekly(START_AT_MS);
        body[field] = value;
        let (status, reply) = kit.call(Method::POST, "/api/v1/shows", Some(&sue), body).await;
        assert_eq!(status.as_u16(), expected, "{reply}");
    }
}

#[tokio::test]
async fn a_calendar_event_keeps_its_uid_when_it_moves_or_is_cancelled() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let show = create_show(&kit, &sue, json!({"title": "Tea"}), &[]).await;
    let path = format!("/api/v1{show}/calendar.ics");
    assert_eq!(kit.get(&path).await.0, 422);
    let uid = format!("UID:{}@rushroom", id_of(&show));
    let assert_lines = |file: String, lines: [&str; 3]| {
        for line in lines.into_iter().chain([uid.as_str()]) {
            assert!(file.contains(&format!("\r\n{line}\r\n")), "{line} in {file}");
        }
    };
    send(&kit, &sue, Method::PUT, &show, details("Tea, hot", START_AT_MS)).await;
    assert_lines(
        text(&kit, &path).await,
        ["SEQUENCE:1", "DTSTART:21000101T000000Z", r"SUMMARY:Tea\, hot"],
    );
    send(&kit, &sue, Method::PUT, &show, details("Tea", START_AT_MS + HOUR_MS)).await;
    act(&kit, &sue, &show, "end").await;
    assert_lines(
        text(&kit, &path).await,
        ["SEQUENCE:3", "DTSTART:21000101T010000Z", "STATUS:CANCELLED"],
    );
}

#[tokio::test]
async fn shows_are_listed_by_start_and_by_what_the_user_saved_or_follows() {
    let kit = uncached_edge(Fake::new()).await;
    let [sue, sam] = ["sue", "sam"].map(|name| kit.seller(name));
    let ann = kit.member("ann");
    store_follow(&kit, &ann.id, &sue);
    create_show(&kit, &sam, details("Cups", START_AT_MS + 2), &[]).await;
    create_show(&kit, &sue, details("Coffee", START_AT_MS + 1), &[]).await;
    let tea = create_show(&kit, &sue, details("Tea", START_AT_MS), &LOT).await;
    set_saved(&kit, &ann, Method::PUT, &tea).await;
    let own = read(&kit, &ann, "/me/schedule").await;
    assert_eq!(
        ["saved", "followed"].map(|list| column(&own[list], "title")),
        ["Tea", "Coffee"]
    );
    let later = read(&kit, &ann, &format!("/search/shows?from_ms={}", START_AT_MS + 1)).await;
    assert_eq!(column(&later["shows"], "title"), "Coffee,Cups");
    let found = read(&kit, &ann, "/search/shows?q=pot").await;
    assert_eq!(found["lots"][0]["show_start_at_ms"], START_AT_MS);
}

#[tokio::test]
async fn a_rehearsal_with_a_start_is_not_announced_saved_or_previewed() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let ann = kit.member("ann");
    store_follow(&kit, &ann.id, &sue);
    let real = create_show(&kit, &sue, json!({"title": "Tea"}), &LOT).await;
    let copy = send(&kit, &sue, Method::POST, &format!("{real}/rehearsal"), json!({})).await;
    let show = format!("/shows/{}", copy["id"].as_str().unwrap());
    send(&kit, &sue, Method::PUT, &show, weekly(START_AT_MS)).await;
    assert_eq!(notices(&kit, &ann, "kind").await, "");
    assert_eq!(set_saved(&kit, &ann, Method::PUT, &show).await, 404);
    assert_eq!(kit.get(&format!("/api/v1{show}/calendar.ics")).await.0, 404);
    assert!(!text(&kit, &format!("/s/{}", id_of(&show))).await.contains("og:title"));
}

#[tokio::test]
async fn a_saved_show_without_a_start_is_listed_last_until_it_ends() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let ann = kit.member("ann");
    let dated = create_show(&kit, &sue, details("Tea", START_AT_MS), &[]).await;
    let postponed = create_show(&kit, &sue, details("Cups", START_AT_MS), &[]).await;
    let undated = create_show(&kit, &sue, json!({"title": "Cups"}), &[]).await;
    for show in [&dated, &postponed, &undated] {
        assert_eq!(set_saved(&kit, &ann, Method::PUT, show).await, 204);
    }
    send(&kit, &sue, Method::PUT, &postponed, json!({"title": "Cups"})).await;
    let own = read(&kit, &ann, "/me/schedule").await;
    assert_eq!(column(&own["saved"], "title"), "Tea,Cups,Cups");
    act(&kit, &sue, &undated, "end").await;
    let own = read(&kit, &ann, "/me/schedule").await;
    assert_eq!(column(&own["saved"], "title"), "Tea,Cups");
}

#[tokio::test]
async fn the_101st_saved_show_replaces_the_one_with_the_earliest_start() {
    let shop = Shop::new().await;
    let kit = shop.edge;
    let sue = kit.seller("sue");
    let ann = kit.member("ann");
    for n in 0..99 {
        let saved = json!({"saved_at_ms": 1, "start_at_ms": START_AT_MS + 1});
        kit.fake
            .put_record("saved_show", &ann.id, &format!("other-{n}"), &saved);
    }
    let early = create_show(&kit, &sue, details("Tea", START_AT_MS), &[]).await;
    let late = create_show(&kit, &sue, details("Cups", START_AT_MS + 2), &[]).await;
    for show in [&early, &late, &late] {
        assert_eq!(set_saved(&kit, &ann, Method::PUT, show).await, 204);
    }
    for show in [&early, &late] {
        act(&kit, &sue, show, "end").await;
    }
    assert_eq!(notices(&kit, &ann, "title").await, "Cups");
    let export = read(&kit, &ann, "/me/export").await;
    assert_eq!(export["saved_shows"].as_array().unwrap().len(), 100);
}

#[tokio::test]
async fn a_series_stops_when_its_sellers_approval_is_revoked() {
    let kit = uncached_edge(Fake::new()).await;
    let start_ms = wall_ms() + HOUR_MS;
    let [approved, revoked] = ["sue", "sam"].map(|name| kit.seller(name));
    for (who, status) in [(&approved, "approved"), (&revoked, "rejected")] {
        create_show(&kit, who, weekly(start_ms), &[]).await;
        let application = json!({"status": status, "name": "", "message": "", "note": "", "changed_ms": 1});
        kit.fake.put_record("seller_application", &who.id, "", &application);
    }
    let olga = kit.staff("olga", Rights::OPERATOR);
    let settings = json!({"name": "Kiln", "currencies": [], "categories": [], "selling": "approval"});
    send(&kit, &olga, Method::PUT, "/admin/site", settings).await;
    skip(&kit, 24 * HOUR_MS).await;
    assert_eq!(starts(&kit, &approved).await, [start_ms, start_ms + WEEK_MS]);
    assert_eq!(starts(&kit, &revoked).await, [start_ms]);
}

#[tokio::test]
async fn a_series_waits_a_week_for_a_place_in_the_quota() {
    for (wait_ms, continues) in [(HOUR_MS, true), (WEEK_MS, false)] {
        let kit = uncached_edge(Fake::new()).await;
        let sue = kit.seller("sue");
        let start_ms = wall_ms() + HOUR_MS;
        create_show(&kit, &sue, weekly(start_ms), &[]).await;
        let mut other = String::new();
        for _ in 1..20 {
            other = create_show(&kit, &sue, details("Cups", START_AT_MS), &[]).await;
        }
        let has_next = |starts: Vec<u64>| starts.iter().any(|at_ms| ![start_ms, START_AT_MS].contains(at_ms));
        skip(&kit, 24 * HOUR_MS).await;
        skip(&kit, wait_ms).await;
        assert!(!has_next(starts(&kit, &sue).await));
        act(&kit, &sue, &other, "end").await;
        skip(&kit, 2 * HOUR_MS).await;
        assert_eq!(has_next(starts(&kit, &sue).await), continues);
    }
}
