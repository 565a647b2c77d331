//! Tests of which changes write jobs, and of what the marker forbids.

use super::*;
use crate::account::Accounts;
use alloc::{boxed::Box, format, vec::Vec};
use auction::{
    Action, Actor, ApprovalStatus, Command, Currency, Definition, RULES_VERSION, Rights, Shard, ShardEntry, ShardTime,
    Terms, TimedCommand,
};

const DURATION_MS: u64 = 60_000;
const BANNED: ApprovalStatus = ApprovalStatus::Banned { staff: false };
const NONE: [&str; 0] = [];

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn write(kind: &str, name: &str, change: Change) -> RecordWrite {
    RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version: None,
        change,
    }
}

/// Deletes the due jobs, and returns their partitions and names.
fn take_jobs(records: &mut RecordTable) -> Vec<String> {
    let jobs = records.due_jobs(0, 100).jobs.into_iter();
    jobs.map(|job| {
        assert_eq!(due_and_body(&job.value), (0, &[][..]));
        let text = format!("{} {}", job.partition, job.name);
        let (partition, writes) = (job.partition, vec![write(JOB_KIND, &job.name, Change::Delete)]);
        assert!(apply_commit(records, &RecordCommit { partition, writes }));
        text
    })
    .collect()
}

fn upgraded() -> RecordTable {
    let mut records = RecordTable::default();
    assert!(apply_commit(&mut records, &marker_commit(3).unwrap()));
    assert_eq!(take_jobs(&mut records), ["_shard-3 migration/shard.upgraded/"]);
    records
}

/// A shard with the draft `lamp`.
struct Fixture {
    shard: Shard,
    records: RecordTable,
    entries: u64,
}

impl Fixture {
    fn new(records: RecordTable) -> Fixture {
        let mut fixture = Fixture {
            shard: Shard::default(),
            records,
            entries: 0,
        };
        fixture.shard.raise_rules(RULES_VERSION);
        let definition = Definition {
            seller: id("seller"),
            title: "a lamp".into(),
            description: String::new(),
            relist_of: None,
            terms: Terms::new(Currency::parse("KRW").unwrap(), 100, DURATION_MS),
        };
        assert_eq!(fixture.accept("seller", Action::Create(Box::new(definition))), NONE);
        fixture
    }

    /// Applies an entry, and returns its command's outcome and its jobs.
    fn apply(&mut self, at_ms: u64, command: Option<(&str, Action)>) -> (Result<(), Reason>, Vec<String>) {
        self.entries += 1;
        let timed = |(user, action)| {
            let rights = match user {
                "system" => Rights::SYSTEM,
                _ => crate::account::DEFAULT_RIGHTS,
            };
            let command = Command {
                auction: id("lamp"),
                actor: Actor { id: id(user), rights },
                id: None,
                first_sent: None,
                action,
            };
            let arrived = ShardTime(at_ms);
            TimedCommand { arrived, command }
        };
        let entry = ShardEntry {
            seq: self.entries,
            at: ShardTime(at_ms),
            commands: command.map(timed).into_iter().collect(),
            ..ShardEntry::default()
        };
        let applied = self.shard.apply(&entry);
        after_entry(&mut self.records, &entry, &applied);
        let ApplyResult::Applied(done) = applied else {
            panic!("the entry is void")
        };
        let outcome = done.verdicts.first().map_or(Ok(()), |verdict| verdict.outcome);
        (outcome, take_jobs(&mut self.records))
    }

    fn accept(&mut self, user: &str, action: Action) -> Vec<String> {
        let (outcome, jobs) = self.apply(self.entries, Some((user, action)));
        assert_eq!(outcome, Ok(()));
        jobs
    }
}

/// The commands of an auction's life, each with the type of the job that it writes.
fn lifecycle() -> Vec<(&'static str, Action, Option<&'static str>)> {
    let (stream, bidder, status) = (id("camera"), id("bob"), Some(BANNED));
    vec![
        ("seller", Action::Start { schedule_version: None }, Some(AUCTION_OPENED)),
        ("ann", Action::Bid { amount: 500 }, None),
        ("seller", Action::Pause { for_ms: None }, None),
        ("seller", Action::Resume, None),
        (
            "system",
            Action::StreamUp {
                node: 1,
                stream: stream.clone(),
            },
            None,
        ),
        ("seller", Action::SetApproval { bidder, status }, None),
        ("system", Action::StreamDown { stream }, None),
        (
            "seller",
            Action::Cancel {
                reason: "broken".into(),
            },
            Some(AUCTION_CLOSED),
        ),
    ]
}

#[test]
fn auction_commands_write_their_jobs() {
    let mut fixture = Fixture::new(upgraded());
    for (user, action, job_type) in lifecycle() {
        let expected: Vec<_> = job_type.iter().map(|name| format!("lamp auctions/{name}/")).collect();
        assert_eq!(fixture.accept(user, action.clone()), expected, "{action:?}");
    }
}

#[test]
fn only_a_tick_that_closes_writes_a_job() {
    let mut fixture = Fixture::new(upgraded());
    fixture.accept("seller", Action::Start { schedule_version: None });
    let before = fixture.records.digest();
    let (bidder, status) = (id("bob"), Some(BANNED));
    let (refused, _) = fixture.apply(10, Some(("ann", Action::SetApproval { bidder, status })));
    assert_eq!(refused, Err(Reason::Auth));
    assert_eq!(fixture.apply(20, None).1, NONE);
    assert_eq!(fixture.records.digest(), before);
    assert_eq!(
        fixture.apply(2 * DURATION_MS, None).1,
        ["lamp auctions/auction.closed/"]
    );
}

#[test]
fn nothing_is_written_or_refused_before_the_marker() {
    let mut fixture = Fixture::new(RecordTable::default());
    for (user, action, _) in lifecycle() {
        fixture.accept(user, action);
    }
    after_recovery(&mut fixture.records, 3);
    assert_eq!(fixture.records.digest(), [0; 32]);
    assert_eq!(check_order_command(&fixture.records, &OrderAction::Settle), Ok(()));
    assert_eq!(
        check_order_command(&upgraded(), &OrderAction::Settle),
        Err(Reason::Frozen)
    );
    assert_eq!(
        check_order_command(&upgraded(), &OrderAction::Clear { offer: 1 }),
        Ok(())
    );
}

#[test]
fn the_migration_is_scheduled_once_and_after_each_recovery() {
    let mut records = upgraded();
    assert!(!apply_commit(&mut records, &marker_commit(3).unwrap()));
    assert_eq!(take_jobs(&mut records), NONE);
    after_recovery(&mut records, 3);
    assert_eq!(take_jobs(&mut records), ["_shard-3 migration/shard.upgraded/"]);
}

#[test]
fn successful_bans_and_erasures_write_a_job() {
    let (mut accounts, mut records) = (Accounts::default(), upgraded());
    let sign_in = AccountOp::SignIn {
        issuer: "issuer".into(),
        subject: "subject".into(),
        name: "Kim".into(),
        session: id("session"),
        device: String::new(),
        idle_timeout_ms: 1_000,
    };
    for (op, writes_job) in [
        (AccountOp::Erase, false),
        (sign_in, false),
        (AccountOp::Rename { name: "Lee".into() }, false),
        (
            AccountOp::Ban {
                reason: Some("spam".into()),
            },
            true,
        ),
        (AccountOp::Ban { reason: None }, true),
        (AccountOp::Erase, true),
    ] {
        let (account, now_ms) = (id("kim"), 1);
        let command = AccountCommand { account, now_ms, op };
        after_account_command(&mut records, &command, &accounts.apply(&command));
        let expected = Vec::from_iter(writes_job.then_some("kim accounts/account.changed/"));
        assert_eq!(take_jobs(&mut records), expected, "{command:?}");
    }
}

#[test]
fn after_the_marker_transactional_kinds_need_the_head() {
    let put = |kind| write(kind, "", Change::Put(b"{}"[..].into()));
    let delete = |kind| write(kind, "", Change::Delete);
    for kind in ["fulfillment", "seller_settings"] {
        for (writes, is_accepted) in [
            (vec![put(kind)], false),
            (vec![put("profile"), put(kind)], false),
            (vec![put(kind), delete("head")], false),
            (vec![put(kind), put("head")], true),
            (vec![delete(kind)], true),
            (vec![put("profile")], true),
        ] {
            let partition = id("kim");
            let commit = RecordCommit { partition, writes };
            assert!(apply_commit(&mut RecordTable::default(), &commit), "{commit:?}");
            let mut records = upgraded();
            assert_eq!(apply_commit(&mut records, &commit), is_accepted, "{commit:?}");
            assert_eq!(records.digest() != upgraded().digest(), is_accepted, "{commit:?}");
        }
    }
}

const STEP: &str = "lamp shows/show.step/";
const PUBLISH: &str = "lamp listings/show.publish/";

/// Writes a record of the show `lamp`, and returns the jobs that follow.
fn change_show(records: &mut RecordTable, kind: &str, change: Change) -> Vec<String> {
    let (partition, writes) = (id("lamp"), vec![write(kind, "show", change)]);
    assert!(apply_commit(records, &RecordCommit { partition, writes }));
    take_jobs(records)
}

#[test]
fn an_active_show_is_woken_by_its_record_its_stream_and_its_bans() {
    let (mut stage, put) = (Fixture::new(upgraded()), || Change::Put(b"{}"[..].into()));
    assert_eq!(change_show(&mut stage.records, ACTIVE_SHOW_KIND, put()), NONE);
    assert_eq!(change_show(&mut stage.records, SHOW_KIND, put()), [PUBLISH, STEP]);
    let (stream, bidder, status) = (|| id("camera"), id("bob"), Some(BANNED));
    let stream_up = || Action::StreamUp {
        node: 1,
        stream: stream(),
    };
    assert_eq!(stage.accept("system", stream_up()), [STEP]);
    assert_eq!(stage.accept("system", Action::StreamDown { stream: stream() }), [STEP]);
    assert_eq!(stage.accept("seller", Action::SetApproval { bidder, status }), [STEP]);

    assert_eq!(change_show(&mut stage.records, ACTIVE_SHOW_KIND, Change::Delete), NONE);
    assert_eq!(change_show(&mut stage.records, SHOW_KIND, put()), NONE);
    assert_eq!(stage.accept("system", stream_up()), NONE);
}

#[test]
fn the_upgrade_and_a_recovery_wake_every_active_show() {
    let mut records = RecordTable::default();
    for kind in [ACTIVE_SHOW_KIND, SHOW_KIND] {
        assert_eq!(change_show(&mut records, kind, Change::Put(b"{}"[..].into())), NONE);
    }
    let woken = [PUBLISH, "_shard-3 migration/shard.upgraded/", STEP];
    assert!(apply_commit(&mut records, &marker_commit(3).unwrap()));
    assert_eq!(take_jobs(&mut records), woken);
    after_recovery(&mut records, 3);
    assert_eq!(take_jobs(&mut records), woken);
}
