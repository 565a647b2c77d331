//! Shows: the queue, starting lots exactly once, one socket across lots, and the show's stream and bans.

mod labels;
mod opening_terms;
mod pre_bids;
mod preparing;
mod queue;
mod rehearsals;
mod reserves;
mod stale;

use auction::{Action, ApprovalStatus, Id, Phase, Reply, Rights};
use futures_util::future::join_all;
use marketplace::account::AccountOp;
use placement::{NodeId, ShardId};
use reqwest::Method;
use router::{Options, ports::Accounts as _};
use router_testkit::harness::{TestEdge, TestUser, Ws, item, options, send_json, wait_for_records};
use router_testkit::wait::wait_until;
use serde_json::{Value, json};

/// A show and its seller.
pub(super) struct TestShow {
    pub(super) kit: TestEdge,
    pub(super) seller: TestUser,
    pub(super) id: String,
}

impl TestShow {
    pub(super) async fn with_lots(lots: &[&str]) -> TestShow {
        TestShow::with_options(options(), lots).await
    }

    async fn with_options(options: Options, lots: &[&str]) -> TestShow {
        let kit = TestEdge::with(Options {
            list_cache_ms: 0,
            ..options
        })
        .await;
        kit.fake.run_jobs();
        TestShow::on(kit, lots).await
    }

    pub(super) async fn on(kit: TestEdge, lots: &[&str]) -> TestShow {
        let mut seller = kit.member("sue");
        let rights = Rights::MEMBER.and(Rights::SELLER);
        seller.token = kit.edge.tokens().mint(&id(&seller.id), "sue", rights).unwrap().0;
        let id = create_show(&kit, &seller).await;
        let show = TestShow { kit, seller, id };
        for lot in lots {
            show.kit.draft(&show.seller, lot).await;
            show.post("/lots", json!({"auction": lot})).await;
        }
        show
    }

    /// The seller's request to a path below the show. Returns the show, or the problem's code.
    async fn call(&self, method: Method, path: &str, body: Value) -> Value {
        let path = format!("/api/v1/shows/{}{path}", self.id);
        let (status, body) = self.kit.call(method, &path, Some(&self.seller), body).await;
        if status == 200 { body } else { body["code"].clone() }
    }

    pub(super) async fn post(&self, path: &str, body: Value) -> Value {
        self.call(Method::POST, path, body).await
    }

    async fn get(&self) -> Value {
        self.call(Method::GET, "", json!({})).await
    }

    /// Asks for the next lot with an empty body.
    pub(super) async fn next(&self, key: Option<&str>) -> Value {
        let url = self.kit.url(&format!("/api/v1/shows/{}/next", self.id));
        let mut request = self.kit.http.post(url).bearer_auth(&self.seller.token);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        send_json(request).await.1
    }

    pub(super) fn close_lot(&self) {
        self.kit.fake.advance(60_000);
    }

    fn phase(&self, lot: &str) -> Phase {
        self.kit.fake.view(lot).unwrap().phase
    }

    pub(super) async fn join(&self, user: &TestUser, mode: &str) -> Ws {
        let mut socket = self.kit.authed_socket(user).await;
        socket.send(json!({"t": "join", "show": self.id, "mode": mode})).await;
        assert_eq!(socket.next().await["show"]["id"], self.id.as_str());
        socket
    }

    pub(super) fn stream(&self, stream: &str, is_up: bool) {
        let stream = id(stream);
        let action = if is_up {
            Action::StreamUp { node: 2, stream }
        } else {
            Action::StreamDown { stream }
        };
        assert!(self.kit.fake.act_as_system(&self.id, action).outcome.is_ok());
    }
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

async fn create_show(kit: &TestEdge, seller: &TestUser) -> String {
    let body = json!({"title": "Tea things"});
    let (status, show) = kit.call(Method::POST, "/api/v1/shows", Some(seller), body).await;
    assert_eq!((status.as_u16(), &show["current"]), (201, &Value::Null), "{show}");
    show["id"].as_str().unwrap().into()
}

/// The lots as `auction:status`.
fn queue(show: &Value) -> Vec<String> {
    let lots = show["lots"].as_array().unwrap_or_else(|| panic!("{show}"));
    let text = |lot: &Value| format!("{}:{}", lot["auction"], lot["status"]).replace('"', "");
    lots.iter().map(text).collect()
}

/// The next frame that satisfies `wanted`, looking into batches too.
pub(super) async fn frame(socket: &mut Ws, wanted: impl Fn(&Value) -> bool) -> Value {
    loop {
        let frame = socket.next().await;
        assert!(frame.get("closed").is_none() && frame["t"] != "problem", "{frame}");
        let frames = frame["frames"]
            .as_array()
            .cloned()
            .unwrap_or_else(|| vec![frame.clone()]);
        if let Some(found) = frames.into_iter().find(&wanted) {
            return found;
        }
    }
}

async fn home_until(kit: &TestEdge, wanted: impl Fn(&Value) -> bool) -> Value {
    let mut page = Value::Null;
    let is_wanted = async || {
        page = kit.get("/api/v1/home").await.1;
        wanted(&page)
    };
    wait_until("the home page has changed", is_wanted).await;
    page
}

#[tokio::test]
async fn one_socket_follows_every_lot_and_keeps_one_chat() {
    for mode in ["events", "state"] {
        let show = TestShow::with_lots(&["a", "b", "c"]).await;
        let ann = show.kit.guest("bidder").await;
        let mut socket = show.join(&ann, mode).await;
        socket
            .send(json!({"t": "chat", "a": show.id, "id": "lobby", "text": "hi"}))
            .await;
        assert_eq!(frame(&mut socket, |f| f["t"] == "chat").await["a"], show.id.as_str());
        for lot in ["a", "b", "c"] {
            assert_eq!(show.next(None).await["current"], lot);
            frame(&mut socket, |f| f["show"]["current"] == lot).await;
            let snap = frame(&mut socket, |f| f["t"] == "snap").await;
            assert_eq!([&snap["a"], &snap["auction"]["phase"]], [lot, "live"]);
            assert_eq!(socket.bid(lot, "bid", 1_200).await["verdict"]["ok"], true);
            socket
                .send(json!({"t": "chat", "a": lot, "id": lot, "text": "mine"}))
                .await;
            assert_eq!(frame(&mut socket, |f| f["t"] == "chat").await["a"], show.id.as_str());
            show.close_lot();
            let is_close = |event: &Value| event["ty"] == "close";
            let closes =
                |f: &Value| is_close(&f["event"]) || f["events"].as_array().is_some_and(|all| all.iter().any(is_close));
            assert_eq!(frame(&mut socket, closes).await["a"], lot);
        }
        assert_eq!(show.next(None).await["code"], "queue_empty");
        show.post("/end", json!({})).await;
        let ended = frame(&mut socket, |f| f["show"]["phase"] == "ended").await;
        for lot in ended["show"]["lots"].as_array().unwrap() {
            assert_eq!(
                (&lot["price"], &lot["winner"]),
                (&json!(1_200), &json!(ann.id)),
                "{lot}"
            );
        }
    }
}

#[tokio::test]
async fn concurrent_and_repeated_requests_start_one_lot() {
    let show = TestShow::with_lots(&["a", "b", "c"]).await;
    for response in join_all((0..5).map(|_| show.next(None))).await {
        assert_eq!(response["current"], "a", "{response}");
    }
    assert_eq!(show.post("/next", json!({"after": "a"})).await, "lot_running");
    assert_eq!(show.post("/end", json!({})).await, "lot_running");
    show.close_lot();
    assert_eq!(show.post("/next", json!({"after": null})).await["current"], Value::Null);
    show.kit.fake.script(Reply::Unknown, true);
    assert_eq!(show.next(Some("tap")).await["current"], "b");
    show.close_lot();
    assert_eq!(
        queue(&show.next(Some("tap")).await),
        ["a:closed", "b:closed", "c:queued"]
    );
    assert_eq!(show.phase("c"), Phase::Draft);
}

#[tokio::test]
async fn a_job_completes_a_request_that_timed_out() {
    let short = Options {
        deadline_ms: 700,
        ..options()
    };
    let show = TestShow::with_options(short, &["a", "b"]).await;
    let mut socket = show.join(&show.seller, "events").await;
    let stall = show.kit.fake.stall().await;
    assert_eq!(show.next(None).await["code"], "timeout");
    assert_eq!(queue(&show.get().await), ["a:starting", "b:queued"]);
    drop(stall);
    assert_eq!(frame(&mut socket, |f| f["t"] == "snap").await["a"], "a");
    assert_eq!([show.phase("a"), show.phase("b")], [Phase::Live, Phase::Draft]);
}

#[tokio::test]
async fn the_queue_can_be_changed_while_a_lot_runs() {
    let show = TestShow::with_lots(&["a", "b", "c", "d"]).await;
    show.kit.fake.media.add_ready("a", &show.seller.id, "photo");
    show.next(None).await;
    assert_eq!(show.post("/lots/a/relist", json!({})).await, "wrong_phase");
    assert_eq!(show.call(Method::DELETE, "/lots/a", json!({})).await, "wrong_phase");
    show.call(Method::PUT, "/lots", json!({"order": ["d", "a"]})).await;
    show.post("/lots/d/skip", json!({})).await;
    let changed = show.call(Method::DELETE, "/lots/b", json!({})).await;
    assert_eq!(queue(&changed), ["a:live", "d:skipped", "c:queued"]);

    let mut edit = item("c");
    (edit["title"], edit["version"]) = (json!("A cup"), json!(1));
    let (status, body) = show
        .kit
        .call(Method::PUT, "/api/v1/auctions/c", Some(&show.seller), edit)
        .await;
    assert_eq!(status, 200, "{body}");
    show.close_lot();
    assert_eq!(show.next(None).await["lots"][1]["title"], "A cup");

    let relisted = show.post("/lots/a/relist", json!({"position": 0})).await;
    assert_eq!(queue(&show.post("/lots/a/relist", json!({})).await), queue(&relisted));
    let copy = &relisted["lots"][2];
    assert_eq!(copy["auction"], relisted["lots"][0]["relisted_as"], "{relisted}");
    assert_eq!(copy["cover"], "/item-media/a/photo/w640.webp");
    assert_eq!(
        show.post("/lots/d/requeue", json!({})).await["lots"][3]["status"],
        "queued"
    );
    show.close_lot();
    assert_eq!(show.next(None).await["current"], copy["auction"]);
}

#[tokio::test]
async fn a_lot_belongs_to_one_show_which_alone_starts_it() {
    let show = TestShow::with_lots(&["a"]).await;
    let (kit, seller) = (&show.kit, Some(&show.seller));
    let body = json!({"start_at_ms": 9_000_000_000_000_u64, "reason": ""});
    for (method, path) in [
        (Method::POST, "/start"),
        (Method::POST, "/schedule"),
        (Method::POST, "/cancel"),
        (Method::DELETE, ""),
    ] {
        let (_, lot) = kit
            .call(
                method.clone(),
                &format!("/api/v1/auctions/a{path}"),
                seller,
                body.clone(),
            )
            .await;
        let (_, stage) = kit
            .call(
                method,
                &format!("/api/v1/auctions/{}{path}", show.id),
                seller,
                body.clone(),
            )
            .await;
        assert_eq!([&lot["code"], &stage["code"]], ["in_show", "not_found"], "{path}");
    }
    let (_, drafts) = kit
        .call(Method::GET, "/api/v1/auctions?state=draft", seller, json!({}))
        .await;
    assert_eq!(drafts["items"].as_array().unwrap().len(), 1, "{drafts}");
    assert_eq!(kit.get("/api/v1/auctions/a/show").await.1["id"], show.id.as_str());

    let other = create_show(kit, &show.seller).await;
    let (lots, add) = (format!("/api/v1/shows/{other}/lots"), json!({"auction": "a"}));
    assert_eq!(
        kit.call(Method::POST, &lots, seller, add.clone()).await.1["code"],
        "in_show"
    );
    show.post("/end", json!({})).await;
    assert_eq!(show.post("/lots", add.clone()).await, "show_ended");
    assert_eq!(queue(&kit.call(Method::POST, &lots, seller, add).await.1), ["a:queued"]);
    let (_, auction) = kit.call(Method::GET, "/api/v1/auctions/a", seller, json!({})).await;
    assert_eq!(auction["show"], other.as_str());
    let (_, own) = kit.call(Method::GET, "/api/v1/shows", seller, json!({})).await;
    assert_eq!(own["items"].as_array().unwrap().len(), 2, "{own}");
}

#[tokio::test]
async fn the_viewers_of_a_draft_learn_when_it_joins_or_leaves_a_show() {
    let show = TestShow::with_lots(&[]).await;
    show.kit.draft(&show.seller, "a").await;
    let mut seller = show.kit.authed_socket(&show.seller).await;
    assert_eq!(seller.join("a").await["t"], "snap");
    show.post("/lots", json!({"auction": "a"})).await;
    let lot = json!({"t": "lot", "a": "a", "show": show.id, "show_title": "Tea things"});
    assert_eq!(seller.until(&["lot"]).await, lot);

    let mut shopper = show.kit.socket().await;
    shopper.send(json!({"t": "join", "a": "a"})).await;
    assert_eq!(shopper.next().await, lot);
    assert_eq!(shopper.next().await["problem"]["code"], "not_open");
    show.call(Method::DELETE, "/lots/a", json!({})).await;
    assert_eq!(seller.until(&["lot"]).await, json!({"t": "lot", "a": "a"}));
}

#[tokio::test]
async fn a_room_reads_its_show_once_for_all_viewers() {
    let show = TestShow::with_lots(&["a"]).await;
    show.next(None).await;
    show.close_lot();
    show.post("/end", json!({})).await;
    // Jobs read records too.
    show.kit.fake.finish_jobs().await;
    show.kit.fake.lead_records(false);
    let before = show.kit.fake.record_reads();
    for mode in ["events", "state"].repeat(5) {
        let mut socket = show.kit.socket().await;
        socket.send(json!({"t": "join", "a": "a", "mode": mode})).await;
        assert_eq!(frame(&mut socket, |f| f["t"] == "lot").await["show"], show.id.as_str());
    }
    assert_eq!(show.kit.fake.record_reads() - before, 2, "the claim and the show");
}

#[tokio::test]
async fn two_shows_that_race_for_a_draft_do_not_both_get_it() {
    let show = TestShow::with_lots(&[]).await;
    let (kit, seller) = (&show.kit, Some(&show.seller));
    let other = create_show(kit, &show.seller).await;
    let paths = [&show.id, &other].map(|id| format!("/api/v1/shows/{id}/lots"));
    for lot in ["a", "b", "c", "d"] {
        kit.draft(&show.seller, lot).await;
        let adds = paths
            .iter()
            .map(|path| kit.call(Method::POST, path, seller, json!({"auction": lot})));
        let mut statuses: Vec<u16> = join_all(adds).await.iter().map(|(status, _)| status.as_u16()).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 409]);
    }
}

#[tokio::test]
async fn a_draft_cannot_join_a_show_while_its_start_is_in_flight() {
    let show = TestShow::with_lots(&[]).await;
    let (kit, stranger) = (&show.kit, show.kit.guest("seller").await);
    let start = async |lot: &str, who: &TestUser| {
        let path = format!("/api/v1/auctions/{lot}/start");
        kit.call(Method::POST, &path, Some(who), json!({})).await.0
    };
    for lot in ["a", "b"] {
        kit.draft(&show.seller, lot).await;
    }
    let stall = kit.fake.stall().await;
    let add = async {
        wait_for_records(kit, "lot_claim", 1).await;
        assert_eq!(show.phase("a"), Phase::Draft);
        assert_eq!(show.post("/lots", json!({"auction": "a"})).await, "wrong_phase");
        drop(stall);
    };
    assert_eq!(tokio::join!(start("a", &show.seller), add).0, 200);
    assert_eq!(show.post("/lots", json!({"auction": "a"})).await, "wrong_phase");

    assert_eq!(start("b", &stranger).await, 403);
    assert_eq!(queue(&show.post("/lots", json!({"auction": "b"})).await), ["b:queued"]);
}

#[tokio::test]
async fn bad_requests_are_refused() {
    let show = TestShow::with_lots(&["a"]).await;
    let (kit, stranger) = (&show.kit, show.kit.guest("seller").await);
    kit.draft(&stranger, "theirs").await;
    kit.live(&show.seller, "running").await;
    for (auction, code) in [
        ("theirs", "auth"),
        ("running", "wrong_phase"),
        ("none", "not_found"),
        (show.id.as_str(), "invalid"),
    ] {
        assert_eq!(show.post("/lots", json!({"auction": auction})).await, code, "{auction}");
    }
    for details in [
        json!({"title": " "}),
        json!({"title": "a\nb"}),
        json!({"title": "t", "start_at_ms": 1_800_000_000}),
    ] {
        assert_eq!(show.call(Method::PUT, "", details).await, "invalid");
    }
    for path in ["next", "end", "lots/a/skip"] {
        let path = format!("/api/v1/shows/{}/{path}", show.id);
        assert_eq!(kit.call(Method::POST, &path, Some(&stranger), json!({})).await.0, 403);
    }
    assert_eq!(kit.get("/api/v1/shows/running").await.0, 404);
    let mut socket = kit.socket().await;
    socket.send(json!({"t": "join", "show": "running"})).await;
    assert_eq!(socket.next().await["problem"]["code"], "not_found");
}

#[tokio::test]
async fn the_lobby_has_video_and_the_home_page_lists_the_show() {
    let show = TestShow::with_lots(&["a"]).await;
    let kit = &show.kit;
    kit.fake.media.add_ready("a", &show.seller.id, "photo");
    show.call(
        Method::PUT,
        "",
        json!({"title": "Tonight", "start_at_ms": 9_000_000_000_000_u64}),
    )
    .await;
    home_until(kit, |page| page["shows"][0]["phase"] == "upcoming").await;
    let ann = kit.guest("bidder").await;
    let offer = |endpoint: &str, user: &TestUser| {
        let request = kit.http.post(kit.url(&format!("/{endpoint}/{}", show.id)));
        send_json(
            request
                .bearer_auth(&user.token)
                .header("content-type", "application/sdp")
                .body("v=0"),
        )
    };
    assert_eq!(offer("whip", &ann).await.0, 403);
    assert_eq!(offer("whip", &show.seller).await.0, 201);
    assert_eq!(offer("whep", &ann).await.0, 201);
    let key = show.post("/stream-key", json!({})).await;
    assert!(key["url"].as_str().unwrap().ends_with(&format!("/whip/{}", show.id)));

    let mut socket = show.join(&ann, "events").await;
    assert_eq!(frame(&mut socket, |f| f["t"] == "counts").await["viewers"], 1);
    show.stream("cam", true);
    assert_eq!(
        frame(&mut socket, |f| f["show"]["stream"].is_object()).await["show"]["phase"],
        "live"
    );
    show.next(None).await;
    let page = home_until(kit, |page| page["shows"][0]["current"] == "a").await;
    let card = &page["shows"][0];
    assert_eq!(
        [&card["seller_name"], &card["cover"]],
        ["sue", "/item-media/a/photo/w640.webp"]
    );
    assert_eq!((&card["viewers"], &page["items"][0]["show"]), (&json!(1), &card["id"]));
    show.close_lot();
    show.post("/end", json!({})).await;
    assert_eq!(offer("whep", &ann).await.1["code"], "closed");
    home_until(kit, |page| page["shows"] == json!([])).await;
}

#[tokio::test]
async fn a_lot_pauses_while_the_stream_of_its_show_is_down() {
    let show = TestShow::with_lots(&[]).await;
    let mut lot = item("a");
    lot["pause_without_stream"] = json!(true);
    show.kit
        .call(Method::POST, "/api/v1/auctions", Some(&show.seller), lot)
        .await;
    show.post("/lots", json!({"auction": "a"})).await;
    let mut socket = show.join(&show.seller, "events").await;
    show.stream("one", true);
    frame(&mut socket, |f| f["show"]["stream"].is_object()).await;
    show.next(None).await;
    frame(&mut socket, |f| f["t"] == "snap").await;
    show.stream("one", false);
    assert_eq!(frame(&mut socket, |f| f["t"] == "event").await["event"]["ty"], "pause");
    show.stream("two", true);
    assert_eq!(frame(&mut socket, |f| f["t"] == "event").await["event"]["ty"], "resume");
}

#[tokio::test]
async fn a_ban_from_the_show_covers_its_later_lots() {
    let show = TestShow::with_lots(&["a"]).await;
    let ann = show.kit.guest("bidder").await;
    let banned = show
        .call(
            Method::PUT,
            &format!("/bidders/{}", ann.id),
            json!({"status": "barred"}),
        )
        .await;
    assert_eq!(banned["items"][0]["who"], ann.id.as_str(), "{banned}");
    show.next(None).await;
    assert_eq!(show.kit.bid("a", &ann, "bid", 1_000).await.1["code"], "barred");
}

#[tokio::test]
async fn a_ban_from_the_show_reaches_a_running_lot_without_bids() {
    let show = TestShow::with_lots(&["a"]).await;
    let ann = show.kit.guest("bidder").await;
    show.next(None).await;
    show.kit.fake.finish_jobs().await;
    let ban = Action::SetApproval {
        bidder: id(&ann.id),
        status: Some(ApprovalStatus::Banned { staff: false }),
    };
    assert!(show.kit.fake.act(&show.id, &show.seller.id, ban).outcome.is_ok());
    show.kit.fake.finish_jobs().await;
    assert_eq!(show.kit.fake.view("a").unwrap().bidders.len(), 1);
}

#[tokio::test]
async fn the_show_of_a_banned_seller_stops() {
    let show = TestShow::with_lots(&["a", "b"]).await;
    let mut socket = show.join(&show.kit.guest("bidder").await, "events").await;
    show.next(None).await;
    let (seller, reason) = (id(&show.seller.id), Some("fraud".to_owned()));
    let ban = show
        .kit
        .fake
        .account_command(NodeId(2), ShardId(1), &seller, AccountOp::Ban { reason });
    ban.await.unwrap().unwrap();
    let ended = frame(&mut socket, |f| f["show"]["lots"][0]["outcome"] == "cancelled").await;
    assert_eq!(ended["show"]["phase"], "ended");
    assert_eq!(show.phase("b"), Phase::Draft);
}

#[tokio::test]
async fn a_shows_hls_url_stays_valid_across_lots() {
    let show = TestShow::with_lots(&["tea", "cup"]).await;
    show.stream("camera", true);
    let path = format!("/hls/{}/index.m3u8", show.id);
    let expected = json!(format!("{} 2 index.m3u8 None None", show.id));
    assert_eq!(show.kit.get(&path).await.1, expected, "before the first lot");
    for lot in ["tea", "cup"] {
        show.next(None).await;
        assert_eq!(show.phase(lot), Phase::Live);
        assert_eq!(show.kit.get(&path).await.1, expected, "during {lot}");
        show.close_lot();
        assert_eq!(show.kit.get(&path).await.1, expected, "after {lot}");
    }
}
