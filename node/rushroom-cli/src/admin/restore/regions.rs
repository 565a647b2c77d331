//! Gives a new cluster the region policy of its backup, so that each shard returns to its users' market.

use super::mode;
use crate::admin::args::RestoreArgs;
use crate::admin::client::NodeClient;
use crate::print_stderr;
use anyhow::Result;
use placement::{ClusterMap, ClusterMode, MapChange, RegionLayout};
use std::collections::BTreeSet;

/// Rewinding a live site leaves its placement alone.
pub(super) fn is_wanted(request: &RestoreArgs, target: &ClusterMap) -> bool {
    request.force.is_none() || target.run_state.mode != ClusterMode::Live
}

/// A failure is only a warning, because the loss of a region may be the reason for the restore.
pub(super) async fn restore(
    client: &NodeClient,
    stored: &Result<Option<RegionLayout>>,
    target: &ClusterMap,
    who: &str,
) {
    const ADVICE: &str = "see `rushroom admin regions set`";
    let layout = match stored {
        Ok(Some(layout)) => layout,
        Ok(None) => {
            let regions: BTreeSet<&String> = target.nodes.values().map(|node| &node.region).collect();
            if regions.len() > 1 && target.region_policy.is_none() {
                print_stderr(&format!("note: the backup records no region policy; {ADVICE}"));
            }
            return;
        }
        Err(error) => return print_stderr(&format!("warning: cannot read the region policy: {error:#}; {ADVICE}")),
    };
    let policy = &layout.policy;
    let obstacle = if target.region_policy.as_ref().is_some_and(|own| own != policy) {
        "this cluster has another one".to_owned()
    } else {
        match mode::commit(client, &MapChange::RestoreRegions(layout.clone()), who, None).await {
            Ok(()) => return print_stderr(&format!("restored the region policy: {policy}")),
            Err(error) => format!("{error:#}"),
        }
    };
    print_stderr(&format!(
        "warning: the region policy ({policy}) was not restored: {obstacle}; {ADVICE}"
    ));
}
