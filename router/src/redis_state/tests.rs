//! Tests of two edges that share a real Redis, as a single server and as a three-node cluster.

#![allow(clippy::unwrap_used)]

use super::{sync::Denials, *};
use crate::{
    Options,
    auth::Tokens,
    chat::{DeskLimits, Hall, Rules},
};
use service::Service;
use std::time::Instant;
use testkit::timing;

#[path = "../../../.ci/services/service.rs"]
mod service;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn line(chat_epoch: u64, cseq: u64) -> ChatLine {
    ChatLine {
        chat_epoch,
        cseq,
        from: id("ann"),
        name: "Ann · 안나".into(),
        id: id(&format!("{chat_epoch}-{cseq}")),
        text: format!("line {cseq}"),
        act: None,
        loud: cseq == 2,
        at_ms: 1_000 + cseq,
    }
}

fn gone(place: (u64, u64)) -> ChatLine {
    ChatLine {
        act: Some(ChatAct::Gone(place)),
        ..line(9, 9)
    }
}

/// Waits until a new leader would load exactly these messages.
async fn recalls(commons: &Commons, lines: &[(u64, u64)]) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    loop {
        let found = commons.recent(&id("tea"), 9).await;
        let found: Vec<_> = found.iter().map(|line| (line.chat_epoch, line.cseq)).collect();
        if found == lines {
            return;
        }
        assert!(Instant::now() < until, "{found:?}, not {lines:?}");
        time::sleep(Duration::from_millis(10)).await;
    }
}

/// Checks that each kind of state written by one edge is visible to the other.
async fn check(urls: &str) {
    let [one, two] = [Commons::open(urls).unwrap(), Commons::open(urls).unwrap()];
    let tea = id("tea");
    // Writes may be reordered or duplicated.
    for (epoch, cseq) in [(8, 1), (7, 1), (7, 3), (7, 2), (7, 3)] {
        one.said(&tea, &line(epoch, cseq));
    }
    recalls(&two, &[(7, 1), (7, 2), (7, 3), (8, 1)]).await;
    assert_eq!(two.recent(&tea, 9).await[1], line(7, 2), "{urls}: whole");
    two.said(&tea, &gone((7, 2)));
    recalls(&one, &[(7, 1), (7, 3), (8, 1)]).await;
    assert_eq!(
        one.recent(&tea, 1).await,
        [],
        "{urls}: another chat's, since its shard was founded anew"
    );
    recalls(&one, &[]).await;

    let second = 1_000_000;
    let first = one.owe("bid", "ann", 10 * second).await.unwrap();
    let both = two.owe("bid", "ann", 10 * second).await.unwrap();
    assert_eq!(first, 10 * second, "{urls}");
    assert!(
        (first..=20 * second).contains(&both),
        "{urls}: {both} µs, and some of it has passed"
    );
    assert_eq!(
        two.owe("chat", "ann", second).await,
        Some(second),
        "{urls}: of each kind"
    );

    let bob = (id("m-bob"), wall_ms() + 60_000);
    one.deny(std::slice::from_ref(&bob)).await;
    let (denied, told_ms) = two.denied(0).await.unwrap();
    assert_eq!(denied, [bob], "{urls}");
    let known = two.denied(told_ms).await;
    assert_eq!(known, Some((Vec::new(), told_ms)), "{urls}: known already");

    let nodes = [NodeId(1), NodeId(2), NodeId(3)];
    let seen = |viewers, came| Some(Watched { viewers, came });
    assert_eq!(
        one.watching(&tea, (nodes[0], 5), &nodes, &[1, 2, 3]).await,
        seen(5, 3),
        "{urls}"
    );
    assert_eq!(
        two.watching(&tea, (nodes[1], 2), &nodes, &[3, 4]).await,
        seen(7, 4),
        "{urls}"
    );
    assert_eq!(
        one.watching(&tea, (nodes[0], 0), &nodes, &[]).await,
        seen(2, 4),
        "{urls}"
    );
    assert_eq!([one.ails(), two.ails()], [None, None], "{urls}");
}

#[tokio::test]
async fn what_one_edge_says_the_others_hear() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[("REDIS_CLUSTER", "3")]);
    check(redis.says("REDIS")).await;
    check(redis.says("REDIS_CLUSTER")).await;
}

#[tokio::test]
async fn a_server_that_hangs_or_dies_is_told_and_found_again() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[]);
    let commons = Commons::open(redis.says("REDIS")).unwrap();
    assert_eq!(commons.owe("bid", "ann", 1).await, Some(1));
    for (ends, begins) in [("STOP", "CONT"), ("KILL", "")] {
        redis.signal(ends);
        assert_eq!(commons.owe("bid", "ann", 1).await, None, "{ends}");
        assert!(commons.ails().unwrap().contains("limits"), "{ends}");
        if begins.is_empty() {
            redis.again();
        } else {
            redis.signal(begins);
        }
        let until = Instant::now() + timing::limit(Duration::from_secs(20));
        while commons.owe("bid", "ann", 1).await.is_none() {
            assert!(Instant::now() < until, "{ends}: {:?}", commons.ails());
        }
        assert_eq!(commons.ails(), None, "{ends}");
    }
}

/// Runs sync rounds until both edges know the same number of revocations.
async fn agree(edges: &mut [(Commons, Tokens, Denials); 2]) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    loop {
        for (commons, tokens, denials) in &mut *edges {
            denials.share(commons, tokens).await;
        }
        let known = edges.each_ref().map(|(_, tokens, _)| tokens.denied().len());
        if known[0] == known[1] {
            return;
        }
        assert!(Instant::now() < until, "{known:?}");
    }
}

#[tokio::test]
async fn what_was_said_and_who_was_shut_out_without_redis_is_told_when_it_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[]);
    let mut edges = [(); 2].map(|()| {
        let commons = Commons::open(redis.says("REDIS")).unwrap();
        let denials = Denials::new(&commons).unwrap();
        (commons, Tokens::new(&Options::default()), denials)
    });
    let tea = id("tea");
    let leader = Hall::new(DeskLimits::default(), edges[0].0.clone());
    let say = |cseq| leader.say(&tea, 7, line(0, cseq), &Rules::default()).unwrap();
    say(1);
    say(2);
    recalls(&edges[1].0, &[(7, 1), (7, 2)]).await;
    // Redis first hangs, then crashes and loses its data.
    for (ends, begins, who, left) in [
        ("STOP", "CONT", "m-ann", &[(7, 2), (7, 3)][..]),
        ("KILL", "", "m-bob", &[(7, 2), (7, 3), (7, 5)]),
    ] {
        redis.signal(ends);
        say(left.len() as u64 + 1);
        leader.take_back(&tea, 7, (7, 1), &tea);
        let denied = (id(who), wall_ms() + 60_000);
        edges[0].1.deny(&denied.0, denied.1);
        edges[0].0.deny(&[denied]).await;
        assert!(edges[0].0.ails().is_some(), "{ends}");
        if begins.is_empty() {
            redis.again();
        } else {
            redis.signal(begins);
        }
        agree(&mut edges).await;
        recalls(&edges[1].0, left).await;
    }
}

#[tokio::test]
async fn who_is_shut_out_after_a_clock_was_fast_is_heard_of_all_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let server = Service::start("redis", dir.path(), &[]);
    let commons = Commons::open(server.says("REDIS")).unwrap();
    let (tokens, mut denials) = (Tokens::new(&Options::default()), Denials::new(&commons).unwrap());
    let inner = commons.0.as_ref().unwrap();
    // One revocation from a clock that is an hour fast, then one from a correct clock.
    for (who, told_ms) in [("m-ann", wall_ms() + 3_600_000), ("m-bob", wall_ms())] {
        let told = format!("{} {who}", wall_ms() + 60_000);
        let mut tell = redis::cmd("ZADD");
        tell.arg(DENIED).arg(told_ms).arg(told);
        let told: Option<u64> = inner.cmd("denied", &tell).await;
        assert_eq!(told, Some(1), "{who}");
        denials.share(&commons, &tokens).await;
        assert!(tokens.denied().iter().any(|(denied, _)| *denied == id(who)), "{who}");
    }
}

/// A handle without a server, and the receiver of its write queue.
fn untold() -> (Commons, mpsc::Receiver<Word>) {
    let (words, heard) = mpsc::channel(WAITING_MAX);
    let inner = Inner {
        wire: Wire::open("redis://127.0.0.1:1").unwrap(),
        ails: Mutex::new(None),
        returns: watch::Sender::new(0),
        words,
    };
    (Commons(Some(Arc::new(inner))), heard)
}

#[tokio::test(start_paused = true)]
async fn a_redis_that_answers_and_keeps_nothing_is_told_everything_ever_more_seldom() {
    let (commons, mut heard) = untold();
    let leader = Hall::new(DeskLimits::default(), commons.clone());
    leader.say(&id("tea"), 7, line(0, 1), &Rules::default()).unwrap();
    heard.recv().await.unwrap();
    let returns = &commons.0.as_ref().unwrap().returns;
    // Redis fails again after every rewrite, then stays healthy for a while.
    for pauses in [&[0, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300][..], &[0, 2, 4]] {
        for pause in pauses {
            let began = time::Instant::now();
            returns.send_modify(|times| *times += 1);
            heard.recv().await.unwrap();
            assert_eq!(began.elapsed().as_secs(), *pause, "of {pauses:?}");
        }
        time::sleep(Duration::from_secs(1_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_told_again_leaves_room_for_what_is_said_now() {
    let (commons, heard) = untold();
    let (tea, patience) = (id("tea"), Duration::from_secs(1));
    while let Ok(Some(place)) = time::timeout(patience, commons.reserve()).await {
        place.send((tea.clone(), vec![line(7, 1)]));
    }
    let before = heard.len();
    commons.said(&tea, &line(7, 2));
    assert_eq!((before, heard.len()), (WAITING_MAX / 2, WAITING_MAX / 2 + 1));
}

#[tokio::test]
async fn who_shares_nothing_goes_by_itself() {
    let alone = Commons::default();
    alone.said(&id("tea"), &line(1, 1));
    assert_eq!(alone.recent(&id("tea"), 2).await, []);
    assert_eq!((alone.owe("bid", "ann", 1).await, alone.ails()), (None, None));
    let wrong = Commons::open("http://user:secret@there").err().unwrap();
    assert!(!wrong.contains("secret"), "{wrong}");
}
