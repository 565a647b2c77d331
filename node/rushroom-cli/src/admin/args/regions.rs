//! Arguments of `rushroom admin regions`.

use super::change::ChangeArgs;
use clap::{Args, Subcommand, ValueEnum};

#[derive(Subcommand, Debug)]
pub(crate) enum RegionsCommand {
    /// Show the region policy, each region's shards, and the round trips between nodes.
    Show,
    /// Choose the regions that lead the shards, and the failure that every shard must survive.
    Set {
        #[command(flatten)]
        leaders: LeaderArgs,
        /// The largest failure that every shard must survive.
        #[arg(long, value_name = "GOAL", value_enum, default_value_t = SurvivalArg::Zone)]
        survive: SurvivalArg,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Remove the region policy, so that placement ignores regions.
    Clear(ChangeArgs),
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct LeaderArgs {
    /// Lead all auction shards from this region.
    #[arg(long, value_name = "REGION")]
    pub(crate) leader_region: Option<String>,
    /// Divide the auction shards equally among these regions, comma-separated.
    #[arg(long, value_name = "REGIONS", value_delimiter = ',')]
    pub(crate) markets: Vec<String>,
}

#[derive(ValueEnum, Clone, Copy, Debug)]
pub(crate) enum SurvivalArg {
    /// Keep all replicas in the leader's region. Each such region needs shard nodes in three zones.
    Zone,
    /// Spread replicas over three regions. Every bid then waits for a round trip to another region.
    Region,
}
