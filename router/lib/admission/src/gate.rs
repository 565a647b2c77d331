//! A gate: a semaphore with priorities, whose queues are bounded by waiting time. `scheduler` holds its policy.

use crate::{
    Busy, Class,
    scheduler::{Kind, Scheduler, Slot, Ticket, wait_budget},
    work,
};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

/// A cheaply cloneable handle to a gate.
#[derive(Clone)]
pub struct Gate(Arc<Mutex<Scheduler<oneshot::Sender<Permit>>>>);

/// A slot of a gate. Dropping it admits the next waiter.
pub struct Permit {
    gate: Gate,
    slot: Slot,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.gate.update(|scheduler| scheduler.release(self.slot));
    }
}

/// A place in a queue, which is given up on drop.
struct Waiter<'a> {
    gate: &'a Gate,
    ticket: Ticket,
    queued_at: Instant,
    granted: oneshot::Receiver<Permit>,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut scheduler = self.gate.0.lock();
        scheduler.cancel(self.ticket);
        scheduler.record_wait(self.ticket, now - self.queued_at, now);
    }
}

/// Whether a refused client can read its retry delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// It returns after the delay, so that time is booked for it.
    Booked,
    /// It gets the delay from a second request, as a browser does after a refused WebSocket upgrade.
    Unbooked,
}

enum Entry<'a> {
    Admitted(Permit),
    /// With the longest that a request may wait.
    Queued(Waiter<'a>, Option<Duration>),
}

impl Gate {
    /// A gate with this many slots.
    #[must_use]
    pub fn new(slots: usize) -> Gate {
        Gate(Arc::new(Mutex::new(Scheduler::new(slots, Instant::now()))))
    }

    /// Waits for a slot for a request, within what the current request's earlier waits have left of its budget.
    ///
    /// # Errors
    /// If none becomes free in time.
    #[erased::boxed]
    pub async fn admit(&self, class: Class) -> Result<Permit, Busy> {
        self.admit_leaving(class, Duration::ZERO, Retry::Booked).await
    }

    /// Like [`Gate::admit`], but leaves `spare` of the budget for the request's next gate.
    pub(crate) async fn admit_leaving(&self, class: Class, spare: Duration, retry: Retry) -> Result<Permit, Busy> {
        let (mut waiter, wait_max) = match self.enter(class, Kind::Request) {
            Entry::Admitted(permit) => return Ok(permit),
            Entry::Queued(waiter, wait_max) => (waiter, wait_max),
        };
        let waited_before = work::waited();
        let budget = wait_budget(class).saturating_sub(waited_before + spare);
        if let Some(wait_max) = wait_max
            && let Ok(Ok(permit)) = timeout(wait_max.min(budget), &mut waiter.granted).await
        {
            work::note_waited(waited_before + waiter.queued_at.elapsed());
            return Ok(permit);
        }
        drop(waiter);
        let (now, mut scheduler) = (Instant::now(), self.0.lock());
        // A request that spent most of its budget elsewhere does not show that this gate is congested.
        if waited_before <= wait_budget(class) / 2 {
            scheduler.congest(class, now);
        }
        let delay = match retry {
            Retry::Booked => scheduler.book_retry(class, now, rand::random()),
            Retry::Unbooked => scheduler.next_retry(class, now),
        };
        drop(scheduler);
        Err(Busy::new(class, delay))
    }

    /// Waits for a slot for a job, for as long as it takes. The caller must bound the number of jobs that wait.
    #[erased::boxed]
    pub async fn admit_job(&self, class: Class) -> Permit {
        loop {
            match self.enter(class, Kind::Job) {
                Entry::Admitted(permit) => break permit,
                Entry::Queued(mut waiter, _) => {
                    if let Ok(permit) = (&mut waiter.granted).await {
                        break permit;
                    }
                }
            }
        }
    }

    fn enter(&self, class: Class, kind: Kind) -> Entry<'_> {
        let (now, mut scheduler) = (Instant::now(), self.0.lock());
        if let Some(slot) = scheduler.try_acquire(class, kind, now) {
            let gate = self.clone();
            return Entry::Admitted(Permit { gate, slot });
        }
        let (wait_max, (sender, granted)) = (scheduler.wait_max(class, now), oneshot::channel());
        let waiter = Waiter {
            gate: self,
            ticket: scheduler.enqueue(class, kind, sender),
            queued_at: now,
            granted,
        };
        Entry::Queued(waiter, wait_max)
    }

    /// Changes the scheduler, and then wakes every waiter that has a slot.
    pub(crate) fn update<R>(&self, change: impl FnOnce(&mut Scheduler<oneshot::Sender<Permit>>) -> R) -> R {
        let (now, mut scheduler) = (Instant::now(), self.0.lock());
        let result = change(&mut scheduler);
        let granted: Vec<_> = std::iter::from_fn(|| scheduler.next(now)).collect();
        // A waiter that has just left returns its permit, whose drop takes the lock.
        drop(scheduler);
        for (waiter, slot) in granted {
            let gate = self.clone();
            drop(waiter.send(Permit { gate, slot }));
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn a_burst_that_fits_in_the_wait_is_served_whole() {
        let gate = Gate::new(2);
        let mut requests = tokio::task::JoinSet::new();
        for _ in 0..100 {
            let gate = gate.clone();
            requests.spawn(async move {
                let _permit = gate.admit(Class::Read).await?;
                sleep(Duration::from_millis(10)).await;
                Ok::<_, Busy>(())
            });
        }
        assert!(requests.join_all().await.iter().all(Result::is_ok));
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_are_quick_and_spread_once_a_request_has_timed_out() {
        let gate = Gate::new(1);
        let held = gate.admit(Class::Read).await.unwrap();
        assert!(gate.admit(Class::Read).await.is_err());
        let (began, mut delays) = (Instant::now(), std::collections::BTreeSet::new());
        for _ in 0..10 {
            delays.insert(gate.admit(Class::Read).await.err().unwrap().retry_after_ms);
        }
        assert!(began.elapsed() <= Duration::from_millis(10 * 51));
        assert!(delays.len() > 5, "{delays:?}");
        assert!(delays.iter().all(|ms| (250..=11_000).contains(ms)), "{delays:?}");
        drop(held);
        assert!(gate.admit(Class::Read).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_waiter_leaks_neither_its_place_nor_a_slot() {
        let gate = Gate::new(1);
        let held = gate.admit(Class::Read).await.unwrap();
        let (mut early, mut late) = (gate.admit(Class::Bid), gate.admit(Class::Bid));
        assert!(timeout(Duration::ZERO, &mut early).await.is_err());
        assert!(timeout(Duration::ZERO, &mut late).await.is_err());
        drop(early);
        // The slot goes to `late`, which leaves without taking it.
        drop(held);
        drop(late);
        let state = gate.update(|scheduler| (scheduler.in_use(), scheduler.has_waiters()));
        assert_eq!(state, (0, false));
    }

    #[tokio::test(start_paused = true)]
    async fn listings_are_held_back_after_an_order_has_waited_long() {
        for (order_wait_ms, pause_ms, listings) in [(50, 0, 8), (200, 0, 2), (200, 1_000, 8)] {
            let gate = Gate::new(0);
            let open = async {
                sleep(Duration::from_millis(order_wait_ms)).await;
                gate.update(|scheduler| scheduler.slots = 16);
            };
            drop(tokio::join!(gate.admit(Class::Order), open).0.unwrap());
            sleep(Duration::from_millis(pause_ms)).await;
            let mut admitted = Vec::new();
            while let Ok(permit) = gate.admit(Class::Listing).await {
                admitted.push(permit);
            }
            assert_eq!(admitted.len(), listings, "{order_wait_ms} ms, {pause_ms} ms ago");
        }
    }
}
