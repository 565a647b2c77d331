//! Arguments of the commands that change the cluster's run state.

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};

#[derive(Subcommand, Debug)]
pub(crate) enum ModeCommand {
    /// Open a new cluster as an empty site, although its backup location holds another. That backup is kept.
    StartFresh,
    /// Make a restore drill the live site. It then charges cards, sends webhooks and takes backups.
    Promote(PromoteArgs),
    /// Release the jobs and scheduled starts that `restore --pause` or a rollback holds. Paused auctions stay paused.
    Resume {
        /// Also stop waiting for an unreachable backup store to show that the disks were not rolled back. The reason is
        /// recorded in the audit log.
        #[arg(long, value_name = "REASON", value_parser = NonEmptyStringValueParser::new())]
        force: Option<String>,
    },
}

#[derive(Args, Debug)]
pub(crate) struct PromoteArgs {
    /// Accept that the drill's sales become real, and that the source's later ones are lost. The reason is recorded in
    /// the audit log.
    #[arg(long, value_name = "REASON", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) force: Option<String>,
    /// The source's backup location, if it has another URL here than where the drill was restored.
    #[arg(long, value_name = "URL")]
    pub(crate) from: Option<String>,
    /// Do not check that the source has stopped. The reason is recorded in the audit log.
    #[arg(long, value_name = "REASON", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) allow_running_source: Option<String>,
}
