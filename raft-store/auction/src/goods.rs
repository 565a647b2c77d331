//! Item media: an auction's images and videos, and a replicated job queue with leases for processing them.
//!
//! ```text
//!   Add --> working, on the node that received the upload --Ready--> ready
//!              |-- Fail, PutOff, or the lease expires --> waiting --Take--> working, on any node
//!              |-- permanent Fail --> refused
//!              '-- too many attempts --> given up --Again, by an operator--> waiting, with attempts reset
//!   any stage --Drop--> gone --permanent Fail, by the node that deleted its files--> removed
//! ```
//!
//! This module records which files exist, their display order and who holds each job, so that another node can take
//! over from a dead one. Workers' file descriptions are stored verbatim. The `goods` crate handles the files.

use crate::{
    Actor, AuctionId, Id, Reason, Rights,
    kept::{Hash, Hashed, Kept},
};
use alloc::{borrow::ToOwned, string::String, sync::Arc, vec::Vec};
use core::cmp::Ordering;

/// Maximum number of images and videos per item.
pub const GOODS_MAX: usize = 24;
/// Attempts before a job is given up. With backoff they span a minute, which outlasts a restart or an election.
pub const TRIES_MAX: u32 = 5;
/// Base of the exponential backoff. The first retry waits twice this long.
pub const PAUSE_MS: u64 = 2_000;
/// How long an operator can retry a job that was given up: thirty days.
pub const GIVEN_UP_MS: u64 = 2_592_000_000;
/// The error recorded when a job is given up because its last lease expired.
const SILENT: &str = "silent";
/// Maximum length of a worker's lease.
pub const SILENCE_MAX_MS: u64 = 600_000;
/// Maximum length of a file name or a worker's error message, in bytes.
pub const NAME_MAX: usize = 200;
/// Maximum length of a worker's description of a file, in bytes.
pub const SAID_MAX: usize = 4_096;
/// At this many galleries, those of closed auctions are dropped. A copy is stored next to the files.
pub const GALLERIES_MAX: usize = 2_000;

/// The media type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Kind {
    /// An image.
    Picture = 1,
    /// A video.
    Film,
}

impl Kind {
    /// Every media type.
    pub const ALL: [Kind; 2] = [Kind::Picture, Kind::Film];

    /// The type's name in the API.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Kind::Picture => "picture",
            Kind::Film => "film",
        }
    }
}

/// The processing status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Stage {
    /// A node is processing it.
    Working = 1,
    /// Waiting for a worker.
    Waiting,
    /// Processed and ready to display.
    Ready,
    /// Failed permanently.
    Refused,
    /// Deleted and hidden. Its files may still need to be removed.
    Gone,
    /// Out of attempts. The file may be valid, so an operator can retry it.
    GivenUp,
}

impl Stage {
    /// Every status.
    pub const ALL: [Stage; 6] = [
        Stage::Working,
        Stage::Waiting,
        Stage::Ready,
        Stage::Refused,
        Stage::Gone,
        Stage::GivenUp,
    ];

    /// The statuses of unfinished jobs.
    pub const UNDONE: [Stage; 3] = [Stage::Working, Stage::Waiting, Stage::GivenUp];

    /// The status's name in the API.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Stage::Working => "working",
            Stage::Waiting => "waiting",
            Stage::Ready => "ready",
            Stage::Refused => "refused",
            Stage::Gone => "gone",
            Stage::GivenUp => "given_up",
        }
    }
}

/// One image or video of an item, with the state of its processing job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Good {
    /// An unguessable id.
    pub id: Id,
    /// The media type.
    pub kind: Kind,
    /// The original file name.
    pub name: String,
    /// The processing status.
    pub stage: Stage,
    /// The current or last worker, which may have its files.
    pub node: u64,
    /// A Unix time. `Working`: the lease expiry. `Waiting`: the earliest retry. `Refused`, `GivenUp`: when it failed.
    pub until_ms: u64,
    /// The number of attempts started.
    pub tries: u32,
    /// Progress, in parts per million.
    pub done_ppm: u32,
    /// When `Ready`, the worker's description of the result. Otherwise the last error.
    pub said: String,
}

/// A command on an auction's item media.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ask {
    /// The auction.
    pub auction: AuctionId,
    /// The sender.
    pub actor: Actor,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The action.
    pub step: Step,
}

/// An action on item media. Sellers send the first three, operators the last, and worker nodes the rest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Registers an upload. `node` starts processing it immediately.
    Add {
        /// The new media id.
        id: Id,
        /// The media type.
        kind: Kind,
        /// The original file name.
        name: String,
        /// The node that received the file.
        node: u64,
        /// The lease duration.
        for_ms: u64,
    },
    /// Deletes an image or video.
    Drop {
        /// The media id.
        id: Id,
    },
    /// Sets the display order. Unlisted media follow in their previous order.
    Arrange {
        /// The ids to show first.
        ids: Vec<Id>,
    },
    /// A worker claims a job.
    Take {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The lease duration.
        for_ms: u64,
    },
    /// A worker renews its lease and reports progress.
    Go {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The lease duration.
        for_ms: u64,
        /// Progress, in parts per million.
        done_ppm: u32,
    },
    /// A worker completes a job.
    Ready {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The description of the result.
        said: String,
    },
    /// A worker reports a failure.
    Fail {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The error message.
        why: String,
        /// Whether the failure is permanent.
        for_good: bool,
    },
    /// Postpones a job without counting an attempt, for failures unrelated to the file (such as a storage outage).
    PutOff {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
    },
    /// Retries a job that was given up, with its attempts reset.
    Again {
        /// The media id.
        id: Id,
    },
}

/// The auction's updated media, or the rejection reason.
pub type Shown = Result<Arc<Vec<Good>>, Reason>;

/// A processing job, with its auction and seller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    /// The auction.
    pub auction: AuctionId,
    /// The seller.
    pub seller: Id,
    /// The image or video to process.
    pub good: Good,
}

/// A filter on processing jobs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Sought {
    /// Jobs that a worker can claim now.
    Free,
    /// Claimable jobs that this node worked on last, so that it may have their files.
    FreeAt(u64),
    /// Unfinished jobs after this pagination cursor (`Good::place`).
    Behind(Option<(u64, Id)>),
}

/// The item media of one auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gallery {
    /// The seller.
    pub seller: Id,
    /// The media, in display order.
    pub goods: Arc<Vec<Good>>,
}

impl Good {
    /// Whether a worker can claim the job now.
    #[must_use]
    pub fn is_free(&self, now_ms: u64) -> bool {
        matches!(self.stage, Stage::Working | Stage::Waiting | Stage::Gone) && self.until_ms <= now_ms
    }

    /// Whether the upload must be kept: the job is pending, or was given up recently enough for an operator to retry.
    #[must_use]
    pub fn is_wanted(&self, now_ms: u64) -> bool {
        let since_ms = now_ms.saturating_sub(self.until_ms);
        Stage::UNDONE.contains(&self.stage) && (self.stage != Stage::GivenUp || since_ms < GIVEN_UP_MS)
    }

    /// The sort key for job lists: given-up jobs first, newest first. Active jobs have no stable time and sort by id.
    #[must_use]
    pub fn place(&self) -> (u64, &Id) {
        let since_ms = if self.stage == Stage::GivenUp { self.until_ms } else { 0 };
        (since_ms, &self.id)
    }

    fn is_sought(&self, sought: &Sought, now_ms: u64) -> bool {
        match sought {
            Sought::Free => self.is_free(now_ms),
            Sought::FreeAt(node) => self.node == *node && self.is_free(now_ms),
            Sought::Behind(after) => {
                let is_behind = |(since_ms, id): &(u64, Id)| before((*since_ms, id), self.place()).is_lt();
                Stage::UNDONE.contains(&self.stage) && after.as_ref().is_none_or(is_behind)
            }
        }
    }

    fn leave(&mut self, now_ms: u64) {
        (self.stage, self.until_ms, self.done_ppm) = (Stage::Gone, now_ms, 0);
        self.said.clear();
    }

    fn begin(&mut self, node: u64, until_ms: u64) {
        (self.stage, self.node, self.until_ms) = (Stage::Working, node, until_ms);
        (self.tries, self.done_ppm) = (self.tries + 1, 0);
    }

    fn fail(&mut self, why: &str, for_good: bool, now_ms: u64) {
        why.clone_into(&mut self.said);
        (self.stage, self.until_ms) = if for_good {
            (Stage::Refused, now_ms)
        } else if self.tries >= TRIES_MAX {
            (Stage::GivenUp, now_ms)
        } else {
            let pause_ms = PAUSE_MS << self.tries.min(16);
            (Stage::Waiting, now_ms.saturating_add(pause_ms))
        };
    }

    fn put_off(&mut self, now_ms: u64) {
        (self.stage, self.until_ms) = (Stage::Waiting, now_ms.saturating_add(PAUSE_MS));
        self.tries = self.tries.saturating_sub(1);
    }
}

/// Compares two `Good::place` keys.
fn before(a: (u64, &Id), b: (u64, &Id)) -> Ordering {
    b.0.cmp(&a.0).then_with(|| a.1.cmp(b.1))
}

/// Sorts and deduplicates jobs, and returns the first `limit`.
#[must_use]
pub fn first(mut jobs: Vec<Job>, limit: usize) -> Vec<Job> {
    jobs.sort_by(|a, b| before(a.good.place(), b.good.place()));
    // Two nodes can briefly both report as a shard's leader.
    jobs.dedup_by(|a, b| a.good.id == b.good.id);
    jobs.truncate(limit);
    jobs
}

/// Applies a worker's action.
fn work(goods: &mut Vec<Good>, now_ms: u64, step: &Step) -> Result<(), Reason> {
    let (id, by) = match step {
        Step::Take { id, node, .. }
        | Step::Go { id, node, .. }
        | Step::Ready { id, node, .. }
        | Step::Fail { id, node, .. }
        | Step::PutOff { id, node } => (id, *node),
        Step::Add { .. } | Step::Drop { .. } | Step::Arrange { .. } | Step::Again { .. } => {
            return Err(Reason::Invalid);
        }
    };
    let at = goods.iter().position(|good| good.id == *id).ok_or(Reason::NotFound)?;
    let good = &mut goods[at];
    if good.stage == Stage::Gone {
        if !matches!(step, Step::Fail { for_good: true, .. }) {
            return Err(Reason::NotFound);
        }
        goods.remove(at);
        return Ok(());
    }
    let until = |for_ms: u64| now_ms.saturating_add(for_ms.min(SILENCE_MAX_MS));
    let is_own = good.stage == Stage::Working && good.node == by;
    match step {
        Step::Take { for_ms, .. } if good.is_free(now_ms) => {
            if good.tries >= TRIES_MAX {
                good.fail(SILENT, false, now_ms);
                return Err(Reason::Stale);
            }
            good.begin(by, until(*for_ms));
        }
        // The job is finished or this worker no longer holds it, so the worker must stop.
        _ if !is_own => return Err(Reason::Stale),
        Step::Go { for_ms, done_ppm, .. } => {
            (good.until_ms, good.done_ppm) = (until(*for_ms), (*done_ppm).min(1_000_000));
        }
        Step::Ready { said, .. } if said.len() > SAID_MAX => return Err(Reason::Invalid),
        Step::Ready { said, .. } => {
            (good.stage, good.done_ppm) = (Stage::Ready, 1_000_000);
            good.said.clone_from(said);
        }
        Step::Fail { why, .. } if why.len() > NAME_MAX => return Err(Reason::Invalid),
        Step::Fail { why, for_good, .. } => good.fail(why, *for_good, now_ms),
        Step::PutOff { .. } => good.put_off(now_ms),
        Step::Take { .. } | Step::Add { .. } | Step::Drop { .. } | Step::Arrange { .. } | Step::Again { .. } => {
            return Err(Reason::Stale);
        }
    }
    Ok(())
}

/// Applies an operator's retry. An active job is left unchanged, which makes the retry idempotent.
fn again(goods: &mut [Good], now_ms: u64, id: &Id) -> Result<(), Reason> {
    let good = goods
        .iter_mut()
        .find(|good| good.id == *id && good.stage != Stage::Gone);
    let good = good.ok_or(Reason::NotFound)?;
    match good.stage {
        Stage::GivenUp => (good.stage, good.until_ms, good.tries) = (Stage::Waiting, now_ms, 0),
        Stage::Working | Stage::Waiting => {}
        Stage::Ready | Stage::Refused | Stage::Gone => return Err(Reason::Stale),
    }
    Ok(())
}

/// Applies a seller's action.
fn keep(goods: &mut Vec<Good>, now_ms: u64, is_over: bool, step: &Step) -> Result<(), Reason> {
    match step {
        Step::Add { id, .. } if goods.iter().any(|good| good.id == *id) => {}
        Step::Add { .. } if is_over => return Err(Reason::Closed),
        Step::Add { .. } if count(goods) >= GOODS_MAX => return Err(Reason::Invalid),
        Step::Add { name, .. } if name.len() > NAME_MAX => return Err(Reason::Invalid),
        Step::Add {
            id,
            kind,
            name,
            node,
            for_ms,
        } => {
            let mut good = Good {
                id: id.clone(),
                kind: *kind,
                name: name.clone(),
                stage: Stage::Waiting,
                node: *node,
                until_ms: now_ms,
                tries: 0,
                done_ppm: 0,
                said: String::new(),
            };
            good.begin(*node, now_ms.saturating_add((*for_ms).min(SILENCE_MAX_MS)));
            // Bound the deleted entries whose node never returns to remove their files.
            if goods.len() >= 2 * GOODS_MAX {
                let oldest = goods.iter().position(|good| good.stage == Stage::Gone);
                oldest.map(|at| goods.remove(at));
            }
            goods.push(good);
        }
        Step::Drop { id } => {
            let good = goods.iter_mut().find(|good| good.id == *id);
            good.into_iter().for_each(|good| good.leave(now_ms));
        }
        Step::Arrange { ids } => {
            let place = |good: &Good| ids.iter().position(|id| *id == good.id).unwrap_or(usize::MAX);
            goods.sort_by_key(place);
        }
        Step::Take { .. }
        | Step::Go { .. }
        | Step::Ready { .. }
        | Step::Fail { .. }
        | Step::PutOff { .. }
        | Step::Again { .. } => return Err(Reason::Auth),
    }
    Ok(())
}

/// Counts the media that are not deleted.
#[must_use]
pub fn count(goods: &[Good]) -> usize {
    goods.iter().filter(|good| good.stage != Stage::Gone).count()
}

impl Hashed for Gallery {
    fn hashed(&self, auction: &AuctionId) -> [u8; 32] {
        let mut hash = Hash::default();
        let mut part = |text: &str, word: u64| hash.part(text, word);
        part(auction.as_str(), self.goods.len() as u64);
        part(self.seller.as_str(), 0);
        for good in self.goods.iter() {
            part(good.id.as_str(), u64::from(good.kind as u8));
            part(&good.name, u64::from(good.stage as u8));
            part(&good.said, good.node);
            part("", good.until_ms);
            part("", u64::from(good.tries) << 32 | u64::from(good.done_ppm));
        }
        hash.done()
    }
}

/// The item media of a shard's auctions. Auctions without media have no entry.
#[derive(Clone, Debug, Default)]
pub struct Galleries(Kept<Gallery>);

impl Galleries {
    /// Restores the galleries from a snapshot.
    #[must_use]
    pub fn of(galleries: Vec<(AuctionId, Gallery)>) -> Galleries {
        Galleries(Kept::of(galleries))
    }

    /// An auction's gallery.
    #[must_use]
    pub fn get(&self, auction: &AuctionId) -> Option<&Gallery> {
        self.0.get(auction).map(|gallery| &**gallery)
    }

    /// All galleries, by auction id.
    pub fn iter(&self) -> impl Iterator<Item = (&AuctionId, &Gallery)> {
        self.0.iter().map(|(auction, gallery)| (auction, &**gallery))
    }

    /// The jobs that match the filter, unsorted.
    pub fn jobs(&self, sought: &Sought, now_ms: u64) -> impl Iterator<Item = Job> {
        self.iter().flat_map(move |(auction, gallery)| {
            let goods = gallery.goods.iter().filter(move |good| good.is_sought(sought, now_ms));
            goods.map(move |good| Job {
                auction: auction.clone(),
                seller: gallery.seller.clone(),
                good: good.clone(),
            })
        })
    }

    /// Counts the media with this status.
    #[must_use]
    pub fn count(&self, stage: Stage) -> usize {
        let goods = self.iter().flat_map(|(_, gallery)| gallery.goods.iter());
        goods.filter(|good| good.stage == stage).count()
    }

    /// Applies a media command. `seller_of` must cover only auctions that are not closed, because replicas differ in
    /// which closed auctions they have in memory.
    pub fn apply<'s>(&mut self, ask: &Ask, seller_of: impl Fn(&AuctionId) -> Option<&'s Id>) -> Shown {
        if self.0.len() >= GALLERIES_MAX {
            // Deleted media still have files to remove.
            let is_wanted = |good: &Good| good.stage == Stage::Gone || good.is_wanted(ask.now_ms);
            self.0.retain(|auction, gallery| {
                *auction == ask.auction || seller_of(auction).is_some() || gallery.goods.iter().any(is_wanted)
            });
        }
        let seller = seller_of(&ask.auction);
        let known = self.get(&ask.auction).cloned();
        let gallery = known.or_else(|| {
            Some(Gallery {
                seller: seller?.clone(),
                goods: Arc::default(),
            })
        });
        let is_over = seller.is_none();
        let Gallery { seller, goods } = gallery.ok_or(Reason::NotFound)?;
        let mut goods = (*goods).clone();
        let (rights, is_own) = (ask.actor.rights, ask.actor.id == seller);
        let staff = rights.has(Rights::OPERATOR) || rights.has(Rights::MODERATOR);
        if let Step::Again { id } = &ask.step {
            if !rights.has(Rights::OPERATOR) {
                return Err(Reason::Auth);
            }
            again(&mut goods, ask.now_ms, id)?;
        } else if rights.has(Rights::SYSTEM)
            && !matches!(ask.step, Step::Add { .. } | Step::Drop { .. } | Step::Arrange { .. })
        {
            let worked = work(&mut goods, ask.now_ms, &ask.step);
            // A `Take` that finds the attempts exhausted gives the job up. Store that despite the rejection.
            if worked == Err(Reason::Stale) && self.0.get(&ask.auction).is_some_and(|known| *known.goods != goods) {
                let goods = Arc::new(goods);
                self.0.put(ask.auction.clone(), Arc::new(Gallery { seller, goods }));
                return Err(Reason::Stale);
            }
            worked?;
        } else if is_own || staff && matches!(ask.step, Step::Drop { .. }) {
            keep(&mut goods, ask.now_ms, is_over, &ask.step)?;
        } else {
            return Err(Reason::Auth);
        }
        let goods = Arc::new(goods);
        if goods.is_empty() {
            self.0.remove(&ask.auction);
        } else {
            let gallery = Gallery {
                seller,
                goods: goods.clone(),
            };
            self.0.put(ask.auction.clone(), Arc::new(gallery));
        }
        Ok(goods)
    }

    /// Marks all media of a deleted auction as deleted.
    pub fn abandon(&mut self, auction: &AuctionId) {
        if let Some(Gallery { seller, goods }) = self.get(auction).cloned() {
            let mut goods = (*goods).clone();
            goods.iter_mut().for_each(|good| good.leave(0));
            let goods = Arc::new(goods);
            self.0.put(auction.clone(), Arc::new(Gallery { seller, goods }));
        }
    }

    /// The checksum of all galleries. Zero if there are none.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.0.digest()
    }
}

#[cfg(test)]
mod tests;
