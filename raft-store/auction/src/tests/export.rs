//! Tests of export verification: each kind of tampering fails with its own code.
//!
//! The tests alter a line without fixing the chain, alter a line and recompute the chain (a dishonest server), or alter
//! only the header.

use super::{hash_chain::SampleAuction, *};
use crate::verify::{
    ExportHeader, ExportedEvent, FailedCheck, ReserveDisclosure, chain_line, details_digest, open_digest, verify,
};

/// `SampleAuction`, exported after its sale.
fn export() -> (ExportHeader, Vec<ExportedEvent>) {
    let bowl = SampleAuction::sold();
    let lines = bowl
        .events()
        .iter()
        .map(|event| ExportedEvent::from(&**event))
        .collect();
    (bowl.headers.last().unwrap().clone(), lines)
}

#[test]
fn valid_export_verifies() {
    let (header, lines) = export();
    let summary = verify(&header, lines).unwrap();
    assert_eq!((summary.events, summary.bids, summary.price), (14, 3, 151));
    assert_eq!(
        (summary.outcome.as_deref(), summary.winner.as_deref()),
        (Some("sold"), Some("bob"))
    );
    assert_eq!(
        (summary.terms_committed, summary.reserve),
        (true, ReserveDisclosure::Revealed(120))
    );
}

#[test]
fn every_prefix_of_an_export_verifies() {
    let (_, lines) = export();
    for header in SampleAuction::sold().headers {
        let upto = header.claimed.seq as usize;
        let summary = verify(&header, lines[..upto].to_vec()).unwrap_or_else(|error| panic!("{error:?} at {upto}"));
        assert_eq!(
            (summary.events, summary.outcome.is_some(), summary.terms_committed),
            (upto as u64, upto == 14, upto > 0)
        );
        let reserve = match upto {
            0 => ReserveDisclosure::None,
            14 => ReserveDisclosure::Revealed(120),
            _ => ReserveDisclosure::Committed,
        };
        assert_eq!(summary.reserve, reserve, "{upto}");
    }
}

/// Recomputes the digests and hash chain over altered lines, as a dishonest server would.
fn forge(header: &ExportHeader, lines: &mut [ExportedEvent]) {
    let mut previous = None;
    for line in lines {
        line.digest = match line.ty.as_str() {
            "open" => Some(open_digest(header, line)),
            _ => details_digest(line),
        };
        line.h = chain::hash_line("bowl", previous.as_ref(), &chain_line(line).unwrap());
        previous = Some(line.h);
    }
}

/// The verification error after altering the line at `index`.
fn tampered(index: usize, forged: bool, change: fn(&mut ExportedEvent)) -> FailedCheck {
    let (header, mut lines) = export();
    change(&mut lines[index]);
    if forged {
        forge(&header, &mut lines);
    }
    verify(&header, lines).unwrap_err()
}

type Change = fn(&mut ExportedEvent);

#[test]
#[rustfmt::skip]
fn tampered_event_fails_with_the_matching_code() {
    let table: &[(usize, &str, Change)] = &[
        (0, "seq", |l| l.seq = 2),
        (0, "type", |l| l.ty = "begin".into()),
        (0, "hash", |l| l.ct += 1),
        (0, "hash", |l| l.ends_at += 1),
        (0, "hash", |l| l.h[0] ^= 1),
        (0, "terms", |l| l.actor = None),
        (0, "terms", |l| l.id = Some("other".into())),
        (0, "terms", |l| l.digest = Some([0; 32])),
        (0, "terms", |l| l.seal = Some([0; 32])),
        (0, "terms", |l| l.seal = None),
        (0, "seller", |l| l.seller = Some("eve".into())),
        (0, "price", |l| l.price = 50),
        (0, "leader", |l| l.leader = Some("eve".into())),
        (0, "fields", |l| l.dms = Some(1)),
        (0, "fields", |l| l.digest = None),
        (1, "hash", |l| l.actor = Some("eve".into())),
        (1, "hash", |l| l.id = Some("k9".into())),
        (1, "hash", |l| l.id = None),
        (1, "hash", |l| l.amount = Some(99)),
        (1, "hash", |l| l.price = 101),
        (1, "hash", |l| l.leader = Some("eve".into())),
        (1, "fields", |l| l.ty = "raise".into()),
        (1, "cut", |l| l.cut_ms = Some(1)),
        (1, "cut", |l| l.extended_ms = Some(1)),
        (1, "fields", |l| l.cut_ms = None),
        (1, "fields", |l| l.actor = None),
        (1, "fields", |l| l.outcome = Some("sold".into())),
        (1, "fields", |l| l.digest = Some([0; 32])),
        (1, "fields", |l| l.seller = Some("seller".into())),
        (1, "hash", |l| l.seal = Some([0; 32])),
        (1, "amount", |l| l.amount = Some(u64::MAX)),
        (1, "amount", |l| l.price = u64::MAX),
        (3, "hash", |l| l.price = 150),
        (3, "hash", |l| l.leader = Some("eve".into())),
        (4, "hash", |l| l.actor = Some("ann".into())),
        (4, "hash", |l| l.id = Some("k9".into())),
        (5, "digest", |l| l.actor = Some("eve".into())),
        (5, "digest", |l| l.node = Some(8)),
        (5, "digest", |l| l.node = None),
        (5, "digest", |l| l.stream = Some("other".into())),
        (6, "digest", |l| l.actor = Some("op".into())),
        (6, "digest", |l| l.id = Some("other".into())),
        (6, "digest", |l| l.until = Some(9_500)),
        (6, "left_ms", |l| l.left_ms = Some(1)),
        (7, "digest", |l| l.dms = Some(81)),
        (7, "fields", |l| l.actor = Some("op".into())),
        (8, "digest", |l| l.actor = None),
        (8, "digest", |l| l.dms = Some(1_999)),
        (9, "digest", |l| l.actor = Some("seller".into())),
        (9, "digest", |l| l.dms = Some(999)),
        (10, "digest", |l| l.until = Some(11_600)),
        (13, "hash", |l| l.leader = Some("eve".into())),
        (13, "hash", |l| l.price = 152),
        (13, "hash", |l| l.outcome = Some("unsold".into())),
        (13, "digest", |l| l.actor = Some("op".into())),
        (13, "fields", |l| l.node = Some(7)),
    ];
    for (row, (index, code, change)) in table.iter().enumerate() {
        let error = tampered(*index, false, *change);
        let at = error.seq == Some(*index as u64 + 1) || *code == "seq";
        assert!(at && error.code == *code, "row {row}: {error:?}, not {code}");
    }
}

#[test]
#[rustfmt::skip]
fn rehashed_forgery_fails_the_replay() {
    let table: &[(usize, &str, &str, Change)] = &[
        (0, "ends_at", "deadline", |l| l.ends_at = 99_000),
        (0, "price", "price", |l| l.price = 50),
        (0, "seller", "opened for", |l| l.seller = Some("eve".into())),
        (0, "reserve", "commitment", |l| l.seal = Some([0; 32])),
        (0, "reserve", "commitment", |l| l.seal = None),
        (1, "amount", "below the minimum", |l| (l.amount, l.price) = (Some(99), 99)),
        (1, "actor", "the seller bids", |l| (l.actor, l.leader) = (Some("seller".into()), Some("seller".into()))),
        (1, "leader", "someone leads", |l| l.leader = Some("eve".into())),
        (1, "leader", "someone leads", |l| l.leader = None),
        (1, "price", "makes", |l| l.price = 120),
        (1, "ends_at", "deadline", |l| l.ends_at -= 1),
        (2, "actor", "the leading bidder bid again", |l| l.actor = Some("ann".into())),
        (2, "ends_at", "deadline", |l| (l.price, l.amount) = (200, Some(200))),
        (2, "cut", "(cut, extension)", |l| l.cut_ms = Some(0)),
        (2, "ct", "before", |l| l.ct = 1_999),
        (3, "price", "a proxy response", |l| l.price = 152),
        (3, "price", "a proxy response", |l| l.price = 149),
        (4, "actor", "only the leader", |l| l.actor = Some("ann".into())),
        (4, "price", "price", |l| l.price = 400),
        (5, "ends_at", "deadline", |l| l.ends_at += 1),
        (6, "left_ms", "left", |l| l.left_ms = Some(1)),
        (6, "until", "a pause of", |l| l.until = Some(7_999)),
        (8, "actor", "by nobody", |l| l.actor = None),
        (8, "dms", "paused instead", |l| l.dms = Some(1_999)),
        (9, "dms", "extension of", |l| l.dms = Some(0)),
        (9, "ends_at", "deadline", |l| l.dms = Some(2_000)),
        (13, "ct", "closed at", |l| l.ct = 35_919),
        (13, "time", "auction ended at", |l| l.ct = 35_921),
        (13, "leader", "wrong winner", |l| l.leader = Some("ann".into())),
        (13, "outcome", "unknown outcome", |l| l.outcome = Some("given".into())),
        (13, "outcome", "the rules make it sold", |l| (l.outcome, l.leader) = (Some("unsold".into()), None)),
        (13, "actor", "cancelled by nobody", |l| (l.outcome, l.leader) = (Some("cancelled".into()), None)),
    ];
    for (row, (index, code, what, change)) in table.iter().enumerate() {
        let error = tampered(*index, true, *change);
        let matches = error.seq == Some(*index as u64 + 1) && error.detail.contains(what);
        assert!(matches && error.code == *code, "row {row}: {error:?}, not {code}");
    }
}

#[test]
#[rustfmt::skip]
fn each_header_field_is_checked_against_the_events() {
    type Change = fn(&mut ExportHeader);
    let table: &[(Option<u64>, &str, Change)] = &[
        (Some(1), "hash", |h| h.auction = "cup".into()),
        (Some(1), "terms", |h| h.version = 2),
        (Some(1), "seller", |h| h.seller = "eve".into()),
        (Some(1), "terms", |h| h.title = "A vase".into()),
        (Some(1), "terms", |h| h.description = "Old.".into()),
        (Some(1), "terms", |h| h.terms.currency = Currency(*b"USD")),
        (Some(1), "terms", |h| h.terms.start_price = 101),
        (Some(1), "terms", |h| h.terms.increments = vec![(0, 1)]),
        (Some(1), "terms", |h| h.terms.duration_ms = 60_001),
        (Some(1), "terms", |h| h.terms.time.rush.as_mut().unwrap().cut_ppm_max = 400_000),
        (Some(1), "terms", |h| h.terms.time.rush.as_mut().unwrap().cut_per_raise_ppm = 1),
        (Some(1), "terms", |h| h.terms.time.rush.as_mut().unwrap().floor_ms = 3_000),
        (Some(1), "terms", |h| h.terms.time.rush = None),
        (Some(1), "terms", |h| h.terms.time.soft_close = Some(soft_close())),
        (Some(1), "terms", |h| h.terms.guests = true),
        (Some(1), "terms", |h| h.terms.pause_without_stream = true),
        (Some(1), "reserve", |h| h.terms.reserve = Some(reserve_of(121))),
        (Some(1), "reserve", |h| h.terms.reserve.as_mut().unwrap().salt = [8; 32]),
        (None, "reserve", |h| h.terms.reserve = None),
        (None, "terms", |h| h.terms.increments.clear()),
        (None, "phase", |h| h.claimed.phase = "live".into()),
        (None, "phase", |h| h.claimed.phase = "over".into()),
        (None, "outcome", |h| h.claimed.outcome = Some("unsold".into())),
        (None, "outcome", |h| h.claimed.outcome = None),
        (None, "seq", |h| h.claimed.seq = 13),
        (None, "price", |h| h.claimed.price = 152),
        (None, "least", |h| h.claimed.least = 153),
        (None, "leader", |h| h.claimed.leader = Some("ann".into())),
        (None, "leader", |h| h.claimed.leader = None),
        (None, "bids", |h| h.claimed.bids = 4),
        (None, "reserve_met", |h| h.claimed.reserve_met = Some(false)),
        (None, "reserve_met", |h| h.claimed.reserve_met = None),
        (None, "ends_at", |h| h.claimed.ends_at = Some(35_921)),
        (None, "ends_at", |h| h.claimed.ends_at = None),
        (None, "left_ms", |h| h.claimed.left_ms = Some(0)),
        (None, "start_at_ms", |h| h.claimed.start_at_ms = Some(5)),
        (None, "ct", |h| h.claimed.ct = 35_919),
        (None, "h", |h| h.claimed.h[31] ^= 1),
    ];
    for (row, (seq, code, change)) in table.iter().enumerate() {
        let (mut header, lines) = export();
        change(&mut header);
        let error = verify(&header, lines).unwrap_err();
        assert!(error.seq == *seq && error.code == *code, "row {row}: {error:?}, not {code}");
    }
}

/// The header is also checked for an auction that is not open yet, live or paused.
#[test]
#[rustfmt::skip]
fn header_of_an_unfinished_auction_is_checked() {
    type Change = fn(&mut ExportHeader);
    let table: &[(usize, &str, Change)] = &[
        (0, "phase", |h| h.claimed.phase = "live".into()),
        (0, "start_at_ms", |h| h.claimed.phase = "scheduled".into()),
        (0, "price", |h| h.claimed.price = 101),
        (0, "bids", |h| h.claimed.bids = 1),
        (0, "ends_at", |h| h.claimed.ends_at = Some(1)),
        (1, "phase", |h| h.claimed.phase = "paused".into()),
        (1, "reserve_met", |h| h.claimed.reserve_met = None),
        (1, "reserve", |h| h.terms.reserve = Some(reserve_of(120))),
        (7, "left_ms", |h| h.claimed.left_ms = Some(24_921)),
        (7, "left_ms", |h| h.claimed.left_ms = None),
        (7, "phase", |h| h.claimed.phase = "live".into()),
    ];
    let (_, lines) = export();
    for (row, (upto, code, change)) in table.iter().enumerate() {
        let mut header = SampleAuction::sold().headers.into_iter().find(|header| header.claimed.seq as usize == *upto).unwrap();
        change(&mut header);
        let error = verify(&header, lines[..*upto].to_vec()).unwrap_err();
        assert!(error.code == *code, "row {row}: {error:?}, not {code}");
    }
}

#[test]
fn missing_or_reordered_events_are_detected() {
    let (header, lines) = export();
    let rejected = |lines: Vec<ExportedEvent>| {
        let error = verify(&header, lines).unwrap_err();
        (error.seq, error.code)
    };
    for index in 0..13 {
        let next = Some(index as u64 + 2);
        let mut without = lines.clone();
        without.remove(index);
        assert_eq!(rejected(without), (next, "seq"), "without line {index}");
        let mut swapped = lines.clone();
        swapped.swap(index, index + 1);
        assert_eq!(rejected(swapped), (next, "seq"), "{index} swapped with the next");
        let mut twice = lines.clone();
        twice.insert(index, lines[index].clone());
        assert_eq!(rejected(twice), (Some(index as u64 + 1), "seq"), "{index} twice");
        assert_eq!(
            rejected(lines[..index].to_vec()),
            (None, "seq"),
            "cut off after {index}"
        );
        // Truncated, with the header's `seq`, `h` and `ct` adjusted to match: its other fields reveal it.
        let mut back = header.clone();
        let last = index.checked_sub(1).map(|last| &lines[last]);
        back.claimed.seq = index as u64;
        (back.claimed.h, back.claimed.ct) = last.map_or(([0; 32], 0), |last| (last.h, last.ct));
        let error = verify(&back, lines[..index].to_vec()).unwrap_err();
        let code = if index == 0 { "phase" } else { error.code };
        assert_eq!(
            (error.seq, error.code),
            (None, code),
            "cut off after {index}, and set back"
        );
        assert!(["phase", "reserve"].contains(&error.code), "{error:?}");
    }
    let mut after = lines.clone();
    after.push(ExportedEvent {
        seq: 15,
        ct: 40_000,
        amount: Some(900),
        price: 900,
        ..lines[1].clone()
    });
    forge(&header, &mut after);
    assert_eq!(rejected(after), (Some(15), "time"), "after the close");
}

#[test]
fn outcome_follows_from_the_reserve() {
    let table = [
        (None, 100, "sold"),
        (Some(150), 150, "sold"),
        (Some(150), 149, "unsold"),
    ];
    for (reserve, amount, outcome) in table {
        let mut fixture = TestShard::live(Terms {
            reserve: reserve.map(reserve_of),
            ..rush_terms()
        });
        fixture.execute(10, command("a", "ann", Some("k"), Action::Bid { amount }));
        fixture.tick(60_010);
        let header = ExportHeader::from(&fixture.view());
        let events = fixture.shard.events(&id("a"), 0, usize::MAX).unwrap();
        let lines: Vec<ExportedEvent> = events.iter().map(|event| ExportedEvent::from(&**event)).collect();
        let summary = verify(&header, lines).unwrap();
        assert_eq!(summary.outcome.as_deref(), Some(outcome), "{reserve:?} {amount}");
        assert_eq!(
            summary.reserve,
            reserve.map_or(ReserveDisclosure::None, ReserveDisclosure::Revealed)
        );
    }
}

/// A cancelled auction keeps its reserve hidden, and the chain commits to who cancelled it.
#[test]
fn cancelled_auction_verifies() {
    for live in [true, false] {
        let terms = Terms {
            reserve: Some(reserve_of(150)),
            ..rush_terms()
        };
        let mut fixture = TestShard::new();
        fixture.execute(
            0,
            command("a", "seller", None, Action::Create(Box::new(definition(terms)))),
        );
        if live {
            fixture.execute(
                1,
                command("a", "seller", None, Action::Start { schedule_version: None }),
            );
        }
        let reason = String::new();
        fixture.execute(9, command("a", "op", Some("c"), Action::Cancel { reason }));
        let header = ExportHeader::from(&fixture.view());
        assert_eq!(header.terms.reserve, None);
        let events = fixture.shard.events(&id("a"), 0, usize::MAX).unwrap();
        let mut lines: Vec<ExportedEvent> = events.iter().map(|event| ExportedEvent::from(&**event)).collect();
        let summary = verify(&header, lines.clone()).unwrap();
        assert_eq!(
            (summary.outcome.as_deref(), summary.terms_committed),
            (Some("cancelled"), live)
        );
        assert_eq!(summary.reserve == ReserveDisclosure::Committed, live);
        lines.last_mut().unwrap().actor = Some("seller".into());
        assert_eq!(verify(&header, lines).unwrap_err().code, "digest");
    }
}
