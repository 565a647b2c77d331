//! Keeps a crowd of bidding sockets from lengthening the run queue, through which every close reaches its viewers.
//!
//! While the scheduler lags, a session that has just handled frames waits for a turn before it reads again. Its next
//! frames collect in the kernel and are then read in one batch. A socket that has been quiet is read at once.

use std::time::Duration;
use tokio::sync::Semaphore;

/// The scheduler lag above which reads are paced: twice the target of admission control, so that bids are slowed only
/// after other work has been shed.
pub(super) const LAG_MIN: Duration = Duration::from_millis(40);
/// The paced sessions that may be runnable at a time, per worker thread.
const TURNS_PER_WORKER: usize = 32;

/// The turns of one edge's sessions.
pub struct ReadPacing(Semaphore);

impl Default for ReadPacing {
    fn default() -> ReadPacing {
        let workers = std::thread::available_parallelism().map_or(1, usize::from);
        ReadPacing(Semaphore::new(workers * TURNS_PER_WORKER))
    }
}

impl ReadPacing {
    /// Waits in line, and then for one pass through the run queue.
    #[erased::boxed]
    pub(super) async fn take_turn(&self) {
        let _turn = self.0.acquire().await;
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[tokio::test]
    async fn one_pass_lets_only_as_many_sessions_read_as_there_are_turns() {
        let pacing = ReadPacing(Semaphore::new(3));
        let mut waiting: Vec<_> = (0..10).map(|_| pacing.take_turn()).collect();
        let mut finished = Vec::new();
        while !waiting.is_empty() {
            let before = waiting.len();
            waiting.retain_mut(|turn| turn.now_or_never().is_none());
            finished.push(before - waiting.len());
        }
        assert_eq!(finished, [0, 3, 3, 3, 1]);
    }
}
