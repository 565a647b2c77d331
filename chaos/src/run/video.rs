//! The video workload: a seller publishes a clip over WHIP, viewers watch over WHEP at every node, and each received
//! frame is recorded.
//!
//! ```text
//!   Publisher --WHIP--> origin ~~> other nodes --WHEP--> Viewers --> med {n, src_t, node}
//!       '-- send time of frame n (SendTimes) ----------------------------^
//! ```
//!
//! Publisher and viewers fail over to another node by themselves, as the web client does. The publisher puts a 15-bit
//! number into each frame, which `SendTimes` unwraps. C12 needs to know the origin, so each publish attempt is recorded
//! as an operation (`f` = admin, `arg` = publish, `node`), with an `unpublish` at the end.
//!
//! Frames are not decoded: one is complete when all its packets have arrived. The broadcast's auction is not dumped,
//! because nobody bids on it and the history format has no `stream` events.

use super::{Plan, Recorder, plan, regions::HostedShow};
use anyhow::{Context as _, Result};
use async_trait::async_trait;
use client::{
    Api, Role,
    media::{HttpSignaling, MediaClientError, OnFrame, Publisher, PublisherOptions, Signaling, Viewer, ViewerOptions},
    wire::NewAuction,
};
use futures_util::future::{join_all, try_join_all};
use harness::clock;
use judge::history::{Completion, Invocation, Nanos, Record, VideoFrame};
use parking_lot::Mutex;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// Time allowed for the first frame to reach each viewer.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(20);
/// The broadcast's auction outlasts the workload by this much, so that its close does not interrupt the video.
const EXTRA_DURATION_MS: u64 = 3_600_000;

/// A publisher and its viewers.
pub(crate) struct Broadcast {
    a: String,
    publisher: Mutex<Option<Publisher>>,
    whip: Arc<RecordedWhip>,
    nodes: Vec<String>,
    send_times: Arc<SendTimes>,
    viewers: Mutex<Vec<RecordedViewer>>,
    recorder: Arc<Recorder>,
}

/// A viewer with its process id, and the node that serves it.
struct RecordedViewer {
    viewer: Viewer,
    p: u64,
    at: Arc<AtomicU64>,
}

impl Broadcast {
    /// The node that receives the seller's stream.
    pub(crate) fn origin(&self) -> Option<u64> {
        Some(self.whip.endpoints.at.load(Ordering::Relaxed)).filter(|node| *node > 0)
    }

    /// The number of viewers whose latest session is on `node`.
    pub(crate) fn viewers_at(&self, node: u64) -> usize {
        let viewers = self.viewers.lock();
        viewers.iter().filter(|v| v.at.load(Ordering::Relaxed) == node).count()
    }

    /// Sends every viewer back to its first edge, and waits until it has video again.
    pub(crate) async fn rejoin_viewers(&self) -> Result<()> {
        let viewers = std::mem::take(&mut *self.viewers.lock());
        for (n, old) in viewers.into_iter().enumerate() {
            old.viewer.stop().await;
            self.add_viewer(n, old.p).await?;
        }
        Ok(())
    }

    /// Sends the seller and every viewer back to their first edges, and waits until all have video again.
    pub(crate) async fn restart(&self) -> Result<()> {
        let viewers = std::mem::take(&mut *self.viewers.lock());
        let processes: Vec<u64> = viewers.iter().map(|old| old.p).collect();
        join_all(viewers.into_iter().map(|old| old.viewer.stop())).await;
        self.stop_publisher().await;
        self.whip.endpoints.next.store(0, Ordering::Relaxed);
        self.send_times.restart();
        let publisher = start_publisher(&self.whip, &self.send_times)?;
        let mut sent = publisher.sent();
        *self.publisher.lock() = Some(publisher);
        let first = tokio::time::timeout(FIRST_FRAME_TIMEOUT, sent.wait_for(|frames| *frames > 0)).await;
        first.context("the seller could not publish again")??;
        try_join_all(processes.into_iter().enumerate().map(|(n, p)| self.add_viewer(n, p))).await?;
        Ok(())
    }

    async fn stop_publisher(&self) {
        let publisher = self.publisher.lock().take();
        if let Some(publisher) = publisher {
            publisher.stop().await;
        }
    }

    /// Starts a viewer at the `n`th edge, and waits for its first frame.
    async fn add_viewer(&self, n: usize, p: u64) -> Result<()> {
        let viewer = start_viewer(self, n, p)?;
        let mut seen = viewer.viewer.seen();
        self.viewers.lock().push(viewer);
        let first = tokio::time::timeout(FIRST_FRAME_TIMEOUT, seen.wait_for(|seen| seen.frames > 0)).await;
        first.context("a viewer received no first frame")??;
        Ok(())
    }

    /// Stops the publisher and the viewers.
    pub(crate) async fn finish(self) {
        let pending = self
            .recorder
            .invoke(self.recorder.new_process(), admin_op(&self.a, "unpublish", None));
        self.stop_publisher().await;
        self.recorder.complete(pending, completion("ok"));
        for recorded in self.viewers.into_inner() {
            recorded.viewer.stop().await;
        }
    }
}

/// Starts the broadcast and waits until every viewer has received a frame.
pub(crate) async fn start(
    plan: &Plan,
    video: &plan::Video,
    seed: u64,
    api: &Api,
    recorder: &Arc<Recorder>,
    show: Option<&HostedShow>,
) -> Result<Broadcast> {
    let nodes = api.nodes();
    let (a, token) = match show {
        Some(show) => (show.id.clone(), show.token.clone()),
        None => open_auction(plan, seed, api).await?,
    };
    let send_times = Arc::new(SendTimes::default());
    let whip = Arc::new(RecordedWhip {
        endpoints: FailoverSignal::new(nodes, "whip", &a, Some(&token), 0)?,
        a: a.clone(),
        p: AtomicU64::new(recorder.new_process()),
        recorder: recorder.clone(),
    });
    let broadcast = Broadcast {
        a,
        publisher: Mutex::new(Some(start_publisher(&whip, &send_times)?)),
        whip,
        nodes: nodes.into(),
        send_times,
        viewers: Mutex::default(),
        recorder: recorder.clone(),
    };
    for n in 0..nodes.len() * video.viewers_per_node as usize {
        broadcast.add_viewer(n, recorder.new_process()).await?;
    }
    Ok(broadcast)
}

/// Returns the id of a new live auction, and its seller's token.
async fn open_auction(plan: &Plan, seed: u64, api: &Api) -> Result<(String, String)> {
    let token = api.guest("presenter", Role::Seller).await?.token;
    let a = format!("{}-{seed}-video", plan.name);
    let new = NewAuction {
        id: Some(a.clone()),
        title: "The show".into(),
        currency: "KRW".into(),
        start_price: plan.rule.start_price,
        duration_ms: plan.seconds * 1000 + EXTRA_DURATION_MS,
        guests: Some(true),
        ..NewAuction::default()
    };
    let presenter = api.with_token(&token);
    presenter.create(&new).await?;
    presenter.start(&a).await?;
    Ok((a, token))
}

fn start_publisher(whip: &Arc<RecordedWhip>, send_times: &Arc<SendTimes>) -> Result<Publisher> {
    let sent = send_times.clone();
    let options = PublisherOptions {
        on_picture: Some(OnFrame::new(move |frame: client::media::VideoFrame| {
            sent.sent(frame.number.unwrap_or(0), clock::at(frame.at));
        })),
        ..PublisherOptions::default()
    };
    Ok(Publisher::start(options, whip.clone())?)
}

fn start_viewer(broadcast: &Broadcast, first: usize, p: u64) -> Result<RecordedViewer> {
    let whep = Arc::new(FailoverSignal::new(
        &broadcast.nodes,
        "whep",
        &broadcast.a,
        None,
        first,
    )?);
    let (a, at) = (broadcast.a.clone(), whep.at.clone());
    let (send_times, recorder) = (broadcast.send_times.clone(), broadcast.recorder.clone());
    let write = move |frame: client::media::VideoFrame| {
        let Some((n, src_t)) = frame.number.and_then(|number| send_times.find(number)) else {
            return;
        };
        let (t, a, node) = (clock::at(frame.at), a.clone(), at.load(Ordering::Relaxed));
        recorder.write(&Record::VideoFrame(VideoFrame {
            t,
            p,
            a,
            n,
            src_t,
            node,
        }));
    };
    let options = ViewerOptions {
        on_picture: Some(OnFrame::new(write)),
        ..ViewerOptions::default()
    };
    let at = whep.at.clone();
    let viewer = Viewer::start(options, whep);
    Ok(RecordedViewer { viewer, p, at })
}

fn admin_op(a: &str, arg: &str, node: Option<u64>) -> Invocation {
    Invocation {
        f: "admin".into(),
        a: a.into(),
        arg: Some(arg.into()),
        node,
        ..Invocation::default()
    }
}

fn completion(st: &str) -> Completion {
    Completion {
        st: st.into(),
        ..Completion::default()
    }
}

/// The node that serves a session, from its URL `…/NODE-ID`.
fn owner(session: &str) -> Option<u64> {
    session.rsplit('/').next()?.split_once('-')?.0.parse().ok()
}

/// A WHIP or WHEP endpoint that fails over to the next node after an error.
struct FailoverSignal {
    signals: Vec<HttpSignaling>,
    next: AtomicU64,
    /// The node that serves the latest session, or 0.
    at: Arc<AtomicU64>,
}

impl FailoverSignal {
    fn new(nodes: &[String], what: &str, a: &str, token: Option<&str>, first: usize) -> Result<FailoverSignal> {
        let signal = |node: &String| HttpSignaling::new(vec![format!("{node}/{what}/{a}")], token.map(Into::into));
        Ok(FailoverSignal {
            signals: nodes.iter().map(signal).collect::<Result<_, _>>()?,
            next: AtomicU64::new(first as u64),
            at: Arc::default(),
        })
    }

    fn current(&self) -> usize {
        self.next.load(Ordering::Relaxed) as usize % self.signals.len()
    }
}

#[async_trait]
impl Signaling for FailoverSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        let current = self.current();
        let result = self.signals[current].offer(sdp).await;
        match &result {
            Ok((_, session)) => self
                .at
                .store(owner(session).unwrap_or(current as u64 + 1), Ordering::Relaxed),
            Err(_) => self.left(),
        }
        result
    }

    async fn end(&self, session: &str) {
        self.signals[self.current()].end(session).await;
    }

    fn left(&self) {
        self.next.fetch_add(1, Ordering::Relaxed);
    }
}

/// A WHIP endpoint that records each attempt in the history.
struct RecordedWhip {
    endpoints: FailoverSignal,
    a: String,
    /// The seller's process, replaced after each unknown outcome.
    p: AtomicU64,
    recorder: Arc<Recorder>,
}

#[async_trait]
impl Signaling for RecordedWhip {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        let node = self.endpoints.current() as u64 + 1;
        let p = self.p.load(Ordering::Relaxed);
        let pending = self.recorder.invoke(p, admin_op(&self.a, "publish", Some(node)));
        let result = self.endpoints.offer(sdp).await;
        let st = if result.is_ok() { "ok" } else { "unk" };
        // An edge without an SFU passes the offer on, so only the response tells the origin.
        let node = result.is_ok().then(|| self.endpoints.at.load(Ordering::Relaxed));
        self.recorder.complete(pending, Completion { node, ..completion(st) });
        if result.is_err() {
            self.p.store(self.recorder.new_process(), Ordering::Relaxed);
        }
        result
    }

    async fn end(&self, session: &str) {
        self.endpoints.end(session).await;
    }

    fn left(&self) {
        self.endpoints.left();
    }
}

/// The send time of every frame, indexed by its full frame number.
#[derive(Default)]
struct SendTimes(Mutex<Vec<Nanos>>);

impl SendTimes {
    /// Records the next frame, or a resend of the latest one.
    fn sent(&self, number: u16, t: Nanos) {
        let mut times = self.0.lock();
        let newest = times.len().checked_sub(1).map(wire_number);
        match times.last_mut() {
            Some(last) if newest == Some(number) => *last = t,
            _ => times.push(t),
        }
    }

    /// Skips to the next cycle of numbers, because a new publisher counts from 0.
    fn restart(&self) {
        let mut times = self.0.lock();
        let length = times.len().next_multiple_of(0x8000);
        times.resize(length, 0);
    }

    /// The full number and send time of the latest frame with this 15-bit number.
    fn find(&self, number: u16) -> Option<(u64, Nanos)> {
        let times = self.0.lock();
        let newest = times.len().checked_sub(1)?;
        let back = usize::from(wire_number(newest).wrapping_sub(number) & 0x7fff);
        let n = newest.checked_sub(back)?;
        Some((n as u64, times[n]))
    }
}

/// The 15 bits of a frame number that are transmitted.
fn wire_number(n: usize) -> u16 {
    (n & 0x7fff) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_number_resolves_to_the_latest_frame() {
        let send_times = SendTimes::default();
        assert_eq!(send_times.find(0), None);
        for n in 0..40_000 {
            send_times.sent(wire_number(n), n as Nanos);
        }
        // Resending the latest frame does not advance the numbering.
        send_times.sent(wire_number(39_999), 50_000);
        for (number, found) in [
            (wire_number(39_999), Some((39_999, 50_000))),
            (wire_number(39_990), Some((39_990, 39_990))),
            // A number not yet reached in this cycle belongs to the previous one.
            (wire_number(40_000), Some((40_000 - 0x8000, 40_000 - 0x8000))),
        ] {
            assert_eq!(send_times.find(number), found, "{number}");
        }
        send_times.restart();
        send_times.sent(0, 60_000);
        assert_eq!(send_times.find(0), Some((0x1_0000, 60_000)));
    }
}
