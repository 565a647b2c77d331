//! The command line of a stand-in that runs by itself.

use std::io::Write as _;
use std::net::SocketAddr;

/// The flags that every stand-in has.
#[derive(clap::Args)]
pub struct ServerArgs {
    /// Address to listen on. Its control endpoint has no authentication, so keep it on loopback.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:0")]
    pub listen: SocketAddr,
    /// Where to send webhooks. Several URLs take turns, as behind a load balancer.
    #[arg(long, value_name = "URL")]
    pub webhook_url: Vec<String>,
    /// Random seed of ids and faults.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Prints the base URL, for which the parent process waits, and returns on SIGINT.
pub async fn announce_and_wait(url: &str) -> std::io::Result<()> {
    writeln!(std::io::stdout(), "{url}")?;
    tokio::signal::ctrl_c().await
}
