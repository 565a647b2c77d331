//! Streamed backups: they equal the state in memory, detect truncation, and take memory independent of their size.

use super::{
    backup::verify_backup,
    backup_file::{BackupFile, IncomingBackup},
    replay::ShardReplay,
};
use crate::{
    state::{
        ReplicatedState,
        snapshot::{self, StateSnapshot},
    },
    storage::scratch::ScratchDir,
    types::Payload,
};
use auction::{
    Action, Actor, Command, Currency, Definition, Id, RULES_VERSION, RejectionLimits, Rights, ShardEntry, Terms,
    TimedCommand,
};
use futures_util::TryStreamExt as _;
use marketplace::record::{Change, RecordCommit, RecordWrite};
use std::io::ErrorKind;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

/// An auction from its creation to its end, and a record that must not exist yet.
fn sale(state: &ReplicatedState, n: usize) -> [Payload; 2] {
    let definition = Definition {
        seller: id("sue"),
        title: "Lamp".into(),
        description: "x".repeat(2_000),
        relist_of: None,
        terms: Terms::new(Currency::parse("KRW").unwrap(), 1_000, 60_000),
    };
    let actions = [
        ("create", Action::Create(Box::new(definition))),
        ("start", Action::Start { schedule_version: None }),
        ("cancel", Action::Cancel { reason: "done".into() }),
    ];
    let commands = actions.map(|(key, action)| TimedCommand {
        arrived: state.shard.time(),
        command: Command {
            auction: id(&format!("lot-{n}")),
            actor: Actor {
                id: id("sue"),
                rights: Rights::SELLER,
            },
            id: Some(id(key)),
            first_sent: None,
            action,
        },
    });
    let entry = ShardEntry {
        seq: state.shard.next_entry_seq(),
        commands: commands.into(),
        ..ShardEntry::default()
    };
    let put = |kind: &str, name, if_version| RecordWrite {
        kind: kind.into(),
        name,
        if_version,
        change: Change::Put(vec![n as u8; 4_000].into()),
    };
    let (partition, writes) = (
        id("sue"),
        vec![put("head", String::new(), None), put("order", n.to_string(), Some(0))],
    );
    [
        Payload::entry(entry),
        Payload::Records(RecordCommit { partition, writes }),
    ]
}

fn state_with(sales: usize) -> ReplicatedState {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    state.apply(&Payload::Rules(RULES_VERSION));
    for n in 0..sales {
        for payload in sale(&state, n) {
            state.apply(&payload);
        }
    }
    assert_eq!(state.shard.finalized_count(), sales as u64);
    state
}

/// Opens the state's backup in the layout of releases before 0.4.0.
pub(super) fn replay_of(state: &ReplicatedState) -> ShardReplay {
    let backup = BackupFile::from_bytes(&StateSnapshot::capture(state).encode().unwrap()).unwrap();
    ShardReplay::open(&backup, &ScratchDir::system()).unwrap().1
}

async fn bytes_of(backup: &BackupFile) -> Vec<u8> {
    backup.chunks(1_000).try_collect::<Vec<_>>().await.unwrap().concat()
}

#[tokio::test]
async fn a_paged_replay_equals_the_state_in_memory_and_older_releases_decode_it() {
    let mut model = state_with(20);
    let mut replay = replay_of(&model);
    // A repeated sale must find its paged-out auction and record.
    for n in [3, 20, 21, 22, 21, 23, 5] {
        for payload in sale(&model, n) {
            model.apply(&payload);
            replay.apply_payload(&payload).unwrap();
        }
        if n == 22 {
            replay.page_out(0).unwrap();
            assert_eq!(
                (replay.state.shard.views().count(), replay.state.records.iter().count()),
                (0, 0)
            );
        }
        assert_eq!(replay.state.digest(), model.digest(), "after sale {n}");
    }
    let (summary, backup) = replay.finish().unwrap();
    assert_eq!((summary.auctions, &summary), (24, &verify_backup(&backup).unwrap()));
    let plain = bytes_of(&backup.clone().uncompressed().await.unwrap()).await;
    assert!(backup.size() < plain.len() as u64 / 4);
    assert_eq!(
        snapshot::decode(plain.into(), RejectionLimits::default())
            .unwrap()
            .digest(),
        model.digest()
    );
}

#[test]
fn a_look_ahead_leaves_the_stopped_state_as_it_was() {
    let advance = |replay: &mut ShardReplay, n| {
        for payload in sale(&replay.state, n) {
            replay.apply_payload(&payload).unwrap();
        }
    };
    let mut replay = replay_of(&state_with(20));
    advance(&mut replay, 20);
    let look_ahead = |later: &mut ShardReplay| {
        for n in 21..300 {
            advance(later, n);
            later.page_out(0).unwrap();
        }
        later.state.digest()
    };
    let (stopped, later_digest) = replay.stop_and(look_ahead).unwrap();
    assert_eq!(later_digest, state_with(300).digest());
    let (summary, backup) = stopped.finish().unwrap();
    assert_eq!(summary.digest, state_with(21).digest());
    assert_eq!(verify_backup(&backup).unwrap(), summary);
}

#[tokio::test]
async fn a_truncated_backup_is_corrupt() {
    let (_, backup) = replay_of(&state_with(2)).finish().unwrap();
    let (compressed, plain) = (
        bytes_of(&backup).await,
        bytes_of(&backup.uncompressed().await.unwrap()).await,
    );
    // Without its last two bytes, the plain one ends cleanly after a record.
    let cuts = (0..compressed.len()).step_by(7).map(|len| &compressed[..len]);
    for cut in cuts.chain([1, 2, 3].map(|missing| &plain[..plain.len() - missing])) {
        let error = verify_backup(&BackupFile::from_bytes(cut).unwrap()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidData, "{} bytes: {error}", cut.len());
    }
}

#[test]
fn a_full_disk_is_not_reported_as_a_corrupt_backup() {
    let dir = tempfile::tempdir().unwrap();
    let full = ScratchDir::in_data_dir(dir.path().to_owned(), u64::MAX);
    let (_, backup) = replay_of(&state_with(1)).finish().unwrap();
    let errors = [
        ShardReplay::open(&backup, &full).unwrap_err(),
        IncomingBackup::new(full, 1).unwrap_err(),
    ];
    assert_eq!(errors.map(|error| error.kind()), [ErrorKind::StorageFull; 2]);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn ten_times_the_sales_take_about_the_same_memory() {
    let [small, large] = [150, 1_500].map(|sales| {
        let (replay, mut backup) = (replay_of(&state_with(sales)), None);
        let writing = allocation_counter::measure(|| backup = Some(replay.finish().unwrap().1));
        let backup = backup.unwrap();
        let verifying = allocation_counter::measure(|| assert!(verify_backup(&backup).is_ok()));
        let opening =
            allocation_counter::measure(|| assert!(ShardReplay::open(&backup, &ScratchDir::system()).is_ok()));
        [writing, verifying, opening].map(|heap| heap.bytes_max)
    });
    eprintln!("peak bytes to write, verify and open: {small:?}, and {large:?} with ten times the sales");
    assert!(
        small.iter().zip(large).all(|(small, large)| large <= small * 3 / 2),
        "{small:?}, {large:?}"
    );
}
