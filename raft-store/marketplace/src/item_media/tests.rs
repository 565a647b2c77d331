//! Tests of item media: authorization, leases, retries and job listing.

use super::*;
use JobStatus::{Deleted, Failed, Lost, Ready, Rejected, Waiting, Working};
use alloc::vec;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn add(name: &str) -> MediaAction {
    MediaAction::Add {
        id: id(name),
        kind: MediaKind::Image,
        name: "a.jpg".into(),
        node: 1,
        lease_ms: 100,
    }
}

fn count_undeleted(items: &[ItemMedia]) -> usize {
    items.iter().filter(|media| media.status != Deleted).count()
}

fn complete(name: &str) -> MediaAction {
    MediaAction::Complete {
        id: id(name),
        node: 1,
        detail: name.into(),
    }
}

fn claim(node: u64) -> MediaAction {
    MediaAction::Claim {
        id: id("a"),
        node,
        lease_ms: 100,
    }
}

/// (time, actor, action, expected rejection or the first media item's stage and node).
type TestStep = (u64, &'static str, MediaAction, Result<(JobStatus, u64), Reason>);

/// Steps in which every worker's lease expires until the job fails.
fn steps_until_failed() -> Vec<TestStep> {
    let mut steps = vec![(0, "sel", add("a"), Ok((Working, 1)))];
    steps.extend((1..u64::from(ATTEMPTS_MAX)).map(|n| (n * 100, "node", claim(2), Ok((Working, 2)))));
    steps.push((9_000, "node", claim(2), Err(Reason::Stale)));
    steps
}

/// Applies the steps in order to an auction whose seller is `sel`.
fn run_steps(steps: &[TestStep]) -> Galleries {
    let (mut galleries, seller) = (Galleries::default(), id("sel"));
    for (n, (now_ms, user, action, expect)) in steps.iter().enumerate() {
        let rights = match *user {
            "node" => Rights::SYSTEM,
            "mod" => Rights::MODERATOR,
            "op" => Rights::OPERATOR,
            _ => Rights::MEMBER,
        };
        let command = MediaCommand {
            auction: id("lot"),
            actor: Actor { id: id(user), rights },
            now_ms: *now_ms,
            action: action.clone(),
        };
        let result = galleries.apply(&command, |auction| (auction.as_str() == "lot").then_some(&seller));
        let result = result.map(|items| items.first().map_or((Rejected, 0), |media| (media.status, media.node)));
        assert_eq!(result, *expect, "step {n}: {action:?} by {user}");
    }
    galleries
}

#[test]
fn another_node_claims_a_job_after_its_lease_expires() {
    let ready = |node| MediaAction::Complete {
        id: id("a"),
        node,
        detail: "{}".into(),
    };
    let galleries = run_steps(&[
        (0, "eve", add("a"), Err(Reason::Auth)),
        (0, "sel", add("a"), Ok((Working, 1))),
        (5, "sel", add("a"), Ok((Working, 1))),
        (50, "node", claim(2), Err(Reason::Stale)),
        (
            60,
            "node",
            MediaAction::RenewLease {
                id: id("a"),
                node: 1,
                lease_ms: 100,
                progress_ppm: 500_000,
            },
            Ok((Working, 1)),
        ),
        (159, "node", claim(2), Err(Reason::Stale)),
        (160, "node", claim(2), Ok((Working, 2))),
        (170, "node", ready(1), Err(Reason::Stale)),
        (180, "sel", ready(2), Err(Reason::Auth)),
        (180, "node", ready(2), Ok((Ready, 2))),
        (999, "node", claim(3), Err(Reason::Stale)),
    ]);
    assert_eq!(galleries.jobs(&JobFilter::Claimable, 9_999).count(), 0);
    assert_eq!(galleries.get(&id("lot")).unwrap().items[0].attempts, 2);
}

#[test]
fn failed_job_is_retried_with_backoff_until_attempts_run_out() {
    let fail = |node, permanent| MediaAction::Fail {
        id: id("a"),
        node,
        error: "no".into(),
        permanent,
    };
    let mut steps = vec![
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", fail(1, false), Ok((Waiting, 1))),
    ];
    let mut at = 0;
    for attempts in 1..ATTEMPTS_MAX {
        at += BACKOFF_BASE_MS << attempts;
        steps.push((at - 1, "node", claim(2), Err(Reason::Stale)));
        steps.push((at, "node", claim(2), Ok((Working, 2))));
        let end = if attempts + 1 == ATTEMPTS_MAX { Failed } else { Waiting };
        steps.push((at, "node", fail(2, false), Ok((end, 2))));
    }
    assert_eq!(at, 60_000, "the backoff outlasts a transient failure");
    run_steps(&steps);
    // A file that crashes every worker fails too.
    let galleries = run_steps(&steps_until_failed());
    let media = &galleries.get(&id("lot")).unwrap().items[0];
    assert_eq!(
        (media.status, media.until_ms, media.detail.as_str()),
        (Failed, 9_000, LEASE_EXPIRED)
    );
    let needs_upload =
        [9_000, 8_999 + RETRY_WINDOW_MS, 9_000 + RETRY_WINDOW_MS].map(|now_ms| media.needs_upload(now_ms));
    assert_eq!(needs_upload, [true, true, false], "an operator has thirty days");
    run_steps(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", fail(1, true), Ok((Rejected, 1))),
    ]);
}

#[test]
fn postponing_does_not_count_as_an_attempt() {
    let mut steps = vec![(0, "sel", add("a"), Ok((Working, 1)))];
    for n in 1..=2 * u64::from(ATTEMPTS_MAX) {
        let (at, postpone) = (n * 10_000, MediaAction::Postpone { id: id("a"), node: 2 });
        steps.push((at, "node", claim(2), Ok((Working, 2))));
        steps.push((at, "node", postpone, Ok((Waiting, 2))));
        steps.push((at + BACKOFF_BASE_MS - 1, "node", claim(2), Err(Reason::Stale)));
    }
    assert_eq!(run_steps(&steps).get(&id("lot")).unwrap().items[0].attempts, 1);
}

#[test]
fn deleted_media_stays_until_its_files_are_removed() {
    let fail = |permanent| MediaAction::Fail {
        id: id("a"),
        node: 2,
        error: String::new(),
        permanent,
    };
    let renew = MediaAction::RenewLease {
        id: id("a"),
        node: 1,
        lease_ms: 100,
        progress_ppm: 1,
    };
    let galleries = run_steps(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (5, "sel", MediaAction::Delete { id: id("a") }, Ok((Deleted, 1))),
        // The rejection tells the worker to stop and delete its output.
        (6, "node", renew, Err(Reason::NotFound)),
        (7, "node", fail(false), Err(Reason::NotFound)),
        (8, "node", fail(true), Ok((Rejected, 0))),
    ]);
    assert!(galleries.get(&id("lot")).is_none());
}

/// Replicas page out closed auctions at different times, so results must not depend on what is in memory.
#[test]
fn closed_auction_rejects_uploads_and_is_evicted_at_the_limit() {
    let (seller, mut galleries) = (id("sel"), Galleries::default());
    let mut submit = |auction: &str, action: MediaAction, is_closed: bool| {
        let command = MediaCommand {
            auction: id(auction),
            actor: Actor {
                id: seller.clone(),
                rights: Rights::MEMBER.and(Rights::SYSTEM),
            },
            now_ms: 0,
            action,
        };
        let is_open = |other: &AuctionId| !is_closed && (other.as_str() == auction || other.as_str() == "on");
        let result = galleries.apply(&command, |other| is_open(other).then_some(&seller));
        (result.map(|items| count_undeleted(&items)), galleries.iter().count())
    };
    assert_eq!(submit("lot", add("a"), true).0, Err(Reason::NotFound));
    assert_eq!(submit("lot", add("a"), false).0, Ok(1));
    assert_eq!(submit("lot", add("b"), true).0, Err(Reason::Closed));
    assert_eq!(submit("lot", add("a"), true).0, Ok(1), "a repeated add is idempotent");
    assert_eq!(submit("lot", MediaAction::Delete { id: id("a") }, true).0, Ok(0));
    assert_eq!(submit("on", add("a"), false).0, Ok(1));
    assert_eq!(submit("shown", add("a"), false).0, Ok(1));
    let ready = MediaAction::Complete {
        id: id("a"),
        node: 1,
        detail: "{}".into(),
    };
    assert_eq!(submit("shown", ready, true).0, Ok(1));
    for n in 3..GALLERIES_MAX {
        assert_eq!(submit(&alloc::format!("lot-{n}"), add("a"), false).1, n + 1);
    }
    // Closed auctions keep their galleries while jobs are pending or files await deletion.
    assert_eq!(submit("more", add("a"), false), (Ok(1), GALLERIES_MAX));
    assert!(galleries.get(&id("shown")).is_none());
    assert!(galleries.get(&id("lot")).is_some());
}

#[test]
fn sellers_reorder_and_staff_delete() {
    let galleries = run_steps(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "sel", add("b"), Ok((Working, 1))),
        (0, "sel", add("c"), Ok((Working, 1))),
        (
            0,
            "sel",
            MediaAction::Reorder {
                ids: vec![id("c"), id("none")],
            },
            Ok((Working, 1)),
        ),
        (0, "eve", MediaAction::Delete { id: id("a") }, Err(Reason::Auth)),
        (0, "mod", MediaAction::Delete { id: id("a") }, Ok((Working, 1))),
    ]);
    let items = &galleries.get(&id("lot")).unwrap().items;
    let statuses = items.iter().map(|media| (media.id.as_str(), media.status));
    assert_eq!(
        statuses.collect::<Vec<_>>(),
        [("c", Working), ("a", Deleted), ("b", Working)]
    );
    assert_eq!(count_undeleted(items), 2);
    assert_ne!(galleries.digest(), [0; 32]);
    assert_eq!(Galleries::default().digest(), [0; 32]);
}

#[test]
fn operator_retry_resets_attempts() {
    let retry = |media: &str| MediaAction::Retry { id: id(media) };
    let ready = MediaAction::Complete {
        id: id("a"),
        node: 3,
        detail: "{}".into(),
    };
    let mut steps = steps_until_failed();
    // No worker can claim a failed job.
    steps.push((99_000, "node", claim(3), Err(Reason::Stale)));
    steps.extend(["sel", "mod", "node"].map(|user| (99_000, user, retry("a"), Err(Reason::Auth))));
    steps.push((99_000, "op", retry("b"), Err(Reason::NotFound)));
    steps.push((99_000, "op", retry("a"), Ok((Waiting, 2))));
    let media = run_steps(&steps).get(&id("lot")).unwrap().items[0].clone();
    assert_eq!((media.attempts, media.is_claimable(99_000)), (0, true));
    // The retry is idempotent, because its response may be lost.
    steps.push((99_001, "op", retry("a"), Ok((Waiting, 2))));
    steps.push((99_002, "node", claim(3), Ok((Working, 3))));
    steps.push((99_003, "op", retry("a"), Ok((Working, 3))));
    assert_eq!(run_steps(&steps).get(&id("lot")).unwrap().items[0].attempts, 1);
    steps.push((99_004, "node", ready, Ok((Ready, 3))));
    steps.push((99_005, "op", retry("a"), Err(Reason::Stale)));
    steps.push((99_006, "sel", MediaAction::Delete { id: id("a") }, Ok((Deleted, 3))));
    steps.push((99_007, "op", retry("a"), Err(Reason::NotFound)));
    run_steps(&steps);
}

/// A gallery with one media item per row of (id, stage, `until_ms`, node).
fn gallery_of(rows: &[(&str, JobStatus, u64, u64)]) -> Galleries {
    let media = |(name, status, until_ms, node): &(&str, JobStatus, u64, u64)| ItemMedia {
        id: id(name),
        kind: MediaKind::Video,
        name: String::new(),
        status: *status,
        node: *node,
        until_ms: *until_ms,
        attempts: 1,
        progress_ppm: 0,
        detail: String::new(),
    };
    let items = Arc::new(rows.iter().map(media).collect());
    let seller = id("sel");
    Galleries::from_snapshot(vec![(id("lot"), Gallery { seller, items })])
}

#[test]
fn jobs_are_paginated_with_failed_ones_first() {
    let galleries = gallery_of(&[
        ("a", Waiting, 70, 1),
        ("b", Failed, 10, 1),
        ("c", Ready, 0, 1),
        ("d", Failed, 30, 2),
        ("e", Working, 40, 2),
        ("f", Rejected, 90, 1),
        ("g", Deleted, 5, 1),
        ("h", Failed, 30, 1),
    ]);
    let names = |filter: JobFilter, limit| -> Vec<String> {
        let found = first_page(galleries.jobs(&filter, 50).collect(), limit);
        found.iter().map(|job| String::from(&job.media.id)).collect()
    };
    assert_eq!(names(JobFilter::UnfinishedAfter(None), 9), ["d", "h", "b", "a", "e"]);
    // A page can end anywhere. Active jobs sort without their times, which change between pages.
    for (after, page) in [((30, "d"), ["h", "b"]), ((30, "h"), ["b", "a"]), ((0, "0"), ["a", "e"])] {
        let cursor = Some((after.0, id(after.1)));
        assert_eq!(names(JobFilter::UnfinishedAfter(cursor), 2), page, "behind {after:?}");
    }
    assert!(names(JobFilter::UnfinishedAfter(Some((0, id("e")))), 9).is_empty());
    assert_eq!(names(JobFilter::Claimable, 9), ["e", "g"]);
    assert_eq!(names(JobFilter::ClaimableOn(1), 9), ["g"]);
    assert_eq!(
        [Failed, Ready, Working].map(|status| galleries.count_by_status(status)),
        [3, 1, 1]
    );
}

#[test]
fn lost_media_returns_with_its_description() {
    let lost = |node| MediaAction::MarkLost { id: id("a"), node };
    let found = |node| MediaAction::MarkFound { id: id("a"), node };
    let galleries = run_steps(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", lost(1), Err(Reason::Stale)),
        (0, "node", found(2), Err(Reason::Stale)),
        (0, "node", complete("a"), Ok((Ready, 1))),
        (0, "sel", lost(1), Err(Reason::Auth)),
        (0, "node", lost(1), Ok((Lost, 1))),
        (0, "op", MediaAction::Retry { id: id("a") }, Err(Reason::Stale)),
        (999, "node", claim(2), Err(Reason::Stale)),
        (999, "node", found(2), Ok((Ready, 2))),
        // The former holder's report arrives late.
        (999, "node", lost(1), Err(Reason::Stale)),
    ]);
    assert_eq!(galleries.get(&id("lot")).unwrap().items[0].detail, "a");
}

#[test]
fn a_closed_auction_accepts_one_replacement_for_each_lost_image() {
    let mut galleries = run_steps(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", complete("a"), Ok((Ready, 1))),
        (0, "sel", add("b"), Ok((Ready, 1))),
        (0, "node", complete("b"), Ok((Ready, 1))),
    ]);
    let reject = MediaAction::Fail {
        id: id("bad"),
        node: 1,
        error: "damaged".into(),
        permanent: true,
    };
    let (seller, node) = (Rights::MEMBER, Rights::SYSTEM);
    for (rights, action, expected) in [
        (seller, add("new"), Err(Reason::Closed)),
        (node, MediaAction::MarkLost { id: id("a"), node: 1 }, Ok(())),
        (seller, add("bad"), Ok(())),
        (seller, add("new"), Err(Reason::Closed)),
        (node, reject, Ok(())),
        (seller, add("new"), Ok(())),
        (node, complete("new"), Ok(())),
        (seller, add("more"), Err(Reason::Closed)),
        (
            node,
            MediaAction::MarkFound { id: id("a"), node: 1 },
            Err(Reason::Stale),
        ),
    ] {
        let command = MediaCommand {
            auction: id("lot"),
            actor: Actor { id: id("sel"), rights },
            now_ms: 0,
            action,
        };
        assert_eq!(galleries.apply(&command, |_| None).map(drop), expected, "{command:?}");
    }
    let items = galleries.get(&id("lot")).unwrap().items.iter();
    let items: Vec<_> = items.map(|media| (media.id.as_str(), media.status)).collect();
    assert_eq!(items, [("new", Ready), ("b", Ready), ("bad", Rejected), ("a", Deleted)]);
}
