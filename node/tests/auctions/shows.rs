//! A show on real nodes: one socket and one WHEP session across lots, a lot's replay, and leader failures around "next".

use crate::common::{Cluster, SHARDS, TIMEOUT, admin_json, auction, create_users, http, poll_json, publish};
use client::media::{HttpSignaling, Viewer, ViewerOptions};
use client::wire::NewAuction;
use client::{Api, LotStatus, NewShow, Show, ShowPhase, SocketEvent, SocketEvents, SocketOptions};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::timeout;

const BUY_NOW: u64 = 5_000;

/// Creates a show whose lots end by buy-now.
async fn create_show(api: &Api, lots: &[&str]) -> String {
    let details = NewShow {
        title: "Lamps".into(),
        ..NewShow::default()
    };
    let show = api.create_show(&details).await.unwrap();
    for lot in lots {
        let draft = NewAuction {
            buy_now: Some(BUY_NOW),
            ..auction(lot, 600_000)
        };
        api.create(&draft).await.unwrap();
        api.add_lot(&show.id, lot, None).await.unwrap();
    }
    show.id
}

fn connect(api: &Api, token: &str) -> (client::Socket, SocketEvents) {
    client::Socket::open(SocketOptions {
        nodes: api.nodes().to_vec(),
        token: Some(token.into()),
        ..SocketOptions::default()
    })
}

async fn wait_for_show(latest: &mut watch::Receiver<Option<Show>>, wanted: impl Fn(&Show) -> bool) {
    let found = latest.wait_for(|show| show.as_ref().is_some_and(&wanted));
    timeout(TIMEOUT, found).await.unwrap().unwrap();
}

async fn wait_for_snapshot(events: &mut SocketEvents, lot: &str) {
    loop {
        let event = timeout(TIMEOUT, events.recv()).await.unwrap().unwrap();
        if matches!(&event, SocketEvent::Snap { a, .. } if a == lot) {
            return;
        }
    }
}

/// The index of the node that leads an auction's or a show's shard.
fn leader_of(cluster: &Cluster, id: &str) -> Option<usize> {
    let status = admin_json(&cluster.nodes[0], &["status"]);
    let leader = status["shards"][placement::shard_of(id, SHARDS).0 as usize]["leader"].as_u64()?;
    cluster.nodes.iter().position(|node| node.id == leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_starts_each_lot_once_when_a_leader_is_killed() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let (selling, lots) = (api.with_token(&seller.token), ["one", "two", "three"]);
    let id = create_show(&selling, &lots).await;
    let (socket, mut events) = connect(&api, &bidders[0].token);
    let mut latest = socket.join_show(&id).await;
    for (turn, victim) in [id.as_str(), "two"].into_iter().enumerate() {
        let (lot, after) = (lots[turn], turn.checked_sub(1).map(|previous| lots[previous]));
        let leader = loop {
            if let Some(leader) = leader_of(&cluster, victim) {
                break leader;
            }
        };
        let (racing, show) = (selling.clone(), id.clone());
        let in_flight = tokio::spawn(async move { racing.next_lot(&show, after).await });
        cluster.kill(&[leader]);
        for show in [selling.next_lot(&id, after).await, in_flight.await.unwrap()] {
            assert_eq!(show.unwrap().current.as_deref(), Some(lot));
        }
        wait_for_snapshot(&mut events, lot).await;
        assert_eq!(selling.auction(lots[turn + 1]).await.unwrap().phase, "draft");
        assert!(socket.bid(lot, BUY_NOW, lot).await.unwrap().ok);
        wait_for_show(&mut latest, |show| show.lots[turn].price == Some(BUY_NOW)).await;
        cluster.start_all().await;
    }
    let statuses: Vec<LotStatus> = api.show(&id).await.unwrap().lots.iter().map(|lot| lot.status).collect();
    assert_eq!(statuses, [LotStatus::Closed, LotStatus::Closed, LotStatus::Queued]);
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_stream_serves_the_lobby_the_lots_and_their_replays() {
    let dir = tempfile::tempdir().unwrap();
    let recording = format!(
        "media.record = true\nmedia.record_to = 'file://{}'",
        dir.path().display()
    );
    let cluster = Cluster::start(&recording).await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    let id = create_show(&selling, &["one", "two"]).await;
    let (socket, mut events) = connect(&api, &bidders[0].token);
    let mut latest = socket.join_show(&id).await;
    let publisher = publish(&cluster, 0, &id, &seller.token);
    wait_for_show(&mut latest, |show| show.stream.is_some()).await;
    let whep = HttpSignaling::new(vec![format!("{}/whep/{id}", cluster.nodes[2].http)], None).unwrap();
    let viewer = Viewer::start(ViewerOptions::default(), Arc::new(whep));
    let mut seen = viewer.seen();
    for (after, lot) in [(None, "one"), (Some("one"), "two")] {
        let frames = seen.borrow().frames;
        timeout(TIMEOUT, seen.wait_for(|seen| seen.frames > frames))
            .await
            .unwrap()
            .unwrap();
        selling.next_lot(&id, after).await.unwrap();
        wait_for_snapshot(&mut events, lot).await;
        if lot == "two" {
            poll_json(&cluster, 1, "two/recordings", |list| list["items"][0].is_object()).await;
        }
        assert!(socket.bid(lot, BUY_NOW, lot).await.unwrap().ok);
        wait_for_show(&mut latest, |show| {
            show.last.as_deref() == Some(lot) && show.current.is_none()
        })
        .await;
    }
    assert_eq!(seen.borrow().connections, 1);

    // Ending the show disconnects its publisher, which completes the recording.
    assert_eq!(selling.end_show(&id).await.unwrap().phase, ShowPhase::Ended);
    poll_json(&cluster, 1, &format!("{id}/recordings"), |list| {
        list["items"][0]["state"] == "whole"
    })
    .await;
    let receipt = poll_json(&cluster, 1, "two/receipt", |receipt| {
        receipt["clip"]["complete"] == true
    })
    .await;
    let file = format!("{}{}", cluster.nodes[1].http, receipt["clip"]["file"].as_str().unwrap());
    assert_eq!(&http::get(file).await.unwrap().bytes().await.unwrap()[4..8], b"ftyp");
    publisher.stop().await;
    cluster.assert_no_panic();
}
