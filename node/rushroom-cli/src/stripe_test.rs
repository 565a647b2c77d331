//! `rushroom stripe-test`: runs the payment flow against the operator's Stripe sandbox. It needs no running node.

use super::{ConfigArgs, admin::parse_duration, load_config, print_stdout, runtime};
use anyhow::Result;
use clap::Args;
use rushroom_app::stripe_settings;
use std::process::ExitCode;
use std::time::Duration;
use stripe_client::sandbox::{self, Options, Progress};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(super) struct StripeTestArgs {
    #[command(flatten)]
    settings: ConfigArgs,
    /// The two-letter country of the test seller's payout account.
    #[arg(long, value_name = "CODE", default_value = "US")]
    country: String,
    /// Pay this connected account, which has finished onboarding, instead of creating one.
    #[arg(long, value_name = "ID", conflicts_with = "country")]
    account: Option<String>,
    /// How long each step waits for you or for Stripe.
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = parse_duration)]
    timeout: Duration,
}

pub(super) fn run(args: StripeTestArgs) -> Result<ExitCode> {
    let Some(config) = load_config(&args.settings)? else {
        return Ok(ExitCode::FAILURE);
    };
    let mut settings = stripe_settings(&config);
    if settings.public_url.is_empty() {
        // Stripe's pages need a return URL, but the test does not depend on the browser reaching it.
        settings.public_url = "http://localhost".into();
    }
    let options = Options {
        country: args.country.to_ascii_uppercase(),
        account: args.account,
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
    let outcome = runtime()?.block_on(sandbox::run(settings, &options, &report));
    outcome.map_err(anyhow::Error::msg)?;
    print_stdout("\nevery step passed\n")
}
