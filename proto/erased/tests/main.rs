//! Erased futures and tasks must behave like the plain ones that they replace.

use erased::{JoinSetExt, spawn, spawn_blocking};
use std::fmt::Display;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

#[tokio::test]
async fn a_task_runs_without_a_handle() {
    let (sender, receiver) = oneshot::channel();
    spawn(async move { sender.send(7) });
    assert_eq!(receiver.await, Ok(7));
}

#[tokio::test]
async fn a_task_of_a_set_ends_with_the_set() {
    let (sender, receiver) = oneshot::channel::<()>();
    let mut tasks = JoinSet::new();
    tasks.spawn_boxed(async move {
        let _held = sender;
        std::future::pending::<()>().await;
    });
    drop(tasks);
    assert!(receiver.await.is_err());
}

#[tokio::test]
async fn blocking_work_starts_unpolled_and_reports_its_output_or_panic() {
    let (sender, receiver) = oneshot::channel();
    drop(spawn_blocking(move || sender.send(7)));
    assert_eq!(receiver.await, Ok(7));
    assert_eq!(spawn_blocking(|| "done").await.unwrap(), "done");
    assert!(spawn_blocking(|| panic!("expected")).await.unwrap_err().is_panic());
}

struct Cursor<'a>(&'a str);

#[erased::boxed]
trait Parser: Sync {
    async fn word(&self, cursor: &mut Cursor<'_>, is_end: &(dyn Fn(&str) -> bool + Sync)) -> Option<String>;

    async fn name(&self) -> &str {
        "parser"
    }
}

struct Spaces;

#[erased::boxed]
impl Parser for Spaces {
    async fn word(&self, cursor: &mut Cursor<'_>, is_end: &(dyn Fn(&str) -> bool + Sync)) -> Option<String> {
        let (word, rest) = cursor.0.split_once(' ')?;
        cursor.0 = rest;
        (!is_end(word)).then(|| word.to_owned())
    }
}

#[tokio::test]
async fn a_boxed_trait_is_an_object_and_takes_nested_borrows() {
    let parser: &dyn Parser = &Spaces;
    let mut cursor = Cursor("one end ");
    let is_end = |word: &str| word == "end";
    assert_eq!(parser.word(&mut cursor, &is_end).await.as_deref(), Some("one"));
    assert_eq!(parser.word(&mut cursor, &is_end).await, None);
    assert_eq!(parser.name().await, "parser");
}

#[erased::boxed]
async fn describe(mut count: u32, (step, _): (u32, u32)) -> Box<dyn Display + Send> {
    if step == 0 {
        return Box::new("unchanged");
    }
    count += step;
    Box::new(count)
}

#[tokio::test]
async fn patterns_and_coercions_work_as_in_an_async_fn() {
    assert_eq!(describe(1, (0, 0)).await.to_string(), "unchanged");
    assert_eq!(describe(1, (2, 0)).await.to_string(), "3");
}

struct Guarded {
    _guard: Arc<()>,
    owners: Arc<()>,
}

#[erased::boxed]
impl Guarded {
    async fn count_owners(self, _: Arc<()>, _named: Arc<()>) -> usize {
        Arc::strong_count(&self.owners)
    }
}

/// Callers pass permits and locks that the body never names.
#[tokio::test]
async fn unused_arguments_live_until_the_future_completes() {
    let guard = Arc::new(());
    let guarded = Guarded {
        _guard: guard.clone(),
        owners: guard.clone(),
    };
    assert_eq!(guarded.count_owners(guard.clone(), guard.clone()).await, 5);
    assert_eq!(Arc::strong_count(&guard), 1);
}

#[erased::boxed]
async fn refuse() -> u32 {
    panic!("refused")
}

#[tokio::test]
#[should_panic(expected = "refused")]
async fn a_body_may_diverge() {
    refuse().await;
}
