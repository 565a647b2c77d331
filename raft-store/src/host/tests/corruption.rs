//! A host with corrupt files: only the affected replica stops serving, and unsafe recovery keeps the readable auctions.

use super::{
    ONE, TWO, close, cold_files, command, create_cold_auction, definition, local_replica, open, start, status, submit,
    submit_unchecked, wait_until,
};
use crate::{
    error::ReadError,
    host::{Host, ReadConsistency, RecoveryError, RestoreSource},
};
use auction::{Action, AuctionId, Reason, Reply};
use futures_util::FutureExt as _;
use marketplace::order;
use placement::ShardId;
use std::path::{Path, PathBuf};

fn corrupt_cold_file(dir: &Path, shard: ShardId) {
    let of = format!("shard-{:04}-", shard.0);
    let name = cold_files(dir)
        .into_iter()
        .find(|n| n.starts_with(&of) && n.ends_with(".cold"));
    let path: PathBuf = dir.join("cold").join(name.unwrap());
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_record_that_no_snapshot_covers_is_written_again_from_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let name = create_cold_auction(&host, ONE).await;
    corrupt_cold_file(dir.path(), ONE);
    let stalled = local_replica(&host, ONE);
    let reply = submit_unchecked(stalled.proposer.as_ref().unwrap(), &name, "late").await;
    assert!(!matches!(reply, Reply::Verdict(_)), "{reply:?}");
    assert!(stalled.group.is_stalled());
    wait_until("the replica has reopened", || host.ready()).await;
    assert_eq!(local_replica(&host, ONE).group.id, stalled.group.id);
    assert_eq!(host.read(ONE, &name, ReadConsistency::AtLeast(3)).await.unwrap().seq, 3);
    assert_eq!(host.damaged_replicas(), [""; 0]);
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_found_at_startup_stalls_only_that_replica() {
    let dir = tempfile::tempdir().unwrap();
    let [_, lot, _] = corrupt_second_auction(dir.path(), true).await;
    let host = open(dir.path()).await;
    wait_until("the other shard leads", || {
        status(&host, TWO).is_some_and(|group| group.leader.is_some())
    })
    .await;
    let other = start(&host, TWO, 9).await;
    assert_eq!(
        host.read(TWO, &other, ReadConsistency::Linearizable).await.unwrap().seq,
        1
    );
    assert_eq!(
        host.read(ONE, &lot, ReadConsistency::AtLeast(0)).await,
        Err(ReadError::NoLocalReplica)
    );
    assert_eq!(host.failed().now_or_never(), None, "the node keeps running");
    assert!(!host.ready() && host.damaged_replicas().concat().contains("serves nothing"));
    let outcome = host.recover_shard(ONE, RestoreSource::PartialSurvivor, "test", Some("no backup"));
    assert_eq!(Vec::from_iter(outcome.await.unwrap().lost.auctions.into_keys()), [lot]);
    wait_until("the host is ready", || host.ready()).await;
    close(host).await;
}

/// Creates three cold auctions, takes a snapshot, and corrupts the second one's record. With `late`, a log entry after
/// the snapshot refers to that auction.
async fn corrupt_second_auction(dir: &Path, late: bool) -> [AuctionId; 3] {
    let host = open(dir).await;
    wait_until("the host is ready", || host.ready()).await;
    let mut lots = Vec::new();
    for n in 0..3 {
        let name = start(&host, ONE, n).await;
        let bid = command(&name, "ann", "bid", Action::Bid { amount: 500 });
        assert_eq!(submit(&host, ONE, bid).await, Ok(()));
        let end = command(&name, "seller", "end", Action::Cancel { reason: "over".into() });
        assert_eq!(submit(&host, ONE, end).await, Ok(()));
        lots.push(name);
    }
    wait_until("the auctions are cold", || {
        status(&host, ONE).is_some_and(|group| group.cold == 3)
    })
    .await;
    let applied = status(&host, ONE).unwrap().applied;
    local_replica(&host, ONE).group.raft.trigger().snapshot().await.unwrap();
    wait_until("a snapshot covers them", || {
        status(&host, ONE).is_some_and(|group| group.snapshot >= applied)
    })
    .await;
    if late {
        let reply = submit_unchecked(local_replica(&host, ONE).proposer.as_ref().unwrap(), &lots[1], "late").await;
        assert!(matches!(reply, Reply::Verdict(_)), "{reply:?}");
    }
    close(host).await;
    let name = cold_files(dir)
        .into_iter()
        .find(|name| name.starts_with("shard-0001-") && name.ends_with(".cold"));
    let path = dir.join("cold").join(name.unwrap());
    let mut bytes = std::fs::read(&path).unwrap();
    let id = lots[1].as_str().as_bytes();
    // Corrupt an event: the header stores the id twice, and tolerates one bad copy.
    let at = bytes.windows(id.len()).rposition(|some| some == id).unwrap();
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    lots.try_into().unwrap()
}

async fn assert_second_auction_lost(host: &Host, [before, lot, after]: &[AuctionId; 3]) {
    assert_eq!(
        host.read(ONE, lot, ReadConsistency::Linearizable).await,
        Err(ReadError::Lost)
    );
    assert_eq!(host.events(ONE, lot, 0, 9).await, Err(ReadError::Lost));
    assert_eq!(host.subscribe(ONE, lot, None).await.err(), Some(ReadError::Lost));
    let again = Action::Create(Box::new(definition()));
    assert_eq!(
        submit(host, ONE, command(lot, "bob", "again", again)).await,
        Err(Reason::Lost)
    );
    let bid = Action::Bid { amount: 500 };
    assert_eq!(
        submit(host, ONE, command(lot, "ann", "bid", bid.clone())).await,
        Err(Reason::Lost)
    );
    for kept in [before, after] {
        assert_eq!(
            host.read(ONE, kept, ReadConsistency::Linearizable).await.unwrap().seq,
            3
        );
        assert_eq!(
            submit(host, ONE, command(kept, "ann", "bid", bid.clone())).await,
            Ok(()),
            "its first verdict"
        );
    }
}

/// It serves everything but the second auction, and names the remedy.
async fn assert_only_replica_stays_open(host: &Host, lots: &[AuctionId; 3]) {
    wait_until("the host is ready", || host.ready()).await;
    let decline = order::OrderCommand {
        auction: lots[1].clone(),
        actor: command(&lots[1], "ann", "bid", Action::Bid { amount: 500 }).actor,
        now_ms: 0,
        action: order::OrderAction::Decline,
    };
    wait_until("it leads", || {
        local_replica(host, ONE).group.current_leadership().leading
    })
    .await;
    let declined = host.execute_order_command(ONE, &lots[1], Some(decline)).await;
    assert_eq!(
        declined.err(),
        Some(ReadError::Corrupt),
        "applying it would stall the replica"
    );
    assert!(host.events(ONE, &lots[2], 0, 9).await.is_ok());
    let problems = host.damaged_replicas().concat();
    for part in ["record 1", "only replica", "--shard 1 --give-up-unreadable"] {
        assert!(problems.contains(part), "{problems}");
    }
}

/// Reads the corrupt auction, and restarts the host with the mark that release 0.5.0 would have left.
async fn reopen_with_old_mark(dir: &Path, corrupt: &AuctionId) -> Host {
    let host = open(dir).await;
    wait_until("the host is ready", || host.ready()).await;
    assert_eq!(host.events(ONE, corrupt, 0, 9).await, Err(ReadError::Corrupt));
    let find_mark = || cold_files(dir).into_iter().find(|name| name.ends_with(".suspect"));
    wait_until("the replica is marked", || find_mark().is_some()).await;
    close(host).await;
    let mark = dir.join("cold").join(find_mark().unwrap());
    std::fs::rename(mark.with_extension("cidx"), mark.with_extension("damaged")).unwrap();
    std::fs::remove_file(mark).unwrap();
    let host = open(dir).await;
    wait_until("it is marked again", || find_mark().is_some()).await;
    host
}

/// A shard's last replica has one corrupt record. Everything else is recovered if the operator accepts that loss.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_drops_unreadable_auctions_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let lots = corrupt_second_auction(dir.path(), false).await;
    let host = reopen_with_old_mark(dir.path(), &lots[1]).await;
    assert_only_replica_stays_open(&host, &lots).await;
    let kept = cold_files(dir.path());

    let reason = Some("the others burnt");
    let refused = host
        .recover_shard(ONE, RestoreSource::Survivor, "test", reason)
        .await
        .unwrap_err();
    let RecoveryError::Unreadable(named) = &refused else {
        panic!("{refused}")
    };
    let names: Vec<&AuctionId> = named.auctions.keys().collect();
    assert_eq!(
        (names, named.unnamed, refused.code()),
        (vec![&lots[1]], 0, "unreadable")
    );
    assert!(refused.to_string().contains(lots[1].as_str()), "{refused}");
    let plan = host
        .plan_recovery(ONE, &RestoreSource::PartialSurvivor, reason)
        .await
        .unwrap();
    assert_eq!((&plan.lost, plan.backup), (named, None));
    assert!(!host.map().borrow().is_fenced(ONE), "nothing was closed");
    assert_eq!(cold_files(dir.path()), kept, "or touched");

    let outcome = host
        .recover_shard(ONE, RestoreSource::PartialSurvivor, "test", reason)
        .await
        .unwrap();
    assert_eq!((outcome.auctions, &outcome.lost), (2, named));
    let map = host.map().borrow().clone();
    let audit = map.rebalance.audit_log.iter().any(|audit| {
        audit.description.contains("recovery")
            && audit
                .force_reason
                .as_ref()
                .is_some_and(|reason| reason.contains(lots[1].as_str()))
    });
    assert!(audit, "the audit names it: {:?}", map.rebalance.audit_log);
    assert_second_auction_lost(&host, &lots).await;
    assert_eq!(host.damaged_replicas(), [""; 0]);
    wait_until("the auctions are cold again", || {
        status(&host, ONE).is_some_and(|group| group.cold == 2)
    })
    .await;
    assert_second_auction_lost(&host, &lots).await;
    close(host).await;
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    assert_second_auction_lost(&host, &lots).await;
    let aside: Vec<String> = kept.iter().map(|name| name.replace("shard-", "lost-")).collect();
    let here = cold_files(dir.path());
    let stays = |name: &&String| here.contains(name);
    assert_eq!(
        aside.iter().filter(stays).count(),
        aside.len(),
        "{here:?}: the old cold files are set aside"
    );
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_closes_only_that_replica() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    let lot = start(&host, ONE, 0).await;
    let applied = status(&host, ONE).unwrap().applied;
    local_replica(&host, ONE).group.raft.trigger().snapshot().await.unwrap();
    wait_until("a snapshot has it", || {
        status(&host, ONE).is_some_and(|group| group.snapshot >= applied)
    })
    .await;
    let path = host.inner.context.snapshots.dir.join("shard-0001.snap");
    close(host).await;
    let mut bytes = std::fs::read(&path).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let host = open(dir.path()).await;
    wait_until("the other shard leads", || {
        status(&host, TWO).is_some_and(|group| group.leader.is_some())
    })
    .await;
    start(&host, TWO, 9).await;
    assert_eq!(
        host.read(ONE, &lot, ReadConsistency::AtLeast(0)).await,
        Err(ReadError::NoLocalReplica)
    );
    assert_eq!(host.failed().now_or_never(), None, "the node keeps running");
    let problem = host.corrupt_replica().unwrap();
    assert!(problem.contains("shard 1 is offline") && problem.contains("only replica"));
    close(host).await;
}
