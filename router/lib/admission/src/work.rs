//! The admitted request that the current task is serving: its class, its deadline, and whether it has had an effect.
//!
//! A request is *sheddable* until it may have written something. From then on no node refuses its calls, because the
//! client could not be told that nothing happened. Code outside a [`Work`], such as a job, is never sheddable.

use crate::{Busy, Class};
use std::{any::Any, cell::Cell, time::Duration};
use tokio::time::Instant;

tokio::task_local! {
    static WORK: Work;
}

/// An admitted request, or a call that another node makes for one.
pub struct Work {
    class: Class,
    deadline: Option<Instant>,
    is_remote: bool,
    has_effect: Cell<bool>,
    pending_writes: Cell<u32>,
    refusal: Cell<Option<Busy>>,
    /// The time spent in the queues of gates, including the calling node's.
    waited: Cell<Duration>,
    /// A turn that the request took early, and has not used yet.
    reserved: Cell<Option<Box<dyn Any + Send>>>,
}

impl Work {
    /// A client's request.
    #[must_use]
    pub fn new(class: Class, deadline: Option<Instant>) -> Work {
        Work {
            class,
            deadline,
            is_remote: false,
            has_effect: Cell::new(false),
            pending_writes: Cell::new(0),
            refusal: Cell::new(None),
            waited: Cell::new(Duration::ZERO),
            reserved: Cell::new(None),
        }
    }

    /// Another node's call. Its own calls are not queued at further nodes, where they could wait in a cycle.
    #[must_use]
    pub fn remote(class: Class, deadline: Option<Instant>) -> Work {
        Work {
            is_remote: true,
            ..Work::new(class, deadline)
        }
    }

    /// Counts the time that the request has spent in the calling node's queues.
    #[must_use]
    pub fn having_waited(self, waited: Duration) -> Work {
        self.waited.set(waited);
        self
    }

    /// Runs the request. Also returns the refusal of one of its steps, unless the request may have had an effect.
    pub async fn run<F: Future>(self, request: F) -> (F::Output, Option<Busy>) {
        let refusal = |work: &Work| {
            let is_clean = !work.has_effect.get() && work.pending_writes.get() == 0;
            work.refusal.get().filter(|_| is_clean)
        };
        WORK.scope(self, async { (request.await, WORK.with(refusal)) }).await
    }
}

fn with<T>(read: impl FnOnce(&Work) -> Option<T>) -> Option<T> {
    WORK.try_with(read).ok().flatten()
}

fn update(change: impl FnOnce(&Work)) {
    // An error means that the task serves no request.
    let _ = WORK.try_with(change);
}

/// The current request's class, if this node may still refuse it.
#[must_use]
pub fn sheddable_class() -> Option<Class> {
    with(|work| (!work.has_effect.get()).then_some(work.class))
}

/// The current request's class, if another node may refuse its next call.
#[must_use]
pub fn class_for_calls() -> Option<Class> {
    with(|work| (!work.has_effect.get() && !work.is_remote).then_some(work.class))
}

/// The time until the current request's deadline.
#[must_use]
pub fn time_left() -> Option<Duration> {
    with(|work| work.deadline).map(|deadline| deadline.saturating_duration_since(Instant::now()))
}

/// Records that a step of the current request was refused. The caller then fails with its own transient error.
pub fn note_refusal(busy: Busy) {
    update(|work| work.refusal.set(Some(busy)));
}

/// Ends the current request's sheddable phase, because it has had an effect or is about to.
pub fn stop_shedding() {
    update(|work| work.has_effect.set(true));
}

/// How long the current request has waited in queues.
#[must_use]
pub fn waited() -> Duration {
    with(|work| Some(work.waited.get())).unwrap_or_default()
}

/// Takes a total instead of an increment, so that concurrent waits of one request count once.
pub(crate) fn note_waited(total: Duration) {
    update(|work| work.waited.set(work.waited.get().max(total)));
}

/// Keeps a turn until the current request needs it or ends.
pub(crate) fn reserve(permit: Box<dyn Any + Send>) {
    update(|work| work.reserved.set(Some(permit)));
}

pub(crate) fn take_reserved() -> Option<Box<dyn Any + Send>> {
    with(|work| work.reserved.take())
}

/// A write of the current request that another node may still refuse. Dropping it counts the write as an effect.
pub struct PendingWrite {
    may_apply: bool,
}

impl PendingWrite {
    /// Call it before the write is sent.
    #[must_use]
    pub fn begin() -> PendingWrite {
        update(|work| work.pending_writes.set(work.pending_writes.get() + 1));
        PendingWrite { may_apply: true }
    }

    /// Ends a write that definitely did not happen.
    pub fn without_effect(mut self) {
        self.may_apply = false;
    }
}

impl Drop for PendingWrite {
    fn drop(&mut self) {
        update(|work| {
            work.pending_writes.set(work.pending_writes.get().saturating_sub(1));
            work.has_effect.set(work.has_effect.get() || self.may_apply);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Busy = Busy { retry_after_ms: 700 };

    async fn refusal_after(steps: impl FnOnce()) -> Option<Busy> {
        Work::new(Class::Order, None).run(async { steps() }).await.1
    }

    #[tokio::test]
    async fn a_refused_first_write_is_a_refusal_of_the_request() {
        let refusal = refusal_after(|| {
            let write = PendingWrite::begin();
            assert_eq!(class_for_calls(), Some(Class::Order));
            note_refusal(BUSY);
            write.without_effect();
        });
        assert_eq!(refusal.await, Some(BUSY));
    }

    #[tokio::test]
    async fn a_request_that_may_have_written_is_never_reported_as_refused() {
        // A read is refused beside a write, which is then cancelled with an unknown outcome.
        let refusal = refusal_after(|| {
            let write = PendingWrite::begin();
            note_refusal(BUSY);
            drop(write);
            assert_eq!((sheddable_class(), class_for_calls()), (None, None));
        });
        assert_eq!(refusal.await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_remote_call_passes_on_its_deadline_but_not_its_class() {
        let second = Duration::from_secs(1);
        let read = async { (time_left(), sheddable_class(), class_for_calls()) };
        let work = Work::remote(Class::Read, Some(Instant::now() + second));
        assert_eq!(work.run(read).await.0, (Some(second), Some(Class::Read), None));
        assert_eq!((time_left(), sheddable_class()), (None, None));
    }
}
