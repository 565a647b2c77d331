//! Media whose files are missing from the store: it is hidden until they come back, or the seller replaces it.
//!
//! Replacement is one for one, and only nodes can mark media as lost. A seller therefore cannot use it to add to or
//! exchange the images of an item that has been sold.

use super::{ItemMedia, JobStatus};
use auction::{Id, Reason};

fn find<'a>(items: &'a mut [ItemMedia], id: &Id) -> Result<&'a mut ItemMedia, Reason> {
    items.iter_mut().find(|media| media.id == *id).ok_or(Reason::NotFound)
}

pub(super) fn mark_lost(items: &mut [ItemMedia], id: &Id, node: u64) -> Result<(), Reason> {
    let media = find(items, id)?;
    if media.status != JobStatus::Ready || media.node != node {
        return Err(Reason::Stale);
    }
    media.status = JobStatus::Lost;
    Ok(())
}

pub(super) fn mark_found(items: &mut [ItemMedia], id: &Id, node: u64) -> Result<(), Reason> {
    let media = find(items, id)?;
    if !matches!(media.status, JobStatus::Ready | JobStatus::Lost) {
        return Err(Reason::Stale);
    }
    (media.status, media.node) = (JobStatus::Ready, node);
    Ok(())
}

/// Whether more media is lost than the unfinished uploads will replace.
pub(super) fn awaits_replacement(items: &[ItemMedia]) -> bool {
    let count = |statuses: &[JobStatus]| items.iter().filter(|media| statuses.contains(&media.status)).count();
    count(&[JobStatus::Lost]) > count(&JobStatus::UNFINISHED)
}

/// Moves the upload at index `new` to the place of lost media, which is deleted: the one with the same file name, or
/// else the first. It happens on completion, so that a rejected upload does not use up the replacement.
pub(super) fn replace_with(items: &mut [ItemMedia], new: usize, now_ms: u64) {
    let lost = (0..items.len()).filter(|at| items[*at].status == JobStatus::Lost);
    if let Some(old) = lost.min_by_key(|at| items[*at].name != items[new].name) {
        items[old].mark_deleted(now_ms);
        items.swap(old, new);
    }
}
