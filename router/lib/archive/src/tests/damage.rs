//! Damage to the embedded archive's files: every result is right or an error, and the archive repairs itself.

use super::state;
use crate::{
    Archive, ArchiveError, AuctionWrite, Checkpoint, Phase, Record, Search, SearchFilter, WIPED_VERSION, project,
};
use metric_table::{DamageEvent, DamageKind};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64;

const BLOCK: usize = 4_096;
pub(super) const LISTS: &str = "lists.redb";
pub(super) const CHAT_LOGS: &str = "archive.redb";
pub(super) const CHECKPOINT: Checkpoint = Checkpoint {
    index_version: 1,
    epoch: 1,
    settled: 60,
    at_ms: 1 << 40,
};

pub(super) fn sales() -> Vec<AuctionWrite> {
    let sale = |n: u64| project(None, state(&format!("a{n:02}"), Phase::Closed, 1..=2 + n), 1_000 * n).unwrap();
    (0..60).map(sale).collect()
}

pub(super) fn message(n: u64) -> Record {
    let at_ms = 1_800_000_000_000 + n;
    Record {
        list: "chat/jar".into(),
        at_ms,
        id: format!("{n:032}"),
        order: 1,
        body: format!(r#"{{"at_ms":{at_ms},"text":"message {n:03} {}"}}"#, "x".repeat(60)),
    }
}

pub(super) fn wiped(n: u64) -> Record {
    Record {
        order: WIPED_VERSION,
        body: "{}".into(),
        ..message(n)
    }
}

/// Newest first. They fill several leaves under a branch.
pub(super) fn messages() -> Vec<Record> {
    (0..120).rev().map(message).collect()
}

pub(super) async fn chat(archive: &Archive) -> Result<Vec<Record>, ArchiveError> {
    archive.records("chat/jar", None, 999).await
}

/// Does what the archiver does after a reopen.
pub(super) async fn archive_sales(archive: &Archive) -> Result<(), ArchiveError> {
    let reopen_count = *archive.reopened().borrow();
    let writer = archive.fenced(reopen_count).without_copies();
    if writer.checkpoint(1).await? != CHECKPOINT {
        assert_eq!(writer.checkpoint(1).await?, Checkpoint::default());
        writer.put(sales()).await?;
        writer.set_checkpoint(1, CHECKPOINT).await?;
    }
    writer.finish_rebuild().await
}

/// One result for each kind of list, filtered as the edge does.
pub(super) async fn lists(archive: &Archive) -> Vec<Result<String, ArchiveError>> {
    let mut results = Vec::new();
    for list in ["all", "closed", "seller/sue"] {
        results.push(archive.list(list, None, 999).await.map(|rows| format!("{rows:?}")));
    }
    for list in ["orders", "orders/bob"] {
        results.push(archive.records(list, None, 999).await.map(|rows| format!("{rows:?}")));
    }
    for (text, min_price) in [("tea", None), ("a3", None), ("", Some(2_500))] {
        let search = Search {
            text: text.into(),
            min_price,
            by_end: min_price.is_some(),
            ..Search::default()
        };
        let filter = SearchFilter::new(&search);
        results.push(archive.list(&search.list_name(), None, 999).await.map(|mut rows| {
            rows.retain(|row| filter.matches_row(&row.search_fields));
            format!("{rows:?}")
        }));
    }
    results
}

/// Repeats an operation that fails while a file is being repaired.
pub(super) async fn once_available<T>(operation: impl AsyncFn() -> Result<T, ArchiveError>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        match operation().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The files of an archive with sales and messages, as a crash leaves them.
#[derive(Clone)]
pub(super) struct Image {
    pub(super) files: BTreeMap<PathBuf, Vec<u8>>,
    pub(super) lists: Vec<Result<String, ArchiveError>>,
}

pub(super) fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = [dir.to_owned(), dir.join("search")].map(fs::read_dir);
    let paths = entries.into_iter().flatten().flatten().map(|file| file.unwrap().path());
    let read = |path: PathBuf| (path.strip_prefix(dir).unwrap().to_owned(), fs::read(&path).unwrap());
    paths.filter(|path| path.is_file()).map(read).collect()
}

pub(super) fn offsets_of(bytes: &[u8], text: &str) -> Vec<usize> {
    let windows = bytes.windows(text.len()).enumerate();
    let matches = windows.filter(|(_, window)| *window == text.as_bytes());
    matches.map(|(offset, _)| offset).collect()
}

impl Image {
    pub(super) async fn new() -> Image {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(dir.path()).unwrap();
        archive_sales(&archive).await.unwrap();
        archive.update_index().await.unwrap();
        for batch in messages().chunks(60) {
            archive.put_records(batch.to_vec()).await.unwrap();
        }
        Image {
            files: read_files(dir.path()),
            lists: lists(&archive).await,
        }
    }

    pub(super) fn file(&mut self, name: impl AsRef<Path>) -> &mut Vec<u8> {
        self.files.get_mut(name.as_ref()).unwrap()
    }

    pub(super) fn unpack(&self) -> TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("search")).unwrap();
        for (name, bytes) in &self.files {
            fs::write(dir.path().join(name), bytes).unwrap();
        }
        dir
    }

    /// Reads every list until all succeed. No result may differ from the intact one.
    pub(super) async fn check_lists(&self, archive: &Archive, case: &str) {
        once_available(async || {
            let _ = archive.update_index().await;
            let results = lists(archive).await;
            for (result, intact) in results.iter().zip(&self.lists) {
                assert!(result.is_err() || result == intact, "{case}: {result:?}");
            }
            archive_sales(archive).await?;
            results.into_iter().try_for_each(|result| result.map(drop))
        })
        .await;
    }

    /// A single flipped bit costs nothing at all.
    async fn check_flip(&self, name: &Path, offset: usize, bit: usize) {
        let case = format!("bit {bit} of byte {offset} in {}", name.display());
        let mut damaged = self.clone();
        damaged.file(name)[offset] ^= 1 << bit;
        let dir = damaged.unpack();
        let archive = Archive::embedded(dir.path()).unwrap();
        self.check_lists(&archive, &case).await;
        assert!(
            once_available(async || chat(&archive).await).await == messages(),
            "{case}"
        );
        once_available(async || archive.put_records(vec![message(200)]).await).await;
        assert_eq!(archive.warning(), None, "{case}");
    }

    /// Flips bits of the header, and of the type, the offsets or hashes, and the content of every page.
    async fn check_flips_in_database(&self, name: &str) {
        let name = Path::new(name);
        for bit in 0..8 {
            self.check_flip(name, 9, bit).await;
        }
        for offset in (0..320).step_by(13) {
            self.check_flip(name, offset, offset % 8).await;
        }
        for (number, block) in self.files[name].chunks(BLOCK).enumerate().skip(1) {
            let Some(last) = block.iter().rposition(|byte| *byte != 0) else {
                continue;
            };
            for offset in [number % 24, number * 769 % (last + 1)] {
                self.check_flip(name, number * BLOCK + offset, (number + offset) % 8)
                    .await;
            }
        }
        for offset in [0, 9, 42] {
            self.check_flip(&name.with_extension("sums"), offset, 3).await;
        }
    }
}

#[tokio::test]
async fn no_flipped_bit_in_the_lists_gives_a_wrong_result() {
    Image::new().await.check_flips_in_database(LISTS).await;
}

#[tokio::test]
async fn no_flipped_bit_in_the_chat_logs_loses_a_message() {
    let repaired = DamageKind::ChatLog.total(DamageEvent::Repaired);
    Image::new().await.check_flips_in_database(CHAT_LOGS).await;
    assert!(DamageKind::ChatLog.total(DamageEvent::Repaired) > repaired);
}

#[tokio::test]
async fn no_flipped_bit_in_the_search_index_gives_a_wrong_result() {
    let image = Image::new().await;
    for (name, bytes) in image.files.iter().filter(|(name, _)| name.starts_with("search")) {
        for offset in (0..bytes.len()).step_by(bytes.len() / 4 + 1) {
            image.check_flip(name, offset, offset % 8).await;
        }
    }
}

#[tokio::test]
async fn a_rebuild_is_reported_survives_a_restart_and_leaves_the_chat_logs_readable() {
    let totals = || [DamageEvent::Found, DamageEvent::Repaired].map(|event| DamageKind::Archive.total(event));
    let mut image = Image::new().await;
    image.file(LISTS)[..2 * BLOCK].fill(0x55);
    let dir = image.unpack();
    let [found, repaired] = totals();
    drop(Archive::embedded(dir.path()).unwrap());
    assert!(totals()[0] > found);

    let archive = Archive::embedded(dir.path()).unwrap();
    archive.put(sales()[..9].to_vec()).await.unwrap();
    assert!(lists(&archive).await.iter().all(Result::is_err));
    assert!(archive.last_failure.lock().is_none(), "it could outlast the rebuild");
    assert!(archive.is_recovering());
    assert!(archive.warning().unwrap().contains("being rebuilt from the shards"));
    assert_eq!(chat(&archive).await.unwrap(), messages());
    archive_sales(&archive).await.unwrap();
    assert_eq!(lists(&archive).await, image.lists);
    assert_eq!(archive.warning(), None);
    assert!(totals()[1] > repaired);
}

#[tokio::test]
async fn a_missing_or_truncated_file_of_lists_is_rebuilt() {
    let intact = Image::new().await;
    for len in [None, Some(0), Some(100), Some(3 * BLOCK)] {
        let mut image = intact.clone();
        match len {
            Some(len) => image.file(LISTS).truncate(len),
            None => drop(image.files.remove(Path::new(LISTS))),
        }
        let dir = image.unpack();
        let archive = Archive::embedded(dir.path()).unwrap();
        assert!(archive.is_recovering(), "{len:?}");
        image.check_lists(&archive, &format!("{len:?}")).await;
    }
}

/// Flips a bit in each copy of a text, as a disk would under a running node.
fn flip_text(file: &Path, text: &str) {
    use std::os::unix::fs::FileExt as _;
    let bytes = fs::read(file).unwrap();
    let file = fs::File::options().write(true).open(file).unwrap();
    let offsets = offsets_of(&bytes, text);
    assert!(!offsets.is_empty());
    for offset in offsets {
        file.write_all_at(&[bytes[offset] ^ 1], offset as u64).unwrap();
    }
}

#[tokio::test]
async fn an_archiver_cannot_continue_in_a_file_that_has_replaced_its_own() {
    let dir = Image::new().await.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    let stale = archive.fenced(*archive.reopened().borrow());
    flip_text(&dir.path().join(LISTS), "tea a31");
    archive.list("all", None, 99).await.unwrap_err();
    assert_eq!(archive.checkpoint(1).await.unwrap(), Checkpoint::default());
    stale.put(sales()).await.unwrap_err();
    stale.set_checkpoint(1, CHECKPOINT).await.unwrap_err();
    stale.finish_rebuild().await.unwrap_err();
    assert!(archive.is_recovering());
}

#[tokio::test(start_paused = true)]
async fn an_idle_archive_finds_damage_in_both_files() {
    let dir = Image::new().await.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    flip_text(&dir.path().join(LISTS), "tea a31");
    flip_text(&dir.path().join(CHAT_LOGS), "message 077");
    tokio::spawn(archive.clone().maintain_index());
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(archive.is_recovering());
    assert_eq!(*archive.chat_logs_salvaged().unwrap().borrow(), 1);
    assert_eq!(chat(&archive).await.unwrap(), messages());
}

#[tokio::test]
async fn checksums_that_a_power_failure_left_stale_cause_no_repair() {
    let mut image = Image::new().await;
    image.file("lists.sums")[8..].fill(0);
    image.file("archive.sums").clear();
    let dir = image.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(lists(&archive).await, image.lists);
    assert_eq!(chat(&archive).await.unwrap(), messages());
    assert_eq!(archive.warning(), None);
}

#[tokio::test]
async fn a_crash_between_the_last_write_of_a_commit_and_its_checksum_causes_no_repair() {
    let mut image = Image::new().await;
    for name in [LISTS, CHAT_LOGS] {
        // That write flips only the bit that selects the commit.
        let mut previous_header = image.file(name)[..BLOCK].to_vec();
        previous_header[9] ^= 1;
        let checksum = xxh3_64(&previous_header) ^ xxh3_64(&[0; BLOCK]);
        image.file(Path::new(name).with_extension("sums"))[..8].copy_from_slice(&checksum.to_le_bytes());
    }
    let dir = image.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(once_available(async || archive.checkpoint(1).await).await, CHECKPOINT);
    assert_eq!(once_available(async || chat(&archive).await).await, messages());
    assert_eq!(*archive.chat_logs_salvaged().unwrap().borrow(), 0);
}

#[tokio::test]
async fn a_salvage_that_fails_after_it_has_replaced_the_file_still_requests_the_wipes() {
    let dir = Image::new().await.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    let checksums = dir.path().join("archive.sums");
    fs::remove_file(&checksums).unwrap();
    fs::create_dir(&checksums).unwrap();
    flip_text(&dir.path().join(CHAT_LOGS), "redb\x1a");
    archive.put_records(vec![message(200)]).await.unwrap_err();
    assert!(fs::read(dir.path().join(CHAT_LOGS)).unwrap().starts_with(b"redb"));
    fs::remove_dir(&checksums).unwrap();
    assert_eq!(once_available(async || chat(&archive).await).await, messages());
    assert_eq!(*archive.chat_logs_salvaged().unwrap().borrow(), 1);
}

#[tokio::test]
async fn a_lost_block_of_the_chat_logs_costs_only_its_own_messages() {
    let intact = Image::new().await;
    let blocks = intact.files[Path::new(CHAT_LOGS)].chunks(BLOCK).enumerate();
    for (number, block) in blocks.filter(|(_, block)| block.iter().any(|byte| *byte != 0)) {
        let mut image = intact.clone();
        image.file(CHAT_LOGS)[number * BLOCK..][..BLOCK].fill(0);
        let dir = image.unpack();
        let archive = Archive::embedded(dir.path()).unwrap();
        assert_eq!(lists(&archive).await, image.lists);
        let kept = chat(&archive).await.unwrap();
        assert!(kept.iter().all(|record| messages().contains(record)), "block {number}");
        for lost in messages().iter().filter(|record| !kept.contains(record)) {
            assert!(!offsets_of(block, &lost.body).is_empty(), "block {number}: {lost:?}");
            assert!(archive.warning().unwrap().contains("chat logs"), "block {number}");
        }
    }
}

#[tokio::test]
async fn unreadable_messages_are_set_aside_until_they_are_wiped() {
    let mut image = Image::new().await;
    for text in ["message 010", "message 110"] {
        for offset in offsets_of(image.file(CHAT_LOGS), text) {
            image.file(CHAT_LOGS)[offset + 20..][..8].fill(0xff);
        }
    }
    let dir = image.unpack();
    let files_with = |text: &str| -> Vec<PathBuf> {
        let mut files = read_files(dir.path());
        files.retain(|_, bytes| !offsets_of(bytes, text).is_empty());
        files.into_keys().collect()
    };
    let set_aside = [PathBuf::from("damaged-pages")];
    let archive = Archive::embedded(dir.path()).unwrap();
    let kept = chat(&archive).await.unwrap();
    assert!(kept.contains(&message(60)) && !kept.iter().any(|record| record.at_ms == message(10).at_ms));
    assert_eq!(archive.local_records(None, 999).await.unwrap(), kept, "a handover");
    assert_eq!(files_with("message 010"), set_aside);

    archive.put_records(vec![wiped(10)]).await.unwrap();
    assert_eq!(files_with("message 010").len(), 0);
    assert_eq!(files_with("message 110"), set_aside);
    drop(archive);
    let archive = Archive::embedded(dir.path()).unwrap();
    assert!(archive.warning().unwrap().contains("archive/damaged-pages"));
    fs::remove_file(dir.path().join(&set_aside[0])).unwrap();
    assert_eq!(archive.warning(), None);
}

#[tokio::test]
async fn an_open_archive_cannot_be_opened_or_repaired_by_another_process() {
    let dir = Image::new().await.unpack();
    let archive = Archive::embedded(dir.path()).unwrap();
    assert_eq!(archive.checkpoint(1).await.unwrap(), CHECKPOINT);
    let refusal = Archive::embedded(dir.path()).err().unwrap().to_string();
    assert!(refusal.contains("another process has it open"), "{refusal}");
    let repair = redb::Database::open(dir.path().join(LISTS));
    assert!(matches!(repair, Err(redb::DatabaseError::DatabaseAlreadyOpen)));
}
