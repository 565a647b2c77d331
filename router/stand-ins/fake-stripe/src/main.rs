//! Serves the stand-in by itself, for browser tests. Prints its base URL once it listens.

use clap::Parser;
use fake_stripe::{AccountSettings, FakeStripe, Options, WEBHOOK_SECRET};
use std::io::Write as _;
use std::net::SocketAddr;

/// A stand-in for Stripe's API that moves no money.
#[derive(Parser)]
struct Args {
    /// Address to listen on. Its control endpoint has no authentication, so keep it on loopback.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Where to send webhooks. Several URLs take turns, as behind a load balancer.
    #[arg(long, value_name = "URL")]
    webhook_url: Vec<String>,
    /// The secret that signs webhooks.
    #[arg(long, value_name = "SECRET", default_value = WEBHOOK_SECRET)]
    webhook_secret: String,
    /// The country of the platform's account.
    #[arg(long, value_name = "CODE", default_value = "US")]
    country: String,
    /// Random seed of ids and faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let options = Options {
        listen: args.listen,
        webhook_urls: args.webhook_url,
        webhook_secret: args.webhook_secret,
        seed: args.seed,
        account: AccountSettings {
            country: args.country,
            ..AccountSettings::default()
        },
        ..Options::default()
    };
    let stripe = FakeStripe::start(options).await?;
    writeln!(std::io::stdout(), "{}", stripe.url())?;
    Ok(tokio::signal::ctrl_c().await?)
}
