//! Reduces a history to what the report draws. Times are seconds since the first operation.

use judge::history::{History, Nanos, Record, Role};
use std::collections::{BTreeMap, HashMap};

/// Longer runs get buckets of several seconds.
const MAX_BUCKETS: f64 = 600.0;

#[derive(Default)]
pub(super) struct Timeline {
    pub(super) seconds: f64,
    pub(super) bucket_seconds: f64,
    pub(super) buckets: Vec<Bucket>,
    pub(super) faults: Vec<Fault>,
    /// Per shard, each change of leader: (time, node).
    pub(super) leaders: BTreeMap<u32, Vec<(f64, u64)>>,
}

/// The bids that completed in one interval.
#[derive(Clone, Default)]
pub(super) struct Bucket {
    pub(super) accepted: u64,
    pub(super) unknown: u64,
    /// Sorted latencies of the bids that got a verdict.
    pub(super) latencies_ms: Vec<f64>,
}

impl Bucket {
    pub(super) fn latency_ms(&self, quantile: f64) -> Option<f64> {
        let last = self.latencies_ms.len().checked_sub(1)?;
        Some(self.latencies_ms[(last as f64 * quantile).ceil() as usize])
    }
}

pub(super) struct Fault {
    pub(super) kind: String,
    pub(super) targets: Vec<u64>,
    pub(super) from: f64,
    pub(super) to: f64,
    pub(super) effect: String,
    pub(super) evidence: String,
}

impl Timeline {
    pub(super) fn of(history: &History) -> Timeline {
        let (mut invoked, mut bids, mut roles) = (HashMap::new(), Vec::new(), Vec::new());
        let (mut faults, mut origin) = (BTreeMap::new(), None);
        let mut seconds = |t: Nanos| (t - *origin.get_or_insert(t)).max(0) as f64 / 1e9;
        for at in &history.records {
            match &at.record {
                Record::Invocation(inv) if inv.f == "bid" => drop(invoked.insert(inv.op, seconds(inv.t))),
                Record::Completion(ret) => {
                    bids.extend(
                        invoked
                            .remove(&ret.op)
                            .map(|from| (from, seconds(ret.t), ret.st.as_str())),
                    );
                }
                Record::Role(role) if role.role == "leader" => roles.push((seconds(role.t), role)),
                Record::FaultEvent(event) => {
                    let t = seconds(event.t);
                    let fault = faults.entry(event.id).or_insert_with(|| Fault {
                        kind: event.f.clone(),
                        targets: event.tgt.clone(),
                        from: t,
                        to: t,
                        effect: String::new(),
                        evidence: String::new(),
                    });
                    let evidence = event.d["evidence"].as_str().unwrap_or_default();
                    (fault.to, fault.effect, fault.evidence) = (t, event.eff.clone(), evidence.into());
                }
                _ => {}
            }
        }
        let ends = bids
            .iter()
            .map(|bid| bid.1)
            .chain(faults.values().map(|fault| fault.to));
        let mut timeline = Timeline {
            seconds: ends.fold(1.0, f64::max),
            faults: faults.into_values().collect(),
            leaders: leaders(&roles),
            ..Timeline::default()
        };
        timeline.fill_buckets(&bids);
        timeline
    }

    fn fill_buckets(&mut self, bids: &[(f64, f64, &str)]) {
        self.bucket_seconds = (self.seconds / MAX_BUCKETS).ceil();
        self.buckets = vec![Bucket::default(); (self.seconds / self.bucket_seconds) as usize + 1];
        for (from, to, status) in bids {
            let bucket = &mut self.buckets[(to / self.bucket_seconds) as usize];
            bucket.accepted += u64::from(*status == "ok");
            match *status {
                "unk" => bucket.unknown += 1,
                _ => bucket.latencies_ms.push((to - from) * 1e3),
            }
        }
        for bucket in &mut self.buckets {
            bucket.latencies_ms.sort_by(f64::total_cmp);
        }
    }
}

/// A deposed leader may still claim its role, so only a claim with a higher term counts.
fn leaders(claims: &[(f64, &Role)]) -> BTreeMap<u32, Vec<(f64, u64)>> {
    let (mut terms, mut leaders) = (HashMap::new(), BTreeMap::<u32, Vec<_>>::new());
    for (t, claim) in claims {
        if terms.get(&claim.shard).is_none_or(|term| claim.term > *term) {
            terms.insert(claim.shard, claim.term);
            leaders.entry(claim.shard).or_default().push((*t, claim.node));
        }
    }
    leaders
}
