//! The flags that all changes of the cluster map share.

use clap::Args;

/// Flags of every command that changes the cluster map.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct ChangeArgs {
    /// Print the plan without applying it.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Apply the change only if the cluster map is still at this version.
    #[arg(long, value_name = "N")]
    pub(crate) version: Option<u64>,
    /// Override a safety check. The reason is recorded in the audit log.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Wait until all replica moves and leadership transfers have finished.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Timeout of --wait, in seconds.
    #[arg(long, value_name = "S", default_value_t = 600)]
    pub(crate) timeout: u64,
}
