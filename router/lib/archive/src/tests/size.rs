//! The disk space that a sale takes in an embedded archive with its index.

use super::state;
use crate::{Archive, AuctionState, AuctionWrite, OrderRow, Phase, project};
use xxhash_rust::xxh3::xxh3_64;

const SALES: u64 = 1_000;
const WORDS: &str =
    "Vintage porcelain leather jacket Pokémon card sealed camera 나이키 운동화 빈티지 가방 백자 달항아리 정품 한정판";

fn id(number: u64) -> String {
    format!("{:016x}", xxh3_64(&number.to_le_bytes()))
}

fn user(number: u64) -> String {
    format!("m-{}{}", id(number), id(!number))
}

/// A settled sale with three bidders.
fn sale(number: u64) -> AuctionWrite {
    let words: Vec<&str> = WORDS.split(' ').collect();
    let picks = xxh3_64(&number.to_le_bytes()).to_le_bytes();
    let title = picks.map(|pick| words[usize::from(pick) % words.len()])[..4].join(" ");
    let auction = id(number);
    let seller = user(SALES + number % 10);
    let bidders = [0, 1, 2].map(|nth| user(2 * SALES + (number + nth) % 200));
    let buyer = bidders[0].clone();
    let at_ms = 1_800_000_000_000 + number * 60_000;
    let parties = format!(r#""auction":"{auction}","title":"{title}","seller":"{seller}","to":"{buyer}""#);
    let payment = r#""amount":25000,"currency":"KRW","stage":"settled","offer":1"#;
    let sold = AuctionState {
        title,
        seller,
        price: 25_000,
        shard_time_ms: 45_000,
        started_at: Some((at_ms, 0)),
        bidders: bidders.into(),
        order: Some(OrderRow {
            buyer,
            changed_ms: at_ms,
            body: format!(r#"{{{parties},{payment},"changed_ms":{at_ms}}}"#),
        }),
        ..state(&auction, Phase::Closed, 1..=9)
    };
    project(None, sold, at_ms).unwrap()
}

#[tokio::test]
async fn a_sale_takes_less_than_2_500_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap().without_copies();
    archive.enable_index().await.unwrap();
    archive.update_index().await.unwrap();
    archive.put((0..SALES).map(sale).collect()).await.unwrap();
    archive.update_index().await.unwrap();
    let last = sale(SALES - 1);
    for record in last.records {
        let stored = archive.records(&record.list, None, 1).await.unwrap();
        assert_eq!(stored, [record]);
    }
    let closed = archive.list("closed", None, 1).await.unwrap();
    assert_eq!(&*closed[0].search_fields, last.search_fields.as_str());
    assert_eq!(archive.summary(&id(SALES - 1)).await.unwrap(), Some(last.summary));
    drop(archive);

    // The file grows in large steps, so its length says little.
    let db = redb::Database::open(dir.path().join("lists.redb")).unwrap();
    let usage = db.begin_write().unwrap().stats().unwrap();
    let row_bytes = (usage.leaf_pages() + usage.branch_pages()) * usage.page_size() as u64 / SALES;
    let files = std::fs::read_dir(dir.path().join("search")).unwrap();
    let index_bytes = files.map(|file| file.unwrap().metadata().unwrap().len()).sum::<u64>() / SALES;
    assert!(row_bytes + index_bytes < 2_500, "rows {row_bytes}, index {index_bytes}");
}
