//! Tests of the fan-out's pace, frame counts and ordering, with recording sockets.

use super::{round::SLICE_LEN, *};
use crate::room::event_buffer::Topic;
use auction::{Event, EventKind, FeedPosition, Id, Outcome, ShardTime};
use bytes::Bytes;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::task::yield_now;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;

#[derive(Default)]
struct Socket {
    writes: Mutex<Vec<(Instant, Bytes)>>,
    is_busy: AtomicBool,
    wakes: AtomicUsize,
}

impl Outlet for Socket {
    fn try_write(&self, frames: &Bytes) -> bool {
        let is_free = !self.is_busy.load(Ordering::Relaxed);
        if is_free {
            self.writes.lock().push((Instant::now(), frames.clone()));
        }
        is_free
    }

    fn wake(&self) {
        self.wakes.fetch_add(1, Ordering::Relaxed);
    }
}

impl Socket {
    fn frames(&self) -> Vec<Value> {
        self.writes.lock().iter().flat_map(|(_, bytes)| parse(bytes)).collect()
    }

    /// The frames of one type inside the batches.
    fn nested(&self, t: &str) -> Vec<Value> {
        let batches = self.frames().into_iter();
        let nested = batches.flat_map(|batch| batch["frames"].as_array().unwrap().clone());
        nested.filter(|frame| frame["t"] == t).collect()
    }
}

fn parse(mut bytes: &[u8]) -> Vec<Value> {
    let mut frames = Vec::new();
    while !bytes.is_empty() {
        let (header, length) = FrameHeader::parse(&mut std::io::Cursor::new(bytes)).unwrap().unwrap();
        let (payload, rest) = bytes[header.len(length)..].split_at(length as usize);
        frames.push(serde_json::from_slice(payload).unwrap());
        bytes = rest;
    }
    frames
}

fn seqs(frames: &[Value]) -> Vec<u64> {
    frames.iter().map(|frame| frame["seq"].as_u64().unwrap()).collect()
}

/// A running fan-out and its viewers.
struct Fixture {
    fanout: Arc<Fanout>,
    buffers: Arc<Mutex<RoomState>>,
    sockets: Vec<Arc<Socket>>,
    members: Vec<Membership>,
    began: Instant,
}

impl Fixture {
    fn new(mode: Mode, viewers: usize) -> Fixture {
        let buffers = Arc::new(Mutex::new(RoomState::new(1_024, 512)));
        buffers.lock().events.restart(FeedPosition { epoch: 1, offset: 0 });
        let fanout = Arc::new(Fanout::new(&Id::parse("a").unwrap(), &buffers, 256));
        let sockets: Vec<Arc<Socket>> = (0..viewers).map(|_| Arc::default()).collect();
        let cursor = buffers.lock().cursor(0);
        let join = |socket: &Arc<Socket>| {
            let member = Membership::new(fanout.group(mode).clone(), socket.clone(), cursor);
            member.read(&mut FrameBuffer::default());
            member
        };
        let members = sockets.iter().map(join).collect();
        let running = fanout.clone();
        tokio::spawn(async move { running.run().await });
        Fixture {
            fanout,
            buffers,
            sockets,
            members,
            began: Instant::now(),
        }
    }

    fn event(&self, kind: EventKind) {
        let mut buffers = self.buffers.lock();
        let seq = buffers.events.last + 1;
        let event = Event {
            auction: Id::parse("a").unwrap(),
            seq,
            shard_time: ShardTime(seq),
            ends_at: ShardTime(100_000),
            actor: None,
            id: None,
            price: seq * 10,
            leader: None,
            kind,
            at_ms: None,
            hash: [0; 32],
        };
        let frame = json!({"t": "event", "seq": seq}).to_string();
        buffers.push_event(Arc::new(event), frame.into(), seq * 10 + 1);
    }

    fn bid(&self) {
        self.event(EventKind::Bid {
            amount: 1,
            cut_ms: 0,
            extended_ms: 0,
            commitment: None,
        });
        self.fanout.wake();
    }

    fn close(&self) {
        self.event(EventKind::Close { outcome: Outcome::Sold });
        self.fanout.wake_now();
    }

    /// Lets pending rounds finish, and asserts the times of all writes to every viewer.
    async fn assert_writes_at(&self, ms: &[u128]) {
        time::sleep(Duration::from_secs(1)).await;
        for (n, socket) in self.sockets.iter().enumerate() {
            let writes = socket.writes.lock();
            let times: Vec<u128> = writes.iter().map(|(at, _)| (*at - self.began).as_millis()).collect();
            assert_eq!(times, ms, "viewer {n}");
        }
    }

    /// The number of viewers that have been written to.
    fn served(&self) -> usize {
        self.sockets.iter().filter(|s| !s.writes.lock().is_empty()).count()
    }
}

async fn sleep_ms(ms: u64) {
    time::sleep(Duration::from_millis(ms)).await;
}

#[test]
fn the_cooldown_grows_with_the_audience() {
    for (viewers, micros) in [
        (0, 0),
        (1, 500),
        (8, 4_000),
        (100, 50_000),
        (15_000, 50_000),
        (usize::MAX, 50_000),
    ] {
        let expected = Duration::from_micros(micros);
        assert_eq!(cooldown(Mode::Events, viewers), expected, "{viewers} viewers");
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_wake_is_immediate_and_later_ones_coalesce() {
    let room = Fixture::new(Mode::Events, 60);
    for _ in 0..4 {
        room.bid();
        sleep_ms(5).await;
    }
    room.assert_writes_at(&[0, 30]).await;
    room.bid();
    room.assert_writes_at(&[0, 30, 1_020]).await;
    assert_eq!(seqs(&room.sockets[59].frames()), [1, 2, 3, 4, 5]);
    assert!(room.sockets.iter().all(|s| s.wakes.load(Ordering::Relaxed) == 0));
}

#[tokio::test(start_paused = true)]
async fn an_urgent_wake_skips_the_cooldown() {
    for (mode, cooldown_ms) in [(Mode::Events, 50), (Mode::State, 250)] {
        let room = Fixture::new(mode, 100);
        room.bid();
        sleep_ms(7).await;
        room.bid();
        sleep_ms(3).await;
        room.close();
        sleep_ms(1).await;
        // The cooldown has restarted.
        room.bid();
        room.assert_writes_at(&[0, 10, 10 + cooldown_ms]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn other_tasks_run_between_slices() {
    let room = Fixture::new(Mode::Events, SLICE_LEN * 10);
    room.bid();
    let mut seen = Vec::new();
    while seen.last() != Some(&(SLICE_LEN * 10)) {
        yield_now().await;
        seen.push(room.served());
    }
    seen.dedup();
    assert!(seen.len() >= 5, "another task ran only after {seen:?} viewers");
}

#[tokio::test(start_paused = true)]
async fn a_close_replaces_a_round_in_progress() {
    let room = Fixture::new(Mode::Events, SLICE_LEN * 10);
    room.bid();
    while room.served() == 0 {
        yield_now().await;
    }
    let served = room.served();
    assert!(served < room.sockets.len());
    room.close();
    sleep_ms(1).await;
    for (n, socket) in room.sockets.iter().enumerate() {
        assert_eq!(seqs(&socket.frames()), [1, 2], "viewer {n}");
        assert_eq!(socket.writes.lock().len(), 1 + usize::from(n < served), "viewer {n}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_socket_is_left_to_its_session_and_then_rejoins_the_rounds() {
    let mut room = Fixture::new(Mode::Events, 3);
    room.sockets[0].is_busy.store(true, Ordering::Relaxed);
    room.members.pop();
    for _ in 0..2 {
        room.bid();
        sleep_ms(100).await;
    }
    assert_eq!(room.sockets[0].wakes.load(Ordering::Relaxed), 1);
    let mut out = FrameBuffer::default();
    room.members[0].read(&mut out);
    assert_eq!(seqs(&parse(&out.bytes)), [1, 2]);

    room.sockets[0].is_busy.store(false, Ordering::Relaxed);
    room.bid();
    sleep_ms(100).await;
    let received: Vec<_> = room.sockets.iter().map(|socket| seqs(&socket.frames())).collect();
    assert_eq!(received, [vec![3], vec![1, 2, 3], vec![]]);
}

#[tokio::test(start_paused = true)]
async fn state_mode_sends_four_shared_frames_a_second_in_a_storm() {
    let room = Fixture::new(Mode::State, 40);
    room.members[0].set_author(7);
    // Ten seconds of 200 bids and 500 chat messages a second. Viewer 0 writes ten more, which are withheld.
    for ms in 0..10_000_u64 {
        if ms.is_multiple_of(5) {
            room.bid();
        }
        if ms == 5_001 {
            room.event(EventKind::Extend { duration_ms: 1 });
        }
        let frame = |t: &str| json!({"t": t, "ms": ms}).to_string();
        if ms.is_multiple_of(2) {
            room.buffers.lock().chat.push((1, ms), frame("chat").into());
        } else if ms % 1_000 == 1 {
            room.buffers.lock().chat.withhold((1, ms), 7, frame("chat").into());
        }
        if ms.is_multiple_of(10) {
            for topic in [Topic::Clock, Topic::Names, Topic::Counts, Topic::Reactions] {
                room.buffers.lock().frames.set(topic, frame("latest").into());
            }
        }
        room.fanout.wake();
        // A session that wakes for a verdict adds no batch.
        let mut out = FrameBuffer::default();
        room.members[1].read(&mut out);
        assert_eq!(out.frames, 0);
        sleep_ms(1).await;
    }
    room.close();
    sleep_ms(1_000).await;

    let addresses = |socket: &Socket| -> Vec<_> { socket.writes.lock().iter().map(|(_, b)| b.as_ptr()).collect() };
    for socket in &room.sockets[2..] {
        assert_eq!(
            addresses(socket),
            addresses(&room.sockets[1]),
            "each round is encoded once"
        );
    }
    for (socket, messages) in room.sockets.iter().zip([5_010, 5_000]) {
        let frames = socket.frames().len();
        assert!((40..=42).contains(&frames), "{frames} frames");
        assert_eq!(socket.nested("chat").len(), messages);
        let states = socket.nested("state");
        let listed = |state: &Value| state["events"].as_array().unwrap().clone();
        assert!(states.iter().all(|state| listed(state).len() <= 6));
        let others = states.iter().flat_map(listed).filter(|event| event["ty"] != "bid");
        assert_eq!(
            others.map(|event| event["ty"].clone()).collect::<Vec<_>>(),
            ["extend", "close"]
        );
        let last = states.last().unwrap();
        assert_eq!([&last["seq"], &last["bids"], &last["price"]], [2_002, 2_000, 20_020]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parallel_workers_and_replaced_rounds_keep_each_stream_complete() {
    let room = Fixture::new(Mode::Events, 1_000);
    for _ in 0..20 {
        room.bid();
        room.fanout.wake_now();
        sleep_ms(1).await;
    }
    for socket in &room.sockets {
        while seqs(&socket.frames()).last() != Some(&20) {
            sleep_ms(1).await;
        }
        assert_eq!(seqs(&socket.frames()), (1..=20).collect::<Vec<u64>>());
    }
}
