//! Tests of two edges that share a real Redis, as a single server and as a three-node cluster.

use super::*;
use crate::{
    chat::{ChatLimits, ChatRegistry, SenderRules},
    redis_state::revocations::RevocationSync,
};
use router_auth::Tokens;
use router_core::options::Options;
use service::Service;
use std::time::Instant;
use testkit::timing;

#[path = "../../../../../.ci/services/service.rs"]
mod service;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn line(chat_epoch: u64, cseq: u64) -> ChatMessage {
    ChatMessage {
        chat_epoch,
        cseq,
        from: id("ann"),
        name: "Ann · 안나".into(),
        id: id(&format!("{chat_epoch}-{cseq}")),
        text: format!("line {cseq}"),
        event: None,
        is_announcement: cseq == 2,
        at_ms: 1_000 + cseq,
    }
}

fn gone(place: (u64, u64)) -> ChatMessage {
    ChatMessage {
        event: Some(ChatEvent::Deleted(place)),
        ..line(9, 9)
    }
}

/// Waits until a new leader would load exactly these messages.
async fn wait_for_history(redis_state: &RedisState, lines: &[(u64, u64)]) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    loop {
        let found = redis_state.recent(&id("tea"), 9).await;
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
    let [one, two] = [RedisState::open(urls).unwrap(), RedisState::open(urls).unwrap()];
    let tea = id("tea");
    // Writes may be reordered or duplicated.
    for (epoch, cseq) in [(8, 1), (7, 1), (7, 3), (7, 2), (7, 3)] {
        one.save_message(&tea, &line(epoch, cseq));
    }
    wait_for_history(&two, &[(7, 1), (7, 2), (7, 3), (8, 1)]).await;
    assert_eq!(two.recent(&tea, 9).await[1], line(7, 2), "{urls}: whole");
    two.save_message(&tea, &gone((7, 2)));
    wait_for_history(&one, &[(7, 1), (7, 3), (8, 1)]).await;
    assert_eq!(
        one.recent(&tea, 1).await,
        [],
        "{urls}: history from before a restore is discarded"
    );
    wait_for_history(&one, &[]).await;

    let second = 1_000_000;
    let first = one.add_debt("bid", "ann", 10 * second).await.unwrap();
    let both = two.add_debt("bid", "ann", 10 * second).await.unwrap();
    assert_eq!(first, 10 * second, "{urls}");
    assert!(
        (first..=20 * second).contains(&both),
        "{urls}: {both} µs, and some of it has passed"
    );
    assert_eq!(
        two.add_debt("chat", "ann", second).await,
        Some(second),
        "{urls}: of each kind"
    );

    let bob = (id("m-bob"), wall_ms() + 60_000);
    one.publish_revocations(std::slice::from_ref(&bob)).await;
    let (denied, published_ms) = two.fetch_revocations(0).await.unwrap();
    assert_eq!(denied, [bob], "{urls}");
    let known = two.fetch_revocations(published_ms).await;
    assert_eq!(known, Some((Vec::new(), published_ms)), "{urls}: known already");

    assert_eq!(one.sync_viewers(&tea, &[1, 2, 3]).await, Some(3), "{urls}");
    assert_eq!(two.sync_viewers(&tea, &[3, 4]).await, Some(4), "{urls}");
    assert_eq!(one.sync_viewers(&tea, &[]).await, Some(4), "{urls}");
    assert_eq!([one.warning(), two.warning()], [None, None], "{urls}");
}

#[tokio::test]
async fn state_written_by_one_edge_reaches_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[("REDIS_CLUSTER", "3")]);
    check(redis.variable("REDIS")).await;
    check(redis.variable("REDIS_CLUSTER")).await;
}

#[tokio::test]
async fn an_outage_is_reported_and_the_connection_recovers() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[]);
    let redis_state = RedisState::open(redis.variable("REDIS")).unwrap();
    assert_eq!(redis_state.add_debt("bid", "ann", 1).await, Some(1));
    for (ends, begins) in [("STOP", "CONT"), ("KILL", "")] {
        redis.signal(ends);
        assert_eq!(redis_state.add_debt("bid", "ann", 1).await, None, "{ends}");
        assert!(redis_state.warning().unwrap().contains("limits"), "{ends}");
        if begins.is_empty() {
            redis.restart();
        } else {
            redis.signal(begins);
        }
        let until = Instant::now() + timing::limit(Duration::from_secs(20));
        while redis_state.add_debt("bid", "ann", 1).await.is_none() {
            assert!(Instant::now() < until, "{ends}: {:?}", redis_state.warning());
        }
        assert_eq!(redis_state.warning(), None, "{ends}");
    }
}

/// Waits until a write for this user succeeds.
async fn wait_for_write(redis_state: &RedisState, who: &str) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    while redis_state.add_debt("bid", who, 1).await.is_none() {
        assert!(Instant::now() < until, "{who}: {:?}", redis_state.warning());
        time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_cluster_behind_one_address_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[("REDIS_CLUSTER", "3")]);
    let (first, _) = redis.variable("REDIS_CLUSTER").split_once(',').unwrap();
    let redis_state = RedisState::open(first).unwrap();
    // Enough keys to reach every master.
    for user in 0..30 {
        wait_for_write(&redis_state, &user.to_string()).await;
    }
    assert_eq!(redis_state.warning(), None);
}

/// A proxy that, like a DNS name, sends each new connection to the current `target`. Returns its URL.
async fn endpoint(target: watch::Receiver<String>) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let address = target.borrow().replace("redis://", "");
            tokio::spawn(async move {
                let mut server = tokio::net::TcpStream::connect(address).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    url
}

#[tokio::test]
async fn a_failover_that_leaves_the_connection_open_is_followed() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [old, new] = dirs.each_ref().map(|dir| Service::start("redis", dir.path(), &[]));
    let (target, receiver) = watch::channel(old.variable("REDIS").to_owned());
    let url = endpoint(receiver).await;
    let [demoted, silent] = [(); 2].map(|()| RedisState::open(&url).unwrap());
    wait_for_write(&demoted, "ann").await;
    wait_for_write(&silent, "ann").await;

    let (_, port) = new.variable("REDIS").rsplit_once(':').unwrap();
    let mut demote = redis::cmd("REPLICAOF");
    demote.arg("127.0.0.1").arg(port);
    let done: Option<()> = demoted.0.as_ref().unwrap().cmd("limits", &demote).await;
    assert_eq!(done, Some(()));
    target.send_replace(new.variable("REDIS").to_owned());
    assert_eq!(demoted.add_debt("bid", "ann", 1).await, None);
    wait_for_write(&demoted, "ann").await;

    old.signal("STOP");
    assert_eq!(silent.add_debt("bid", "ann", 1).await, None);
    wait_for_write(&silent, "ann").await;
}

/// Runs sync rounds until both edges know the same number of revocations.
async fn agree(edges: &mut [(RedisState, Tokens, RevocationSync); 2]) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    loop {
        for (redis_state, tokens, denials) in &mut *edges {
            denials.share(redis_state, tokens).await;
        }
        let known = edges.each_ref().map(|(_, tokens, _)| tokens.revocations().len());
        if known[0] == known[1] {
            return;
        }
        assert!(Instant::now() < until, "{known:?}");
    }
}

#[tokio::test]
async fn chat_and_revocations_are_rewritten_after_an_outage() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", dir.path(), &[]);
    let mut edges = [(); 2].map(|()| {
        let redis_state = RedisState::open(redis.variable("REDIS")).unwrap();
        let denials = RevocationSync::new(&redis_state).unwrap();
        (redis_state, Tokens::new(&Options::default()), denials)
    });
    let tea = id("tea");
    let leader = ChatRegistry::new(ChatLimits::default(), edges[0].0.clone());
    let say = |cseq| leader.post(&tea, 7, line(0, cseq), &SenderRules::default()).unwrap();
    say(1);
    say(2);
    wait_for_history(&edges[1].0, &[(7, 1), (7, 2)]).await;
    // Redis first hangs, then crashes and loses its data.
    for (ends, begins, who, left) in [
        ("STOP", "CONT", "m-ann", &[(7, 2), (7, 3)][..]),
        ("KILL", "", "m-bob", &[(7, 2), (7, 3), (7, 5)]),
    ] {
        redis.signal(ends);
        say(left.len() as u64 + 1);
        leader.delete(&tea, 7, (7, 1), &tea);
        let denied = (id(who), wall_ms() + 60_000);
        edges[0].1.revoke(&denied.0, denied.1);
        edges[0].0.publish_revocations(&[denied]).await;
        assert!(edges[0].0.warning().is_some(), "{ends}");
        if begins.is_empty() {
            redis.restart();
        } else {
            redis.signal(begins);
        }
        agree(&mut edges).await;
        wait_for_history(&edges[1].0, left).await;
    }
}

#[tokio::test]
async fn a_fast_clock_does_not_hide_later_revocations() {
    let dir = tempfile::tempdir().unwrap();
    let server = Service::start("redis", dir.path(), &[]);
    let redis_state = RedisState::open(server.variable("REDIS")).unwrap();
    let (tokens, mut denials) = (
        Tokens::new(&Options::default()),
        RevocationSync::new(&redis_state).unwrap(),
    );
    let inner = redis_state.0.as_ref().unwrap();
    // One revocation from a clock that is an hour fast, then one from a correct clock.
    for (who, published_ms) in [("m-ann", wall_ms() + 3_600_000), ("m-bob", wall_ms())] {
        let told = format!("{} {who}", wall_ms() + 60_000);
        let mut tell = redis::cmd("ZADD");
        tell.arg(REVOCATIONS_KEY).arg(published_ms).arg(told);
        let told: Option<u64> = inner.cmd("denied", &tell).await;
        assert_eq!(told, Some(1), "{who}");
        denials.share(&redis_state, &tokens).await;
        assert!(
            tokens.revocations().iter().any(|(denied, _)| *denied == id(who)),
            "{who}"
        );
    }
}

/// Waits until a probe reports `problem`.
async fn wait_for_problem(redis_state: &RedisState, problem: &str) {
    let until = Instant::now() + timing::limit(Duration::from_secs(20));
    while !redis_state.probe().await.is_some_and(|why| why.contains(problem)) {
        assert!(Instant::now() < until, "{:?}", redis_state.warning());
        time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_replica_fails_the_probe_and_polls_keep_the_warning() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let primary = Service::start("redis", dirs[0].path(), &[]);
    let (_, port) = primary.variable("REDIS").rsplit_once(':').unwrap();
    let args = format!("--replicaof 127.0.0.1 {port}");
    let replica = Service::start("redis", dirs[1].path(), &[("REDIS_ARGS", &args)]);
    let redis_state = RedisState::open(replica.variable("REDIS")).unwrap();
    wait_for_problem(&redis_state, "read-only replica").await;
    assert_eq!(redis_state.fetch_revocations(0).await, None);
    assert!(redis_state.warning().is_some());

    redis_state.replace_credentials(primary.variable("REDIS")).unwrap();
    wait_for_write(&redis_state, "ann").await;
    assert_eq!(redis_state.probe().await, None);
}

#[tokio::test]
async fn a_sentinel_fails_the_probe() {
    // A socket's path must be short.
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    std::fs::write(
        dir.path().join("sentinel.conf"),
        "port 0\nunixsocket socket\nlogfile log\n",
    )
    .unwrap();
    let mut command = tokio::process::Command::new("redis-server");
    command.args(["sentinel.conf", "--sentinel"]).current_dir(dir.path());
    let _sentinel = command.kill_on_drop(true).spawn().unwrap();
    let redis_state = RedisState::open(&format!("redis+unix://{}/socket", dir.path().display())).unwrap();
    wait_for_problem(&redis_state, "not a Sentinel").await;
    let warning = redis_state.warning().unwrap();
    assert!(!warning.contains(REVOCATIONS_KEY), "{warning}");
}

/// The figures are those of `docs/operations/integrations.md`.
#[tokio::test]
async fn a_room_stays_within_its_documented_memory() {
    let dir = tempfile::tempdir().unwrap();
    let server = Service::start("redis", dir.path(), &[]);
    let redis_state = RedisState::open(server.variable("REDIS")).unwrap();
    wait_for_write(&redis_state, "ann").await;
    let inner = redis_state.0.as_ref().unwrap();
    for (room, count) in [("small", 100), ("large", 5_000)] {
        let viewers: Vec<u64> = (0..count).collect();
        redis_state.sync_viewers(&id(room), &viewers).await.unwrap();
    }
    let message = |cseq| ChatMessage {
        text: "x".repeat(100),
        ..line(1, cseq)
    };
    let chat: ChatWrite = (id("large"), (0..300).map(message).collect());
    inner.write(&chat).await;
    for (key, bytes_max, days) in [
        ("rushroom:{small}:came", 1_000, 30),
        ("rushroom:{large}:came", 15_000, 30),
        ("rushroom:{large}:lines", 100_000, 1),
    ] {
        let bytes: u64 = inner
            .cmd("viewers", redis::cmd("MEMORY").arg("USAGE").arg(key))
            .await
            .unwrap();
        assert!(bytes <= bytes_max, "{key}: {bytes} bytes");
        let ttl_s: i64 = inner.cmd("viewers", redis::cmd("TTL").arg(key)).await.unwrap();
        assert!((1..=days * 86_400).contains(&ttl_s), "{key}: {ttl_s} s");
    }
}

/// A handle without a server, and the receiver of its write queue.
fn without_server() -> (RedisState, mpsc::Receiver<ChatWrite>) {
    let (chat_writes, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let inner = Inner {
        egress: Egress::unrestricted(),
        connection: RedisConnection::open("redis://127.0.0.1:1").unwrap(),
        last_error: Mutex::new(None),
        recoveries: watch::Sender::new(0),
        chat_writes,
        chat_filter: OnceLock::new(),
    };
    (RedisState(Some(Arc::new(inner))), receiver)
}

#[tokio::test(start_paused = true)]
async fn rewrites_back_off_while_redis_keeps_failing() {
    let (redis_state, mut receiver) = without_server();
    let leader = ChatRegistry::new(ChatLimits::default(), redis_state.clone());
    leader.post(&id("tea"), 7, line(0, 1), &SenderRules::default()).unwrap();
    receiver.recv().await.unwrap();
    let returns = &redis_state.0.as_ref().unwrap().recoveries;
    // Redis fails again after every rewrite, then stays healthy for a while.
    for pauses in [&[0, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300][..], &[0, 2, 4]] {
        for pause in pauses {
            let began = time::Instant::now();
            returns.send_modify(|times| *times += 1);
            receiver.recv().await.unwrap();
            assert_eq!(began.elapsed().as_secs(), *pause, "of {pauses:?}");
        }
        time::sleep(Duration::from_secs(1_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn rewrites_leave_queue_space_for_live_messages() {
    let (redis_state, receiver) = without_server();
    let (tea, timeout) = (id("tea"), Duration::from_secs(1));
    while let Ok(Some(place)) = time::timeout(timeout, redis_state.reserve()).await {
        place.send((tea.clone(), vec![line(7, 1)]));
    }
    let before = receiver.len();
    redis_state.save_message(&tea, &line(7, 2));
    assert_eq!((before, receiver.len()), (QUEUE_CAPACITY / 2, QUEUE_CAPACITY / 2 + 1));
}

#[tokio::test]
async fn an_edge_without_redis_works_alone() {
    let alone = RedisState::default();
    alone.save_message(&id("tea"), &line(1, 1));
    assert_eq!(alone.recent(&id("tea"), 2).await, []);
    assert_eq!((alone.add_debt("bid", "ann", 1).await, alone.warning()), (None, None));
    let wrong = RedisState::open("http://user:secret@there").err().unwrap();
    assert!(!wrong.contains("secret"), "{wrong}");
}
