//! Sellers' settings, as records that fill blocks and that no other client reads.

use crate::run::testbed::Testbed;
use anyhow::{Context as _, Result, ensure};
use client::{ApiOptions, Role, SeededRng};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use std::{cell::RefCell, time::Duration};
use tokio::time::{Instant, sleep};

const PATH: &str = "/api/v1/me/seller-settings";
/// The edge that takes the writes. It is never the absent node.
const WRITING_EDGE: u64 = 2;
const CONCURRENT_WRITES: usize = 8;
/// Concurrent reads share their quorum rounds.
const CONCURRENT_READS: usize = 32;
/// Longer than the edge's own retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_PAUSE: Duration = Duration::from_millis(250);
const TEXT_CHARS: usize = 1_000;

#[derive(Clone)]
struct SellerRecord {
    token: String,
    text: String,
}

/// The records that a run has written so far.
#[derive(Default)]
pub(crate) struct SellerRecords(RefCell<Vec<SellerRecord>>);

impl SellerRecords {
    pub(super) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Writes records until there are `count`. Their keys ascend, so that a merge replaces few blocks.
    pub(super) async fn grow_to(&self, testbed: &Testbed, count: usize, seed: u64) -> Result<()> {
        let api = testbed.api(&[WRITING_EDGE], ApiOptions::default())?;
        let url = testbed.url(WRITING_EDGE)? + PATH;
        let http = client::tls::http().timeout(REQUEST_TIMEOUT).build()?;
        let write = async |n: usize| {
            let token = api.guest(&format!("r{n:04}"), Role::Seller).await?.token;
            let text = random_text(&mut SeededRng::new(seed).fork(n as u64));
            let settings = json!({ "shipping": [], "payment_instructions": text });
            send(|| http.put(&url).bearer_auth(&token).json(&settings)).await?;
            anyhow::Ok(SellerRecord { token, text })
        };
        let writes = stream::iter(self.len()..count).map(write).buffered(CONCURRENT_WRITES);
        let written: Vec<_> = writes.try_collect().await.context("writing a seller's settings")?;
        self.0.borrow_mut().extend(written);
        Ok(())
    }

    /// Reads every record through the edge of node `id`, and fails at the first that is unreadable or wrong.
    pub(super) async fn check(&self, testbed: &Testbed, id: u64) -> Result<()> {
        let url = testbed.url(id)? + PATH;
        let http = client::tls::http().timeout(REQUEST_TIMEOUT).build()?;
        let read = async |(n, record): (usize, SellerRecord)| {
            let get = || http.get(&url).bearer_auth(&record.token);
            let body = send(get).await.with_context(|| format!("record {n}"))?;
            ensure!(body["payment_instructions"] == record.text, "record {n} has changed");
            Ok(())
        };
        let records = self.0.borrow().clone().into_iter().enumerate();
        stream::iter(records)
            .map(read)
            .buffered(CONCURRENT_READS)
            .try_collect()
            .await
    }
}

/// Returns the body of a successful response. A request that admission control refuses is sent again.
async fn send(request: impl Fn() -> RequestBuilder) -> Result<Value> {
    let deadline = Instant::now() + BUSY_TIMEOUT;
    loop {
        let response = request().send().await?;
        let status = response.status();
        let body: Value = response.json().await?;
        if body["code"] != "busy" || Instant::now() > deadline {
            ensure!(status.is_success(), "{status}: {}", body["code"]);
            return Ok(body);
        }
        sleep(BUSY_PAUSE).await;
    }
}

/// Random Hangul syllables, which take three bytes each and hardly compress.
fn random_text(rng: &mut SeededRng) -> String {
    let codes = (0..TEXT_CHARS).map(|_| rng.between(0xac00, 0xd7a3) as u32);
    codes.filter_map(char::from_u32).collect()
}
