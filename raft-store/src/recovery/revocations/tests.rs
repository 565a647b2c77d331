//! Erasures, bans and lost rights of a later state, applied to an earlier one.

use super::*;
use crate::state::snapshot::StateSnapshot;
use auction::RejectionLimits;
use marketplace::{
    account::{AccountError, AccountResult},
    outbox::marker_commit,
};

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn sign_in(state: &mut ReplicatedState, user: &str, session: &str, now_ms: u64) -> AccountResult {
    let op = AccountOp::SignIn {
        issuer: "https://id.example".into(),
        subject: user.into(),
        name: "Kim".into(),
        session: id(session),
        device: String::new(),
        idle_timeout_ms: 1_000_000,
    };
    let account = id(user);
    state.accounts.apply(&AccountCommand { account, now_ms, op })
}

fn with_accounts(users: &[&str]) -> ReplicatedState {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    state.apply(&Payload::Records(marker_commit(1).unwrap()));
    for user in users {
        sign_in(&mut state, user, "laptop", 10).unwrap();
    }
    state
}

fn copy(state: &ReplicatedState) -> ReplicatedState {
    let copy = StateSnapshot::capture(state);
    copy.into_state(RejectionLimits::default()).unwrap()
}

fn erase_records(state: &mut ReplicatedState, user: &str, at_ms: u64) {
    let status = json!({"is_banned": false, "erased_ms": at_ms});
    write(state, &id(user), SELLER_STATUS_KIND, "", put(&status)).unwrap();
}

fn erase_account(state: &mut ReplicatedState, user: &str, at_ms: u64) {
    erase_records(state, user, at_ms);
    execute(state, &id(user), AccountOp::Erase);
}

fn ban(state: &mut ReplicatedState, user: &str) {
    let reason = Some("fraud".into());
    execute(state, &id(user), AccountOp::Ban { reason });
}

fn link(identity: &str) -> AccountOp {
    AccountOp::Link(LinkOp::Add {
        identity: id(identity),
        issuer: "https://other.example".into(),
        subject: identity.into(),
    })
}

fn partitions<'a>(records: impl Iterator<Item = &'a Record>) -> Vec<&'a str> {
    records.map(|record| record.partition.as_str()).collect()
}

fn account_jobs(state: &ReplicatedState) -> Vec<&str> {
    let jobs = state.records.of_kind(JOB_KIND);
    partitions(jobs.filter(|job| job.name.contains(ACCOUNT_CHANGED)))
}

/// The state as a restore reads it, with its records in a file.
fn paged_out(state: &ReplicatedState) -> ReplicatedState {
    crate::recovery::tests::replay_of(state).state
}

/// Applies the revocations of `latest`, and checks that doing so again changes nothing.
fn reapply(latest: &ReplicatedState, restored: &mut ReplicatedState) -> Reapplied {
    let revocations = Revocations::of(&paged_out(latest)).unwrap();
    let mut paged = paged_out(restored);
    let done = revocations.apply(restored).unwrap();
    let digest = restored.digest();
    assert_eq!((revocations.apply(&mut paged).unwrap(), paged.digest()), (done, digest));
    assert_eq!(revocations.apply(restored).unwrap(), Reapplied::default());
    assert_eq!(Revocations::default().apply(restored).unwrap(), Reapplied::default());
    assert_eq!(restored.digest(), digest);
    done
}

#[test]
fn a_later_erasure_is_repeated_and_leaves_the_job_what_it_needs() {
    let mut restored = with_accounts(&["m-ann", "m-back", "m-failed", "m-half", "m-old"]);
    let sells = AccountOp::Relate {
        auction: id("lamp"),
        add: Relations::SELLS,
        drop: Relations(0),
    };
    let handle = Some(id("handle-ann"));
    for op in [sells, link("m-eve"), AccountOp::Link(LinkOp::SetHandle { handle })] {
        execute(&mut restored, &id("m-ann"), op);
    }
    erase_records(&mut restored, "m-half", 20);
    erase_records(&mut restored, "m-old", 5);

    let mut latest = copy(&restored);
    erase_account(&mut latest, "m-ann", 50);
    erase_records(&mut latest, "guest-7", 50);
    erase_account(&mut latest, "m-back", 50);
    sign_in(&mut latest, "m-back", "phone", 60).unwrap();
    erase_records(&mut latest, "m-failed", 50);
    execute(&mut latest, &id("m-half"), AccountOp::Erase);

    assert_eq!(reapply(&latest, &mut restored).erased, 3);
    let left: Vec<_> = restored.accounts.iter().map(|account| account.id.as_str()).collect();
    assert_eq!(left, ["m-failed", "m-old"]);
    let erased = ["guest-7", "m-ann", "m-back", "m-half"];
    assert_eq!(partitions(restored.records.of_kind(PENDING_ERASURE_KIND)), erased);
    assert_eq!(account_jobs(&restored), erased);
    let pending = read(&restored, &id("m-ann"), PENDING_ERASURE_KIND).unwrap().unwrap();
    assert_eq!(
        str::from_utf8(&pending.value).unwrap(),
        r#"{"aliases":["m-eve","handle-ann"],"auctions":["lamp"]}"#
    );
}

#[test]
fn an_account_that_is_merely_missing_later_is_not_erased() {
    let mut restored = with_accounts(&["m-ann"]);
    assert_eq!(reapply(&with_accounts(&[]), &mut restored), Reapplied::default());
    assert!(restored.accounts.get(&id("m-ann")).is_some());
}

#[test]
fn a_ban_holds_even_for_an_account_that_did_not_exist_yet() {
    let mut restored = with_accounts(&["m-ann", "m-gone", "m-pardoned"]);
    execute(&mut restored, &id("m-gone"), link("m-eve"));
    let reason = Some("spam".into());
    let (account, op) = (id("m-pardoned"), AccountOp::Ban { reason });
    restored
        .accounts
        .apply(&AccountCommand { account, now_ms: 0, op })
        .unwrap();
    let mut latest = copy(&restored);
    execute(&mut latest, &id("m-pardoned"), AccountOp::Ban { reason: None });
    sign_in(&mut latest, "m-new", "laptop", 30).unwrap();
    for user in ["m-ann", "m-gone", "m-new"] {
        ban(&mut latest, user);
    }
    erase_account(&mut latest, "m-gone", 50);

    let done = reapply(&latest, &mut restored);
    assert_eq!((done.banned, done.erased), (3, 1));
    assert_eq!(account_jobs(&restored), ["m-ann", "m-gone", "m-new"]);
    for user in ["m-ann", "m-gone", "m-new", "m-pardoned"] {
        assert_eq!(sign_in(&mut restored, user, "phone", 99), Err(AccountError::Banned));
        assert!(restored.accounts.get(&id(user)).unwrap().sessions.is_empty());
    }
    assert_eq!(restored.accounts.get(&id("m-new")).unwrap().issuer, "");
    assert_eq!(restored.accounts.get(&id("m-gone")).unwrap().linked.len(), 1);
}

#[test]
fn lost_roles_sessions_and_identities_stay_lost_and_nothing_is_granted() {
    let mut restored = with_accounts(&["m-olga"]);
    let set_rights = |state: &mut ReplicatedState, user, rights| {
        execute(state, &id(user), AccountOp::SetRights { rights });
    };
    set_rights(&mut restored, "m-olga", DEFAULT_RIGHTS.and(Rights::OPERATOR));
    sign_in(&mut restored, "m-olga", "stolen", 20).unwrap();
    execute(&mut restored, &id("m-olga"), link("m-eve"));
    let mut latest = copy(&restored);
    set_rights(&mut latest, "m-olga", DEFAULT_RIGHTS.and(Rights::AUDITOR));
    let (session, identity) = (Some(id("stolen")), id("m-eve"));
    execute(&mut latest, &id("m-olga"), AccountOp::SignOut { session });
    execute(&mut latest, &id("m-olga"), AccountOp::Link(LinkOp::Remove { identity }));
    sign_in(&mut latest, "m-new", "laptop", 30).unwrap();
    set_rights(&mut latest, "m-new", Rights::BIDDER);

    let done = reapply(&latest, &mut restored);
    assert_eq!((done.demoted, done.signed_out), (2, 2));
    let olga = restored.accounts.get(&id("m-olga")).unwrap();
    assert_eq!((olga.rights, olga.linked.len()), (DEFAULT_RIGHTS, 0));
    assert_eq!(Vec::from_iter(olga.sessions.keys()), [&id("laptop")]);
    let new = sign_in(&mut restored, "m-new", "laptop", 99).unwrap();
    assert_eq!((new.rights, &*new.name), (Rights::MEMBER.and(Rights::BIDDER), "Kim"));
}

#[test]
fn guest_bans_are_merged_and_revoked_tokens_are_deleted() {
    let (bans, tokens) = (id("guest-bans"), id("api-tokens"));
    let set_token = |state: &mut ReplicatedState, name, hash: Option<&str>| {
        let change = hash.map_or(Change::Delete, |hash| put(&json!({"hash": hash})));
        write(state, &tokens, API_TOKEN_KIND, name, change).unwrap();
    };
    let mut restored = with_accounts(&[]);
    let banned = json!({"until_ms": {"guest-1": 100}});
    write(&mut restored, &bans, GUEST_BANS_KIND, "", put(&banned)).unwrap();
    for name in ["kept", "leaked", "rotated"] {
        set_token(&mut restored, name, Some("aa"));
    }
    let mut latest = copy(&restored);
    let banned = json!({"until_ms": {"guest-2": 200}});
    write(&mut latest, &bans, GUEST_BANS_KIND, "", put(&banned)).unwrap();
    for (name, hash) in [("leaked", None), ("rotated", Some("bb")), ("new", Some("cc"))] {
        set_token(&mut latest, name, hash);
    }

    let done = reapply(&latest, &mut restored);
    assert_eq!((done.banned, done.revoked_tokens), (1, 2));
    let merged = field(&read(&restored, &bans, GUEST_BANS_KIND).unwrap().unwrap(), "until_ms");
    assert_eq!(merged, json!({"guest-1": 100, "guest-2": 200}));
    let left = restored.records.of_kind(API_TOKEN_KIND);
    assert_eq!(Vec::from_iter(left.map(|token| token.name.as_str())), ["kept"]);
}
