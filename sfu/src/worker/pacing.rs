//! Serves the viewers that wait for their send budget. They have their own timer, so that one slow link does not make
//! the worker visit every viewer of the stream.

use super::Worker;
use std::time::{Duration, Instant};

const PACING_INTERVAL: Duration = Duration::from_millis(5);

/// The viewers that have more to send.
#[derive(Default)]
pub(super) struct PacedViewers {
    numbers: Vec<u64>,
    pub(super) due: Option<Instant>,
}

impl PacedViewers {
    pub(super) fn add(&mut self, number: u64) {
        if let Err(place) = self.numbers.binary_search(&number) {
            self.numbers.insert(place, number);
        }
        self.due.get_or_insert_with(|| Instant::now() + PACING_INTERVAL);
    }
}

impl Worker {
    pub(super) fn serve_paced(&mut self, now: Instant) {
        if self.paced.due.is_none_or(|due| now < due) {
            return;
        }
        let mut numbers = std::mem::take(&mut self.paced.numbers);
        numbers.retain(|number| {
            let Some(viewer) = self.viewers.get_mut(number) else {
                return false;
            };
            let outcome = viewer.send_pending(self.clock, None, &mut self.reads, &mut self.send_batch);
            // The next viewer may watch another stream.
            self.reads.clear();
            self.flush();
            self.sent.increment(outcome.sent);
            outcome.has_more
        });
        self.paced.due = (!numbers.is_empty()).then(|| Instant::now() + PACING_INTERVAL);
        self.paced.numbers = numbers;
    }
}
