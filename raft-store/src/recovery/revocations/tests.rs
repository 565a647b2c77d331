//! Erasures, bans and lost rights of a later state, applied to an earlier one.

use super::*;
use crate::{state::snapshot::StateSnapshot, types::Payload};
use auction::RejectionLimits;
use marketplace::{
    account::{AccountCommand, AccountError, AccountResult},
    outbox::marker_commit,
};

pub(super) fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn execute(state: &mut ReplicatedState, account: &Id, op: AccountOp) {
    tables::execute(state, account, op).unwrap();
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

pub(super) fn with_accounts(users: &[&str]) -> ReplicatedState {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    state.apply(&Payload::Records(marker_commit(1).unwrap()));
    for user in users {
        sign_in(&mut state, user, "laptop", 10).unwrap();
    }
    state
}

pub(super) fn copy(state: &ReplicatedState) -> ReplicatedState {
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
pub(super) fn reapply(latest: &ReplicatedState, restored: &mut ReplicatedState) -> Reapplied {
    let revocations = Revocations::of(&paged_out(latest));
    let mut paged = paged_out(restored);
    let done = revocations.apply(restored).unwrap();
    let digest = restored.digest();
    assert_eq!((revocations.apply(&mut paged).unwrap(), paged.digest()), (done, digest));
    assert_eq!(revocations.apply(restored).unwrap(), Reapplied::default());
    let none = Revocations::of(&ReplicatedState::new(RejectionLimits::default()));
    assert_eq!(none.apply(restored).unwrap(), Reapplied::default());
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
    let mut left = Vec::new();
    let listed = restored.accounts.for_each(|id, _| {
        left.push(id.to_string());
        Ok(())
    });
    listed.unwrap();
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
fn only_the_grants_that_changed_later_are_reviewed() {
    let change = |state: &mut ReplicatedState, user: &str, change: Change| {
        write(state, &id(user), "provider_grant", "", change).unwrap();
    };
    let mut restored = with_accounts(&[]);
    for user in ["m-gone", "m-leaving", "m-stays"] {
        change(&mut restored, user, put(&json!({"credential": "a"})));
    }
    let mut latest = copy(&restored);
    change(&mut latest, "m-gone", Change::Delete);
    change(&mut latest, "m-leaving", put(&json!({"credential": "b"})));
    reapply(&latest, &mut restored);
    let jobs = restored.records.of_kind(JOB_KIND);
    let reviewed = partitions(jobs.filter(|job| job.name.contains("identity.unlink")));
    assert_eq!(reviewed, ["m-gone", "m-leaving"]);
}

#[test]
fn an_account_that_is_merely_missing_later_is_not_erased() {
    let mut restored = with_accounts(&["m-ann"]);
    assert_eq!(reapply(&with_accounts(&[]), &mut restored), Reapplied::default());
    assert!(restored.accounts.read(&id("m-ann")).unwrap().is_some());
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
        assert!(restored.accounts.read(&id(user)).unwrap().unwrap().sessions.is_empty());
    }
    assert_eq!(restored.accounts.read(&id("m-new")).unwrap().unwrap().issuer, "");
    assert_eq!(restored.accounts.read(&id("m-gone")).unwrap().unwrap().linked.len(), 1);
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
    let olga = restored.accounts.read(&id("m-olga")).unwrap().unwrap();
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

#[test]
fn an_identity_that_first_signed_in_later_keeps_its_market_and_its_ban() {
    let identity = id("m-3f9c0a51d7e2b8846c1f0d92ab47e105");
    let home = marketplace::account::home_ids(&identity).next().unwrap();
    let (mut restored, mut latest) = (with_accounts(&[]), with_accounts(&[home.as_str()]));
    let (to, from) = (Some(home.clone()), None);
    execute(&mut latest, &identity, AccountOp::Link(LinkOp::SetAlias { to, from }));
    ban(&mut latest, home.as_str());
    reapply(&latest, &mut restored);
    assert_eq!(restored.accounts.read(&identity).unwrap().unwrap().home(), Some(&home));
    assert!(sign_in(&mut restored, home.as_str(), "phone", 60).is_err());
}

#[test]
fn an_identity_that_was_linked_later_meets_the_ban_and_gains_no_access() {
    for (is_banned, refusal) in [(true, AccountError::Banned), (false, AccountError::NotFound)] {
        let (mut owners, mut aliases) = (with_accounts(&["m-ann"]), with_accounts(&[]));
        let (mut later_owners, mut later_aliases) = (copy(&owners), copy(&aliases));
        let (to, from) = (Some(id("m-ann")), None);
        execute(
            &mut later_aliases,
            &id("m-eve"),
            AccountOp::Link(LinkOp::SetAlias { to, from }),
        );
        execute(&mut later_owners, &id("m-ann"), link("m-eve"));
        if is_banned {
            ban(&mut later_owners, "m-ann");
        }
        reapply(&later_owners, &mut owners);
        reapply(&later_aliases, &mut aliases);

        let account = sign_in(&mut aliases, "m-eve", "phone", 60)
            .unwrap()
            .alias_of
            .clone()
            .unwrap();
        let op = AccountOp::Link(LinkOp::SignIn {
            by: id("m-eve"),
            session: id("phone"),
            device: String::new(),
            idle_timeout_ms: 1,
        });
        let now_ms = 60;
        assert_eq!(
            owners.accounts.apply(&AccountCommand { account, now_ms, op }),
            Err(refusal)
        );
    }
}

#[test]
fn access_tokens_that_were_revoked_later_stay_revoked() {
    let revoke = |state: &mut ReplicatedState, name: &str| {
        let entry = put(&json!({"user": "m-ann", "until_ms": 99}));
        write(state, &id("token-revocations"), TOKEN_REVOCATION_KIND, name, entry).unwrap();
    };
    let mut restored = with_accounts(&[]);
    revoke(&mut restored, "01");
    let mut latest = copy(&restored);
    revoke(&mut latest, "02");
    reapply(&latest, &mut restored);
    assert_eq!(restored.records.of_kind(TOKEN_REVOCATION_KIND).count(), 2);
}

#[test]
fn removed_chat_messages_stay_removed() {
    let remove = |state: &mut ReplicatedState, name: &str, until_ms: u64| {
        for kind in CHAT_TOMBSTONE_KINDS {
            let tombstone = put(&json!({"until_ms": until_ms}));
            write(state, &id("token-revocations"), kind, name, tombstone).unwrap();
        }
    };
    let mut restored = with_accounts(&[]);
    remove(&mut restored, "a", 1);
    let mut latest = copy(&restored);
    remove(&mut latest, "a", 2);
    remove(&mut latest, "b", 3);
    reapply(&latest, &mut restored);
    let kept = CHAT_TOMBSTONE_KINDS
        .iter()
        .flat_map(|kind| restored.records.of_kind(kind));
    let times: Vec<Value> = kept.map(|record| field(record, "until_ms")).collect();
    assert_eq!(json!(times), json!([2, 3, 2, 3]));
}

#[test]
fn ten_times_the_accounts_take_about_the_same_memory() {
    let [small, large] = [1_000, 10_000].map(|count| {
        let mut state = with_accounts(&[]);
        for user in (0..count).map(|number| format!("m-{number}")) {
            sign_in(&mut state, &user, "laptop", 10).unwrap();
            write(&mut state, &id(&user), SELLER_STATUS_KIND, "", put(&json!({}))).unwrap();
        }
        let mut restored = paged_out(&state);
        ban(&mut state, "m-500");
        let latest = paged_out(&state);
        let apply = || assert_eq!(Revocations::of(&latest).apply(&mut restored).unwrap().banned, 1);
        allocation_counter::measure(apply).bytes_max
    });
    // Block sizes vary. A copy of the accounts would take megabytes.
    assert!(large < small + 256 * 1024, "{small}, {large}");
}
