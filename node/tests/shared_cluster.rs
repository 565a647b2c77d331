//! Cases that run concurrently on one cluster. nextest starts a process for each test, so one test owns each cluster.
//!
//! A case injects no fault, leaves the cluster map and the config alone, and asserts nothing about cluster-wide lists
//! or metrics. It changes only its own auctions and accounts. To run one case, name it and its test:
//!
//! ```sh
//! TEST_CASE=a_linked_identity make quick ARGS="node shared_cluster::accounts"
//! ```

use crate::auctions::{archive, bad_input, orders};
use crate::common::{Cluster, oidc::Oidc};
use crate::security::sign_in;
use futures_util::future::LocalBoxFuture;
use std::{thread, time::Duration};
use tokio::runtime::Handle;

/// Below nextest's limit for the whole test, so that a case that hangs is reported by name.
const CASE_TIMEOUT: Duration = Duration::from_secs(180);

struct Case<'a> {
    name: &'static str,
    start: Box<dyn FnOnce() -> LocalBoxFuture<'a, ()> + Send + 'a>,
}

/// Turns calls of async functions into cases that are named after them.
macro_rules! cases {
    ($($($path:ident)::+($argument:expr)),+ $(,)?) => {
        vec![$(Case {
            name: stringify!($($path)::+),
            start: Box::new(|| Box::pin($($path)::+($argument))),
        }),+]
    };
}

/// Runs every case to its end, and returns the names of those that failed. Each has a thread of its name, which labels
/// its panic message and lets it block on a subprocess.
fn failed_cases(cases: Vec<Case<'_>>) -> Vec<&'static str> {
    let runtime = &Handle::current();
    thread::scope(|scope| {
        let mut running = Vec::new();
        for Case { name, start } in cases {
            let run = move || {
                let outcome = runtime.block_on(async { tokio::time::timeout(CASE_TIMEOUT, start()).await });
                outcome.expect("the case timed out");
            };
            let thread = thread::Builder::new().name(name.into()).spawn_scoped(scope, run);
            running.push((name, thread.unwrap()));
        }
        running
            .into_iter()
            .filter_map(|(name, thread)| thread.join().is_err().then_some(name))
            .collect()
    })
}

/// Runs the cases whose names contain `TEST_CASE`, or all of them.
fn assert_cases_pass(mut cases: Vec<Case<'_>>) {
    let filter = std::env::var("TEST_CASE").unwrap_or_default();
    cases.retain(|case| case.name.contains(&filter));
    assert!(!cases.is_empty(), "TEST_CASE={filter} matches no case of this test");
    let failed = failed_cases(cases);
    assert!(failed.is_empty(), "failed cases (TEST_CASE=NAME runs one): {failed:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auctions() {
    let cluster = &Cluster::start("").await;
    let fixture = &bad_input::fixture(cluster).await;
    assert_cases_pass(cases![
        archive::chat_and_audit_history_is_served_by_every_node(cluster),
        bad_input::a_websocket_is_closed_when_its_token_expires(fixture),
        bad_input::bids_are_accepted_until_the_deadline_and_rejected_after_it(cluster),
        bad_input::invalid_http_bids_get_their_error_code_and_change_nothing(fixture),
        bad_input::invalid_websocket_frames_get_their_error_code_and_change_nothing(fixture),
        orders::an_api_token_marks_an_order_paid_and_is_audited(cluster),
    ]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = &Cluster::start(&oidc.config()).await;
    assert_cases_pass(cases![
        archive::an_account_export_contains_orders_bids_and_chat(cluster),
        sign_in::a_linked_identity_signs_in_to_the_same_account(cluster),
        sign_in::signing_out_everywhere_revokes_tokens_on_every_node(cluster),
    ]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_case_hides_no_other() {
    async fn is_even(number: u32) {
        tokio::task::yield_now().await;
        assert_eq!(number % 2, 0);
    }
    let failed = failed_cases(cases![is_even(1), is_even(2), is_even(3)]);
    assert_eq!(failed, ["is_even", "is_even"]);
}
