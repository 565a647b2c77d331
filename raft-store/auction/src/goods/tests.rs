//! Tests of item media: authorization, leases, retries and job listing.

#![allow(clippy::unwrap_used)]

use super::*;
use Stage::{GivenUp, Gone, Ready, Refused, Waiting, Working};
use alloc::vec;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn add(name: &str) -> Step {
    Step::Add {
        id: id(name),
        kind: Kind::Picture,
        name: "a.jpg".into(),
        node: 1,
        for_ms: 100,
    }
}

fn take(node: u64) -> Step {
    Step::Take {
        id: id("a"),
        node,
        for_ms: 100,
    }
}

/// (time, actor, action, expected rejection or the first media item's stage and node).
type Told = (u64, &'static str, Step, Result<(Stage, u64), Reason>);

/// Steps in which every worker's lease expires until the job is given up.
fn given_up() -> Vec<Told> {
    let mut steps = vec![(0, "sel", add("a"), Ok((Working, 1)))];
    steps.extend((1..u64::from(TRIES_MAX)).map(|n| (n * 100, "node", take(2), Ok((Working, 2)))));
    steps.push((9_000, "node", take(2), Err(Reason::Stale)));
    steps
}

/// Applies the steps in order to an auction whose seller is `sel`.
fn told(steps: &[Told]) -> Galleries {
    let (mut galleries, seller) = (Galleries::default(), id("sel"));
    for (n, (now_ms, who, step, expect)) in steps.iter().enumerate() {
        let rights = match *who {
            "node" => Rights::SYSTEM,
            "mod" => Rights::MODERATOR,
            "op" => Rights::OPERATOR,
            _ => Rights::MEMBER,
        };
        let ask = Ask {
            auction: id("lot"),
            actor: Actor { id: id(who), rights },
            now_ms: *now_ms,
            step: step.clone(),
        };
        let told = galleries.apply(&ask, |auction| (auction.as_str() == "lot").then_some(&seller));
        let told = told.map(|goods| goods.first().map_or((Refused, 0), |good| (good.stage, good.node)));
        assert_eq!(told, *expect, "step {n}: {step:?} by {who}");
    }
    galleries
}

#[test]
fn work_goes_on_elsewhere_when_its_node_is_silent() {
    let ready = |node| Step::Ready {
        id: id("a"),
        node,
        said: "{}".into(),
    };
    let galleries = told(&[
        (0, "eve", add("a"), Err(Reason::Auth)),
        (0, "sel", add("a"), Ok((Working, 1))),
        (5, "sel", add("a"), Ok((Working, 1))),
        (50, "node", take(2), Err(Reason::Stale)),
        (
            60,
            "node",
            Step::Go {
                id: id("a"),
                node: 1,
                for_ms: 100,
                done_ppm: 500_000,
            },
            Ok((Working, 1)),
        ),
        (159, "node", take(2), Err(Reason::Stale)),
        (160, "node", take(2), Ok((Working, 2))),
        (170, "node", ready(1), Err(Reason::Stale)),
        (180, "sel", ready(2), Err(Reason::Auth)),
        (180, "node", ready(2), Ok((Ready, 2))),
        (999, "node", take(3), Err(Reason::Stale)),
    ]);
    assert_eq!(galleries.jobs(&Sought::Free, 9_999).count(), 0);
    assert_eq!(galleries.get(&id("lot")).unwrap().goods[0].tries, 2);
}

#[test]
fn what_fails_is_tried_again_later_and_then_no_more() {
    let fail = |node, for_good| Step::Fail {
        id: id("a"),
        node,
        why: "no".into(),
        for_good,
    };
    let mut steps = vec![
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", fail(1, false), Ok((Waiting, 1))),
    ];
    let mut at = 0;
    for tries in 1..TRIES_MAX {
        at += PAUSE_MS << tries;
        steps.push((at - 1, "node", take(2), Err(Reason::Stale)));
        steps.push((at, "node", take(2), Ok((Working, 2))));
        let end = if tries + 1 == TRIES_MAX { GivenUp } else { Waiting };
        steps.push((at, "node", fail(2, false), Ok((end, 2))));
    }
    assert_eq!(at, 60_000, "the backoff outlasts a transient failure");
    told(&steps);
    // A file that crashes every worker is given up too.
    let galleries = told(&given_up());
    let good = &galleries.get(&id("lot")).unwrap().goods[0];
    assert_eq!(
        (good.stage, good.until_ms, good.said.as_str()),
        (GivenUp, 9_000, SILENT)
    );
    let wanted = [9_000, 8_999 + GIVEN_UP_MS, 9_000 + GIVEN_UP_MS].map(|now_ms| good.is_wanted(now_ms));
    assert_eq!(wanted, [true, true, false], "an operator has thirty days");
    told(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "node", fail(1, true), Ok((Refused, 1))),
    ]);
}

#[test]
fn what_is_put_off_was_no_try() {
    let mut steps = vec![(0, "sel", add("a"), Ok((Working, 1)))];
    for n in 1..=2 * u64::from(TRIES_MAX) {
        let (at, off) = (n * 10_000, Step::PutOff { id: id("a"), node: 2 });
        steps.push((at, "node", take(2), Ok((Working, 2))));
        steps.push((at, "node", off, Ok((Waiting, 2))));
        steps.push((at + PAUSE_MS - 1, "node", take(2), Err(Reason::Stale)));
    }
    assert_eq!(told(&steps).get(&id("lot")).unwrap().goods[0].tries, 1);
}

#[test]
fn what_nobody_wants_stays_until_its_files_are_deleted() {
    let fail = |for_good| Step::Fail {
        id: id("a"),
        node: 2,
        why: String::new(),
        for_good,
    };
    let go = Step::Go {
        id: id("a"),
        node: 1,
        for_ms: 100,
        done_ppm: 1,
    };
    let galleries = told(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (5, "sel", Step::Drop { id: id("a") }, Ok((Gone, 1))),
        // The rejection tells the worker to stop and delete its output.
        (6, "node", go, Err(Reason::NotFound)),
        (7, "node", fail(false), Err(Reason::NotFound)),
        (8, "node", fail(true), Ok((Refused, 0))),
    ]);
    assert!(galleries.get(&id("lot")).is_none());
}

/// Replicas page out closed auctions at different times, so results must not depend on what is in memory.
#[test]
fn what_is_over_takes_no_more_and_is_forgotten_when_there_are_many() {
    let (seller, mut galleries) = (id("sel"), Galleries::default());
    let mut ask = |auction: &str, step: Step, is_over: bool| {
        let ask = Ask {
            auction: id(auction),
            actor: Actor {
                id: seller.clone(),
                rights: Rights::MEMBER.and(Rights::SYSTEM),
            },
            now_ms: 0,
            step,
        };
        let goes_on = |other: &AuctionId| !is_over && (other.as_str() == auction || other.as_str() == "on");
        let told = galleries.apply(&ask, |other| goes_on(other).then_some(&seller));
        (told.map(|goods| count(&goods)), galleries.iter().count())
    };
    assert_eq!(ask("lot", add("a"), true).0, Err(Reason::NotFound));
    assert_eq!(ask("lot", add("a"), false).0, Ok(1));
    assert_eq!(ask("lot", add("b"), true).0, Err(Reason::Closed));
    assert_eq!(ask("lot", add("a"), true).0, Ok(1), "a repeated add is idempotent");
    assert_eq!(ask("lot", Step::Drop { id: id("a") }, true).0, Ok(0));
    assert_eq!(ask("on", add("a"), false).0, Ok(1));
    assert_eq!(ask("shown", add("a"), false).0, Ok(1));
    let ready = Step::Ready {
        id: id("a"),
        node: 1,
        said: "{}".into(),
    };
    assert_eq!(ask("shown", ready, true).0, Ok(1));
    for n in 3..GALLERIES_MAX {
        assert_eq!(ask(&alloc::format!("lot-{n}"), add("a"), false).1, n + 1);
    }
    // Closed auctions keep their galleries while jobs are pending or files await deletion.
    assert_eq!(ask("more", add("a"), false), (Ok(1), GALLERIES_MAX));
    assert!(galleries.get(&id("shown")).is_none());
    assert!(galleries.get(&id("lot")).is_some());
}

#[test]
fn sellers_arrange_and_staff_takes_away() {
    let galleries = told(&[
        (0, "sel", add("a"), Ok((Working, 1))),
        (0, "sel", add("b"), Ok((Working, 1))),
        (0, "sel", add("c"), Ok((Working, 1))),
        (
            0,
            "sel",
            Step::Arrange {
                ids: vec![id("c"), id("none")],
            },
            Ok((Working, 1)),
        ),
        (0, "eve", Step::Drop { id: id("a") }, Err(Reason::Auth)),
        (0, "mod", Step::Drop { id: id("a") }, Ok((Working, 1))),
    ]);
    let goods = &galleries.get(&id("lot")).unwrap().goods;
    let words = goods.iter().map(|good| (good.id.as_str(), good.stage));
    assert_eq!(words.collect::<Vec<_>>(), [("c", Working), ("a", Gone), ("b", Working)]);
    assert_eq!(count(goods), 2);
    assert_ne!(galleries.digest(), [0; 32]);
    assert_eq!(Galleries::default().digest(), [0; 32]);
}

#[test]
fn an_operator_has_it_tried_anew_as_often_as_at_first() {
    let again = |good: &str| Step::Again { id: id(good) };
    let ready = Step::Ready {
        id: id("a"),
        node: 3,
        said: "{}".into(),
    };
    let mut steps = given_up();
    // No worker can claim a job that was given up.
    steps.push((99_000, "node", take(3), Err(Reason::Stale)));
    steps.extend(["sel", "mod", "node"].map(|who| (99_000, who, again("a"), Err(Reason::Auth))));
    steps.push((99_000, "op", again("b"), Err(Reason::NotFound)));
    steps.push((99_000, "op", again("a"), Ok((Waiting, 2))));
    let good = told(&steps).get(&id("lot")).unwrap().goods[0].clone();
    assert_eq!((good.tries, good.is_free(99_000)), (0, true));
    // The retry is idempotent, because its response may be lost.
    steps.push((99_001, "op", again("a"), Ok((Waiting, 2))));
    steps.push((99_002, "node", take(3), Ok((Working, 3))));
    steps.push((99_003, "op", again("a"), Ok((Working, 3))));
    assert_eq!(told(&steps).get(&id("lot")).unwrap().goods[0].tries, 1);
    steps.push((99_004, "node", ready, Ok((Ready, 3))));
    steps.push((99_005, "op", again("a"), Err(Reason::Stale)));
    steps.push((99_006, "sel", Step::Drop { id: id("a") }, Ok((Gone, 3))));
    steps.push((99_007, "op", again("a"), Err(Reason::NotFound)));
    told(&steps);
}

/// A gallery with one media item per row of (id, stage, `until_ms`, node).
fn stands(rows: &[(&str, Stage, u64, u64)]) -> Galleries {
    let good = |(name, stage, until_ms, node): &(&str, Stage, u64, u64)| Good {
        id: id(name),
        kind: Kind::Film,
        name: String::new(),
        stage: *stage,
        node: *node,
        until_ms: *until_ms,
        tries: 1,
        done_ppm: 0,
        said: String::new(),
    };
    let goods = Arc::new(rows.iter().map(good).collect());
    let seller = id("sel");
    Galleries::of(vec![(id("lot"), Gallery { seller, goods })])
}

#[test]
fn work_is_listed_with_what_was_given_up_first_and_page_by_page() {
    let galleries = stands(&[
        ("a", Waiting, 70, 1),
        ("b", GivenUp, 10, 1),
        ("c", Ready, 0, 1),
        ("d", GivenUp, 30, 2),
        ("e", Working, 40, 2),
        ("f", Refused, 90, 1),
        ("g", Gone, 5, 1),
        ("h", GivenUp, 30, 1),
    ]);
    let names = |sought: Sought, limit| -> Vec<String> {
        let found = first(galleries.jobs(&sought, 50).collect(), limit);
        found.iter().map(|job| String::from(&job.good.id)).collect()
    };
    assert_eq!(names(Sought::Behind(None), 9), ["d", "h", "b", "a", "e"]);
    // A page can end anywhere. Active jobs sort without their times, which change between pages.
    for (after, page) in [((30, "d"), ["h", "b"]), ((30, "h"), ["b", "a"]), ((0, "0"), ["a", "e"])] {
        let place = Some((after.0, id(after.1)));
        assert_eq!(names(Sought::Behind(place), 2), page, "behind {after:?}");
    }
    assert!(names(Sought::Behind(Some((0, id("e")))), 9).is_empty());
    assert_eq!(names(Sought::Free, 9), ["e", "g"]);
    assert_eq!(names(Sought::FreeAt(1), 9), ["g"]);
    assert_eq!([GivenUp, Ready, Working].map(|stage| galleries.count(stage)), [3, 1, 1]);
}
