//! Serves the stand-in by itself, for browser tests and guides. Prints its base URL once it listens.

use clap::Parser;
use fake_portone::{FakePortOne, Options, WEBHOOK_SECRET};
use fake_provider::{ServerArgs, announce_and_wait};

/// A stand-in for PortOne's V2 API that moves no money.
#[derive(Parser)]
struct Args {
    #[command(flatten)]
    server: ServerArgs,
    /// The secret that signs webhooks.
    #[arg(long, value_name = "SECRET", default_value = WEBHOOK_SECRET)]
    webhook_secret: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let options = Options {
        listen: args.server.listen,
        webhook_urls: args.server.webhook_url,
        webhook_secret: args.webhook_secret,
        seed: args.server.seed,
        ..Options::default()
    };
    let portone = FakePortOne::start(options).await?;
    Ok(announce_and_wait(portone.url()).await?)
}
