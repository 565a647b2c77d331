//! Delivers a room's frames to its viewers in rounds.
//!
//! Each join mode has its own group of viewers and its own pace. A round brings every viewer of a group to the same
//! point of the room's buffers, so the next round finds them there, frames its bytes once and writes them straight to
//! each socket (`round`). A session task runs only for a viewer that is new, slow or behind (`member`).
//!
//! A cooldown follows each round, so that a busy room coalesces its updates. An urgent update skips the cooldown and
//! replaces a round in progress. The new round continues with the viewers that have waited longest.
//!
//! ```text
//!   event, chat --> wake ---------.   cooldown: up to 50 ms, or 250 ms in state mode
//!                                  +--> round: core 1: 16 writes | yield | 16 writes | …
//!   close, stall --> wake_now ----'            core 2: 16 writes | yield | …
//! ```

mod member;
mod round;
#[cfg(test)]
mod tests;

use super::event_buffer::{Cursor, Head, Mode, ReadOutcome, ReadRequest, RoomState};
use auction::AuctionId;
use futures_util::FutureExt as _;
use member::Members;
pub(super) use member::Membership;
pub use member::Outlet;
use parking_lot::{Mutex, RwLock};
use round::Round;
use router_core::{
    frames::{ServerFrame, encode},
    util::frame_buffer::FrameBuffer,
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Notify,
    time::{self, Instant},
};

/// Keeps a room's fan-out to a few percent of a core.
const COOLDOWN_PER_VIEWER: Duration = Duration::from_micros(500);
/// Twenty price updates per second look continuous.
const MAX_COOLDOWN: Duration = Duration::from_millis(50);
const STATE_COOLDOWN: Duration = Duration::from_millis(250);

/// The viewers of one room.
pub(super) struct Fanout {
    events: Arc<Group>,
    state: Arc<Group>,
}

impl Fanout {
    pub(super) fn new(auction: &AuctionId, buffers: &Arc<Mutex<RoomState>>, lag_max: u64) -> Fanout {
        let group = |mode| {
            Arc::new(Group {
                mode,
                auction: auction.clone(),
                buffers: buffers.clone(),
                lag_max,
                members: RwLock::default(),
                pending: Notify::new(),
                urgent: Notify::new(),
            })
        };
        Fanout {
            events: group(Mode::Events),
            state: group(Mode::State),
        }
    }

    pub(super) fn group(&self, mode: Mode) -> &Arc<Group> {
        match mode {
            Mode::Events => &self.events,
            Mode::State => &self.state,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.events.len() + self.state.len()
    }

    /// Starts a round for all viewers after their cooldowns.
    pub(super) fn wake(&self) {
        self.events.wake();
        self.state.wake();
    }

    /// Starts a round for all viewers immediately.
    pub(super) fn wake_now(&self) {
        self.events.wake_now();
        self.state.wake_now();
    }

    /// The fan-out loop. Never returns.
    pub(super) async fn run(&self) {
        tokio::join!(self.events.run(), self.state.run());
    }
}

/// The viewers of one room that joined in the same mode.
pub(super) struct Group {
    mode: Mode,
    auction: AuctionId,
    buffers: Arc<Mutex<RoomState>>,
    lag_max: u64,
    members: RwLock<Members>,
    pending: Notify,
    urgent: Notify,
}

impl Group {
    fn len(&self) -> usize {
        self.members.read().len()
    }

    /// Starts a round after the cooldown. An empty group needs none, because a new viewer reads for itself.
    pub(super) fn wake(&self) {
        if self.len() > 0 {
            self.pending.notify_one();
        }
    }

    /// Starts a round immediately.
    pub(super) fn wake_now(&self) {
        if self.len() > 0 {
            self.urgent.notify_one();
        }
    }

    async fn run(self: &Arc<Self>) {
        let (mut cooldown_end, mut first_slot) = (Instant::now(), 0);
        loop {
            tokio::select! {
                () = self.urgent.notified() => {}
                () = async { self.pending.notified().await; time::sleep_until(cooldown_end).await } => {}
            }
            let mut is_finished = false;
            while !is_finished {
                // The round covers everything published so far, so drop a pending wake-up.
                let _ = self.pending.notified().now_or_never();
                let round = Arc::new(Round::new(self.clone(), first_slot));
                is_finished = tokio::select! {
                    biased;
                    () = self.urgent.notified() => false,
                    () = round.run() => true,
                };
                first_slot = round.next_slot();
            }
            cooldown_end = Instant::now() + cooldown(self.mode, self.len());
        }
    }

    /// Moves a cursor towards `head`, and appends the frames in between in this group's format.
    fn read(&self, at: &mut Cursor, head: &Head, request: ReadRequest, out: &mut FrameBuffer) -> ReadOutcome {
        let mut frames = Vec::new();
        let outcome = self.buffers.lock().read(at, head, request, &mut frames);
        match self.mode {
            Mode::Events => frames.iter().for_each(|frame| out.push_text(frame)),
            Mode::State if frames.is_empty() => {}
            Mode::State => {
                let nested = frames.iter().filter_map(|frame| serde_json::from_str(frame).ok());
                out.push_text(&encode(&ServerFrame::Batch {
                    a: self.auction.as_str(),
                    frames: nested.collect(),
                }));
            }
        }
        outcome
    }

    /// A request for all frames that every viewer gets.
    fn request(&self) -> ReadRequest {
        ReadRequest {
            mode: self.mode,
            lag_max: self.lag_max,
            limit: usize::MAX,
            author: None,
            awaits_snapshot: false,
        }
    }
}

fn cooldown(mode: Mode, viewers: usize) -> Duration {
    let viewers = u32::try_from(viewers).unwrap_or(u32::MAX);
    match mode {
        Mode::Events => COOLDOWN_PER_VIEWER.saturating_mul(viewers).min(MAX_COOLDOWN),
        Mode::State => STATE_COOLDOWN,
    }
}
