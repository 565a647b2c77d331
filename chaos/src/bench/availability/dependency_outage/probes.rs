//! What bids and clocks go through in a stretch of time.
//!
//! A host that gives our cores to others makes the slowest bids several times as slow, and a tenth is looked for. So only bids of calm seconds
//! count, and a stretch lasts until it has enough of those, or tells nothing. Which seconds they are is the kernel's word, never a bid's.

use crate::{
    bench::Pair,
    harness::resource_usage::{Host, Usage, is_calm},
};
use anyhow::Result;
use client::Api;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use std::{fmt, sync::Arc, time::Duration};
use tokio::time::{Instant, interval, sleep};

/// A stretch lasts at most so many times its seconds, waiting for calm ones.
const LONGER: u64 = 3;
/// Between two looks at whether it has them.
const LOOK: Duration = Duration::from_millis(100);

/// What happened in one stretch.
pub(super) struct Seen {
    /// What bids took, µs.
    pub(super) times: Histogram<u64>,
    /// What the nodes took, together.
    pub(super) cores: f64,
    /// The longest time for which an auction's clock stood, ms.
    pub(super) stood: u64,
}

impl Seen {
    pub(super) fn ms(&self, quantile: f64) -> f64 {
        self.times.value_at_quantile(quantile) as f64 / 1e3
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "({:.1}, {:.1} ms, {:.2} cores)",
            self.ms(0.5),
            self.ms(0.99),
            self.cores
        )
    }
}

#[derive(Default)]
struct Answers {
    /// Since the stretch began: when each bid was due, and how long it took.
    took: Vec<(Instant, Duration)>,
    /// Ever, calm or not.
    refused: u64,
}

/// Looks at a cluster, and at the pairs that it lets bid there.
pub(super) struct Watch {
    api: Api,
    nodes: Vec<u32>,
    answers: Arc<Mutex<Answers>>,
    /// Auctions, and how far their events were read.
    told: Vec<(String, u64)>,
}

impl Watch {
    pub(super) fn new(api: Api, nodes: Vec<u32>) -> Watch {
        Watch {
            api,
            nodes,
            answers: Arc::default(),
            told: Vec::new(),
        }
    }

    /// A pair that bids at its pace, in each other's turn, for ever.
    pub(super) fn bids(&mut self, mut pair: Pair, every: Duration) -> impl Future<Output = ()> + use<> {
        self.told.push((pair.auction.clone(), 0));
        let answers = self.answers.clone();
        async move {
            let mut turns = interval(every);
            loop {
                let due = turns.tick().await;
                let (_, verdict) = pair.bid().await;
                let (took, mut answers) = (due.elapsed(), answers.lock());
                answers.took.push((due, took));
                answers.refused += u64::from(!verdict.is_ok_and(|verdict| verdict.ok));
            }
        }
    }

    pub(super) fn refused(&self) -> u64 {
        self.answers.lock().refused
    }

    /// The longest time for which an auction's clock stood since this was asked last, ms.
    pub(super) async fn stood(&mut self) -> Result<u64> {
        let mut longest = 0;
        for (auction, after) in &mut self.told {
            let mut stood = 0;
            loop {
                let events = self.api.events(auction, *after, 1_000).await?.items;
                *after = events.last().map_or(*after, |last| last.seq);
                let held = events.iter().filter(|event| event.ty == "held");
                stood += held.filter_map(|event| event.dms).sum::<u64>();
                if events.len() < 1_000 {
                    break;
                }
            }
            longest = stood.max(longest);
        }
        Ok(longest)
    }

    /// What happens from now on, until so many seconds were calm; `None` if they don't come.
    pub(super) async fn measure(&mut self, seconds: u64) -> Result<Option<Seen>> {
        self.answers.lock().took.clear();
        let (began, host, usage) = (Instant::now(), Host::watch(), Usage::now(&[&self.nodes])?);
        while calm_s(&host.taken()) < seconds {
            if began.elapsed().as_secs() > LONGER * seconds {
                return Ok(None);
            }
            sleep(LOOK).await;
        }
        let times = calm_times(&self.answers.lock().took, began, &host.taken())?;
        let spent = usage.since(&[&self.nodes])?;
        let (cores, stood) = (spent.groups[0] / spent.seconds, self.stood().await?);
        Ok(Some(Seen { times, cores, stood }))
    }
}

fn calm_s(taken: &[f64]) -> u64 {
    (0..taken.len()).filter(|second| is_calm(taken, *second)).count() as u64
}

/// What bids took that were due in calm seconds, µs, by what the host took in each second since `began`.
fn calm_times(bids: &[(Instant, Duration)], began: Instant, taken: &[f64]) -> Result<Histogram<u64>> {
    let mut times = Histogram::new_with_bounds(1, 60_000_000, 3)?;
    for (due, took) in bids {
        if is_calm(taken, (*due - began).as_secs() as usize) {
            times.saturating_record(took.as_micros() as u64);
        }
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_what_the_host_disturbed_is_left_out() {
        let began = Instant::now();
        // One bid a second; the second of them is slow.
        let bid = |(second, ms)| (began + Duration::from_secs(second), Duration::from_millis(ms));
        let bids = [(0, 2), (1, 90), (2, 2), (3, 2)].map(bid);
        // what the host took | seconds that count, whether the slow bid does
        for (taken, many, slow) in [
            ([0.0, 0.0, 0.0, 0.0], 4, true),
            ([0.0, 0.0, 0.0, 30.0], 3, true),
            ([0.0, 30.0, 0.0, 0.0], 2, false),
            ([30.0, 0.0, 0.0, 0.0], 2, false),
        ] {
            let times = calm_times(&bids, began, &taken).unwrap();
            assert_eq!(
                (calm_s(&taken), times.len(), times.max() > 80_000),
                (many, many, slow),
                "{taken:?}"
            );
        }
    }
}
