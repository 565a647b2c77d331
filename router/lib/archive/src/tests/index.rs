//! The embedded archive's search index: agreement with the matching rules, cost in rows read, and recovery.

use super::{names, state};
use crate::{Archive, AuctionState, AuctionWrite, Checkpoint, Phase, Search, SearchFilter, ShardEpoch, project};
use redb::TableDefinition;
use std::{
    fs,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

fn sale(id: &str, title: &str, at_ms: u64) -> AuctionWrite {
    let sold = AuctionState {
        title: title.into(),
        ..state(id, Phase::Closed, 1..=2)
    };
    project(None, sold, at_ms).unwrap()
}

fn search(text: &str, fuzzy: bool) -> Search {
    Search {
        text: text.into(),
        fuzzy,
        ..Search::default()
    }
}

async fn find(archive: &Archive, text: &str) -> Vec<String> {
    names(archive, &search(text, false).list_name(), None, 9).await
}

async fn open(dir: &Path) -> Archive {
    let archive = Archive::embedded(dir).unwrap();
    archive.enable_index().await.unwrap();
    archive.update_index().await.unwrap();
    archive
}

async fn put_indexed(archive: &Archive, writes: Vec<AuctionWrite>) {
    archive.put(writes).await.unwrap();
    archive.update_index().await.unwrap();
}

/// The text, and for each letter the text up to it, without it, and with it replaced, doubled or swapped.
fn misspellings(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let mut all = Vec::new();
    for (at, letter) in letters.iter().enumerate() {
        let before = String::from_iter(&letters[..at]);
        let after = String::from_iter(&letters[at + 1..]);
        let other = char::from_u32(u32::from(*letter) + 1).unwrap();
        let mut swapped = letters.clone();
        swapped.swap(at.saturating_sub(1), at);
        all.push(String::from_iter(swapped));
        all.push(format!("{before}{letter}"));
        all.push(format!("{before}{after}"));
        all.push(format!("{before}{other}{after}"));
        all.push(format!("{before}{letter}{letter}{after}"));
    }
    all
}

#[tokio::test]
async fn the_index_finds_what_a_scan_finds() {
    let titles = [
        "Porcelain knife 🍵",
        "나이키 에어 운동화",
        "백자 달항아리",
        "ポケモン AirPods2",
        "아이폰pro 가방",
        "Jordan 1 1,000 2세대",
        "Jordan 13 1.5ct DZ5485-612",
        "ポケモン 旧裏 カード",
    ];
    let lots: Vec<AuctionWrite> = titles
        .iter()
        .enumerate()
        .map(|(n, title)| sale(&format!("a{n}"), title, 1_000))
        .collect();
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    put_indexed(&archive, lots.clone()).await;
    let texts = "porcelain,knives,🍵,나이키운동화,달항아리를,달ㅎㅇㄹ,ぽけもん,air pods,dkdlvhs,xpro,가방";
    let with_numbers = [
        "jordan 13",
        "1,000",
        "1.5ct",
        "2세대를",
        "dz5485612",
        "ポケモンのカード",
    ];
    for text in texts.split(',').chain(with_numbers).flat_map(misspellings) {
        for search in [search(&text, false), search(&text, true)] {
            let filter = SearchFilter::new(&search);
            let matching = lots.iter().filter(|lot| filter.matches_row(&lot.search_fields));
            let expected: Vec<String> = matching.map(|lot| lot.summary.auction.clone()).collect();
            assert_eq!(
                names(&archive, &search.list_name(), None, 9).await,
                expected,
                "{search:?}"
            );
        }
    }
}

/// Rebuilds the index of `count` lots, and finds the oldest by reading only its row.
async fn check_cost(count: u64) {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await.without_copies();
    archive
        .put(vec![sale("oldest", "Porcelain jar 샤넬 빈티지 가방", 1_000)])
        .await
        .unwrap();
    for batch in 1..=count / 100 {
        let lot = |n: u64| {
            sale(
                &format!("a{batch}-{n}"),
                ["Porcelain 샤넬", "Jar 가방"][n as usize % 2],
                batch * 2_000 + n,
            )
        };
        archive.put((0..100).map(lot).collect()).await.unwrap();
    }
    archive.update_index().await.unwrap();
    drop(archive);
    fs::remove_dir_all(dir.path().join("search")).unwrap();
    let archive = open(dir.path()).await;
    let exact = ["porcelain jar", "porc jars", "샤넬가방", "ㅂㅌㅈ"].map(|text| search(text, false));
    let fuzzy = ["porcelian jar", "빈타지", "qlsxlwl"].map(|text| search(text, true));
    for search in exact.iter().chain(&fuzzy) {
        let before = archive.rows_read();
        assert_eq!(
            names(&archive, &search.list_name(), None, 9).await,
            ["oldest"],
            "{search:?}"
        );
        assert_eq!(archive.rows_read() - before, 1, "{search:?}");
    }
    let before = archive.rows_read();
    assert_eq!(find(&archive, "porcelain").await.len(), 9);
    let open_only = Search {
        only_open: true,
        ..search("porcelain", false)
    };
    assert_eq!(names(&archive, &open_only.list_name(), None, 9).await.len(), 0);
    assert_eq!(archive.rows_read() - before, 9);
    let closed = Search {
        by_end: true,
        ..Search::default()
    };
    assert_eq!(
        names(&archive, &closed.list_name(), Some((1_999, String::new())), 9).await,
        ["oldest"]
    );
}

#[tokio::test]
async fn a_search_reads_only_the_rows_that_it_returns() {
    // More rows than one batch.
    check_cost(2_100).await;
}

#[tokio::test]
async fn the_oldest_of_100_000_lots_is_found_in_one_read() {
    check_cost(100_000).await;
}

#[tokio::test]
async fn changes_are_found_before_and_after_their_commit() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    put_indexed(&archive, ["a", "c", "d"].map(|id| sale(id, "Jar", 1_000)).into()).await;
    archive
        .put(vec![sale("b", "Jar", 1_000), sale("c", "Bowl", 1_000)])
        .await
        .unwrap();
    let jars = search("jar", false).list_name();
    for _ in 0..2 {
        assert_eq!(names(&archive, &jars, None, 2).await, ["a", "b"]);
        assert_eq!(names(&archive, &jars, Some((1_000, "b".into())), 2).await, ["d"]);
        assert_eq!(find(&archive, "bowl").await, ["c"]);
        archive.update_index().await.unwrap();
    }
    let commit = || fs::read(dir.path().join("search/meta.json")).unwrap();
    let before = commit();
    archive.update_index().await.unwrap();
    assert_eq!(commit(), before, "an idle archive commits nothing");
}

#[tokio::test]
async fn a_kill_before_or_after_the_index_commit_loses_nothing() {
    for is_committed in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lists.redb");
        let archive = open(dir.path()).await;
        put_indexed(&archive, vec![sale("a", "Jar", 1_000), sale("c", "Bowl", 1_000)]).await;
        archive.put(vec![sale("b", "Jar", 2_000)]).await.unwrap();
        archive.set_checkpoint(1, Checkpoint::default()).await.unwrap();
        let at_kill = fs::read(&file).unwrap();
        if is_committed {
            archive.update_index().await.unwrap();
        }
        drop(archive);
        fs::write(&file, at_kill).unwrap();
        let archive = open(dir.path()).await;
        assert_eq!(find(&archive, "jar").await, ["b", "a"]);
        assert_eq!(archive.rows_read(), 2, "each row is indexed once");
    }
}

#[tokio::test]
async fn a_corrupt_or_foreign_index_is_rebuilt_while_searches_scan() {
    for fault in ["json", "idx", "term", "fast", "foreign"] {
        let dir = tempfile::tempdir().unwrap();
        let index = dir.path().join("search");
        put_indexed(
            &open(dir.path()).await,
            vec![sale("a", "Jar", 1_000), sale("b", "Bowl", 2_000)],
        )
        .await;
        for file in fs::read_dir(&index).unwrap() {
            let path = file.unwrap().path();
            if path.extension().is_some_and(|extension| extension == fault) {
                let mut bytes = fs::read(&path).unwrap();
                bytes[0] ^= 0xff;
                fs::write(&path, bytes).unwrap();
            }
        }
        if fault == "foreign" {
            drop(open(&dir.path().join("other")).await);
            fs::remove_dir_all(&index).unwrap();
            fs::rename(dir.path().join("other/search"), &index).unwrap();
        }
        let archive = Archive::embedded(dir.path()).unwrap();
        assert_eq!(find(&archive, "jar").await, ["b", "a"], "{fault}: the caller filters");
        archive.update_index().await.unwrap();
        assert_eq!(find(&archive, "jar").await, ["a"], "{fault}");
    }
}

/// Stores an auction's list rows and one event as releases up to 0.4.0 did.
fn store_released_rows(dir: &Path, write: &AuctionWrite) {
    let db = redb::Database::create(dir.join("archive.redb")).unwrap();
    let txn = db.begin_write().unwrap();
    let auction = write.summary.auction.as_str();
    let mut lists = txn
        .open_table(TableDefinition::<(&str, u64, &str), &str>::new("lists"))
        .unwrap();
    for (list, at_ms) in &write.put {
        lists
            .insert((list.as_str(), !at_ms, auction), write.search_fields.as_str())
            .unwrap();
    }
    let mut events = txn
        .open_table(TableDefinition::<(&str, u64), &str>::new("events"))
        .unwrap();
    events.insert((auction, 1), "{}").unwrap();
    drop((lists, events));
    txn.commit().unwrap();
}

#[tokio::test]
async fn the_released_layout_stays_until_the_index_is_enabled() {
    let dir = tempfile::tempdir().unwrap();
    store_released_rows(dir.path(), &sale("a", "Jar つぼ", 1_000));
    let archive = Archive::embedded(dir.path()).unwrap();
    archive.update_index().await.unwrap();
    assert!(!dir.path().join("search").exists());
    assert_eq!(names(&archive, "word/つぼ", None, 9).await, ["a"]);
    assert_eq!(archive.events("a", 0, 9).await.unwrap().len(), 1);
    assert_eq!(find(&archive, "jar").await, ["a"], "a search scans");
    drop(archive);

    let archive = open(dir.path()).await.without_copies();
    archive
        .put(vec![sale("b", "Jar", 2_000), sale("c", "Bowl", 3_000)])
        .await
        .unwrap();
    assert_eq!(find(&archive, "jar").await, ["b", "a"]);
    assert_eq!(names(&archive, "word/jar", None, 9).await.len(), 0);
    assert_eq!(
        names(&archive, &super::hundreds_list(&archive), None, 9).await,
        ["c", "b", "a"]
    );
    assert_eq!(
        archive.list("seller/sue", None, 9).await,
        archive.list("all", None, 9).await
    );
    assert_eq!(archive.bodies(vec!["b".into()]).await.unwrap(), [None]);
    for auction in ["a", "b"] {
        assert_eq!(archive.events(auction, 0, 9).await.unwrap().len(), 0);
    }
}

#[tokio::test]
async fn the_index_follows_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    put_indexed(
        &archive,
        vec![sale("kept", "Jar", 1_000), sale("discarded", "Jar", 2_000)],
    )
    .await;
    let restored = ShardEpoch {
        shard: 1,
        shard_count: 1,
        epoch: 7,
    };
    archive.rewind(restored).await.unwrap();
    put_indexed(&archive.writer(7), vec![sale("kept", "Jar", 1_000)]).await;
    assert_eq!(find(&archive, "jar").await, ["kept"]);
    archive.sweep().await.unwrap();
    archive.update_index().await.unwrap();
    let before = archive.rows_read();
    assert_eq!(find(&archive, "jar").await, ["kept"]);
    assert_eq!(archive.rows_read() - before, 1);
}

#[tokio::test(start_paused = true)]
async fn the_indexer_commits_concurrent_writes_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    tokio::spawn(archive.clone().maintain_index());
    archive.enable_index().await.unwrap();
    for title in ["Jar", "Bowl"] {
        let puts = (0..5).map(|n| archive.put(vec![sale(&format!("{title}{n}"), title, 1_000)]));
        futures_util::future::try_join_all(puts).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
    }
    assert_eq!(find(&archive, "jar").await.len(), 5);
    assert_eq!(archive.rows_read(), 5, "the bowls have left the queue");
}

#[tokio::test]
async fn a_lot_is_in_every_price_range_until_it_closes() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    let expensive = Search {
        min_price: Some(5_000),
        ..search("tea", false)
    };
    let live = project(None, state("a", Phase::Live, 1..=1), 1_000).unwrap();
    let closed = project(Some(&live.summary), state("a", Phase::Closed, 2..=2), 2_000).unwrap();
    for (write, matches) in [(live, 1), (closed, 0)] {
        put_indexed(&archive, vec![write]).await;
        assert_eq!(names(&archive, &expensive.list_name(), None, 9).await.len(), matches);
        assert_eq!(archive.rows_read(), 1);
    }
}

#[tokio::test]
async fn a_shared_archive_searches_its_local_index_once_that_has_caught_up() {
    let dir = tempfile::tempdir().unwrap();
    let shared = Archive {
        shared: true,
        ..Archive::embedded(&dir.path().join("shared")).unwrap()
    };
    let shared = shared.with_local_index(open(dir.path()).await);
    let index = shared.local_index().unwrap();
    put_indexed(index, vec![sale("a", "Jar", 1_000), sale("b", "Bowl", 2_000)]).await;
    let jars = search("jar", false).list_name();
    shared.list(&jars, None, 9).await.unwrap_err();
    assert_eq!(shared.warning(), None);
    index.set_caught_up(true);
    assert_eq!(find(&shared, "jar").await, ["a"]);
    assert_eq!(shared.rows_read(), 1);
    assert_eq!(index.records("orders", None, 9).await.unwrap().len(), 0);
}

/// Damages the index's only segment in place, and returns the damaged file.
fn corrupt_postings(dir: &Path) -> PathBuf {
    let postings = fs::read_dir(dir.join("search"))
        .unwrap()
        .map(|file| file.unwrap().path())
        .find(|path| path.extension().is_some_and(|extension| extension == "idx"))
        .unwrap();
    let file = fs::File::options().write(true).open(&postings).unwrap();
    file.write_all_at(&[0xff; 4], 0).unwrap();
    postings
}

#[tokio::test(start_paused = true)]
async fn an_idle_archive_finds_a_corrupt_segment_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    put_indexed(&archive, vec![sale("a", "Jar", 1_000), sale("b", "Bowl", 2_000)]).await;
    let postings = corrupt_postings(dir.path());
    tokio::spawn(archive.clone().maintain_index());
    while postings.exists() {
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
    }
    archive.update_index().await.unwrap();
    assert_eq!(find(&archive, "jar").await, ["a"]);
}

#[tokio::test]
async fn a_merge_does_not_copy_a_corrupt_segment() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path()).await;
    put_indexed(&archive, vec![sale("a", "Jar", 1_000)]).await;
    let postings = corrupt_postings(dir.path());
    let mut errors = Vec::new();
    for n in 0..10 {
        archive.put(vec![sale(&format!("b{n}"), "Bowl", 2_000)]).await.unwrap();
        errors.extend(archive.update_index().await.err());
    }
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].to_string().contains("is corrupt"), "{errors:?}");
    assert!(!postings.exists());
    assert_eq!(find(&archive, "jar").await, ["a"]);
}

#[tokio::test]
async fn a_start_verifies_large_segments() {
    let dir = tempfile::tempdir().unwrap();
    let sales = (0..600).map(|n| sale(&format!("a{n}"), "Jar", 1_000)).collect();
    put_indexed(&open(dir.path()).await, sales).await;
    let postings = corrupt_postings(dir.path());
    drop(open(dir.path()).await);
    assert!(!postings.exists(), "the index was not rebuilt");
}
