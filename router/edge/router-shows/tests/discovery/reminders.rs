//! Reminders for queued lots.

use super::{column, create_draft, create_show, send, uncached_edge};
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser},
};
use serde_json::json;

const LOTS: [(&str, &str, &str); 4] = [("a", "A", ""), ("b", "B", ""), ("c", "C", ""), ("d", "D", "")];

async fn remind(kit: &TestEdge, who: &TestUser, method: Method, lot: &str) -> u16 {
    let path = format!("/api/v1/me/reminders/{lot}");
    let (status, _) = kit.call(method, &path, Some(who), json!({})).await;
    kit.fake.finish_jobs().await;
    status.as_u16()
}

async fn sent(kit: &TestEdge, who: &TestUser) -> String {
    let notifications = send(kit, who, Method::GET, "/me/notifications", json!({})).await;
    column(&notifications["reminders"], "auction")
}

#[tokio::test]
async fn a_reminder_is_sent_when_its_lot_is_next_or_starts() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let show = create_show(&kit, &sue, json!({"title": "Tea"}), &LOTS).await;
    let [ann, bob, cat, dan] = ["ann", "bob", "cat", "dan"].map(|name| kit.member(name));
    for (who, lot) in [(&ann, "a"), (&bob, "b"), (&cat, "d"), (&dan, "b")] {
        assert_eq!(remind(&kit, who, Method::PUT, lot).await, 204);
    }
    assert_eq!(remind(&kit, &dan, Method::DELETE, "b").await, 204);
    let reorder = async |lot: &str| {
        send(
            &kit,
            &sue,
            Method::PUT,
            &format!("{show}/lots"),
            json!({"order": [lot]}),
        )
        .await;
    };
    reorder("b").await;
    reorder("a").await;
    assert_eq!(sent(&kit, &bob).await, "", "the show is not live");

    let mut page = kit.authed_socket(&bob).await;
    page.send(json!({"t": "watch", "what": "me"})).await;
    page.until(&["invalidate"]).await;
    send(&kit, &sue, Method::POST, &format!("{show}/next"), json!({})).await;
    page.until(&["invalidate"]).await;
    for (who, wanted) in [(&ann, "a"), (&bob, "b"), (&cat, ""), (&dan, "")] {
        assert_eq!(sent(&kit, who).await, wanted, "{}", who.id);
    }
    reorder("d").await;
    assert_eq!(sent(&kit, &cat).await, "d");
    let list = send(&kit, &cat, Method::GET, "/me/reminders", json!({})).await;
    assert_eq!(column(&list["items"], "title"), "D");
}

#[tokio::test]
async fn only_a_waiting_lot_takes_a_reminder() {
    let kit = uncached_edge(Fake::new()).await;
    let (sue, ann, guest) = (kit.seller("sue"), kit.member("ann"), kit.guest("bidder").await);
    let show = create_show(&kit, &sue, json!({"title": "Tea"}), &LOTS[..2]).await;
    create_draft(&kit, &sue, ("private", "Secret", "")).await;
    send(&kit, &sue, Method::POST, &format!("{show}/next"), json!({})).await;
    for (who, lot, status) in [
        (&guest, "b", 403),
        (&ann, "a", 409),
        (&ann, "private", 404),
        (&ann, "none", 404),
    ] {
        assert_eq!(remind(&kit, who, Method::PUT, lot).await, status, "{lot}");
    }
    kit.fake.advance(60_000);
    send(&kit, &sue, Method::POST, &format!("{show}/end"), json!({})).await;
    let status = remind(&kit, &ann, Method::PUT, "b").await;
    assert_eq!(status, 404, "an ended show releases its waiting lots");
}

#[tokio::test]
async fn a_further_reminder_replaces_a_sent_one_first() {
    let kit = uncached_edge(Fake::new()).await;
    let (sue, ann) = (kit.seller("sue"), kit.member("ann"));
    create_show(&kit, &sue, json!({"title": "Tea"}), &LOTS[..2]).await;
    for n in 0..200 {
        let stored = json!({"show": "show-012345678944ph", "title": "", "set_at_ms": n,
            "sent_at_ms": (n == 7).then_some(9)});
        kit.fake
            .put_record("lot_reminder", &ann.id, &format!("old{n}"), &stored);
    }
    for (lot, replaced) in [("a", "old7"), ("a", "old7"), ("b", "old0")] {
        assert_eq!(remind(&kit, &ann, Method::PUT, lot).await, 204);
        let list = send(&kit, &ann, Method::GET, "/me/reminders", json!({})).await;
        let lots = column(&list["items"], "auction");
        let lots: Vec<&str> = lots.split(',').collect();
        assert_eq!(lots.len(), 200);
        assert!(lots.contains(&lot) && lots.contains(&"old1") && !lots.contains(&replaced));
    }
}
