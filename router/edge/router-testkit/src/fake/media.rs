//! In-memory item media: the real state machine on tokio's clock.

use auction::{Actor, AuctionId, Id, Reason, Rights};
use marketplace::item_media::{
    Galleries, Gallery, JobFilter, JobStatus, MediaAction, MediaCommand, MediaJob, MediaKind, MediaResult, first_page,
};
use parking_lot::Mutex;
use std::sync::OnceLock;
use tokio::{sync::watch, time::Instant};

/// The clock's initial value. It is far in the future, so that no job looks overdue by the wall clock.
pub const NOW_MS: u64 = 4_000_000_000_000;

#[derive(Default)]
pub struct FakeMedia {
    galleries: Mutex<Galleries>,
    /// Each job query, with the node that received it.
    queries: Mutex<Vec<(u64, JobFilter)>>,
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
    pub fn add_claimed(&self, auction: &str, item: &str, times: u32) {
        let add = MediaAction::Add {
            id: id(item),
            kind: MediaKind::Image,
            name: "a.png".into(),
            node: 1,
            lease_ms: 0,
        };
        let take = MediaAction::Claim {
            id: id(item),
            node: 1,
            lease_ms: 0,
        };
        let mut galleries = self.galleries.lock();
        for n in 0..times {
            let (who, rights, step) = match n {
                0 => ("sue", Rights::SELLER, &add),
                _ => ("system", Rights::SYSTEM, &take),
            };
            let command = MediaCommand {
                auction: id(auction),
                actor: Actor { id: id(who), rights },
                now_ms: NOW_MS,
                action: step.clone(),
            };
            // The last claim may be rejected because the job is given up.
            let _ = galleries.apply(&command, |_| Some(&command.actor.id));
        }
    }

    /// Adds an image that is ready, in widths of 320, 640 and 1,280.
    pub fn add_ready(&self, auction: &str, seller: &str, item: &str) {
        let add = MediaAction::Add {
            id: id(item),
            kind: MediaKind::Image,
            name: "a.png".into(),
            node: 1,
            lease_ms: 60_000,
        };
        let complete = MediaAction::Complete {
            id: id(item),
            node: 1,
            detail: r#"{"w":1280,"h":720,"sizes":[320,640,1280],"blur":""}"#.into(),
        };
        for (who, rights, action) in [(seller, Rights::SELLER, add), ("system", Rights::SYSTEM, complete)] {
            let command = MediaCommand {
                auction: id(auction),
                actor: Actor { id: id(who), rights },
                now_ms: NOW_MS,
                action,
            };
            let applied = self.galleries.lock().apply(&command, |_| Some(&command.actor.id));
            applied.unwrap();
        }
    }

    pub fn apply<'s>(&self, command: MediaCommand, seller_of: impl Fn(&AuctionId) -> Option<&'s Id>) -> MediaResult {
        let now_ms = self.now_ms();
        let command = MediaCommand { now_ms, ..command };
        let response = self.galleries.lock().apply(&command, seller_of);
        self.changed.send_replace(());
        response
    }

    pub fn of(&self, auction: &AuctionId) -> MediaResult {
        let galleries = self.galleries.lock();
        let gallery = galleries.get(auction).ok_or(Reason::NotFound)?;
        Ok(gallery.items.clone())
    }

    pub fn all(&self) -> Vec<(AuctionId, Gallery)> {
        let galleries = self.galleries.lock();
        galleries.iter().map(|(id, one)| (id.clone(), one.clone())).collect()
    }

    pub fn jobs(&self, filter: &JobFilter, limit: usize) -> Vec<MediaJob> {
        first_page(self.galleries.lock().jobs(filter, self.now_ms()).collect(), limit)
    }

    /// Records a job query.
    pub(crate) fn record_query(&self, node: u64, filter: &JobFilter) {
        self.queries.lock().push((node, filter.clone()));
    }

    pub fn queries(&self) -> Vec<(u64, JobFilter)> {
        self.queries.lock().clone()
    }

    /// Waits until the auction's first item reaches `stage`.
    pub async fn until(&self, auction: &str, stage: JobStatus) {
        let is_so = |_: &()| self.of(&id(auction)).is_ok_and(|goods| goods[0].status == stage);
        let mut changed = self.changed.subscribe();
        changed.wait_for(is_so).await.unwrap();
    }
}
