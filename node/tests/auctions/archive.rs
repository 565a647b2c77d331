//! The archive: search and history on every node, after restarts, and with a shared Cassandra that hangs and crashes.

use crate::common::{
    Cluster, SECRET, SHARDS, TIMEOUT, auction,
    browser::{Browser, call_api, refresh, refresh_token_of},
    create_users, http,
    oidc::Oidc,
    service::Service,
};
use archive::Archive;
use auction::{Id, Rights};
use client::{Api, Session, Socket, SocketEvent, SocketOptions, wire::ChatMessage};
use placement::shard_of;
use serde_json::{Value, json};
use std::{collections::BTreeSet, process::Command, time::Instant};
use testkit::polling::{Poller, retry, wait_for};
use testkit::timing;

/// Polls `/api/v1/{path}` until it lists exactly the auctions `wanted`, and returns the page.
pub(crate) async fn found(
    cluster: &Cluster,
    index: usize,
    path: &str,
    who: Option<&Session>,
    wanted: &[&str],
) -> Value {
    let poller = Poller::every_ms(50);
    loop {
        let request = http::client().get(format!("{}/api/v1/{path}", cluster.nodes[index].http));
        let request = match who {
            Some(who) => request.bearer_auth(&who.token),
            None => request,
        };
        let page: Value = match request.send().await {
            Ok(response) => response.json().await.unwrap(),
            Err(_) => Value::Null,
        };
        let items = page["items"].as_array().cloned().unwrap_or_default();
        let ids: Vec<&str> = items
            .iter()
            .map(|item| item["auction"]["id"].as_str().unwrap())
            .collect();
        if ids == wanted {
            return page;
        }
        retry!(poller, "{path} at {index}: {ids:?}, not {wanted:?}\n{page:#}").await;
    }
}

async fn create_auction(api: &Api, id: &str, title: &str, ms: u64) {
    let mut lot = auction(id, ms);
    lot.title = title.into();
    api.create(&lot).await.unwrap();
}

/// Creates a draft, and runs its copy in a rehearsal. Search must find neither.
async fn rehearse_draft(api: &Api) {
    create_auction(api, "draft", "Moon draft", 600_000).await;
    let details = client::api::NewShow {
        title: "Pottery".into(),
        ..Default::default()
    };
    let show = api.create_show(&details).await.unwrap();
    api.add_lot(&show.id, "draft", None).await.unwrap();
    let rehearsal = api.rehearse_show(&show.id).await.unwrap();
    api.next_lot(&rehearsal.id, None).await.unwrap();
}

/// The start times of "lamp" and "jar" and the close time of "jar" in one node's archive, in Unix ms.
async fn archived_times(cluster: &Cluster, index: usize) -> [u64; 3] {
    let started = found(cluster, index, "search", None, &["lamp", "jar"]).await;
    let closed = found(cluster, index, "search?state=closed", None, &["jar"]).await;
    [&started["items"][0], &started["items"][1], &closed["items"][0]].map(|item| item["at_ms"].as_u64().unwrap())
}

/// Checks the time filters on either side of the start of "lamp".
async fn check_time_filters(cluster: &Cluster, lamp: u64) {
    for (bound, wanted) in [("from_ms", "lamp"), ("to_ms", "jar")] {
        found(cluster, 1, &format!("search?{bound}={lamp}"), None, &[wanted]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_works_on_every_node_and_after_restarts() {
    let mut cluster = Cluster::start("[raft]\ncold_after_ms = 200").await;
    let (seller, bidders) = create_users(&cluster.api(0), 2).await;
    let selling = cluster.api(0).with_token(&seller.token);
    create_auction(&selling, "jar", "달항아리 · Moon jar", timing::window_ms(3_000)).await;
    create_auction(&selling, "lamp", "Paper lamp", 600_000).await;
    rehearse_draft(&selling).await;
    // A cancelled draft was never public and must stay hidden.
    create_auction(&selling, "given-up", "Moon that never was", 600_000).await;
    selling.cancel("given-up", "").await.unwrap();
    cluster.api(1).auction("given-up").await.unwrap_err();
    let closed = cluster.nodes[1].http.clone() + "/api/v1/auctions?state=closed";
    let closed: Value = http::client().get(closed).send().await.unwrap().json().await.unwrap();
    assert_eq!(closed["items"], Value::Array(Vec::new()));
    selling.start("jar").await.unwrap();
    selling.start("lamp").await.unwrap();
    let first = cluster
        .api(1)
        .with_token(&bidders[0].token)
        .bid("jar", 2_000, "k1")
        .await
        .unwrap();
    assert!(first.ok, "{first:?}");
    for index in 0..3 {
        let closed = found(&cluster, index, "search?state=closed", None, &["jar"]).await;
        assert_eq!(closed["items"][0]["auction"]["price"], 2_000, "{closed:#}");
        found(&cluster, index, "search?q=lamp", None, &["lamp"]).await;
        found(&cluster, index, "search?q=moon", None, &["jar"]).await;
        found(&cluster, index, "search?q=%ED%95%AD%EC%95%84%EB%A6%AC", None, &["jar"]).await;
        found(&cluster, index, "search?q=moon&max=1999", None, &[]).await;
        found(
            &cluster,
            index,
            &format!("search?seller={}&limit=1", seller.user.id),
            None,
            &["lamp"],
        )
        .await;
    }
    found(&cluster, 2, "me/history", Some(&bidders[0]), &["jar"]).await;
    found(&cluster, 2, "me/history", Some(&bidders[1]), &[]).await;
    // A live auction's price comes from its shard, not from the archive.
    cluster
        .api(0)
        .with_token(&bidders[1].token)
        .bid("lamp", 7_000, "k2")
        .await
        .unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while found(&cluster, 2, "search?q=lamp", None, &["lamp"]).await["items"][0]["auction"]["price"] != 7_000 {
        assert!(Instant::now() < deadline);
    }
    // Each node has its own archive, but the timestamps must agree.
    let known = archived_times(&cluster, 0).await;
    assert!(known[0] > known[1] && known[2] > known[1], "{known:?}");
    assert_eq!(archived_times(&cluster, 1).await, known);
    assert_eq!(archived_times(&cluster, 2).await, known);
    check_time_filters(&cluster, known[0]).await;
    // One node restarts with its archive. The other loses its archive and rebuilds it.
    cluster.kill(&[1, 2]);
    std::fs::remove_dir_all(cluster.nodes[2].home.join("data/archive")).unwrap();
    cluster.start_all().await;
    for index in [1, 2] {
        found(&cluster, index, "search?q=moon", None, &["jar"]).await;
        found(&cluster, index, "search?state=live", None, &["lamp"]).await;
        assert_eq!(archived_times(&cluster, index).await, known, "{index}");
    }
    cluster.assert_no_panic();
}

/// Polls `/api/v1/{path}` with `token` until the items satisfy `wanted`.
async fn wait_for_items(cluster: &Cluster, index: usize, path: &str, token: &str, wanted: impl Fn(&[Value]) -> bool) {
    let page = async || {
        let request = http::client().get(format!("{}/api/v1/{path}", cluster.nodes[index].http));
        request.bearer_auth(token).send().await.unwrap().json().await.unwrap()
    };
    wait_for(page, |page: &Value| {
        page["items"].as_array().is_some_and(|items| wanted(items))
    })
    .await;
}

fn texts(lines: &[Value]) -> Vec<&str> {
    lines.iter().map(|line| line["text"].as_str().unwrap()).collect()
}

/// Sends `lines` to the chat of "jar", and waits for the broadcast of the message `wanted`.
async fn send_chat(cluster: &Cluster, who: &Session, lines: &[&str], wanted: &str) -> ChatMessage {
    let (socket, mut notices) = Socket::open(SocketOptions {
        nodes: vec![cluster.nodes[1].http.clone()],
        token: Some(who.token.clone()),
        ..SocketOptions::default()
    });
    socket.join("jar").await;
    for text in lines {
        socket.chat("jar", &text.replace(' ', "-"), text).await;
    }
    loop {
        if let SocketEvent::Chat { line, .. } = notices.recv().await.unwrap()
            && line.text == wanted
        {
            return line;
        }
    }
}

fn operator_token() -> String {
    let options = router::Options {
        token_secret: router::Secret::of(SECRET.as_bytes()),
        ..router::Options::default()
    };
    let tokens = router::auth::Tokens::new(&options);
    tokens
        .mint(&Id::parse("olga").unwrap(), "Olga", Rights::OPERATOR)
        .unwrap()
        .0
}

/// Wipes the last chat message, which only Cassandra still has.
async fn wipe_last_message(cluster: &Cluster, archive: &Archive) {
    let text_of = |body: &str| serde_json::from_str::<Value>(body).unwrap()["text"].clone();
    let lines = |items: &[Value]| !items.is_empty();
    let operator = operator_token();
    wait_for_items(cluster, 0, "auctions/jar/chat/history", &operator, lines).await;
    let last = async || archive.records("chat/jar", None, 1).await.unwrap().remove(0).body;
    let message: Value = serde_json::from_str(&last().await).unwrap();
    let position = (
        message["chat_epoch"].as_u64().unwrap(),
        message["cseq"].as_u64().unwrap(),
    );
    let staff = cluster.api(0).with_token(&operator);
    staff
        .wipe_chat_message("jar", position, message["at_ms"].as_u64())
        .await
        .unwrap();
    let poller = Poller::every_ms(100);
    while text_of(&last().await) == LAST_MESSAGE {
        retry!(poller, "the message was not wiped").await;
    }
}

pub(crate) async fn chat_and_audit_history_is_served_by_every_node(cluster: &Cluster) {
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    create_auction(&selling, "jar", "Moon jar", 600_000).await;
    selling.start("jar").await.unwrap();
    let line = send_chat(cluster, &bidders[0], &["line 1", "line 2", "line 3"], "line 2").await;
    let deletion = json!({"kind": "delete", "chat_epoch": line.chat_epoch, "cseq": line.cseq});
    let post = async |token: &str, path: &str, body: &Value| {
        let url = format!("{}/api/v1/auctions/jar/{path}", cluster.nodes[2].http);
        let response = http::client()
            .post(url)
            .json(body)
            .bearer_auth(token)
            .send()
            .await
            .unwrap();
        assert_eq!(response.status().as_u16(), 200, "{:?}", response.text().await);
    };
    post(&seller.token, "chat/moderation", &deletion).await;
    let operator = operator_token();
    post(&operator, "pause", &json!({})).await;
    for index in 0..3 {
        let ann = &bidders[0].token;
        wait_for_items(cluster, index, "auctions/jar/chat/history", ann, |lines| {
            texts(lines) == ["line 3", "line 1"]
        })
        .await;
        // The seller moderates the chat, and so sees the deleted message and who deleted it.
        let all = |lines: &[Value]| {
            texts(lines) == ["line 3", "line 2", "line 1"] && lines[1]["deleted_by"] == seller.user.id.as_str()
        };
        wait_for_items(cluster, index, "auctions/jar/chat/history", &seller.token, all).await;
        let entries = |entries: &[Value]| entries.len() == 1 && entries[0]["order"] == deletion;
        wait_for_items(
            cluster,
            index,
            "auctions/jar/chat/moderation-log",
            &seller.token,
            entries,
        )
        .await;
        let audit = |entries: &[Value]| {
            entries
                .iter()
                .any(|entry| entry["who"] == "olga" && entry["what"] == "Paused auction jar")
        };
        wait_for_items(cluster, index, "admin/audit", &operator, audit).await;
    }
    // No archive is written for this removal, and the leader keeps its copies.
    let ann = &bidders[0];
    let staff = cluster.api(0).with_token(&operator);
    staff
        .remove_chat_messages_everywhere(ann.user.id.as_str())
        .await
        .unwrap();
    for index in 0..3 {
        for path in ["auctions/jar/chat/history", "auctions/jar/chat"] {
            wait_for_items(cluster, index, path, &ann.token, <[Value]>::is_empty).await;
        }
    }
    cluster.assert_no_panic();
}

/// Waits until the archive holds at least `count` events of an auction, and checks for gaps and duplicates.
async fn wait_for_archived(archive: &Archive, id: &str, count: u64) {
    let poller = Poller::every_ms(100);
    loop {
        let events = archive.events(id, 0, 10_000).await.unwrap_or_default();
        if events.len() as u64 >= count {
            let seqs: Vec<u64> = events
                .iter()
                .map(|event| serde_json::from_str::<Value>(event).unwrap()["seq"].as_u64().unwrap())
                .collect();
            // Clock stalls are events too, so there may be more than `count`.
            assert_eq!(seqs, (1..=events.len() as u64).collect::<Vec<_>>());
            return;
        }
        retry!(poller, "{} of {count} events", events.len()).await;
    }
}

/// Starts an auction, places `count` bids and closes it with buy-now. Returns the last bid's sequence number.
async fn sell_after_bids(selling: &Api, bidding: &Api, id: &str, count: u64) -> u64 {
    let mut lot = auction(id, 600_000);
    lot.buy_now = Some(500_000);
    selling.create(&lot).await.unwrap();
    selling.start(id).await.unwrap();
    for price in (0..count).map(|n| 1_000 + 100 * n) {
        let verdict = bidding.max_bid(id, price, &format!("k{price}")).await.unwrap();
        assert!(verdict.ok, "{verdict:?}");
    }
    let verdict = bidding.bid(id, 500_000, "buy").await.unwrap();
    assert!(verdict.ok, "{verdict:?}");
    verdict.seq
}

/// The sum of all nodes' counters of archived events.
async fn archived_events(cluster: &Cluster) -> u64 {
    let mut sum = 0;
    for node in &cluster.nodes {
        let metrics = http::get(format!("{}/metrics", node.http)).await.unwrap();
        let metrics = metrics.error_for_status().unwrap().text().await.unwrap();
        let mut lines = metrics.lines();
        let line = lines.find(|line| line.starts_with("rushroom_node_archived_events_total"));
        sum += line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap());
    }
    sum
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bids_are_archived_once_and_only_after_the_close() {
    let cluster = Cluster::start("").await;
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    let bidding = cluster.api(1).with_token(&bidders[0].token);
    create_auction(&selling, "jar", "Moon jar", 600_000).await;
    selling.start("jar").await.unwrap();
    for price in (0..10).map(|n| 1_000 + 100 * n) {
        assert!(bidding.max_bid("jar", price, &format!("k{price}")).await.unwrap().ok);
    }
    // The archiver handles a shard's changes in order, so it has seen those bids once this auction is archived.
    let mut ids = (0..).map(|n| format!("pot{n}"));
    let pot = ids.find(|id| shard_of(id, SHARDS) == shard_of("jar", SHARDS)).unwrap();
    sell_after_bids(&selling, &bidding, &pot, 60).await;
    for index in 0..3 {
        found(&cluster, index, "search?state=closed", None, &[pot.as_str()]).await;
        found(&cluster, index, "search?q=moon", None, &["jar"]).await;
    }
    // Each replica archives the closed auction's events and the live auction's opening event.
    let expected = 3 * (selling.auction(&pot).await.unwrap().seq + 1);
    let poller = Poller::every_ms(50);
    while archived_events(&cluster).await < expected && !poller.is_expired() {
        poller.pause().await;
    }
    assert_eq!(archived_events(&cluster).await, expected);
}

/// Whether any node's `/readyz` warns about the archive. Every node must still be ready.
async fn has_archive_warning(cluster: &Cluster) -> bool {
    let mut warnings = String::new();
    for node in &cluster.nodes {
        let ready = http::get(format!("{}/readyz", node.http)).await.unwrap();
        assert_eq!(ready.status().as_u16(), 200);
        warnings += &ready.json::<Value>().await.unwrap()["warnings"].to_string();
    }
    warnings.contains("archive")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_loses_nothing_when_cassandra_hangs_or_crashes() {
    let home = tempfile::tempdir().unwrap();
    let cassandra = Service::start("cassandra", home.path(), &[]);
    let url = format!("cql://{}/rushroom?replicas=1", cassandra.variable("CQL"));
    let mut cluster = Cluster::start(&format!("[archive]\nurl = '{url}'")).await;
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let selling = cluster.api(0).with_token(&seller.token);
    create_auction(&selling, "jar", "Moon jar", 600_000).await;
    selling.start("jar").await.unwrap();
    let archive = Archive::cql(&url).unwrap();
    let bidding = cluster.api(1).with_token(&bidders[0].token);
    let before = sell_after_bids(&selling, &bidding, "before", 5).await;
    wait_for_archived(&archive, "before", before).await;
    for (stop_signal, resume_signal) in [("STOP", "CONT"), ("KILL", "")] {
        cassandra.signal(stop_signal);
        let meanwhile = sell_after_bids(&selling, &bidding, stop_signal, 20).await;
        // The shard's leader reports the outage, and all nodes stay ready.
        let poller = Poller::every_ms(50);
        while !has_archive_warning(&cluster).await {
            retry!(poller, "{stop_signal}: no node warns about the archive").await;
        }
        if resume_signal.is_empty() {
            cassandra.restart();
        } else {
            cassandra.signal(resume_signal);
        }
        wait_for_archived(&archive, stop_signal, meanwhile).await;
    }
    found(&cluster, 2, "search?q=moon", None, &["jar"]).await;
    create_auction(&selling, "bowl", "Porcelain bowl", 600_000).await;
    selling.start("bowl").await.unwrap();
    wait_for_archived(&archive, "bowl", 1).await;
    cassandra.signal("KILL");
    // Only the nodes' local indexes can find it now.
    for index in 0..3 {
        found(&cluster, index, "search?q=porcelian&fuzzy=true", None, &["bowl"]).await;
    }
    chat_then_kill_all(&mut cluster, &bidders[0]).await;
    cassandra.restart();
    cluster.start_all().await;
    let poller = Poller::every_ms(100);
    let kept = async || archive.records("chat/jar", None, 9).await.unwrap_or_default();
    while !kept().await.iter().any(|note| note.body.contains(LAST_MESSAGE)) {
        retry!(poller, "the last chat message was not archived").await;
    }
    wipe_last_message(&cluster, &archive).await;
    cluster.assert_no_panic();
}

const LAST_MESSAGE: &str = "is anybody there";

/// Sends a chat message, waits until it is in one node's on-disk outbox, and kills all nodes.
async fn chat_then_kill_all(cluster: &mut Cluster, who: &Session) {
    send_chat(cluster, who, &[LAST_MESSAGE], LAST_MESSAGE).await;
    let written = |node: &crate::common::Node| {
        let files = std::fs::read_dir(node.home.join("data/notes")).unwrap();
        let mut texts = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
        texts.any(|text| text.contains(LAST_MESSAGE))
    };
    let poller = Poller::every_ms(10);
    while !cluster.nodes.iter().any(written) {
        retry!(poller, "the message is in no node's outbox").await;
    }
    cluster.kill(&[0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_auctions_are_readable_without_a_quorum() {
    let mut cluster = Cluster::start("").await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    for id in ["jar", "lamp"] {
        create_auction(&selling, id, id, 600_000).await;
        selling.start(id).await.unwrap();
    }
    selling.cancel("jar", "broken").await.unwrap();
    let left = cluster.nodes[2].http.clone();
    let request = async |path: &str| {
        let response = http::get(format!("{left}/api/v1/auctions/{path}")).await;
        response.unwrap().status().as_u16()
    };
    assert_eq!(
        request("jar?at_least=2").await,
        200,
        "the local replica must be up to date"
    );
    found(&cluster, 2, "search?state=live", None, &["lamp"]).await;
    cluster.kill(&[0, 1]);
    // The archive has no copy of the auction, and no search has cached it.
    found(&cluster, 2, "search?q=jar", None, &["jar"]).await;
    // Without a quorum a live auction is unavailable, but a closed one is immutable and can still be read.
    let statuses = tokio::join!(request("jar"), request("jar/events"), request("lamp"));
    assert_eq!(statuses, (200, 200, 503));
}

/// Starts one short auction on each shard and bids 2,000 on it.
async fn start_one_auction_per_shard(cluster: &Cluster, seller: &Session, bidder: &Session) -> Vec<String> {
    let of = |shard| {
        let mut names = (0..).map(|n| format!("jar-{n}"));
        names.find(|name| shard_of(name, SHARDS).0 == shard).unwrap()
    };
    let mut ids: Vec<String> = (1..=SHARDS).map(of).collect();
    ids.sort_unstable();
    let selling = cluster.api(0).with_token(&seller.token);
    let bidding = cluster.api(1).with_token(&bidder.token);
    for id in &ids {
        create_auction(&selling, id, "Moon jar", timing::window_ms(3_000)).await;
        selling.start(id).await.unwrap();
        assert!(bidding.bid(id, 2_000, id).await.unwrap().ok, "{id}");
    }
    ids
}

/// Reads all pages of a listing. Returns the sorted ids and the shards reported as missing.
async fn all_pages(node: &str, path: &str, token: &str) -> (Vec<String>, BTreeSet<u64>) {
    let (mut ids, mut missing, mut cursor) = (Vec::new(), BTreeSet::new(), String::new());
    loop {
        let request = http::client().get(format!("{node}/api/v1/{path}&limit=3&cursor={cursor}"));
        let page: Value = request.bearer_auth(token).send().await.unwrap().json().await.unwrap();
        let list = |name: &str| page[name].as_array().cloned().unwrap_or_default();
        let id = |item: &Value| item["auction"]["id"].as_str().unwrap().to_owned();
        ids.extend(list("items").iter().map(id));
        missing.extend(list("missing").iter().filter_map(Value::as_u64));
        match page["next"].as_str() {
            Some(next) => cursor = next.to_owned(),
            None => break,
        }
    }
    ids.sort_unstable();
    (ids, missing)
}

/// Waits until a node lists all `ids` except those on shards it reports missing. It must report none if and only if
/// `is_caught_up`.
async fn wait_for_listing(node: &str, path: &str, token: &str, ids: &[String], is_complete: bool) {
    let poller = Poller::every_ms(50);
    loop {
        let (found, missing) = all_pages(node, path, token).await;
        let is_known = |id: &&String| !missing.contains(&u64::from(shard_of(id, SHARDS).0));
        if missing.is_empty() == is_complete && found.iter().eq(ids.iter().filter(is_known)) {
            return;
        }
        retry!(poller, "{path} at {node}: {found:?} without {missing:?}, of {ids:?}").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_covers_shards_that_a_node_does_not_host() {
    let mut cluster = Cluster::start("").await;
    cluster.join(4, "d").await;
    let moved = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", &cluster.nodes[0].grpc, "--who", "olga"])
        .args(["rebalance", "--wait", "--timeout", "60"])
        .output()
        .unwrap();
    assert!(moved.status.success(), "{moved:?}");
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let (ids, token) = (
        start_one_auction_per_shard(&cluster, &seller, &bidders[0]).await,
        &bidders[0].token,
    );
    for node in &cluster.nodes {
        for path in [
            "search?state=closed",
            "search?q=moon",
            "search?currency=KRW&min=2000",
            "me/history?",
        ] {
            wait_for_listing(&node.http, path, token, &ids, true).await;
        }
    }
    let last = cluster.nodes[3].http.clone();
    // Every shard still has a replica that can serve the search.
    cluster.kill(&[1]);
    wait_for_listing(&last, "search?state=closed", token, &ids, true).await;
    // The last node reports the shards that it cannot reach.
    cluster.kill(&[0, 2]);
    wait_for_listing(&last, "search?state=closed", token, &ids, false).await;
    cluster.assert_no_panic();
}

/// An account's data export contains its orders, bids and chat messages.
pub(crate) async fn an_account_export_contains_orders_bids_and_chat(cluster: &Cluster) {
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    let mut jar = auction("jar", 600_000);
    jar.buy_now = Some(5_000);
    selling.create(&jar).await.unwrap();
    selling.start("jar").await.unwrap();
    let node = &cluster.nodes[0].http;
    let dan = refresh(node, &refresh_token_of(&Browser::new().sign_in(node, "dan").await))
        .await
        .1;
    let dan: Session = serde_json::from_value(dan).unwrap();
    send_chat(cluster, &dan, &["lovely"], "lovely").await;
    let bidding = cluster.api(1).with_token(&dan.token);
    for (amount, key) in [(2_000, "k1"), (5_000, "k2")] {
        assert!(bidding.bid("jar", amount, key).await.unwrap().ok, "{amount}");
    }
    let (node, token) = (&cluster.nodes[2].http, json!(dan.token));
    let export = async || call_api(node, "GET", "/api/v1/me/export", &token, json!({})).await.1;
    let counts = |all: &Value| ["orders", "messages", "bids"].map(|list| all[list].as_array().map_or(0, Vec::len));
    let all = wait_for(export, |all| counts(all) == [1, 1, 2]).await;
    let (order, line) = (&all["orders"][0], &all["messages"][0]);
    assert_eq!((&order["auction"], &order["amount"]), (&json!("jar"), &json!(5_000)));
    assert_eq!((&line["auction"], &line["text"]), (&json!("jar"), &json!("lovely")));
    let bids = all["bids"].as_array().unwrap().iter();
    let bids: Vec<&Value> = bids.map(|bid| &bid["amount"]).collect();
    assert_eq!(bids, [&json!(2_000), &json!(5_000)], "{all:#}");
    assert!(all["bids"][0]["at_ms"].is_u64(), "{all:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_by_seller_name_follows_renames_restarts_and_erasure() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let mut cluster = Cluster::start(&oidc.config()).await;
    let node = cluster.nodes[0].http.clone();
    let refresh_token = refresh_token_of(&Browser::new().sign_in(&node, "ann").await);
    let ann: Session = serde_json::from_value(refresh(&node, &refresh_token).await.1).unwrap();
    let (selling, token) = (cluster.api(0).with_token(&ann.token), json!(ann.token));
    create_auction(&selling, "jar", "Moon jar", 600_000).await;
    selling.start("jar").await.unwrap();
    for (name, previous) in [("Sora", "Mina"), ("Mina", "Sora")] {
        let (status, body) = call_api(&node, "PUT", "/api/v1/me", &token, json!({"name": name})).await;
        assert_eq!(status, 200, "{body}");
        for index in 0..3 {
            found(&cluster, index, &format!("search?q={name}"), None, &["jar"]).await;
            found(&cluster, index, &format!("search?q={previous}"), None, &[]).await;
        }
    }
    cluster.kill(&[2]);
    cluster.start_all().await;
    found(&cluster, 2, "search?q=mina", None, &["jar"]).await;
    // An account with a running auction cannot be erased.
    let (status, body) = call_api(
        &node,
        "POST",
        "/api/v1/auctions/jar/cancel",
        &token,
        json!({"reason": "chipped"}),
    )
    .await;
    assert_eq!(status, 200, "{body}");
    let (status, body) = call_api(&node, "DELETE", "/api/v1/me", &token, json!({})).await;
    assert_eq!(status, 204, "{body}");
    for index in 0..3 {
        found(&cluster, index, "search?q=mina", None, &[]).await;
        found(&cluster, index, "search?q=moon", None, &["jar"]).await;
    }
    cluster.assert_no_panic();
}
