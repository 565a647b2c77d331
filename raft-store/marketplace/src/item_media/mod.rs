//! Item media: an auction's images and videos, and a replicated job queue with leases for processing them.
//!
//! ```text
//!   Add --> working, on the node that received the upload --Complete--> ready
//!              |-- Fail, Postpone, or the lease expires --> waiting --Claim--> working, on any node
//!              |-- permanent Fail --> rejected
//!              '-- too many attempts --> failed --Retry, by an operator--> waiting, with attempts reset
//!   ready --MarkLost--> lost --MarkFound--> ready, or --another upload completes in its place--> deleted
//!   any status --Delete--> deleted --permanent Fail, by the node that deleted its files--> removed
//! ```
//!
//! This module records which files exist, their display order and who holds each job, so that another node can take
//! over from a dead one. Workers' file descriptions are stored verbatim. The `media-store` crate has the files.

mod lost;

use crate::digest_map::{DigestMap, Digestible, FieldHasher};
use alloc::{borrow::ToOwned, string::String, sync::Arc, vec::Vec};
use auction::{Actor, AuctionId, Id, Reason, Rights};
use core::cmp::Ordering;

/// Maximum number of images and videos per item.
pub const MEDIA_PER_ITEM_MAX: usize = 24;
/// Attempts before a job is marked `Failed`. With backoff they span a minute, which outlasts a restart or an election.
pub const ATTEMPTS_MAX: u32 = 5;
/// Base of the exponential backoff. The first retry waits twice this long.
pub const BACKOFF_BASE_MS: u64 = 2_000;
/// How long an operator can retry a failed job: thirty days.
pub const RETRY_WINDOW_MS: u64 = 2_592_000_000;
/// The error recorded when a job fails because its last lease expired.
const LEASE_EXPIRED: &str = "silent";
/// Maximum length of a worker's lease.
pub const LEASE_MAX_MS: u64 = 600_000;
/// Maximum length of a file name or a worker's error message, in bytes.
pub const NAME_MAX: usize = 200;
/// Maximum length of a worker's description of a file, in bytes.
pub const DETAIL_MAX: usize = 4_096;
/// At this many galleries, those of closed auctions are dropped. A copy is stored next to the files.
pub const GALLERIES_MAX: usize = 2_000;

/// The media type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum MediaKind {
    /// An image.
    Image = 1,
    /// A video.
    Video,
}

impl MediaKind {
    /// Every media type.
    pub const ALL: [MediaKind; 2] = [MediaKind::Image, MediaKind::Video];

    /// The type's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            MediaKind::Image => "picture",
            MediaKind::Video => "film",
        }
    }
}

/// The processing status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum JobStatus {
    /// A node is processing it.
    Working = 1,
    /// Waiting for a worker.
    Waiting,
    /// Processed and ready to display.
    Ready,
    /// Failed permanently.
    Rejected,
    /// Deleted and hidden. Its files may still need to be removed.
    Deleted,
    /// Out of attempts. The file may be valid, so an operator can retry it.
    Failed,
    /// Its files are missing from the store. It keeps its description, in case they come back.
    Lost,
}

impl JobStatus {
    /// Every status.
    pub const ALL: [JobStatus; 7] = [
        JobStatus::Working,
        JobStatus::Waiting,
        JobStatus::Ready,
        JobStatus::Rejected,
        JobStatus::Deleted,
        JobStatus::Failed,
        JobStatus::Lost,
    ];

    /// The statuses of unfinished jobs.
    pub const UNFINISHED: [JobStatus; 3] = [JobStatus::Working, JobStatus::Waiting, JobStatus::Failed];

    /// The status's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            JobStatus::Working => "working",
            JobStatus::Waiting => "waiting",
            JobStatus::Ready => "ready",
            // Released clients know no other permanent failure. The API tells the two apart by the reason.
            JobStatus::Rejected | JobStatus::Lost => "refused",
            JobStatus::Deleted => "gone",
            JobStatus::Failed => "given_up",
        }
    }
}

/// One image or video of an item, with the state of its processing job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ItemMedia {
    /// An unguessable id.
    pub id: Id,
    /// The media type.
    pub kind: MediaKind,
    /// The original file name.
    pub name: String,
    /// The processing status.
    pub status: JobStatus,
    /// The current or last worker, which may have its files.
    pub node: u64,
    /// A Unix time. `Working`: the lease expiry. `Waiting`: the earliest retry. `Rejected`, `Failed`: when it failed.
    pub until_ms: u64,
    /// The number of attempts started.
    pub attempts: u32,
    /// Progress, in parts per million.
    pub progress_ppm: u32,
    /// When `Complete`, the worker's description of the result. Otherwise the last error.
    pub detail: String,
}

/// A command on an auction's item media.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MediaCommand {
    /// The auction.
    pub auction: AuctionId,
    /// The sender.
    pub actor: Actor,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The action.
    pub action: MediaAction,
}

/// An action on item media. Sellers send the first three, operators the last, and worker nodes the rest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MediaAction {
    /// Registers an upload. `node` starts processing it immediately.
    Add {
        /// The new media id.
        id: Id,
        /// The media type.
        kind: MediaKind,
        /// The original file name.
        name: String,
        /// The node that received the file.
        node: u64,
        /// The lease duration.
        lease_ms: u64,
    },
    /// Deletes an image or video.
    Delete {
        /// The media id.
        id: Id,
    },
    /// Sets the display order. Unlisted media follow in their previous order.
    Reorder {
        /// The ids to show first.
        ids: Vec<Id>,
    },
    /// A worker claims a job.
    Claim {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The lease duration.
        lease_ms: u64,
    },
    /// A worker renews its lease and reports progress.
    RenewLease {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The lease duration.
        lease_ms: u64,
        /// Progress, in parts per million.
        progress_ppm: u32,
    },
    /// A worker completes a job.
    Complete {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The description of the result.
        detail: String,
    },
    /// A worker reports a failure.
    Fail {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
        /// The error message.
        error: String,
        /// Whether the failure is permanent.
        permanent: bool,
    },
    /// Postpones a job without counting an attempt, for failures unrelated to the file (such as a storage outage).
    Postpone {
        /// The media id.
        id: Id,
        /// The worker.
        node: u64,
    },
    /// Reports that the files of ready media are missing.
    MarkLost {
        /// The media id.
        id: Id,
        /// The node that should have had them. The report is stale if the media has another one by now.
        node: u64,
    },
    /// Reports that a node has the files of lost or ready media, and serves them from now on.
    MarkFound {
        /// The media id.
        id: Id,
        /// The node.
        node: u64,
    },
    /// Retries a failed job, with its attempts reset.
    Retry {
        /// The media id.
        id: Id,
    },
}

/// The auction's updated media, or the rejection reason.
pub type MediaResult = Result<Arc<Vec<ItemMedia>>, Reason>;

/// A processing job, with its auction and seller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MediaJob {
    /// The auction.
    pub auction: AuctionId,
    /// The seller.
    pub seller: Id,
    /// The image or video to process.
    pub media: ItemMedia,
}

/// A filter on processing jobs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JobFilter {
    /// Jobs that a worker can claim now.
    Claimable,
    /// Claimable jobs that this node worked on last, so that it may have their files.
    ClaimableOn(u64),
    /// Unfinished jobs after this pagination cursor (`ItemMedia::sort_key`).
    UnfinishedAfter(Option<(u64, Id)>),
}

/// The item media of one auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gallery {
    /// The seller.
    pub seller: Id,
    /// The media, in display order.
    pub items: Arc<Vec<ItemMedia>>,
}

impl ItemMedia {
    /// Whether a worker can claim the job now.
    #[must_use]
    pub fn is_claimable(&self, now_ms: u64) -> bool {
        matches!(
            self.status,
            JobStatus::Working | JobStatus::Waiting | JobStatus::Deleted
        ) && self.until_ms <= now_ms
    }

    /// Whether the upload must be kept: the job is pending, or failed recently enough for an operator to retry.
    #[must_use]
    pub fn needs_upload(&self, now_ms: u64) -> bool {
        let since_ms = now_ms.saturating_sub(self.until_ms);
        JobStatus::UNFINISHED.contains(&self.status) && (self.status != JobStatus::Failed || since_ms < RETRY_WINDOW_MS)
    }

    /// The sort key for job lists: failed jobs first, newest first. Active jobs have no stable time and sort by id.
    #[must_use]
    pub fn sort_key(&self) -> (u64, &Id) {
        let since_ms = if self.status == JobStatus::Failed {
            self.until_ms
        } else {
            0
        };
        (since_ms, &self.id)
    }

    fn matches(&self, filter: &JobFilter, now_ms: u64) -> bool {
        match filter {
            JobFilter::Claimable => self.is_claimable(now_ms),
            JobFilter::ClaimableOn(node) => self.node == *node && self.is_claimable(now_ms),
            JobFilter::UnfinishedAfter(after) => {
                let is_after = |(since_ms, id): &(u64, Id)| compare_sort_keys((*since_ms, id), self.sort_key()).is_lt();
                JobStatus::UNFINISHED.contains(&self.status) && after.as_ref().is_none_or(is_after)
            }
        }
    }

    fn mark_deleted(&mut self, now_ms: u64) {
        (self.status, self.until_ms, self.progress_ppm) = (JobStatus::Deleted, now_ms, 0);
        self.detail.clear();
    }

    fn start_attempt(&mut self, node: u64, until_ms: u64) {
        (self.status, self.node, self.until_ms) = (JobStatus::Working, node, until_ms);
        (self.attempts, self.progress_ppm) = (self.attempts + 1, 0);
    }

    fn fail(&mut self, error: &str, permanent: bool, now_ms: u64) {
        error.clone_into(&mut self.detail);
        (self.status, self.until_ms) = if permanent {
            (JobStatus::Rejected, now_ms)
        } else if self.attempts >= ATTEMPTS_MAX {
            (JobStatus::Failed, now_ms)
        } else {
            let backoff_ms = BACKOFF_BASE_MS << self.attempts.min(16);
            (JobStatus::Waiting, now_ms.saturating_add(backoff_ms))
        };
    }

    fn postpone(&mut self, now_ms: u64) {
        (self.status, self.until_ms) = (JobStatus::Waiting, now_ms.saturating_add(BACKOFF_BASE_MS));
        self.attempts = self.attempts.saturating_sub(1);
    }
}

/// Compares two `ItemMedia::sort_key` keys.
fn compare_sort_keys(a: (u64, &Id), b: (u64, &Id)) -> Ordering {
    b.0.cmp(&a.0).then_with(|| a.1.cmp(b.1))
}

/// Sorts and deduplicates jobs, and returns the first `limit`.
#[must_use]
pub fn first_page(mut jobs: Vec<MediaJob>, limit: usize) -> Vec<MediaJob> {
    jobs.sort_by(|a, b| compare_sort_keys(a.media.sort_key(), b.media.sort_key()));
    // Two nodes can briefly both report as a shard's leader.
    jobs.dedup_by(|a, b| a.media.id == b.media.id);
    jobs.truncate(limit);
    jobs
}

/// Applies a worker's action.
fn apply_worker_action(items: &mut Vec<ItemMedia>, now_ms: u64, action: &MediaAction) -> Result<(), Reason> {
    let (id, worker) = match action {
        MediaAction::Claim { id, node, .. }
        | MediaAction::RenewLease { id, node, .. }
        | MediaAction::Complete { id, node, .. }
        | MediaAction::Fail { id, node, .. }
        | MediaAction::Postpone { id, node } => (id, *node),
        MediaAction::MarkLost { id, node } => return lost::mark_lost(items, id, *node),
        MediaAction::MarkFound { id, node } => return lost::mark_found(items, id, *node),
        MediaAction::Add { .. }
        | MediaAction::Delete { .. }
        | MediaAction::Reorder { .. }
        | MediaAction::Retry { .. } => {
            return Err(Reason::Invalid);
        }
    };
    let at = items.iter().position(|media| media.id == *id).ok_or(Reason::NotFound)?;
    let media = &mut items[at];
    if media.status == JobStatus::Deleted {
        if !matches!(action, MediaAction::Fail { permanent: true, .. }) {
            return Err(Reason::NotFound);
        }
        items.remove(at);
        return Ok(());
    }
    let until = |lease_ms: u64| now_ms.saturating_add(lease_ms.min(LEASE_MAX_MS));
    let is_own = media.status == JobStatus::Working && media.node == worker;
    match action {
        MediaAction::Claim { lease_ms, .. } if media.is_claimable(now_ms) => {
            if media.attempts >= ATTEMPTS_MAX {
                media.fail(LEASE_EXPIRED, false, now_ms);
                return Err(Reason::Stale);
            }
            media.start_attempt(worker, until(*lease_ms));
        }
        // The job is finished or this worker no longer holds it, so the worker must stop.
        _ if !is_own => return Err(Reason::Stale),
        MediaAction::RenewLease {
            lease_ms, progress_ppm, ..
        } => {
            (media.until_ms, media.progress_ppm) = (until(*lease_ms), (*progress_ppm).min(1_000_000));
        }
        MediaAction::Complete { detail, .. } if detail.len() > DETAIL_MAX => return Err(Reason::Invalid),
        MediaAction::Complete { detail, .. } => {
            (media.status, media.progress_ppm) = (JobStatus::Ready, 1_000_000);
            media.detail.clone_from(detail);
            lost::replace_with(items, at, now_ms);
        }
        MediaAction::Fail { error, .. } if error.len() > NAME_MAX => return Err(Reason::Invalid),
        MediaAction::Fail { error, permanent, .. } => media.fail(error, *permanent, now_ms),
        MediaAction::Postpone { .. } => media.postpone(now_ms),
        MediaAction::Claim { .. }
        | MediaAction::Add { .. }
        | MediaAction::Delete { .. }
        | MediaAction::Reorder { .. }
        | MediaAction::MarkLost { .. }
        | MediaAction::MarkFound { .. }
        | MediaAction::Retry { .. } => return Err(Reason::Stale),
    }
    Ok(())
}

/// Applies an operator's retry. An active job is left unchanged, which makes the retry idempotent.
fn apply_retry(items: &mut [ItemMedia], now_ms: u64, id: &Id) -> Result<(), Reason> {
    let media = items
        .iter_mut()
        .find(|media| media.id == *id && media.status != JobStatus::Deleted);
    let media = media.ok_or(Reason::NotFound)?;
    match media.status {
        JobStatus::Failed => (media.status, media.until_ms, media.attempts) = (JobStatus::Waiting, now_ms, 0),
        JobStatus::Working | JobStatus::Waiting => {}
        JobStatus::Ready | JobStatus::Rejected | JobStatus::Deleted | JobStatus::Lost => return Err(Reason::Stale),
    }
    Ok(())
}

/// Applies a seller's action.
fn apply_seller_action(
    items: &mut Vec<ItemMedia>,
    now_ms: u64,
    is_closed: bool,
    action: &MediaAction,
) -> Result<(), Reason> {
    match action {
        MediaAction::Add { id, .. } if items.iter().any(|media| media.id == *id) => {}
        MediaAction::Add {
            id,
            kind,
            name,
            node,
            lease_ms,
        } => {
            check_can_add(items, is_closed)?;
            if name.len() > NAME_MAX {
                return Err(Reason::Invalid);
            }
            let mut media = ItemMedia {
                id: id.clone(),
                kind: *kind,
                name: name.clone(),
                status: JobStatus::Waiting,
                node: *node,
                until_ms: now_ms,
                attempts: 0,
                progress_ppm: 0,
                detail: String::new(),
            };
            media.start_attempt(*node, now_ms.saturating_add((*lease_ms).min(LEASE_MAX_MS)));
            // Bound the deleted entries whose node never returns to remove their files.
            if items.len() >= 2 * MEDIA_PER_ITEM_MAX {
                let oldest = items.iter().position(|media| media.status == JobStatus::Deleted);
                oldest.map(|at| items.remove(at));
            }
            items.push(media);
        }
        MediaAction::Delete { id } => {
            let media = items.iter_mut().find(|media| media.id == *id);
            media.into_iter().for_each(|media| media.mark_deleted(now_ms));
        }
        MediaAction::Reorder { ids } => {
            let position = |media: &ItemMedia| ids.iter().position(|id| *id == media.id).unwrap_or(usize::MAX);
            items.sort_by_key(position);
        }
        MediaAction::Claim { .. }
        | MediaAction::RenewLease { .. }
        | MediaAction::Complete { .. }
        | MediaAction::Fail { .. }
        | MediaAction::Postpone { .. }
        | MediaAction::MarkLost { .. }
        | MediaAction::MarkFound { .. }
        | MediaAction::Retry { .. } => return Err(Reason::Auth),
    }
    Ok(())
}

/// Checks that the seller may upload one more file. A closed auction accepts only replacements for lost media.
pub fn check_can_add(items: &[ItemMedia], is_closed: bool) -> Result<(), Reason> {
    let counts = |media: &&ItemMedia| !matches!(media.status, JobStatus::Deleted | JobStatus::Lost);
    if is_closed && !lost::awaits_replacement(items) {
        Err(Reason::Closed)
    } else if items.iter().filter(counts).count() >= MEDIA_PER_ITEM_MAX {
        Err(Reason::Invalid)
    } else {
        Ok(())
    }
}

impl Digestible for Gallery {
    fn entry_digest(&self, auction: &AuctionId) -> [u8; 32] {
        let mut hash = FieldHasher::default();
        let mut part = |text: &str, word: u64| hash.part(text, word);
        part(auction.as_str(), self.items.len() as u64);
        part(self.seller.as_str(), 0);
        for media in self.items.iter() {
            part(media.id.as_str(), u64::from(media.kind as u8));
            part(&media.name, u64::from(media.status as u8));
            part(&media.detail, media.node);
            part("", media.until_ms);
            part("", u64::from(media.attempts) << 32 | u64::from(media.progress_ppm));
        }
        hash.finish()
    }
}

/// The item media of a shard's auctions. Auctions without media have no entry.
#[derive(Clone, Debug, Default)]
pub struct Galleries(DigestMap<Gallery>);

impl Galleries {
    /// Restores the galleries from a snapshot.
    #[must_use]
    pub fn from_snapshot(galleries: Vec<(AuctionId, Gallery)>) -> Galleries {
        Galleries(DigestMap::from_entries(galleries))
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
    pub fn jobs(&self, filter: &JobFilter, now_ms: u64) -> impl Iterator<Item = MediaJob> {
        self.iter().flat_map(move |(auction, gallery)| {
            let items = gallery.items.iter().filter(move |media| media.matches(filter, now_ms));
            items.map(move |media| MediaJob {
                auction: auction.clone(),
                seller: gallery.seller.clone(),
                media: media.clone(),
            })
        })
    }

    /// Counts the media with this status.
    #[must_use]
    pub fn count_by_status(&self, status: JobStatus) -> usize {
        let items = self.iter().flat_map(|(_, gallery)| gallery.items.iter());
        items.filter(|media| media.status == status).count()
    }

    /// Applies a media command. `seller_of` must cover only auctions that are not closed, because replicas differ in
    /// which closed auctions they have in memory.
    pub fn apply<'s>(
        &mut self,
        command: &MediaCommand,
        seller_of: impl Fn(&AuctionId) -> Option<&'s Id>,
    ) -> MediaResult {
        if self.0.len() >= GALLERIES_MAX {
            // Deleted media still have files to remove.
            let has_files =
                |media: &ItemMedia| media.status == JobStatus::Deleted || media.needs_upload(command.now_ms);
            self.0.retain(|auction, gallery| {
                *auction == command.auction || seller_of(auction).is_some() || gallery.items.iter().any(has_files)
            });
        }
        let seller = seller_of(&command.auction);
        let stored = self.get(&command.auction).cloned();
        let gallery = stored.or_else(|| {
            Some(Gallery {
                seller: seller?.clone(),
                items: Arc::default(),
            })
        });
        let is_closed = seller.is_none();
        let Gallery { seller, items } = gallery.ok_or(Reason::NotFound)?;
        let mut items = (*items).clone();
        let (rights, is_own) = (command.actor.rights, command.actor.id == seller);
        let staff = rights.has(Rights::OPERATOR) || rights.has(Rights::MODERATOR);
        if let MediaAction::Retry { id } = &command.action {
            if !rights.has(Rights::OPERATOR) {
                return Err(Reason::Auth);
            }
            apply_retry(&mut items, command.now_ms, id)?;
        } else if rights.has(Rights::SYSTEM)
            && !matches!(
                command.action,
                MediaAction::Add { .. } | MediaAction::Delete { .. } | MediaAction::Reorder { .. }
            )
        {
            let result = apply_worker_action(&mut items, command.now_ms, &command.action);
            // A `Claim` that finds the attempts exhausted fails the job. Store that despite the rejection.
            if result == Err(Reason::Stale)
                && self
                    .0
                    .get(&command.auction)
                    .is_some_and(|stored| *stored.items != items)
            {
                let items = Arc::new(items);
                self.0
                    .insert(command.auction.clone(), Arc::new(Gallery { seller, items }));
                return Err(Reason::Stale);
            }
            result?;
        } else if is_own || staff && matches!(command.action, MediaAction::Delete { .. }) {
            apply_seller_action(&mut items, command.now_ms, is_closed, &command.action)?;
        } else {
            return Err(Reason::Auth);
        }
        let items = Arc::new(items);
        if items.is_empty() {
            self.0.remove(&command.auction);
        } else {
            let gallery = Gallery {
                seller,
                items: items.clone(),
            };
            self.0.insert(command.auction.clone(), Arc::new(gallery));
        }
        Ok(items)
    }

    /// Marks all media of a deleted auction as deleted.
    pub fn delete_all(&mut self, auction: &AuctionId) {
        if let Some(Gallery { seller, items }) = self.get(auction).cloned() {
            let mut items = (*items).clone();
            items.iter_mut().for_each(|media| media.mark_deleted(0));
            let items = Arc::new(items);
            self.0.insert(auction.clone(), Arc::new(Gallery { seller, items }));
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
