//! Serves the stand-in by itself, for browser tests. Prints its base URL once it listens.

use clap::Parser;
use fake_provider::{ServerArgs, announce_and_wait};
use fake_stripe::{AccountSettings, FakeStripe, Options, WEBHOOK_SECRET};

/// A stand-in for Stripe's API that moves no money.
#[derive(Parser)]
struct Args {
    #[command(flatten)]
    server: ServerArgs,
    /// The secret that signs webhooks.
    #[arg(long, value_name = "SECRET", default_value = WEBHOOK_SECRET)]
    webhook_secret: String,
    /// The country of the platform's account.
    #[arg(long, value_name = "CODE", default_value = "US")]
    country: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let options = Options {
        listen: args.server.listen,
        webhook_urls: args.server.webhook_url,
        webhook_secret: args.webhook_secret,
        seed: args.server.seed,
        account: AccountSettings {
            country: args.country,
            ..AccountSettings::default()
        },
        ..Options::default()
    };
    let stripe = FakeStripe::start(options).await?;
    Ok(announce_and_wait(stripe.url()).await?)
}
