//! A chat bot: sends a message at random intervals.

use super::AuctionTracker;
use crate::{SeededRng, Socket, SocketEvent, SocketEvents};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Configuration of a [`Chatter`].
#[derive(Clone, Debug)]
pub struct ChatterOptions {
    /// The auction to chat in.
    pub auction: String,
    /// RNG seed.
    pub seed: u64,
    /// Minimum pause between messages.
    pub pause_min: Duration,
    /// Maximum pause between messages.
    pub pause_max: Duration,
    /// Messages to choose from. If empty, built-in phrases are used.
    pub phrases: Vec<String>,
    /// Maximum number of messages.
    pub lines_max: u64,
}

/// Message counts of a chat bot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChatterReport {
    /// Messages sent.
    pub said: u64,
    /// Own messages that the server echoed.
    pub placed: u64,
    /// Messages received from anyone.
    pub heard: u64,
}

/// The default phrases.
const PHRASES: &[&str] = &[
    "와 예쁘다",
    "What a beauty!",
    "배송은 며칠 걸리나요?",
    "Going up fast",
    "색상이 실물과 같나요?",
    "One more for me",
    "한 번만 더 보여 주세요",
    "Is the box included?",
    "시간이 줄어든다!",
    "Good luck, everyone",
];

/// A chatting bot on its own socket.
pub struct Chatter {
    socket: Socket,
    notices: SocketEvents,
    options: ChatterOptions,
}

impl Chatter {
    /// Creates a bot that uses `socket`, which must be authenticated.
    #[must_use]
    pub fn new(socket: Socket, notices: SocketEvents, options: ChatterOptions) -> Chatter {
        Chatter {
            socket,
            notices,
            options,
        }
    }

    /// Chats until the auction closes, the message limit is reached, or `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) -> ChatterReport {
        let mut rng = SeededRng::new(self.options.seed);
        let (mut view, mut report) = (AuctionTracker::default(), ChatterReport::default());
        let mut unacked: Vec<String> = Vec::new();
        self.socket.join(&self.options.auction).await;
        while report.said < self.options.lines_max && !view.closed() {
            let pause = rng.between(
                self.options.pause_min.as_millis() as u64,
                self.options.pause_max.as_millis() as u64,
            );
            let until = tokio::time::Instant::now() + Duration::from_millis(pause);
            loop {
                tokio::select! {
                    () = stop.cancelled() => return report,
                    () = tokio::time::sleep_until(until) => break,
                    notice = self.notices.recv() => {
                        let Some(notice) = notice else { return report };
                        if let SocketEvent::Chat { line, .. } = &notice {
                            report.heard += 1;
                            let before = unacked.len();
                            unacked.retain(|id| *id != line.id);
                            report.placed += (before - unacked.len()) as u64;
                        }
                        view.take(&self.options.auction, &notice);
                    }
                }
            }
            let text = match rng.pick(&self.options.phrases) {
                Some(phrase) => phrase.clone(),
                None => rng.pick(PHRASES).copied().unwrap_or("!").into(),
            };
            let id = rng.id("c-");
            self.socket.chat(&self.options.auction, &id, &text).await;
            unacked.push(id);
            report.said += 1;
        }
        report
    }
}
