//! Conformance tests of the rewind after a restore.

use super::{names, state};
use crate::{Archive, AuctionState, AuctionWrite, Checkpoint, Phase, Record, ShardEpoch, project};

/// Of 16 shards, it has `LOT` but not `OTHER_SHARD`.
const RESTORED: ShardEpoch = ShardEpoch {
    shard: 6,
    shard_count: 16,
    epoch: 1_700_000_000_000,
};
const LOT: &str = "a";
const OTHER_SHARD: &str = "guest";

fn sale(auction: &str, buyer: &str, seq: u64) -> AuctionWrite {
    let sold = AuctionState {
        bidders: [buyer.to_owned()].into(),
        ..state(auction, Phase::Closed, 1..=seq)
    };
    project(None, sold, 1_000).unwrap()
}

/// The sales that the restore discards: `LOT`, and auctions that sort between it and `OTHER_SHARD`.
fn discarded_sales() -> Vec<AuctionWrite> {
    let ids = (0..200).map(|n| format!("b{n}"));
    let ids = ids.filter(|id| placement::shard_of(id, RESTORED.shard_count).0 == RESTORED.shard);
    ids.chain([LOT.to_owned()]).map(|id| sale(&id, "bob", 9)).collect()
}

fn chat_message() -> Record {
    Record {
        list: "chat/a".into(),
        at_ms: 1_000,
        id: LOT.into(),
        order: 1,
        body: "{}".into(),
    }
}

/// `open` opens the same archive, which is empty at first, as a new process would.
pub(super) async fn check(open: impl Fn() -> Archive) {
    let checkpoint = Checkpoint {
        epoch: RESTORED.epoch,
        settled: 9,
        ..Checkpoint::default()
    };
    let archive = open();
    archive.put(discarded_sales()).await.unwrap();
    archive.put(vec![sale(OTHER_SHARD, "bob", 9)]).await.unwrap();
    archive.put_records(vec![chat_message()]).await.unwrap();
    // An archiver that does not rewind has already reached the new epoch.
    archive.set_checkpoint(RESTORED.shard, checkpoint).await.unwrap();
    assert_eq!(names(&archive, "bidder/bob", None, 1).await, [LOT]);
    assert!(archive.bodies(vec![LOT.into()]).await.unwrap()[0].is_some());
    archive.rewind(RESTORED).await.unwrap();
    check_sales_are_hidden(&archive).await;
    drop(archive);

    // The process ended before it had archived anything in the new epoch.
    let archive = open().writer(RESTORED.epoch);
    assert_eq!(archive.checkpoint(RESTORED.shard).await.unwrap(), Checkpoint::default());
    assert_eq!(archive.summary(LOT).await.unwrap(), None);
    let live = project(None, state(LOT, Phase::Live, 1..=1), 1_000).unwrap();
    archive.put(vec![live.clone()]).await.unwrap();
    archive.set_checkpoint(RESTORED.shard, checkpoint).await.unwrap();
    assert_eq!(archive.checkpoint(RESTORED.shard).await.unwrap(), checkpoint);
    // Deposed archivers write late, with higher versions.
    for epoch in [1, RESTORED.epoch - 1] {
        archive.rewind(ShardEpoch { epoch, ..RESTORED }).await.unwrap();
        archive.writer(epoch).put(discarded_sales()).await.unwrap();
    }
    check_sales_are_hidden(&archive).await;
    assert_eq!(names(&archive, "live", None, 9).await, [LOT]);
    assert_eq!(archive.summary(LOT).await.unwrap(), Some(live.summary));
    archive.put(vec![sale(LOT, "ada", 2)]).await.unwrap();
    archive.set_checkpoint(RESTORED.shard, checkpoint).await.unwrap();
    drop(archive);

    check_second_sale(&open()).await;
    open().sweep().await.unwrap();
    let archive = open();
    check_second_sale(&archive).await;
    let store = &archive.store;
    assert_eq!(store.list("closed", None, 99).await.unwrap().len(), 2);
    assert_eq!(store.records("orders", None, 99).await.unwrap().len(), 2);
    assert_eq!(store.summary(LOT).await.unwrap(), None);
    assert_eq!(store.bodies(vec![LOT.into()]).await.unwrap(), [None]);
    assert_eq!(store.events(LOT, 0, 9).await.unwrap().len(), 0);
}

async fn check_sales_are_hidden(archive: &Archive) {
    for list in ["closed", "bidder/bob", &super::hundreds_list(archive)] {
        assert_eq!(names(archive, list, None, 1).await, [OTHER_SHARD], "{list}");
    }
    for list in ["orders", "orders/bob"] {
        assert_eq!(archive.records(list, None, 1).await.unwrap()[0].id, OTHER_SHARD);
    }
    assert_eq!(archive.bodies(vec![LOT.into()]).await.unwrap(), [None]);
    assert_eq!(archive.events(LOT, 1, 9).await.unwrap().len(), 0);
}

async fn check_second_sale(archive: &Archive) {
    assert_eq!(names(archive, "bidder/ada", None, 9).await, [LOT]);
    assert_eq!(names(archive, "bidder/bob", None, 9).await, [OTHER_SHARD]);
    assert_eq!(
        names(archive, &super::word_list(archive, "tea"), None, 9).await,
        [LOT, OTHER_SHARD]
    );
    assert_eq!(names(archive, "all", Some((1_000, LOT.into())), 1).await, [OTHER_SHARD]);
    assert_eq!(archive.records("orders", None, 1).await.unwrap()[0].id, LOT);
    assert_eq!(
        archive.bodies(vec![LOT.into()]).await.unwrap(),
        [sale(LOT, "ada", 2).body]
    );
    assert_eq!(archive.events(LOT, 0, 9).await.unwrap().len(), 2);
    assert_eq!(archive.records("chat/a", None, 9).await.unwrap(), [chat_message()]);
}

#[tokio::test]
async fn a_restore_rewinds_the_embedded_archive() {
    let dir = tempfile::tempdir().unwrap();
    check(|| Archive::embedded(dir.path()).unwrap()).await;
}

#[tokio::test]
async fn a_read_of_too_many_discarded_rows_fails_until_they_are_swept() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    let mut many = sale(LOT, "bob", 1);
    many.put = (2_000..13_000).map(|at_ms| ("all".to_owned(), at_ms)).collect();
    archive.put(vec![many, sale(OTHER_SHARD, "bob", 1)]).await.unwrap();
    archive.rewind(RESTORED).await.unwrap();
    let error = archive.list("all", None, 9).await.unwrap_err();
    assert!(error.to_string().contains("being rebuilt"), "{error}");
    archive.sweep().await.unwrap();
    assert_eq!(names(&archive, "all", None, 9).await, [OTHER_SHARD]);
}
