//! The policy of a gate: which waiter gets a free slot, and how long a request may wait. It does no I/O.
//!
//! The highest class goes first, but each class has a minimum share of the admissions, and jobs keep a share of the
//! slots. Listings are held back while orders wait long, because each listing causes several steps of an order.
//!
//! Each class queues first in, first out, until a request times out. The class is then *congested*: only a few requests
//! wait, briefly, and the newest goes first. This is CoDel with adaptive LIFO, as in "Fail at Scale" (Maurer, 2015),
//! except that a standing queue is not congestion by itself. A burst that the node can serve within the longer wait is
//! never refused.

use crate::{Class, retry_schedule::RetrySchedule};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// How long a request may wait in a class that is not congested.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The same for commands, bids and orders. A burst of listings reaches them a second later, and refusing them would
/// waste it.
const IN_PROGRESS_WAIT_MAX: Duration = Duration::from_millis(1_500);
/// How long a request may wait in a congested class.
const CONGESTED_WAIT_MAX: Duration = Duration::from_millis(50);
/// A class is congested for this long after a refusal.
const CONGESTION_HOLD: Duration = Duration::from_millis(500);
/// Bounds the memory of a class's waiters, whatever the arrival rate.
const WAITERS_MAX: usize = 8_192;
/// Jobs are guaranteed one in this many slots, and at least one.
const SLOTS_PER_JOB_SLOT: usize = 4;
/// An order that waits longer than this holds listings back.
const ORDER_WAIT_TARGET: Duration = Duration::from_millis(100);
/// How long it does so: about the time in which the listings admitted so far become orders.
const LISTING_HOLD: Duration = Duration::from_secs(1);
/// Meanwhile, a listing beyond the minimum share starts only if less than one in this many slots is in use.
const SLOTS_PER_HELD_LISTING: usize = 8;

/// How long a request may wait at all of a node's gates together.
pub(crate) fn wait_budget(class: Class) -> Duration {
    match class {
        Class::Command | Class::Bid | Class::Order => IN_PROGRESS_WAIT_MAX,
        Class::Read | Class::Join | Class::Listing | Class::Background => WAIT_MAX,
    }
}

/// The admissions of higher classes after which a class gets the next slot.
fn overtakes_max(class: Class) -> u32 {
    match class {
        Class::Command | Class::Bid | Class::Order | Class::Read => 3,
        // Each admitted page sends several more requests, which go ahead of it.
        Class::Join => 7,
        // A sale is about ten admissions. With a share near that, listings would sustain an overload of orders.
        Class::Listing | Class::Background => 31,
    }
}

/// The latest return that is booked: when the web app gives up, or when a command or a bid has become useless.
fn retry_horizon(class: Class) -> Duration {
    match class {
        Class::Command | Class::Bid => Duration::from_secs(3),
        Class::Order | Class::Read | Class::Listing | Class::Background => Duration::from_secs(30),
        Class::Join => Duration::from_secs(300),
    }
}

/// Whether a waiter can be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Request,
    /// Waits without a limit. Its runner bounds how many do.
    Job,
}

/// A granted slot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    kind: Kind,
    generation: u64,
}

/// Identifies a waiter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ticket {
    class: Class,
    arrival: u64,
}

/// The slots granted in one generation that are still held.
#[derive(Clone, Copy, Default)]
struct Held {
    all: usize,
    jobs: usize,
}

struct ClassQueue<T> {
    /// By order of arrival.
    requests: BTreeMap<u64, T>,
    jobs: BTreeMap<u64, T>,
    congested_until: Instant,
    /// Admissions of higher classes since this one's last.
    overtakes: u32,
    retries: RetrySchedule,
}

impl<T> ClassQueue<T> {
    fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.jobs.is_empty()
    }

    /// A job goes in its order of arrival even in a congested class, where newer requests would starve it.
    fn pop(&mut self, now: Instant) -> Option<(Kind, T)> {
        let oldest_request = self.requests.keys().next().copied().unwrap_or(u64::MAX);
        if let Some(job) = self.jobs.first_entry().filter(|job| *job.key() < oldest_request) {
            return Some((Kind::Job, job.remove()));
        }
        let (_, request) = if now < self.congested_until {
            self.requests.pop_last()?
        } else {
            self.requests.pop_first()?
        };
        Some((Kind::Request, request))
    }
}

/// The slots and the waiters of one gate. `T` wakes a waiter.
pub(crate) struct Scheduler<T> {
    pub(crate) slots: usize,
    pub(crate) listings_held_until: Instant,
    generation: u64,
    current: Held,
    previous: Held,
    arrivals: u64,
    queues: [ClassQueue<T>; Class::ALL.len()],
}

impl<T> Scheduler<T> {
    pub(crate) fn new(slots: usize, now: Instant) -> Scheduler<T> {
        Scheduler {
            slots,
            listings_held_until: now,
            generation: 0,
            current: Held::default(),
            previous: Held::default(),
            arrivals: 0,
            queues: Class::ALL.map(|class| ClassQueue {
                requests: BTreeMap::new(),
                jobs: BTreeMap::new(),
                congested_until: now,
                overtakes: 0,
                retries: RetrySchedule::new(retry_horizon(class), now),
            }),
        }
    }

    pub(crate) fn in_use(&self) -> usize {
        self.current.all + self.previous.all
    }

    pub(crate) fn has_waiters(&self) -> bool {
        self.queues.iter().any(|queue| !queue.is_empty())
    }

    pub(crate) fn is_waiting(&self, class: Class) -> bool {
        !self.queues[class as usize].is_empty()
    }

    /// Whether a waiter calls for more slots. Listings that are held back do not, or the new slots would let them in.
    pub(crate) fn wants_slots(&self, now: Instant) -> bool {
        Class::ALL
            .into_iter()
            .any(|class| self.is_waiting(class) && !self.is_held_back(class, now))
    }

    fn is_held_back(&self, class: Class, now: Instant) -> bool {
        class == Class::Listing && now < self.listings_held_until
    }

    fn is_below_share(&self, class: Class) -> bool {
        self.queues[class as usize].overtakes >= overtakes_max(class)
    }

    /// The lowest classes start new chains of work, so beyond their share they leave slots to the steps that follow.
    fn has_room_for(&self, class: Class, now: Instant) -> bool {
        let slots = if class < Class::Listing || self.is_below_share(class) {
            self.slots
        } else if self.is_held_back(class, now) {
            self.slots.div_ceil(SLOTS_PER_HELD_LISTING)
        } else {
            self.slots.div_ceil(2)
        };
        self.in_use() < slots
    }

    fn is_below_job_share(&self) -> bool {
        self.current.jobs + self.previous.jobs < (self.slots / SLOTS_PER_JOB_SLOT).max(1)
    }

    fn grant(&mut self, class: Class, kind: Kind, now: Instant) -> Slot {
        if kind == Kind::Request {
            self.queues[class as usize].retries.count_admission(now);
        }
        self.queues[class as usize].overtakes = 0;
        for lower in &mut self.queues[class as usize + 1..] {
            lower.overtakes = lower.overtakes.saturating_add(1);
        }
        self.current.all += 1;
        self.current.jobs += usize::from(kind == Kind::Job);
        let generation = self.generation;
        Slot { kind, generation }
    }

    /// Takes a free slot. The caller drains `next` after each change, so that waiters go first.
    pub(crate) fn try_acquire(&mut self, class: Class, kind: Kind, now: Instant) -> Option<Slot> {
        let is_free = self.has_room_for(class, now) || kind == Kind::Job && self.is_below_job_share();
        is_free.then(|| self.grant(class, kind, now))
    }

    /// How long a request that arrives now may wait, or `None` if its queue is full.
    pub(crate) fn wait_max(&self, class: Class, now: Instant) -> Option<Duration> {
        let queue = &self.queues[class as usize];
        let (waiters_max, wait_max) = if now < queue.congested_until {
            // No more could be served in time, and a refusal is cheapest if it needs no timer.
            let servable = queue.retries.admissions_per_s(now) * CONGESTED_WAIT_MAX.as_secs_f64();
            (self.slots.max(servable as usize), CONGESTED_WAIT_MAX)
        } else {
            (WAITERS_MAX, wait_budget(class))
        };
        (queue.requests.len() < waiters_max.max(1)).then_some(wait_max)
    }

    pub(crate) fn enqueue(&mut self, class: Class, kind: Kind, waiter: T) -> Ticket {
        self.arrivals += 1;
        let (queue, arrival) = (&mut self.queues[class as usize], self.arrivals);
        match kind {
            Kind::Request => queue.requests.insert(arrival, waiter),
            Kind::Job => queue.jobs.insert(arrival, waiter),
        };
        Ticket { class, arrival }
    }

    /// Removes a waiter. Returns `None` if it has been granted a slot.
    pub(crate) fn cancel(&mut self, ticket: Ticket) -> Option<T> {
        let queue = &mut self.queues[ticket.class as usize];
        let request = queue.requests.remove(&ticket.arrival);
        request.or_else(|| queue.jobs.remove(&ticket.arrival))
    }

    /// The delay until a refused request should return. See [`RetrySchedule::book`].
    pub(crate) fn book_retry(&mut self, class: Class, now: Instant, jitter: f64) -> Duration {
        // A slot serves at least one request a second, but a join or a listing leads to several. The classes that a
        // crowd fills must together stay within what a starved node has to spare, or their retries keep it overloaded.
        let slots = match class {
            Class::Read => self.slots / 2,
            Class::Join => self.slots / 4,
            Class::Listing => self.slots / SLOTS_PER_HELD_LISTING,
            _ => self.slots,
        };
        self.queues[class as usize]
            .retries
            .book(now, slots.max(1) as f64, jitter)
    }

    /// Like `book_retry`, but leaves the time free.
    pub(crate) fn next_retry(&self, class: Class, now: Instant) -> Duration {
        self.queues[class as usize].retries.peek(now)
    }

    /// Records that a request could not get a slot in time.
    pub(crate) fn congest(&mut self, class: Class, now: Instant) {
        self.queues[class as usize].congested_until = now + CONGESTION_HOLD;
    }

    pub(crate) fn is_congested(&self, class: Class, now: Instant) -> bool {
        now < self.queues[class as usize].congested_until
    }

    /// Records how long a waiter was queued, whether or not it got a slot.
    pub(crate) fn record_wait(&mut self, ticket: Ticket, waited: Duration, now: Instant) {
        if ticket.class == Class::Order {
            self.record_order_wait(waited, now);
        }
    }

    /// Records how long an order was queued, on any node.
    pub(crate) fn record_order_wait(&mut self, waited: Duration, now: Instant) {
        if waited > ORDER_WAIT_TARGET {
            self.listings_held_until = now + LISTING_HOLD;
        }
    }

    /// Grants a slot to the next waiter, if one may have it.
    pub(crate) fn next(&mut self, now: Instant) -> Option<(T, Slot)> {
        if self.is_below_job_share() {
            let oldest = |class: Class| Some((*self.queues[class as usize].jobs.keys().next()?, class));
            if let Some((arrival, class)) = Class::ALL.into_iter().filter_map(oldest).min() {
                let job = self.queues[class as usize].jobs.remove(&arrival)?;
                return Some((job, self.grant(class, Kind::Job, now)));
            }
        }
        let mut ready = Class::ALL
            .into_iter()
            .filter(|class| self.is_waiting(*class) && self.has_room_for(*class, now));
        // The lowest first, because its admission counts against no higher class's share.
        let below_share = ready.clone().rfind(|class| self.is_below_share(*class));
        let class = below_share.or_else(|| ready.next())?;
        let (kind, waiter) = self.queues[class as usize].pop(now)?;
        Some((waiter, self.grant(class, kind, now)))
    }

    pub(crate) fn release(&mut self, slot: Slot) {
        let held = match self.generation - slot.generation {
            0 => &mut self.current,
            1 => &mut self.previous,
            _ => return,
        };
        held.all -= 1;
        held.jobs -= usize::from(slot.kind == Kind::Job);
    }

    /// Frees the slots that were granted before the previous call. Their holders are waiting for something other than
    /// the CPU, such as a payment provider or a slow client.
    pub(crate) fn expire_leases(&mut self) {
        self.generation += 1;
        self.previous = std::mem::take(&mut self.current);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A scheduler whose slots are all held by reads.
    fn full(slots: usize, now: Instant) -> (Scheduler<&'static str>, Vec<Slot>) {
        let mut scheduler = Scheduler::new(slots, now);
        let held: Vec<Slot> = std::iter::from_fn(|| scheduler.try_acquire(Class::Read, Kind::Request, now)).collect();
        assert_eq!(held.len(), slots);
        (scheduler, held)
    }

    /// The order in which the waiters are served, one at a time.
    fn serve_all(scheduler: &mut Scheduler<&'static str>, mut held: Slot, now: Instant) -> Vec<&'static str> {
        let serve = || {
            scheduler.release(held);
            let (waiter, slot) = scheduler.next(now)?;
            held = slot;
            Some(waiter)
        };
        std::iter::from_fn(serve).collect()
    }

    #[test]
    fn higher_classes_go_first_whenever_they_arrive() {
        let now = Instant::now();
        let (mut scheduler, held) = full(1, now);
        for class in Class::ALL.into_iter().rev() {
            scheduler.enqueue(class, Kind::Request, class.name());
        }
        assert!(scheduler.next(now).is_none());
        assert_eq!(serve_all(&mut scheduler, held[0], now), Class::ALL.map(Class::name));
    }

    #[test]
    fn a_congested_class_serves_the_newest_first_until_the_refusals_stop() {
        let began = Instant::now();
        for (now, wait, order) in [
            (began, CONGESTED_WAIT_MAX, ["new", "old"]),
            (began + CONGESTION_HOLD, WAIT_MAX, ["old", "new"]),
        ] {
            let (mut scheduler, held) = full(1, began);
            scheduler.congest(Class::Read, began);
            assert_eq!(scheduler.wait_max(Class::Read, now), Some(wait));
            assert_eq!(scheduler.wait_max(Class::Order, now), Some(IN_PROGRESS_WAIT_MAX));
            scheduler.enqueue(Class::Read, Kind::Request, "old");
            scheduler.enqueue(Class::Read, Kind::Request, "new");
            assert_eq!(serve_all(&mut scheduler, held[0], now), order);
        }
    }

    #[test]
    fn listings_leave_half_of_the_slots_to_orders() {
        let now = Instant::now();
        let mut scheduler = Scheduler::<()>::new(8, now);
        let mut take_all = |class| std::iter::from_fn(|| scheduler.try_acquire(class, Kind::Request, now)).count();
        assert_eq!([take_all(Class::Listing), take_all(Class::Order)], [4, 4]);
    }

    #[test]
    fn jobs_keep_their_share_under_a_flood_of_commands() {
        let now = Instant::now();
        let (mut scheduler, held) = full(8, now);
        for _ in 0..5 {
            scheduler.enqueue(Class::Command, Kind::Request, "command");
            scheduler.enqueue(Class::Background, Kind::Job, "job");
        }
        let (first, second) = (scheduler.next(now).unwrap(), scheduler.next(now).unwrap());
        assert_eq!([first.0, second.0], ["job", "job"]);
        assert!(scheduler.next(now).is_none());
        scheduler.release(first.1);
        assert_eq!(scheduler.next(now).unwrap().0, "job");
        held[..3].iter().for_each(|slot| scheduler.release(*slot));
        assert_eq!(scheduler.next(now).unwrap().0, "command");
    }

    #[test]
    fn newer_requests_do_not_starve_a_job_of_their_class() {
        let now = Instant::now();
        let mut scheduler = Scheduler::new(2, now);
        scheduler.try_acquire(Class::Background, Kind::Job, now).unwrap();
        let held = scheduler.try_acquire(Class::Order, Kind::Request, now).unwrap();
        scheduler.congest(Class::Order, now);
        scheduler.enqueue(Class::Order, Kind::Job, "job");
        scheduler.enqueue(Class::Order, Kind::Request, "request");
        assert_eq!(serve_all(&mut scheduler, held, now), ["job", "request"]);
    }

    #[test]
    fn a_slot_that_is_held_for_long_is_freed_once() {
        let (mut scheduler, held) = full(2, Instant::now());
        scheduler.expire_leases();
        scheduler.release(held[0]);
        assert_eq!(scheduler.in_use(), 1);
        scheduler.expire_leases();
        assert_eq!(scheduler.in_use(), 0);
        scheduler.release(held[1]);
        assert_eq!(scheduler.in_use(), 0);
    }

    #[test]
    fn a_full_queue_takes_no_more_requests() {
        let now = Instant::now();
        let (mut scheduler, _) = full(1, now);
        let enqueue = |_| scheduler.enqueue(Class::Read, Kind::Request, "");
        let tickets: Vec<Ticket> = (0..WAITERS_MAX).map(enqueue).collect();
        assert_eq!(scheduler.wait_max(Class::Read, now), None);
        assert!(scheduler.cancel(tickets[7]).is_some());
        assert_eq!(scheduler.wait_max(Class::Read, now), Some(WAIT_MAX));
        scheduler.congest(Class::Read, now);
        assert_eq!(scheduler.wait_max(Class::Read, now), None);
    }

    #[test]
    fn every_class_keeps_a_share_under_a_flood_of_all_classes() {
        let now = Instant::now();
        let (mut scheduler, held) = full(1, now);
        for class in Class::ALL {
            for _ in 0..1_000 {
                scheduler.enqueue(class, Kind::Request, class.name());
            }
        }
        let served = serve_all(&mut scheduler, held[0], now);
        let counts = Class::ALL.map(|class| served[..1_000].iter().filter(|name| **name == class.name()).count());
        for (count, least) in counts.into_iter().zip([340, 110, 150, 200, 110, 29, 30]) {
            assert!(count >= least, "{counts:?}");
        }
    }

    #[test]
    fn listings_that_are_held_back_keep_their_share_and_ask_for_no_slots() {
        let now = Instant::now();
        let (mut scheduler, _) = full(8, now);
        scheduler.slots = 40;
        scheduler.listings_held_until = now + LISTING_HOLD;
        scheduler.enqueue(Class::Listing, Kind::Request, "first");
        scheduler.enqueue(Class::Listing, Kind::Request, "second");
        assert!(!scheduler.wants_slots(now) && scheduler.wants_slots(now + LISTING_HOLD));
        for _ in 8..overtakes_max(Class::Listing) {
            assert!(scheduler.next(now).is_none());
            scheduler.try_acquire(Class::Order, Kind::Request, now).unwrap();
        }
        assert_eq!(scheduler.next(now).unwrap().0, "first");
        assert!(scheduler.next(now).is_none());
    }
}
