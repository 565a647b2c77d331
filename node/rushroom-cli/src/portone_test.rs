//! `rushroom portone-test`: runs the payment flow against the operator's test channels. It needs no running node.

use super::{ConfigArgs, admin::parse_duration, load_config, print_stdout, runtime};
use anyhow::{Result, ensure};
use clap::Args;
use portone_client::sandbox::{self, Options, Progress};
use rushroom_config::PaymentsProvider;
use std::process::ExitCode;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(super) struct PortOneTestArgs {
    #[command(flatten)]
    settings: ConfigArgs,
    /// How long each step waits for you or for PortOne.
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = parse_duration)]
    timeout: Duration,
}

pub(super) fn run(args: &PortOneTestArgs) -> Result<ExitCode> {
    let Some(config) = load_config(&args.settings)? else {
        return Ok(ExitCode::FAILURE);
    };
    ensure!(
        config.payments_provider == PaymentsProvider::PortOne,
        "payments.provider is not portone; pass --config with a file that sets it and [payments.portone]"
    );
    let options = Options {
        timeout: args.timeout,
        poll_interval: POLL_INTERVAL,
    };
    let report = |progress: Progress<'_>| {
        let _ = print_stdout(&match progress {
            Progress::Passed(step) => format!("ok    {step}\n"),
            Progress::Skipped(why) => format!("skip  {why}\n"),
            Progress::Visit { url, instructions } => format!("open  {url}\n      {instructions}\n"),
        });
    };
    let outcome = runtime()?.block_on(sandbox::run(config.portone_settings(), &options, &report));
    outcome.map_err(anyhow::Error::msg)?;
    print_stdout("\nevery step passed\n")
}
