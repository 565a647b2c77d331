//! The tantivy index. A document is one list row: its terms, time and auction.
//!
//! Segments are sorted newest first, so a search stops after one page. tantivy's writer, with its threads and buffers,
//! exists only during a commit.

use super::checksums::{IndexFiles, VerifyingMergePolicy};
use crate::terms::Condition;
use crate::{Cursor, SearchFields, search::row_terms};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tantivy::{
    DocSet, Index, IndexSettings, IndexSortByField, IndexWriter, Order, ReloadPolicy, Searcher, SegmentReader,
    TERMINATED, TantivyDocument, TantivyError, Term,
    columnar::Column,
    indexer::{IndexWriterOptions, LogMergePolicy},
    query::{AllQuery, BooleanQuery, EmptyQuery, EnableScoring, FuzzyTermQuery, Query, Scorer, TermQuery, Weight},
    schema::{FAST, Field, IndexRecordOption, Schema, TextFieldIndexing, TextOptions},
};

/// The version of the schema and the terms. An index of another version is rebuilt.
const FORMAT: u32 = 2;
const META_FILE: &str = "meta.json";
/// Larger segments are not merged again, which bounds a merge's memory and duration.
const MERGE_DOCS_MAX: usize = 100_000;
/// Smaller segments are merged with each other whatever their sizes, so there are only a few.
const SMALL_SEGMENT_DOCS: u32 = 500;

/// The fields, in the order in which `schema` adds them.
const TERMS: Field = Field::from_field_id(0);
const TIME: Field = Field::from_field_id(1);
const AUCTION: Field = Field::from_field_id(2);

fn schema() -> Schema {
    let raw = TextFieldIndexing::default().set_tokenizer("raw").set_fieldnorms(false);
    let mut schema = Schema::builder();
    schema.add_text_field("terms", TextOptions::default().set_indexing_options(raw));
    schema.add_u64_field("time", FAST);
    schema.add_bytes_field("auction", FAST);
    schema.build()
}

fn settings() -> IndexSettings {
    IndexSettings {
        sort_by_field: Some(IndexSortByField {
            field: "time".into(),
            order: Order::Desc,
        }),
        docstore_compress_dedicated_thread: false,
        ..IndexSettings::default()
    }
}

/// Identifies a list row.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct RowKey {
    pub(super) list: String,
    pub(super) at_ms: u64,
    pub(super) auction: String,
}

impl RowKey {
    pub(super) fn from_stored((list, inverted_ms, auction): (&str, u64, &str)) -> RowKey {
        RowKey {
            list: list.to_owned(),
            at_ms: !inverted_ms,
            auction: auction.to_owned(),
        }
    }

    pub(super) fn stored(&self) -> (&str, u64, &str) {
        (&self.list, !self.at_ms, &self.auction)
    }
}

/// The current state of a row.
pub(super) struct RowChange {
    pub(super) key: RowKey,
    /// `None` if the row was deleted.
    pub(super) search_fields: Option<String>,
}

/// What the index covers. It is committed atomically with the documents.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Progress {
    /// The archive's generation before and after it acknowledges this commit.
    pub(super) generations: [u64; 2],
    /// The row at which an unfinished rebuild continues.
    pub(super) rebuild_from: Option<RowKey>,
}

/// The index as of one commit.
#[derive(Clone)]
pub(super) struct Segments {
    dir: Arc<Path>,
    searcher: Searcher,
    pub(super) progress: Progress,
}

fn corrupt(what: &str) -> TantivyError {
    io::Error::new(io::ErrorKind::InvalidData, what).into()
}

impl Segments {
    /// Opens and verifies an index. `None` if there is no complete index of this format.
    ///
    /// tantivy's `meta.json` has no checksum, so each of its values that affects a result is checked against the files.
    pub(super) fn open(dir: &Path) -> tantivy::Result<Option<Segments>> {
        if !dir.join(META_FILE).exists() {
            return Ok(None);
        }
        let index = Index::open_in_dir(dir)?;
        let metas = index.load_metas()?;
        let Some(payload) = &metas.payload else { return Ok(None) };
        let (format, progress) = serde_json::from_str::<(u32, Progress)>(payload).map_err(io::Error::other)?;
        if format != FORMAT || progress.rebuild_from.is_some() {
            return Ok(None);
        }
        if index.schema() != schema() || index.settings().sort_by_field != settings().sort_by_field {
            return Err(corrupt("wrong schema"));
        }
        let files = IndexFiles { dir: dir.into(), index };
        for segment in &metas.segments {
            files.verify_segment(segment)?;
            let reader = SegmentReader::open(&files.index.segment(segment.clone()))?;
            let stored_docs = reader.fast_fields().u64("time")?.num_docs();
            if segment.max_doc() != stored_docs || segment.num_docs() != reader.num_docs() {
                return Err(corrupt("a segment has a wrong number of documents"));
            }
        }
        Segments::load(files.dir, &files.index, progress).map(Some)
    }

    /// Replaces the directory with an empty index whose rebuild has yet to start.
    pub(super) fn create(dir: &Path, generation: u64) -> tantivy::Result<Segments> {
        if dir.exists() {
            // First, so that a crash leaves no index with missing segments, which would count as damage.
            let _ = std::fs::remove_file(dir.join(META_FILE));
            std::fs::remove_dir_all(dir)?;
        }
        std::fs::create_dir(dir)?;
        let index = Index::builder()
            .schema(schema())
            .settings(settings())
            .create_in_dir(dir)?;
        let progress = Progress {
            generations: [generation; 2],
            rebuild_from: Some(RowKey::default()),
        };
        Segments::load(dir.into(), &index, progress)
    }

    fn load(dir: Arc<Path>, index: &Index, progress: Progress) -> tantivy::Result<Segments> {
        let reader = index.reader_builder().reload_policy(ReloadPolicy::Manual).try_into()?;
        Ok(Segments {
            dir,
            searcher: reader.searcher(),
            progress,
        })
    }

    /// Applies changes durably and idempotently, and waits for the merges that they cause.
    pub(super) fn commit(&self, changes: &[RowChange], progress: Progress) -> tantivy::Result<Segments> {
        let index = self.searcher.index();
        let options = IndexWriterOptions::builder().num_merge_threads(1).build();
        let mut writer: IndexWriter = index.writer_with_options(options)?;
        // An interrupted commit leaves files whose names its repetition needs.
        writer.garbage_collect_files().wait()?;
        let mut policy = LogMergePolicy::default();
        policy.set_max_docs_before_merge(MERGE_DOCS_MAX);
        policy.set_min_layer_size(SMALL_SEGMENT_DOCS);
        let found_corruption = Arc::new(AtomicBool::new(false));
        writer.set_merge_policy(Box::new(VerifyingMergePolicy {
            policy,
            files: IndexFiles {
                dir: self.dir.clone(),
                index: index.clone(),
            },
            found_corruption: found_corruption.clone(),
        }));
        for RowChange { key, search_fields } in changes {
            let id = format!("row::{}/{}/{}", key.auction, key.at_ms, key.list);
            writer.delete_term(Term::from_field_text(TERMS, &id));
            if let Some(Ok(fields)) = search_fields.as_deref().map(serde_json::from_str::<SearchFields<'_>>) {
                writer.add_document(document(&id, key, &fields))?;
            }
        }
        let payload = serde_json::to_string(&(FORMAT, &progress)).map_err(io::Error::other)?;
        let mut commit = writer.prepare_commit()?;
        commit.set_payload(&payload);
        commit.commit()?;
        writer.wait_merging_threads()?;
        if found_corruption.load(Ordering::Relaxed) {
            return Err(corrupt("a segment that is due for a merge is corrupt"));
        }
        Segments::load(self.dir.clone(), index, progress)
    }

    /// The rows that meet a condition and are no newer than `newest_ms`.
    pub(super) fn candidates(&self, condition: &Condition, newest_ms: u64) -> tantivy::Result<Candidates<'_>> {
        let weight = query(condition).weight(EnableScoring::disabled_from_searcher(&self.searcher))?;
        let mut unopened = Vec::new();
        for segment in self.searcher.segment_readers() {
            let times = segment.fast_fields().u64("time")?;
            let first = first_at_or_before(&times, newest_ms);
            if first < segment.max_doc() {
                unopened.push(UnopenedSegment { segment, times, first });
            }
        }
        unopened.sort_by_key(UnopenedSegment::newest_ms);
        Ok(Candidates {
            weight,
            unopened,
            cursors: Vec::new(),
        })
    }
}

fn document(id: &str, key: &RowKey, fields: &SearchFields<'_>) -> TantivyDocument {
    let mut document = TantivyDocument::default();
    document.add_text(TERMS, id);
    for term in row_terms(&key.list, fields) {
        document.add_text(TERMS, term);
    }
    document.add_u64(TIME, key.at_ms);
    document.add_bytes(AUCTION, key.auction.as_bytes());
    document
}

fn query(condition: &Condition) -> Box<dyn Query> {
    let term = |text: &str| Term::from_field_text(TERMS, text);
    match condition {
        Condition::Term(text) => Box::new(TermQuery::new(term(text), IndexRecordOption::Basic)),
        Condition::Near(text) => Box::new(FuzzyTermQuery::new(term(text), 1, true)),
        Condition::All(parts) | Condition::Any(parts) if parts.len() == 1 => query(&parts[0]),
        Condition::All(parts) if parts.is_empty() => Box::new(AllQuery),
        Condition::Any(parts) if parts.is_empty() => Box::new(EmptyQuery),
        Condition::All(parts) => Box::new(BooleanQuery::intersection(parts.iter().map(query).collect())),
        Condition::Any(parts) => Box::new(BooleanQuery::union(parts.iter().map(query).collect())),
    }
}

/// Binary search in a segment's descending times.
fn first_at_or_before(times: &Column<u64>, at_ms: u64) -> u32 {
    let mut docs = 0..times.num_docs();
    while !docs.is_empty() {
        let middle = docs.start.midpoint(docs.end);
        if times.first(middle) > Some(at_ms) {
            docs.start = middle + 1;
        } else {
            docs.end = middle;
        }
    }
    docs.start
}

struct SegmentCursor<'a> {
    segment: &'a SegmentReader,
    times: Column<u64>,
    docs: Box<dyn Scorer>,
}

impl SegmentCursor<'_> {
    fn at_ms(&self) -> Option<u64> {
        let doc = self.docs.doc();
        if doc == TERMINATED { None } else { self.times.first(doc) }
    }

    fn auction(&self) -> tantivy::Result<String> {
        let missing = || corrupt("a document has no auction id");
        let column = self.segment.fast_fields().bytes("auction")?.ok_or_else(missing)?;
        let ordinal = column.ords().first(self.docs.doc()).ok_or_else(missing)?;
        let mut id = Vec::new();
        column.ord_to_bytes(ordinal, &mut id)?;
        String::from_utf8(id).map_err(|_| missing())
    }
}

struct UnopenedSegment<'a> {
    segment: &'a SegmentReader,
    times: Column<u64>,
    /// The document at which the page starts.
    first: u32,
}

impl UnopenedSegment<'_> {
    fn newest_ms(&self) -> Option<u64> {
        self.times.first(self.first)
    }
}

/// A lazy merge of the segments' results. A typo reads all its postings in a segment at once, so a segment is queried
/// only when the page reaches its time.
pub(super) struct Candidates<'a> {
    weight: Box<dyn Weight>,
    /// Newest last.
    unopened: Vec<UnopenedSegment<'a>>,
    cursors: Vec<SegmentCursor<'a>>,
}

impl Candidates<'_> {
    fn next_time(&mut self) -> tantivy::Result<Option<u64>> {
        loop {
            let at_ms = self.cursors.iter().filter_map(SegmentCursor::at_ms).max();
            let reached = self.unopened.pop_if(|next| next.newest_ms() >= at_ms);
            let Some(UnopenedSegment { segment, times, first }) = reached else {
                return Ok(at_ms);
            };
            let mut docs = self.weight.scorer(segment, 1.0)?;
            if docs.doc() < first {
                docs.seek(first);
            }
            self.cursors.push(SegmentCursor { segment, times, docs });
        }
    }

    /// The rows with the next older time, in list order. `None` at the end.
    pub(super) fn next_group(&mut self) -> tantivy::Result<Option<Vec<Cursor>>> {
        let Some(at_ms) = self.next_time()? else {
            return Ok(None);
        };
        let mut group = Vec::new();
        for cursor in &mut self.cursors {
            while cursor.at_ms() == Some(at_ms) {
                if !cursor.segment.is_deleted(cursor.docs.doc()) {
                    group.push((at_ms, cursor.auction()?));
                }
                cursor.docs.advance();
            }
        }
        group.sort_unstable();
        Ok(Some(group))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_in_the_metadata_changes_a_result() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("search");
        let changes = [3_u64, 2, 1].map(|at_ms| RowChange {
            key: RowKey::from_stored(("all", !at_ms, "a")),
            search_fields: Some(r#"{"title":"bowl","seller":"sue","currency":"KRW","price":1}"#.into()),
        });
        let complete = Progress {
            generations: [1; 2],
            rebuild_from: None,
        };
        Segments::create(&dir, 1).unwrap().commit(&changes, complete).unwrap();
        let intact = std::fs::read(dir.join(META_FILE)).unwrap();
        let mut accepted = 0;
        for (offset, bit) in (0..intact.len()).flat_map(|offset| [(offset, 0), (offset, 1 + offset % 7)]) {
            let mut bytes = intact.clone();
            bytes[offset] ^= 1 << bit;
            std::fs::write(dir.join(META_FILE), bytes).unwrap();
            let Ok(Ok(Some(segments))) = std::panic::catch_unwind(|| Segments::open(&dir)) else {
                continue;
            };
            accepted += 1;
            let mut candidates = segments.candidates(&Condition::All(Vec::new()), 9).unwrap();
            let groups = std::iter::from_fn(|| candidates.next_group().unwrap());
            let times: Vec<u64> = groups.flatten().map(|(at_ms, _)| at_ms).collect();
            assert_eq!(times, [3, 2, 1], "bit {bit} of byte {offset}");
        }
        assert!(accepted > 0, "some bits are harmless, such as those of the generations");
    }

    #[test]
    fn a_typo_queries_only_the_segments_that_its_page_reaches() {
        let dir = tempfile::tempdir().unwrap();
        let mut segments = Segments::create(&dir.path().join("search"), 1).unwrap();
        for times in [[1_u64, 2], [3, 5], [4, 6]] {
            let changes = times.map(|at_ms| RowChange {
                key: RowKey::from_stored(("all", !at_ms, "a")),
                search_fields: Some(r#"{"title":"bowl","seller":"sue","currency":"KRW","price":1}"#.into()),
            });
            segments = segments.commit(&changes, segments.progress.clone()).unwrap();
        }
        let mut candidates = segments.candidates(&Condition::Near("bwol".into()), 9).unwrap();
        for (at_ms, queried) in [(6, 1), (5, 2), (4, 2), (3, 2), (2, 3), (1, 3)] {
            assert_eq!(candidates.next_group().unwrap(), Some(vec![(at_ms, "a".to_owned())]));
            assert_eq!(candidates.cursors.len(), queried, "{at_ms}");
        }
        assert_eq!(candidates.next_group().unwrap(), None);
    }
}
