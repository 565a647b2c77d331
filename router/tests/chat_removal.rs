//! A removed message and an erased name reach no viewer, although the leader and the archives still have copies.

use archive::{Archive, Cursor, Outbox, Record};
use auction::{Action, AuctionId, Id, Reason, Rights};
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use marketplace::moderation::{ChatModerations, ModerationResult};
use parking_lot::Mutex;
use placement::NodeId;
use reqwest::Method;
use router::{
    Ports, RedisState,
    ports::{ChatCommand, ChatEvent, ChatMessage, Chats, PortError},
};
use router_core::{
    records::{chat_message, own_chat_message},
    util::time::wall_ms,
};
use router_testkit::wait::{wait_until, wait_up_to};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, Ws, options},
    service::Service,
    staff::audit_log,
};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

const MODERATION: &str = "auctions/tea/chat/moderation";
const IN_CHAT: &str = "auctions/tea/chat/removals";
const EVERYWHERE: &str = "admin/chat/removals";
const WIPES: &str = "admin/chat/wipes";

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn message(cseq: u64, name: &str, text: &str) -> ChatMessage {
    ChatMessage {
        chat_epoch: 1,
        cseq,
        from: id(&format!("m-{name}")),
        name: name.into(),
        id: id(text),
        text: text.into(),
        event: None,
        is_announcement: false,
        at_ms: cseq,
    }
}

fn messages() -> [ChatMessage; 3] {
    [
        message(1, "eve", "address"),
        message(2, "eve", "spam"),
        message(3, "ann", "last"),
    ]
}

/// Copies that no deletion reaches, as in a Redis that was down. Every chat has the same messages.
struct StaleCopies {
    settings: Mutex<ChatModerations>,
    archive: Archive,
    /// The latest new message.
    posted: watch::Sender<Option<ChatMessage>>,
}

#[erased::boxed]
impl Chats for StaleCopies {
    async fn post(&self, _: NodeId, _: &AuctionId, _: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::NotFound)
    }

    async fn moderate(&self, _: NodeId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let ChatCommand::Settings(command) = command else {
            return Ok(Err(Reason::Stale));
        };
        let seller = id("m-sue");
        Ok(self.settings.lock().apply(&command, |_| Some(&seller)))
    }

    async fn follow(
        &self,
        _: NodeId,
        auction: &AuctionId,
        _: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let settings = ChatMessage {
            event: Some(ChatEvent::Settings(self.settings.lock().get(auction, &id("m-sue")))),
            ..message(0, "sue", "settings")
        };
        let items = [settings].into_iter().chain(messages());
        let later = stream::unfold(self.posted.subscribe(), |mut posted| async move {
            posted.changed().await.ok()?;
            let message = posted.borrow_and_update().clone()?;
            Some((message, posted))
        });
        Ok(stream::iter(items).chain(later).boxed())
    }

    async fn archive_records(
        &self,
        _: NodeId,
        list: &str,
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        Ok(self.archive.records(list, after, limit).await.unwrap())
    }
}

async fn archive_messages(archive: &Archive, room: &str, messages: &[ChatMessage]) {
    let mut records = Vec::new();
    for message in messages {
        records.push(chat_message(&id(room), message, None));
        records.extend(own_chat_message(&id(room), message));
    }
    archive.put_records(records).await.unwrap();
}

struct Site {
    edge: TestEdge,
    seller: TestUser,
    copies: Arc<StaleCopies>,
    archive: Archive,
    home: tempfile::TempDir,
}

async fn start_edge(fake: Fake, copies: &Arc<StaleCopies>, archive: &Archive, redis: RedisState) -> TestEdge {
    let mut options = options();
    options.intervals.revocations_poll_ms = 20;
    let wire = |ports| Ports {
        chats: copies.clone(),
        archive: Some(archive.clone()),
        redis: redis.clone(),
        ..ports
    };
    TestEdge::over(fake, options, wire).await
}

impl Site {
    async fn new() -> Site {
        let home = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(home.path()).unwrap();
        for room in ["pot", "jar", "tea"] {
            archive_messages(&archive, room, &messages()).await;
        }
        let copies = Arc::new(StaleCopies {
            settings: Mutex::default(),
            archive: archive.clone(),
            posted: watch::Sender::new(None),
        });
        let edge = start_edge(Fake::new(), &copies, &archive, RedisState::default()).await;
        let seller = edge.staff(&edge.member("sue").id, Rights::MEMBER.and(Rights::SELLER));
        edge.live(&seller, "tea").await;
        edge.live(&seller, "jar").await;
        Site {
            edge,
            seller,
            copies,
            archive,
            home,
        }
    }

    async fn new_edge(&self) -> TestEdge {
        start_edge(
            self.edge.fake.clone(),
            &self.copies,
            &self.archive,
            RedisState::default(),
        )
        .await
    }

    async fn post(&self, user: &TestUser, path: &str, body: Value) -> u16 {
        self.edge.send(Method::POST, path, user, body).await.0
    }
}

/// Joins a room, and returns one field of each replayed message.
async fn join(edge: &TestEdge, room: &str, field: &str) -> (Ws, Vec<Value>) {
    let mut viewer = edge.socket().await;
    viewer.join(room).await;
    let mut replayed = Vec::new();
    loop {
        let frame = viewer.until(&["chat"]).await;
        replayed.push(frame["chat"][field].clone());
        if frame["chat"]["text"] == "last" {
            return (viewer, replayed);
        }
    }
}

/// Checks the recent chat, the history and the replay on a join.
async fn assert_served(edge: &TestEdge, room: &str, field: &str, expected: &[&str]) {
    for path in ["chat", "chat/history"] {
        let (status, page) = edge.get(&format!("/api/v1/auctions/{room}/{path}")).await;
        assert_eq!(status, 200, "{page}");
        let mut items = page["items"].as_array().unwrap().clone();
        items.sort_by_key(|item| item["cseq"].as_u64());
        let served: Vec<&str> = items.iter().map(|item| item[field].as_str().unwrap()).collect();
        assert_eq!(served, expected, "{path}");
    }
    let (_, replayed) = join(edge, room, field).await;
    assert_eq!(json!(replayed), json!(expected));
}

async fn has_address(archive: &Archive, list: &str) -> bool {
    let records = archive.records(list, None, 9).await.unwrap();
    records.iter().any(|record| record.body.contains("address"))
}

async fn wait_until_wiped(archive: &Archive, list: &str) {
    let is_wiped = async || !has_address(archive, list).await;
    wait_up_to(Duration::from_secs(120), "the text is wiped", is_wiped).await;
}

fn deletion(cseq: u64) -> Value {
    json!({"kind": "delete", "chat_epoch": 1, "cseq": cseq})
}

#[tokio::test]
async fn a_message_that_the_leader_cannot_delete_is_gone_on_every_edge() {
    let site = Site::new().await;
    let other = site.new_edge().await;
    let (mut viewer, _) = join(&other, "tea", "text").await;
    assert_eq!(site.post(&site.edge.member("ann"), MODERATION, deletion(2)).await, 403);
    assert_eq!(site.post(&site.seller, MODERATION, deletion(1)).await, 200);
    assert_eq!(site.post(&site.seller, MODERATION, deletion(1)).await, 404);
    assert_eq!(viewer.until(&["gone"]).await["cseq"], 1);
    let restarted = site.new_edge().await;
    for edge in [&site.edge, &other, &restarted] {
        assert_served(edge, "tea", "text", &["spam", "last"]).await;
    }
}

#[tokio::test]
async fn a_users_messages_are_removed_from_one_chat_or_from_all() {
    let site = Site::new().await;
    assert_eq!(site.post(&site.seller, IN_CHAT, json!({"who": "no id"})).await, 422);
    let appointment = json!({"kind": "moderator", "who": "m-hal", "is": true});
    assert_eq!(site.post(&site.seller, MODERATION, appointment).await, 200);
    let hal = site.edge.member("hal");
    assert_eq!(site.post(&hal, IN_CHAT, json!({"who": "m-eve"})).await, 200);
    assert_served(&site.edge, "tea", "text", &["last"]).await;
    assert_served(&site.edge, "jar", "text", &["address", "spam", "last"]).await;

    let (mut viewer, _) = join(&site.edge, "jar", "text").await;
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    assert_eq!(site.post(&moderator, EVERYWHERE, json!({"who": "m-eve"})).await, 200);
    for cseq in [1, 2] {
        assert_eq!(viewer.until(&["gone"]).await["cseq"], cseq);
    }
    assert_served(&site.edge, "jar", "text", &["last"]).await;
    let audited = audit_log(&site.edge, "").await;
    assert_eq!(audited, ["mo: Removed the messages of user m-eve in every chat"]);
}

#[tokio::test]
async fn a_pin_is_removed_with_its_message() {
    let site = Site::new().await;
    let pin = json!({"kind": "pin", "text": "address"});
    assert_eq!(site.post(&site.seller, MODERATION, pin).await, 200);
    let mut viewer = site.edge.socket().await;
    viewer.join("tea").await;
    assert_eq!(viewer.until(&["house"]).await["house"]["pinned"], "address");
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    assert_eq!(site.post(&moderator, EVERYWHERE, json!({"who": "m-eve"})).await, 200);
    while viewer.until(&["house"]).await["house"]["pinned"] == "address" {}

    let restarted = site.new_edge().await;
    let mut viewer = restarted.socket().await;
    viewer.join("tea").await;
    assert_eq!(viewer.until(&["house"]).await["house"]["pinned"], "");
}

#[tokio::test]
async fn erasure_removes_the_name_from_recent_chat() {
    let site = Site::new().await;
    let eve = site.edge.member("eve");
    site.edge.member("ann");
    let other = site.new_edge().await;
    let (mut viewer, _) = join(&other, "tea", "name").await;
    assert_served(&other, "tea", "name", &["eve", "eve", "ann"]).await;
    let erased = site
        .edge
        .call(Method::DELETE, "/api/v1/me", Some(&eve), Value::Null)
        .await;
    assert_eq!(erased.0, 204, "{}", erased.1);
    let frame = viewer.until(&["redacted"]).await;
    assert_eq!(frame["users"][0]["from"], "m-eve");
    assert_eq!(frame["users"][0]["name_only"], true);
    assert_eq!(site.post(&site.seller, MODERATION, deletion(1)).await, 200);
    viewer.until(&["gone"]).await;
    for edge in [&site.edge, &other] {
        assert_served(edge, "tea", "name", &["", "ann"]).await;
    }
}

#[tokio::test]
async fn erasure_removes_a_bidders_name_from_an_open_room() {
    let site = Site::new().await;
    let eve = site.edge.member("eve");
    let other = site.new_edge().await;
    let mut viewer = other.socket().await;
    viewer.join("tea").await;
    for (bidder, amount) in [("m-eve", 6_000), ("m-bob", 9_500)] {
        site.edge
            .fake
            .act("tea", bidder, Action::Bid { amount })
            .outcome
            .unwrap();
    }
    while viewer.until(&["names"]).await["names"]["m-eve"] != "eve" {}
    site.edge.erase(&eve).await;
    while viewer.until(&["names"]).await["names"]["m-eve"] == "eve" {}
}

#[tokio::test]
async fn erasure_removes_the_name_from_a_claimed_guests_messages() {
    let site = Site::new().await;
    let eve = site.edge.member("eve");
    let guest = site.edge.guest("bidder").await;
    let posted = ChatMessage {
        from: id(&guest.id),
        ..message(4, "evelyn", "hello")
    };
    archive_messages(&site.archive, "tea", &[posted]).await;
    assert_eq!(site.post(&eve, "me/guests", json!({"token": guest.token})).await, 204);
    site.edge.erase(&eve).await;
    let (_, page) = site.edge.get("/api/v1/auctions/tea/chat/history").await;
    assert_eq!(page["items"][0]["text"], "hello");
    assert_eq!(page["items"][0]["name"], "");
}

#[tokio::test]
async fn a_retry_of_a_deleted_message_does_not_reach_a_new_leader() {
    let site = Site::new().await;
    assert_eq!(site.post(&site.seller, MODERATION, deletion(1)).await, 200);
    let restarted = site.new_edge().await;
    let (_viewer, _) = join(&restarted, "tea", "text").await;
    let mut sender = restarted.authed_socket(&restarted.member("eve")).await;
    // This leader refuses every message that reaches it.
    for (key, reply) in [("address", "posted"), ("another", "problem")] {
        sender
            .send(json!({"t": "chat", "a": "tea", "id": key, "text": key}))
            .await;
        assert_eq!(sender.until(&["posted", "problem"]).await["t"], reply);
    }
}

#[tokio::test]
async fn a_tombstone_outlasts_its_log_entry() {
    let site = Site::new().await;
    let fake = &site.edge.fake;
    let old = json!({"target": {"user": "m-eve"}, "by": "mo", "until_ms": 1});
    fake.put_record("chat_tombstone", "token-revocations", "user/m-eve", &old);
    let later = json!({"target": {"user": "m-bob"}, "by": "mo", "until_ms": 9});
    for sequence in 0..10_000 {
        fake.put_record(
            "chat_tombstone_log",
            "token-revocations",
            &format!("{sequence:016x}"),
            &later,
        );
    }
    let blank = Record {
        order: 3,
        body: "{}".into(),
        ..chat_message(&id("jar"), &messages()[0], None)
    };
    let wipe = json!({"target": {"text": ["jar", [1, 1], 1]}, "by": "mo", "until_ms": 1, "blanks": [blank]});
    fake.put_record("chat_tombstone", "token-revocations", "text/jar/1/1/1", &wipe);
    let restarted = site.new_edge().await;
    assert_served(&restarted, "tea", "text", &["spam", "last"]).await;
    wait_until_wiped(&site.archive, "chat/jar").await;
}

#[tokio::test]
async fn a_sellers_removal_covers_all_of_their_chats_and_no_others() {
    let site = Site::new().await;
    let rival = site
        .edge
        .staff(&site.edge.member("rex").id, Rights::MEMBER.and(Rights::SELLER));
    site.edge.live(&rival, "pot").await;
    let (mut viewer, _) = join(&site.edge, "jar", "text").await;
    assert_eq!(site.post(&site.seller, IN_CHAT, json!({"who": "m-eve"})).await, 200);
    assert_eq!(viewer.until(&["redacted"]).await["users"][0]["name_only"], false);
    assert_served(&site.edge, "jar", "text", &["last"]).await;
    assert_served(&site.edge, "pot", "text", &["address", "spam", "last"]).await;
}

#[tokio::test]
async fn a_message_or_sender_that_does_not_exist_gets_no_tombstone() {
    let site = Site::new().await;
    assert_eq!(site.post(&site.seller, MODERATION, deletion(4)).await, 404);
    assert_eq!(site.post(&site.seller, IN_CHAT, json!({"who": "m-bob"})).await, 422);
    archive_messages(&site.archive, "tea", &[message(4, "bob", "later")]).await;
    let (_, page) = site.edge.get("/api/v1/auctions/tea/chat/history").await;
    assert_eq!(page["items"][0]["text"], "later");
}

/// A viewer who joins now gets no earlier message, but the next new one.
async fn assert_only_live_chat(site: &Site, edge: &TestEdge, room: &str, cseq: u64) -> Ws {
    let path = format!("/api/v1/auctions/{room}/chat");
    let is_refused = async || edge.get(&format!("{path}/history")).await.0 == 503;
    wait_until("the history is withheld", is_refused).await;
    assert_eq!(edge.get(&path).await.1["items"], json!([]));
    let mut viewer = edge.socket().await;
    viewer.join(room).await;
    assert_eq!(viewer.until(&["house"]).await["house"]["pinned"], "");
    let live = ChatMessage {
        at_ms: wall_ms(),
        ..message(cseq, "ann", &format!("live{cseq}"))
    };
    site.copies.posted.send_replace(Some(live.clone()));
    assert_eq!(viewer.until(&["chat"]).await["chat"]["text"], live.text);
    viewer
}

#[tokio::test]
async fn an_edge_that_cannot_read_the_tombstones_serves_only_live_chat() {
    let site = Site::new().await;
    let pin = json!({"kind": "pin", "text": "address"});
    assert_eq!(site.post(&site.seller, MODERATION, pin).await, 200);
    let (_open_page, _) = join(&site.edge, "tea", "text").await;

    // Staff remove Eve's messages on the other side of a partition.
    let fake = &site.edge.fake;
    fake.block_partition(Some("token-revocations"));
    let removal = json!({"target": {"user": "m-eve"}, "by": "mo", "until_ms": wall_ms()});
    fake.put_record("chat_tombstone", "token-revocations", "user/m-eve", &removal);
    fake.put_record("chat_tombstone_log", "token-revocations", "0000000000000001", &removal);
    let mut viewer = assert_only_live_chat(&site, &site.edge, "tea", 4).await;
    let _in_new_room = assert_only_live_chat(&site, &site.edge, "jar", 5).await;
    let restarted = site.new_edge().await;
    let _on_new_edge = assert_only_live_chat(&site, &restarted, "tea", 6).await;

    fake.block_partition(None);
    for cseq in [1, 2] {
        assert_eq!(viewer.until(&["gone"]).await["cseq"], cseq);
    }
    assert_served(&site.edge, "tea", "text", &["last"]).await;
}

#[tokio::test]
async fn a_message_that_no_store_has_is_removed_by_its_time() {
    let site = Site::new().await;
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    let (mut viewer, _) = join(&site.edge, "tea", "text").await;
    // As from a leader that then crashes, these reach the open pages but no history or archive.
    for cseq in [4, 5, 6] {
        let lost = message(cseq, "bob", &format!("lost{cseq}"));
        site.copies.posted.send_replace(Some(lost));
        assert_eq!(viewer.until(&["chat"]).await["chat"]["cseq"], cseq);
    }
    let at = |at_ms: u64| format!("{MODERATION}?at_ms={at_ms}");
    let next_hour_ms = wall_ms() + 3_600_000;
    assert_eq!(site.post(&site.seller, &at(next_hour_ms), deletion(4)).await, 404);
    assert_eq!(site.post(&site.seller, &at(4), deletion(4)).await, 200);
    assert_eq!(viewer.until(&["gone"]).await["cseq"], 4);
    assert_eq!(site.post(&site.seller, &at(4), deletion(4)).await, 404);

    let wipe = json!({"room": "tea", "chat_epoch": 1, "cseq": 5, "at_ms": 5});
    assert_eq!(site.post(&moderator, WIPES, wipe).await, 200);
    assert_eq!(viewer.until(&["gone"]).await["cseq"], 5);

    let removal = json!({"who": "m-bob", "at_ms": 6});
    assert_eq!(site.post(&site.seller, IN_CHAT, removal).await, 200);
    assert_eq!(viewer.until(&["gone"]).await["cseq"], 6);
}

#[tokio::test]
async fn a_wipe_with_an_inexact_time_finds_its_message() {
    let site = Site::new().await;
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    archive_messages(&site.archive, "tea", &[message(4, "bob", "address")]).await;
    let wipe = json!({"room": "tea", "chat_epoch": 1, "cseq": 4, "at_ms": 1_004});
    assert_eq!(site.post(&moderator, WIPES, wipe).await, 200);
    wait_until_wiped(&site.archive, "said/m-bob").await;
}

#[tokio::test]
async fn a_wipe_overwrites_a_text_that_reaches_the_archive_late() {
    let site = Site::new().await;
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    let wipe = json!({"room": "tea", "chat_epoch": 1, "cseq": 4, "at_ms": 4});
    assert_eq!(site.post(&moderator, WIPES, wipe).await, 200);
    archive_messages(&site.archive, "tea", &[message(4, "bob", "address")]).await;
    assert_served(&site.edge, "tea", "text", &["address", "spam", "last"]).await;
    wait_until_wiped(&site.archive, "said/m-bob").await;
}

#[tokio::test]
async fn an_old_wipe_overwrites_a_text_that_a_restarted_node_uploads() {
    let site = Site::new().await;
    let wipe = json!({"target": {"text": ["tea", [1, 4], 1_004]}, "by": "mo", "until_ms": 2_000});
    let fake = site.edge.fake.clone();
    fake.put_record("chat_tombstone_log", "token-revocations", "0", &wipe);
    let journal = Outbox::start(site.archive.clone(), &site.home.path().join("notes"), 9).unwrap();
    let late = message(4, "bob", "address");
    journal.push(own_chat_message(&id("tea"), &late).unwrap());
    journal.push(chat_message(&id("tea"), &late, None));
    let wire = |ports| Ports {
        chats: site.copies.clone(),
        archive: Some(site.archive.clone()),
        journal: journal.clone(),
        ..ports
    };
    let mut options = options();
    options.intervals.revocations_poll_ms = 20;
    let _restarted = TestEdge::over(fake, options, wire).await;
    journal.flushed().await;
    wait_until_wiped(&site.archive, "said/m-bob").await;
    assert!(has_address(&site.archive, "said/m-eve").await, "another message");
}

#[tokio::test]
async fn an_old_message_is_found_by_its_time_and_takes_its_pin_along() {
    let site = Site::new().await;
    let mut archived = vec![message(4, "bob", "old")];
    archived.extend((5..1_100).map(|cseq| message(cseq, "ann", "filler")));
    archive_messages(&site.archive, "tea", &archived).await;
    let at = |at_ms: u64| format!("{MODERATION}?at_ms={at_ms}");
    assert_eq!(site.post(&site.seller, &at(5), deletion(5)).await, 200);
    let pin = json!({"kind": "pin", "text": "old"});
    assert_eq!(site.post(&site.seller, &at(4), pin).await, 200);
    let mut viewer = site.edge.socket().await;
    viewer.join("tea").await;
    assert_eq!(viewer.until(&["house"]).await["house"]["pinned"], "old");
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    assert_eq!(site.post(&moderator, EVERYWHERE, json!({"who": "m-bob"})).await, 200);
    while viewer.until(&["house"]).await["house"]["pinned"] == "old" {}
}

#[tokio::test]
async fn a_wipe_overwrites_every_archived_copy_even_on_a_node_that_was_down() {
    let site = Site::new().await;
    let pin = Record {
        list: "kept/tea".into(),
        at_ms: 2,
        id: "pin".into(),
        order: 1,
        body: json!({"at_ms": 2, "by": "m-sue", "order": {"kind": "pin", "text": "address"}}).to_string(),
    };
    site.archive.put_records(vec![pin]).await.unwrap();
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    let wipe = |cseq: u64| json!({"room": "tea", "chat_epoch": 1, "cseq": cseq});
    assert_eq!(site.post(&site.seller, MODERATION, deletion(1)).await, 200);
    assert_eq!(site.post(&site.seller, WIPES, wipe(1)).await, 403);
    assert_eq!(site.post(&moderator, WIPES, wipe(9)).await, 404);
    for list in ["chat/tea", "said/m-eve", "kept/tea"] {
        assert_eq!(site.post(&moderator, WIPES, wipe(1)).await, 200);
        wait_until_wiped(&site.archive, list).await;
    }
    archive_messages(&site.archive, "tea", &messages()).await;
    assert!(!has_address(&site.archive, "said/m-eve").await, "a late write");

    let home = tempfile::tempdir().unwrap();
    let returning = Archive::embedded(home.path()).unwrap();
    archive_messages(&returning, "tea", &messages()).await;
    let _edge = start_edge(site.edge.fake.clone(), &site.copies, &returning, RedisState::default()).await;
    wait_until_wiped(&returning, "chat/tea").await;
}

#[tokio::test]
async fn a_text_that_a_salvage_brings_back_is_wiped_again() {
    let site = Site::new().await;
    let file = site.home.path().join("archive.redb");
    let mut unwiped = std::fs::read(&file).unwrap();
    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    let wipe = json!({"room": "tea", "chat_epoch": 1, "cseq": 1});
    assert_eq!(site.post(&moderator, WIPES, wipe).await, 200);
    wait_until_wiped(&site.archive, "chat/tea").await;
    // A recent wipe is stored again anyway, every 10 s for 30 s.
    tokio::time::sleep(Duration::from_secs(45)).await;

    // The disk loses the header and the pages with the wipe.
    unwiped[..4_096].fill(0);
    std::fs::write(&file, unwiped).unwrap();
    let late = chat_message(&id("pot"), &message(4, "ann", "late"), None);
    site.archive.put_records(vec![late]).await.unwrap_err();
    let is_wiped = async || {
        let records = site.archive.records("chat/tea", None, 9).await.unwrap_or_default();
        records.len() == 3 && !records.iter().any(|record| record.body.contains("address"))
    };
    wait_up_to(Duration::from_secs(120), "the text is wiped again", is_wiped).await;
}

/// Writes messages to Redis as a leader does, until it holds exactly these names and texts.
async fn write_until_cached(redis: &RedisState, written: &[ChatMessage], expected: &[&str]) {
    let is_cached = async || {
        redis.reserve().await.unwrap().send((id("tea"), written.to_vec()));
        let found = redis.recent(&id("tea"), 9).await;
        let found: Vec<String> = found
            .iter()
            .map(|line| format!("{}:{}", line.name, line.text))
            .collect();
        found == expected
    };
    wait_up_to(Duration::from_secs(120), "Redis has the messages", is_cached).await;
}

#[tokio::test]
async fn redis_loses_wiped_texts_and_erased_names_although_the_leader_writes_them_again() {
    let home = tempfile::tempdir().unwrap();
    let server = Service::start("redis", home.path(), &[]);
    let redis = RedisState::open(server.variable("REDIS")).unwrap();
    let site = Site::new().await;
    let _edge = start_edge(site.edge.fake.clone(), &site.copies, &site.archive, redis.clone()).await;
    let mut written = messages();
    written[1].at_ms = wall_ms();
    archive_messages(&site.archive, "tea", &written).await;
    write_until_cached(&redis, &written, &["eve:address", "eve:spam", "ann:last"]).await;

    let moderator = site.edge.staff("mo", Rights::MODERATOR);
    let wipe = json!({"room": "tea", "chat_epoch": 1, "cseq": 1});
    assert_eq!(site.post(&moderator, WIPES, wipe).await, 200);
    write_until_cached(&redis, &written, &["eve:spam", "ann:last"]).await;
    let eve = site.edge.member("eve");
    let erased = site
        .edge
        .call(Method::DELETE, "/api/v1/me", Some(&eve), Value::Null)
        .await;
    assert_eq!(erased.0, 204, "{}", erased.1);
    write_until_cached(&redis, &written, &[":spam", "ann:last"]).await;
}

async fn cached_names(redis: &RedisState) -> Vec<String> {
    let found = redis.recent(&id("tea"), 9).await;
    found.into_iter().map(|message| message.name).collect()
}

#[tokio::test]
async fn redis_loses_an_erased_name_however_old_its_message_is() {
    let home = tempfile::tempdir().unwrap();
    let server = Service::start("redis", home.path(), &[]);
    let redis = RedisState::open(server.variable("REDIS")).unwrap();
    write_until_cached(&redis, &messages(), &["eve:address", "eve:spam", "ann:last"]).await;
    let site = Site::new().await;
    let _edge = start_edge(site.edge.fake.clone(), &site.copies, &site.archive, redis.clone()).await;
    site.edge.erase(&site.edge.member("eve")).await;
    let is_erased = async || cached_names(&redis).await == ["", "", "ann"];
    wait_until("Redis has lost the name", is_erased).await;
}

#[tokio::test]
async fn redis_loses_an_erased_guests_name_despite_a_new_message() {
    let home = tempfile::tempdir().unwrap();
    let server = Service::start("redis", home.path(), &[]);
    let site = Site::new().await;
    let guest = site.edge.guest("bidder").await;
    let posted = ChatMessage {
        from: id(&guest.id),
        ..message(1, "evelyn", "hello")
    };
    let old_leader = RedisState::open(server.variable("REDIS")).unwrap();
    write_until_cached(&old_leader, &[posted], &["evelyn:hello"]).await;

    let redis = RedisState::open(server.variable("REDIS")).unwrap();
    let edge = start_edge(site.edge.fake.clone(), &site.copies, &site.archive, redis.clone()).await;
    let eve = edge.member("eve");
    let claim = json!({"token": guest.token});
    assert_eq!(edge.send(Method::POST, "me/guests", &eve, claim).await.0, 204);
    edge.erase(&eve).await;
    let later = vec![message(2, "ann", "last")];
    redis.reserve().await.unwrap().send((id("tea"), later));
    let is_erased = async || cached_names(&redis).await == ["", "ann"];
    wait_until("Redis has lost the name", is_erased).await;
}
