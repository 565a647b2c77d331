//! Dumps every replica's log of every auction at the end of a run. Each node exports only its own replica.

use super::{Recorder, testbed::Testbed, workload::SharedAuctions};
use anyhow::{Context as _, Result, anyhow};
use client::{Api, ApiOptions, wire::Event};
use judge::history::{Log, Record};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// How long replicas may take to catch up after the last close.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// The last line of a local export.
#[derive(Deserialize)]
struct ExportTrailer {
    node: u64,
    shard: u32,
    term: Option<u64>,
}

/// Writes all logs to the history. Fails if the cluster is unhealthy or its replicas do not reach the same length.
pub(crate) async fn dump_logs(auctions: &SharedAuctions, testbed: &Testbed, recorder: &Recorder) -> Result<()> {
    let mut result = testbed.wait_until_healthy().await.map(drop);
    let placement = testbed.placement().await?;
    let until = Instant::now() + CATCH_UP_TIMEOUT;
    let connect = |id| Ok((id, testbed.api(&[id], ApiOptions::default())?.pinned(0)));
    let apis = testbed
        .node_ids()
        .into_iter()
        .map(connect)
        .collect::<Result<BTreeMap<_, _>>>()?;
    for a in auctions.ids() {
        let replicas = placement.get(&auctions.shard(&a)).into_iter().flatten();
        let logs = loop {
            let mut logs = Vec::new();
            for api in replicas.clone().filter_map(|id| apis.get(id)) {
                logs.push(replica_log(api, &a).await);
            }
            let lengths: Vec<_> = logs.iter().map(|log| log.as_ref().map_or(0, Vec::len)).collect();
            if lengths.iter().all(|n| *n > 0 && *n == lengths[0]) {
                break logs;
            }
            if Instant::now() > until {
                result = result.and(Err(anyhow!("the replicas of {a} have {lengths:?} events")));
                break logs;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        };
        for log in logs {
            match log {
                Ok(log) => log.into_iter().for_each(|log| recorder.write(&Record::Log(log))),
                Err(error) => tracing::warn!(auction = a, %error, "a replica's log is missing"),
            }
        }
    }
    result
}

pub(super) async fn replica_log(api: &Api, a: &str) -> Result<Vec<Log>> {
    let text = api.export(a, true).await?;
    let mut lines: Vec<&str> = text.lines().skip(1).collect();
    let trailer: ExportTrailer = serde_json::from_str(lines.pop().context("an empty export")?)?;
    let events = lines.into_iter().map(serde_json::from_str::<Event>);
    events
        .map(|event| {
            Ok(Log {
                a: a.into(),
                node: trailer.node,
                shard: trailer.shard,
                term: trailer.term,
                ..log(&event?)
            })
        })
        .collect()
}

/// Converts an API event to a history record, with the field values that its hash covers.
pub(crate) fn log(event: &Event) -> Log {
    let sold = event.outcome.as_deref() == Some("sold");
    let (bidder, amt) = match event.ty.as_str() {
        "open" => (event.seller.clone(), None),
        "bid" => (event.actor.clone(), event.amount),
        "close" if sold => (event.leader.clone(), Some(event.price)),
        "close" => (None, Some(0)),
        _ => (None, None),
    };
    Log {
        seq: event.seq,
        ty: event.ty.clone(),
        idem: event.digest.clone().or_else(|| event.id.clone()).unwrap_or_default(),
        bidder: bidder.unwrap_or_default(),
        amt,
        ct: event.ct,
        dl: event.ends_at,
        dms: event.dms,
        h: event.h.clone(),
        ..Log::default()
    }
}
