//! Tests of accounts: token rotation, session limits, bans, erasure and the digest.

use super::*;
use alloc::{format, string::ToString as _};

const WEEK: u64 = 7 * 86_400_000;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn sign_in(session: &str) -> AccountOp {
    AccountOp::SignIn {
        issuer: "https://id.example".into(),
        subject: "ann".into(),
        name: "Ann".into(),
        session: id(session),
        device: "a browser".into(),
        idle_timeout_ms: WEEK,
    }
}

fn refresh(session: &str, refresh: u32) -> AccountOp {
    AccountOp::Refresh {
        session: id(session),
        generation: refresh,
        idle_timeout_ms: WEEK,
    }
}

fn apply(accounts: &mut Accounts, now_ms: u64, op: AccountOp) -> AccountResult {
    accounts.apply(&AccountCommand {
        account: id("m-ann"),
        now_ms,
        op,
    })
}

/// Runs rotations of (time, presented generation, expected current generation or rejection).
fn check(rotations: &[(u64, u32, Result<u32, AccountError>)]) {
    let mut accounts = Accounts::default();
    apply(&mut accounts, 0, sign_in("s")).unwrap();
    for (at, presented, expect) in rotations {
        let result =
            apply(&mut accounts, *at, refresh("s", *presented)).map(|account| account.sessions[&id("s")].generation);
        assert_eq!(result, *expect, "turn {presented} at {at} of {rotations:?}");
    }
}

#[test]
fn refresh_token_is_single_use_outside_the_grace_period() {
    check(&[(10, 0, Ok(1)), (20, 1, Ok(2)), (30, 2, Ok(3))]);
    check(&[(10, 0, Ok(1)), (10 + REFRESH_GRACE_MS, 0, Ok(1)), (50_000, 1, Ok(2))]);
    // Reuse revokes the session for both the thief and the owner.
    check(&[
        (10, 0, Ok(1)),
        (11 + REFRESH_GRACE_MS, 0, Err(AccountError::TokenReused)),
        (60_000, 1, Err(AccountError::SessionEnded)),
    ]);
    check(&[(10, 0, Ok(1)), (20, 1, Ok(2)), (30, 0, Err(AccountError::TokenReused))]);
    check(&[(10, 7, Err(AccountError::TokenReused))]);
    check(&[(WEEK, 0, Err(AccountError::SessionEnded))]);
    check(&[(WEEK - 1, 0, Ok(1)), (2 * WEEK - 2, 1, Ok(2))]);
}

#[test]
fn least_recently_used_session_is_evicted() {
    let mut accounts = Accounts::default();
    for n in 0..SESSIONS_MAX as u64 {
        apply(&mut accounts, n, sign_in(&format!("s{n}"))).unwrap();
    }
    apply(&mut accounts, 100, refresh("s0", 0)).unwrap();
    let account = apply(&mut accounts, 200, sign_in("new")).unwrap();
    let has = |session: &str| account.sessions.contains_key(&id(session));
    assert_eq!(
        (account.sessions.len(), has("s0"), has("s1"), has("new")),
        (SESSIONS_MAX, true, false, true)
    );
    assert_eq!(
        apply(&mut accounts, 300, sign_in("new")).unwrap(),
        account,
        "sign-in is idempotent"
    );
    let account = apply(&mut accounts, 400, AccountOp::SignOut { session: None }).unwrap();
    assert!(account.sessions.is_empty());
}

#[test]
fn ban_survives_erasure() {
    let mut accounts = Accounts::default();
    assert_eq!(apply(&mut accounts, 0, AccountOp::Erase), Err(AccountError::NotFound));
    apply(&mut accounts, 0, sign_in("s")).unwrap();
    let reason = Some("shill bids".to_string());
    apply(&mut accounts, 1, AccountOp::Ban { reason }).unwrap();
    assert_eq!(apply(&mut accounts, 2, refresh("s", 0)), Err(AccountError::Banned));
    apply(&mut accounts, 3, AccountOp::Erase).unwrap();
    let left = accounts.get(&id("m-ann")).unwrap();
    assert_eq!((left.name.as_str(), left.subject.as_str()), ("", ""));
    assert_eq!(apply(&mut accounts, 4, sign_in("t")), Err(AccountError::Banned));
    // Once the ban is lifted, the erased record is removed.
    apply(&mut accounts, 5, AccountOp::Ban { reason: None }).unwrap();
    assert!(accounts.get(&id("m-ann")).is_none());
}

#[test]
fn rights_are_replaced_only_if_they_are_as_expected() {
    let mut accounts = Accounts::default();
    let expected = apply(&mut accounts, 0, sign_in("s")).unwrap().rights;
    let replace = |rights| AccountOp::ReplaceRights { expected, rights };
    apply(&mut accounts, 1, replace(Rights::SELLER)).unwrap();
    let repeated = apply(&mut accounts, 2, replace(Rights::SELLER)).unwrap();
    let stale = apply(&mut accounts, 3, replace(Rights::OPERATOR));
    assert_eq!(stale, Err(AccountError::RightsChanged));
    assert_eq!(repeated.rights, Rights::MEMBER.and(Rights::SELLER));
    assert_eq!(accounts.get(&id("m-ann")).unwrap().rights, repeated.rights);
}

#[test]
fn revoked_rights_survive_erasure() {
    let mut accounts = Accounts::default();
    let grant = |rights| AccountOp::SetRights { rights };
    apply(&mut accounts, 0, sign_in("s")).unwrap();
    let seller = Rights::MEMBER.and(Rights::SELLER);
    let grant_operator = grant(Rights::SELLER.and(Rights::OPERATOR));
    let account = apply(&mut accounts, 1, grant_operator).unwrap();
    assert_eq!(account.rights, seller.and(Rights::OPERATOR), "MEMBER is always added");
    let erased = apply(&mut accounts, 2, AccountOp::Erase).unwrap();
    assert_eq!((erased.rights, erased.name.as_str()), (seller, ""));
    let again = apply(&mut accounts, 3, sign_in("t")).unwrap();
    assert_eq!(
        (again.rights, again.name.as_str(), again.created_ms),
        (seller, "Ann", 3)
    );
    // With default rights restored, erasing removes the record.
    apply(&mut accounts, 4, grant(DEFAULT_RIGHTS)).unwrap();
    apply(&mut accounts, 5, AccountOp::Erase).unwrap();
    assert!(accounts.get(&id("m-ann")).is_none());
}

#[test]
fn chosen_name_survives_sign_in_and_long_names_are_rejected() {
    let mut accounts = Accounts::default();
    apply(&mut accounts, 0, sign_in("s")).unwrap();
    apply(&mut accounts, 1, AccountOp::Rename { name: "Anna".into() }).unwrap();
    assert_eq!(
        apply(&mut accounts, 2, sign_in("t")).unwrap().name,
        "Anna",
        "the provider's name does not overwrite it"
    );
    let name = "x".repeat(TEXT_MAX + 1);
    assert_eq!(
        apply(&mut accounts, 3, AccountOp::Rename { name }),
        Err(AccountError::TooLong)
    );
}

#[test]
fn relations_accumulate_and_the_oldest_auction_is_evicted() {
    let mut accounts = Accounts::default();
    apply(&mut accounts, 0, sign_in("s")).unwrap();
    let relate = |auction: &str, add, drop| AccountOp::Relate {
        auction: id(auction),
        add,
        drop,
    };
    let none = Relations::default();
    apply(&mut accounts, 1, relate("first", Relations::BIDS, none)).unwrap();
    let account = apply(&mut accounts, 2, relate("first", Relations::WATCHES, none)).unwrap();
    assert_eq!(
        (
            account.auctions[&id("first")].relations.0,
            account.auctions[&id("first")].since_ms
        ),
        (3, 1)
    );
    let account = apply(&mut accounts, 3, relate("first", none, Relations(3))).unwrap();
    assert!(account.auctions.is_empty());
    for n in 0..=RELATED_AUCTIONS_MAX as u64 {
        apply(
            &mut accounts,
            10 + n,
            relate(&format!("lot{n}"), Relations::SELLS, none),
        )
        .unwrap();
    }
    let account = accounts.get(&id("m-ann")).unwrap();
    assert_eq!(
        (account.auctions.len(), account.auctions.contains_key(&id("lot0"))),
        (RELATED_AUCTIONS_MAX, false)
    );
}

#[test]
fn every_operation_changes_the_digest() {
    let mut accounts = Accounts::default();
    let mut seen = alloc::vec![accounts.digest()];
    assert_eq!(seen[0], [0; 32]);
    let grant = AccountOp::SetRights {
        rights: Rights::MODERATOR,
    };
    let reason = Some("-".to_string());
    let ops = [
        sign_in("s"),
        refresh("s", 0),
        refresh("s", 1),
        AccountOp::Rename { name: "A".into() },
        grant,
        AccountOp::Relate {
            auction: id("lot"),
            add: Relations::WATCHES,
            drop: Relations::default(),
        },
        AccountOp::SetPush {
            session: id("s"),
            to: Some(PushSubscription::default()),
        },
        AccountOp::Ban { reason },
    ];
    for (now, op) in (1..).zip(ops) {
        apply(&mut accounts, now, op.clone()).unwrap();
        let digest = accounts.digest();
        assert!(!seen.contains(&digest), "{op:?}");
        assert_eq!(
            Accounts::from_snapshot(accounts.iter().map(|p| (**p).clone()).collect()).digest(),
            digest
        );
        seen.push(digest);
    }
}

#[test]
fn seller_names_follow_renames_and_erasure() {
    let relate = |add| AccountOp::Relate {
        auction: id("jar"),
        add,
        drop: Relations::default(),
    };
    let mut accounts = Accounts::default();
    for (op, expected) in [
        (sign_in("s"), None),
        (relate(Relations::BIDS), None),
        (relate(Relations::SELLS), Some("Ann")),
        (refresh("s", 0), Some("Ann")),
        (AccountOp::Rename { name: "Anna".into() }, Some("Anna")),
        (AccountOp::Erase, None),
    ] {
        let account = apply(&mut accounts, 1, op).unwrap();
        assert_eq!(account.seller_name().map(String::as_str), expected);
    }
}
