//! The division of release 0.5.0's single file, and a rollback to it.

use super::damage::{
    CHAT_LOGS, CHECKPOINT, Image, LISTS, archive_sales, chat, lists, message, messages, offsets_of, once_available,
    read_files, wiped,
};
use crate::{Archive, Record};
use redb::{Database, ReadableDatabase, TableDefinition, TableHandle};
use std::{fs, path::Path};

/// Writes as 0.5.0 does, which creates its tables and updates no checksum.
fn write_as_released(file: &Path, records: &[Record]) {
    let db = Database::open(file).unwrap();
    let txn = db.begin_write().unwrap();
    txn.open_table(TableDefinition::<u32, (u64, u64, u64)>::new("offsets"))
        .unwrap();
    let definition = TableDefinition::<(&str, u64, &str), (u64, &str)>::new("notes");
    let mut table = txn.open_table(definition).unwrap();
    for record in records {
        let key = (record.list.as_str(), !record.at_ms, record.id.as_str());
        table.insert(key, (record.order, record.body.as_str())).unwrap();
    }
    drop(table);
    txn.commit().unwrap();
}

/// The image with its lists and messages in one file, and without checksums.
async fn released_image(messages: &[Record]) -> Image {
    let mut image = Image::new().await;
    let dir = image.unpack();
    write_as_released(&dir.path().join(LISTS), messages);
    image.files.retain(|name, _| name.starts_with("search"));
    let file = fs::read(dir.path().join(LISTS)).unwrap();
    image.files.insert(CHAT_LOGS.into(), file);
    image
}

#[tokio::test]
async fn an_upgrade_keeps_the_lists_and_the_index_even_after_a_crash_between_its_steps() {
    let released = released_image(&messages()).await;
    let dir = released.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(archive.checkpoint(1).await.unwrap(), CHECKPOINT);
    archive.update_index().await.unwrap();
    assert_eq!(lists(&archive).await, released.lists);
    assert_eq!(chat(&archive).await.unwrap(), messages());
    assert_eq!(archive.warning(), None);
    drop(archive);
    let files = read_files(dir.path());
    let index = Path::new("search/meta.json");
    assert_eq!(files[index], released.files[index]);
    assert_eq!(offsets_of(&files[Path::new(LISTS)], "message").len(), 0);
    let db = Database::open(dir.path().join(CHAT_LOGS)).unwrap();
    let txn = db.begin_read().unwrap();
    let tables = txn.list_tables().unwrap();
    assert_eq!(
        tables.map(|table| table.name().to_owned()).collect::<Vec<_>>(),
        ["notes"]
    );

    let mut interrupted = released.clone();
    interrupted.files.insert(LISTS.into(), files[Path::new(LISTS)].clone());
    interrupted.files.insert("archive.new".into(), vec![1; 99]);
    let dir = interrupted.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(archive.checkpoint(1).await.unwrap(), CHECKPOINT);
    released.check_lists(&archive, "interrupted").await;
    assert_eq!(chat(&archive).await.unwrap(), messages());
}

#[tokio::test]
async fn a_large_file_is_divided_in_the_background() {
    let many: Vec<Record> = (0..8_000).map(message).collect();
    let mut released = released_image(&many).await;
    assert!(released.file(CHAT_LOGS).len() > 1 << 20);
    let dir = released.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(once_available(async || archive.checkpoint(1).await).await, CHECKPOINT);
    assert_eq!(lists(&archive).await, released.lists);
    assert_eq!(archive.local_records(None, usize::MAX).await.unwrap().len(), many.len());
}

#[tokio::test]
async fn a_second_upgrade_keeps_what_the_older_release_wrote_and_wiped() {
    let image = Image::new().await;
    let dir = image.unpack();
    write_as_released(&dir.path().join(CHAT_LOGS), &[message(120), wiped(119)]);
    let archive = Archive::embedded(dir.path()).unwrap();
    let records = chat(&archive).await.unwrap();
    assert_eq!(records[..2], [message(120), wiped(119)]);
    assert_eq!(records[2..], messages()[1..]);
    let files = read_files(dir.path());
    assert!(files.values().all(|bytes| offsets_of(bytes, "message 119").is_empty()));

    assert!(archive.is_recovering(), "the lists lack the sales since the rollback");
    assert_eq!(archive.checkpoint(1).await.unwrap(), CHECKPOINT);
    archive_sales(&archive).await.unwrap();
    assert_eq!(lists(&archive).await, image.lists);
}

#[tokio::test]
async fn a_file_that_was_corrupt_before_the_upgrade_keeps_its_messages_but_not_its_lists() {
    let intact = released_image(&messages()).await;
    let titles = offsets_of(&intact.files[Path::new(CHAT_LOGS)], "tea a31");
    for offsets in [titles, (0..320).collect()] {
        let mut image = intact.clone();
        for offset in offsets {
            image.file(CHAT_LOGS)[offset] ^= 1;
        }
        let dir = image.unpack();
        let archive = Archive::embedded(dir.path()).unwrap();
        assert_eq!(chat(&archive).await.unwrap(), messages());
        assert!(archive.is_recovering());
        image.check_lists(&archive, "before the upgrade").await;
    }
}
