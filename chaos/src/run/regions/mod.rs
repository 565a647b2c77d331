//! What a plan with `[regions]` adds to a run: the placement policy, one show that carries the checked auctions and
//! the video, and a quiet period before the faults.

mod disk_probe;
mod last_bids;
mod quiet;
mod show;

pub(crate) use quiet::quiet_period;
pub(crate) use show::HostedShow;

use super::{
    plan::Regions,
    testbed::{Testbed, retry},
};
use anyhow::{Result, ensure};
use std::time::Duration;

/// How long replicas and leaders may take to reach their regions.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(180);

/// Sets the policy as an operator does, and waits until it is met and every edge knows it.
pub(crate) async fn set_policy(regions: &Regions, testbed: &Testbed) -> Result<()> {
    testbed.wait_until_healthy().await?;
    let command = regions.policy_command() + " --wait";
    tracing::info!("admin {command}");
    let args: Vec<_> = command.split(' ').collect();
    testbed.admin_within(PLACEMENT_TIMEOUT, &args).await?;
    testbed.wait_until_healthy().await?;
    for id in testbed.topology.client_nodes() {
        let knows_policy = async || {
            let view = testbed.get(id, "/api/v1/cluster", Duration::from_secs(3)).await?;
            let view: serde_json::Value = serde_json::from_str(&view)?;
            ensure!(
                view["region_policy"].is_object(),
                "node {id} does not know the region policy"
            );
            Ok(())
        };
        retry(PLACEMENT_TIMEOUT, Duration::from_millis(200), knows_policy).await?;
    }
    Ok(())
}
