//! Supplies a peer with the data that is corrupt on its disk. A stalled replica responds too, from the state that it has.

use super::snapshot_stream::disk_error;
use crate::{
    group::{Group, GroupRegistry},
    state::store::RangeRead,
    storage::run_blocking,
};
use block_tree::Entry;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use proto::raft::v1 as pb;
use tonic::Status;

const COLD_PART_BYTES: usize = 256 * 1024;

pub(super) async fn read_range(groups: &GroupRegistry, request: pb::RangeRequest) -> Result<pb::RangePage, Status> {
    let group = groups.find(request.group, request.to)?;
    if group.replica.store.lacks_state {
        return Err(Status::unavailable("this replica has no state"));
    }
    let (read, applied) = {
        let state = group.replica.state.read();
        (
            RangeRead::begin(&state, request.tree, request.merged_only),
            state.applied,
        )
    };
    let page = run_blocking(move || read.page(request.after, request.last_key)).await;
    let page = page.inspect_err(|error| group.replica.report_damage(error));
    let (entries, last_key) = page.map_err(|error| disk_error(&error))?;
    let entries = entries
        .into_iter()
        .map(|Entry { key, value }| pb::RangeEntry { key, value });
    Ok(pb::RangePage {
        entries: entries.collect(),
        last_key,
        applied,
    })
}

pub(super) async fn read_cold_record(
    groups: &GroupRegistry,
    request: pb::ColdRecordRequest,
) -> Result<BoxStream<'static, Result<pb::ColdRecordPart, Status>>, Status> {
    let cold = groups.find(request.group, request.to)?.replica.cold.clone();
    let record = run_blocking(move || cold.read_for_repair(request.number, request.digest.as_deref())).await;
    let record = record.map_err(|error| disk_error(&error))?;
    let parts = (0..record.len()).step_by(COLD_PART_BYTES).map(move |at| {
        let data = record.slice(at..record.len().min(at + COLD_PART_BYTES));
        Ok(pb::ColdRecordPart { data })
    });
    Ok(stream::iter(parts).boxed())
}

pub(super) async fn send_snapshot(group: &Group, request: pb::SnapshotRequest) -> Result<(), Status> {
    let sending = group.send_requested_snapshot(&request);
    match group.stopping.run_until_cancelled(sending).await {
        Some(sent) => sent.map_err(|error| Status::unavailable(error.to_string())),
        None => Err(Status::unavailable("this replica is stopping")),
    }
}
