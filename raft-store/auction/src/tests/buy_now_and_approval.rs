//! Tests of rules version 3: buy-now, bidder approval, operator freezes and committed proxy bids.

use super::{bidding::check_with_rules, *};
use crate::verify::{ExportHeader, ExportedEvent, chain_line, verify};

fn check(terms: Terms, table: &str) -> TestShard {
    let fixture = check_with_rules(RULES_V3, terms, table);
    let (header, lines) = export(&fixture);
    verify(&header, lines).unwrap_or_else(|error| panic!("{error:?}"));
    fixture
}

fn export(fixture: &TestShard) -> (ExportHeader, Vec<ExportedEvent>) {
    let events = fixture.shard.events(&id("a"), 0, usize::MAX).unwrap();
    let lines = events.iter().map(|event| ExportedEvent::from(&**event)).collect();
    (ExportHeader::from(&fixture.view()), lines)
}

#[test]
fn buy_now_bid_closes_the_auction() {
    let terms = Terms {
        buy_now: Some(500),
        ..rush_terms()
    };
    let fixture = check(
        terms.clone(),
        "
        1_000 | ann | 499     | ok     | 499 | ann | 30_500
        2_000 | bob | 499     | low    | 499 | ann | 30_500
        2_000 | bob | 500     | ok     | 500 | bob | 2_000
        2_000 | cyd | 900     | closed | 500 | bob | 2_000
        ",
    );
    assert_eq!(fixture.log(), ["open@0", "bid@1000", "bid@2000", "close@2000"]);
    assert_eq!(fixture.view().phase, Phase::Closed(Outcome::Sold));
    // A proxy bid can trigger buy-now, and so can the leading bidder.
    check(terms.clone(), "5 | ann | max 9_000 | ok | 500 | ann | 5");
    check(
        terms.clone(),
        "
        1_000 | ann | max 400 | ok | 100 | ann | 60_000
        2_000 | ann | 700     | ok | 500 | ann | 2_000
        ",
    );
    // The minimum next bid never exceeds the buy-now price.
    let steep = Terms {
        increments: vec![(0, 300)],
        ..terms
    };
    check(
        steep,
        "
        1_000 | ann | 300 | ok  | 300 | ann | 30_500
        2_000 | bob | 499 | low | 300 | ann | 30_500
        2_000 | bob | 500 | ok  | 500 | bob | 2_000
        ",
    );
}

#[test]
fn bidders_are_approved_limited_and_banned() {
    let approval = Terms {
        approval: true,
        ..rush_terms()
    };
    check(
        approval,
        "
        1_000 | ann     | 100          | approval | 100 | -   | 60_000
        1_000 | ann     | ask          | ok       | 100 | -   | 60_000
        1_000 | ann     | ask          | ok       | 100 | -   | 60_000
        1_000 | ann     | 100          | approval | 100 | -   | 60_000
        1_000 | ann     | let ann      | auth     | 100 | -   | 60_000
        1_000 | seller  | let ann 300  | ok       | 100 | -   | 60_000
        1_000 | ann     | 301          | limit    | 100 | -   | 60_000
        1_000 | ann     | max 301      | limit    | 100 | -   | 60_000
        1_000 | ann     | max 300      | ok       | 100 | ann | 60_000
        1_000 | seller  | let ann 400  | ok       | 100 | ann | 60_000
        1_000 | ann     | max 400      | ok       | 100 | ann | 60_000
        2_000 | seller  | bar ann      | ok       | 100 | ann | 60_000
        2_000 | ann     | max 401      | barred   | 100 | ann | 60_000
        2_000 | ann     | ask          | barred   | 100 | ann | 60_000
        2_000 | seller  | forget ann   | ok       | 100 | ann | 60_000
        2_000 | ann     | max 401      | approval | 100 | ann | 60_000
        2_000 | seller  | let seller   | own      | 100 | ann | 60_000
        ",
    );
    // Limits and bans apply even if approval is not required. The seller cannot lift a staff ban.
    check(
        rush_terms(),
        "
        1_000 | seller  | let ann 150  | ok       | 100 | -   | 60_000
        1_000 | ann     | 151          | limit    | 100 | -   | 60_000
        1_000 | bob     | 151          | ok       | 151 | bob |
        1_000 | op      | bar bob      | ok       | 151 | bob |
        1_000 | seller  | let bob      | auth     | 151 | bob |
        1_000 | seller  | forget bob   | auth     | 151 | bob |
        1_000 | bob     | max 400      | barred   | 151 | bob |
        1_000 | op      | forget bob   | ok       | 151 | bob |
        1_000 | op      | forget ann   | ok       | 151 | bob |
        1_000 | ann     | 152          | limit    | 151 | bob |
        1_000 | bob     | max 400      | ok       | 151 | bob |
        1_000 | op      | bar ann      | ok       | 151 | bob |
        1_000 | ann     | 152          | barred   | 151 | bob |
        1_000 | op      | forget ann   | ok       | 151 | bob |
        1_000 | ann     | 152          | limit    | 151 | bob |
        1_000 | seller  | bar ann      | ok       | 151 | bob |
        1_000 | op      | bar ann      | ok       | 151 | bob |
        1_000 | op      | forget ann   | ok       | 151 | bob |
        1_000 | ann     | 152          | barred   | 151 | bob |
        1_000 | op      | let ann      | ok       | 151 | bob |
        1_000 | ann     | 402          | ok       | 402 | ann |
        ",
    );
}

#[test]
fn bidder_limit_applies_to_the_buy_now_price() {
    let terms = Terms {
        buy_now: Some(500),
        ..rush_terms()
    };
    check(
        terms,
        "
        1_000 | seller  | let ann 499  | ok       | 100 | -   | 60_000
        1_000 | ann     | 900          | limit    | 100 | -   | 60_000
        1_000 | seller  | let ann 500  | ok       | 100 | -   | 60_000
        1_000 | ann     | 900          | ok       | 500 | ann | 1_000
        ",
    );
}

#[test]
fn only_operators_end_a_freeze() {
    check(
        rush_terms(),
        "
        1_000 | op      | pause        | ok       |     | -   | 60_000
        2_000 | seller  | resume       | frozen   |     | -   | 60_000
        3_000 | op      | resume       | ok       |     | -   | 62_000
        4_000 | seller  | pause        | ok       |     | -   | 62_000
        5_000 | seller  | resume       | ok       |     | -   | 63_000
        6_000 | op      | pause 1000   | ok       |     | -   | 63_000
        7_500 | seller  | pause        | ok       |     | -   | 64_000
        8_500 | seller  | resume       | ok       |     | -   | 65_000
        ",
    );
}

#[test]
fn freeze_overrides_an_existing_pause() {
    let table = "
        1_000 | seller  | pause 5000   | ok       |     | -   | 60_000
        2_000 | op      | pause        | ok       |     | -   | 61_000
        9_000 | seller  | resume       | frozen   |     | -   | 61_000
        9_000 | op      | resume       | ok       |     | -   | 68_000
        ";
    let log = check(rush_terms(), table).log();
    assert_eq!(
        log,
        ["open@0", "pause@1000", "resume@2000", "pause@2000", "resume@9000"]
    );

    // After the freeze the auction pauses for the lost stream. A manual resume continues without it.
    let seen = Terms {
        pause_without_stream: true,
        ..rush_terms()
    };
    let table = "
        1_000 | system  | up 1 s       | ok       |     | -   | 60_000
        2_000 | system  | down s       | ok       |     | -   | 60_000
        3_000 | op      | pause        | ok       |     | -   | 61_000
        4_000 | system  | up 1 t       | ok       |     | -   | 61_000
        5_000 | system  | down t       | ok       |     | -   | 61_000
        6_000 | op      | resume       | ok       |     | -   | 64_000
        7_000 | ann     | 100          | paused   |     | -   | 64_000
        8_000 | seller  | resume       | ok       |     | -   | 66_000
        9_000 | ann     | 100          | ok       |     | ann |
        ";
    check(seen, table);
}

#[test]
fn a_maximum_that_covers_the_reserve_meets_it() {
    let terms = Terms {
        reserve: Some(reserve_of(300)),
        ..rush_terms()
    };
    let fixture = check(
        terms.clone(),
        "
         1_000 | ann | max 299 | ok   | 100 | ann | 60_000
         2_000 | ann | max 300 | ok   | 300 | ann | 60_000
         3_000 | bob | 302     | ok   | 302 | bob |
         4_000 | ann | max 900 | ok   | 303 | ann |
        70_000 | x   | beat    |      | 303 | ann |
        ",
    );
    assert_eq!(fixture.view().phase, Phase::Closed(Outcome::Sold));
    check(terms, "1_000 | ann | max 400 | ok | 300 | ann | 30_500");
}

/// A sale with three proxy maxima (one is a raise) and one plain bid that a proxy outbid.
fn sale() -> (ExportHeader, Vec<ExportedEvent>) {
    let fixture = check(
        rush_terms(),
        "
         1_000 | ann | max 300 | ok | 100 | ann | 60_000
         2_000 | bob | 200     | ok | 201 | ann |
         3_000 | ann | max 500 | ok | 201 | ann |
         4_000 | bob | max 400 | ok | 401 | ann |
        70_000 | x   | beat    |    | 401 | ann |
        ",
    );
    export(&fixture)
}

/// Runners-up are ranked by their own maxima, not by the visible prices that their proxy bids produced.
#[test]
fn runners_up_are_ranked_by_their_highest_bid() {
    let table = "
         1_000 | ann | max 500 | ok   | 100 | ann | 60_000
         2_000 | bob | 200     | ok   | 201 | ann |
         3_000 | cyd | 600     | ok   | 600 | cyd |
         4_000 | bob | max 601 | ok   | 601 | bob |
         5_000 | cyd | max 900 | ok   | 602 | cyd |
        90_000 | x   | beat    |      | 602 | cyd |
        ";
    let fixture = check(rush_terms(), table);
    let sale = fixture.shard.sale(&fixture.view().id).unwrap();
    let next: Vec<_> = sale
        .runners_up
        .iter()
        .map(|(user, amount)| (user.as_str(), *amount))
        .collect();
    assert_eq!((sale.buyer.as_str(), next), ("cyd", vec![("bob", 601), ("ann", 500)]));
}

/// Recomputes the hash chain over altered lines, as a dishonest server would.
fn forge(lines: &mut [ExportedEvent]) {
    let mut previous = None;
    for line in lines {
        line.h = chain::hash_line("a", previous.as_ref(), &chain_line(line).unwrap());
        previous = Some(line.h);
    }
}

#[test]
fn revealed_proxy_bids_determine_every_price() {
    let (header, lines) = sale();
    assert_eq!(verify(&header, lines).unwrap().proxy_bids, 3);
    let shown: Vec<_> = header.proxy_bids.iter().map(|m| (m.seq, m.amount)).collect();
    assert_eq!(shown, [(2, 300), (4, 500), (5, 400)]);
    // The maxima stay hidden while the auction is live, so its prices are checked only to within an increment.
    let running = check(rush_terms(), "1_000 | ann | max 300 | ok | 100 | ann | 60_000");
    assert_eq!(running.view().proxy_bids, []);
    type Change = fn(&mut ExportHeader, &mut Vec<ExportedEvent>);
    let table: &[(&str, Change)] = &[
        ("maximum", |h, _| h.proxy_bids[0].amount = 301),
        ("maximum", |h, _| h.proxy_bids[0].salt[0] ^= 1),
        ("maximum", |h, _| h.proxy_bids.truncate(1)),
        ("maxima", |h, _| {
            h.proxy_bids.push(ProxyBid {
                seq: 3,
                ..h.proxy_bids[0]
            });
        }),
        ("maximum", |_, l| l[4].seal = Some([1; 32])),
        ("terms", |h, _| h.rules = 2),
        // The proxy's response to a plain bid of 200 is recorded as 200 instead of 201.
        ("answer", |_, l| l[2].price = 200),
        ("answer", |_, l| (l[2].price, l[2].leader) = (200, Some("bob".into()))),
    ];
    for (row, (code, change)) in table.iter().enumerate() {
        let (mut header, mut lines) = sale();
        change(&mut header, &mut lines);
        forge(&mut lines);
        let error = verify(&header, lines).unwrap_err();
        assert_eq!(error.code, *code, "row {row}: {error:?}");
    }
}
