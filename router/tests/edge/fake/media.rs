//! In-memory item media: the real state machine on tokio's clock.

use auction::{
    Actor, AuctionId, Id, Reason, Rights,
    goods::{Ask, Galleries, Job, Kind, Shown, Sought, Stage, Step, first},
};
use parking_lot::Mutex;
use std::sync::OnceLock;
use tokio::{sync::watch, time::Instant};

/// The clock's initial value. It is far in the future, so that no job looks overdue by the wall clock.
pub(crate) const NOW_MS: u64 = 4_000_000_000_000;

#[derive(Default)]
pub(crate) struct FakeMedia {
    galleries: Mutex<Galleries>,
    /// Each job query, with the node that received it.
    queries: Mutex<Vec<(u64, Sought)>>,
    changed: watch::Sender<()>,
    since: OnceLock<Instant>,
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

impl FakeMedia {
    fn now_ms(&self) -> u64 {
        NOW_MS + self.since.get_or_init(Instant::now).elapsed().as_millis() as u64
    }

    /// Adds an image that the edge's node has claimed `times` times without finishing. Beyond the attempt limit it is
    /// given up.
    pub(crate) fn add_claimed(&self, auction: &str, good: &str, times: u32) {
        let add = Step::Add {
            id: id(good),
            kind: Kind::Picture,
            name: "a.png".into(),
            node: 1,
            for_ms: 0,
        };
        let take = Step::Take {
            id: id(good),
            node: 1,
            for_ms: 0,
        };
        let mut galleries = self.galleries.lock();
        for n in 0..times {
            let (who, rights, step) = match n {
                0 => ("sue", Rights::SELLER, &add),
                _ => ("system", Rights::SYSTEM, &take),
            };
            let ask = Ask {
                auction: id(auction),
                actor: Actor { id: id(who), rights },
                now_ms: NOW_MS,
                step: step.clone(),
            };
            // The last claim may be rejected because the job is given up.
            let _ = galleries.apply(&ask, |_| Some(&ask.actor.id));
        }
    }

    pub(crate) fn apply<'s>(&self, ask: Ask, seller_of: impl Fn(&AuctionId) -> Option<&'s Id>) -> Shown {
        let now_ms = self.now_ms();
        let ask = Ask { now_ms, ..ask };
        let response = self.galleries.lock().apply(&ask, seller_of);
        self.changed.send_replace(());
        response
    }

    pub(crate) fn of(&self, auction: &AuctionId) -> Shown {
        let galleries = self.galleries.lock();
        let gallery = galleries.get(auction).ok_or(Reason::NotFound)?;
        Ok(gallery.goods.clone())
    }

    pub(crate) fn jobs(&self, sought: &Sought, limit: usize) -> Vec<Job> {
        first(self.galleries.lock().jobs(sought, self.now_ms()).collect(), limit)
    }

    /// Records a job query.
    pub(crate) fn record_query(&self, node: u64, sought: &Sought) {
        self.queries.lock().push((node, sought.clone()));
    }

    pub(crate) fn queries(&self) -> Vec<(u64, Sought)> {
        self.queries.lock().clone()
    }

    /// Waits until the auction's first item reaches `stage`.
    pub(crate) async fn until(&self, auction: &str, stage: Stage) {
        let is_so = |_: &()| self.of(&id(auction)).is_ok_and(|goods| goods[0].stage == stage);
        let mut changed = self.changed.subscribe();
        changed.wait_for(is_so).await.unwrap();
    }
}
