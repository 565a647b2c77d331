//! Video over impaired links in real browsers. This is the command line of `router/web/tests/links.bench.mjs`.

use anyhow::{Context as _, Result, ensure};
use harness::{cluster, process::supervised_command};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    process::Stdio,
};

const DRIVER: &str = "../../router/web/tests/links.bench.mjs";

/// Options of `chaos bench links`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LinksOptions {
    /// Also run LiveKit, which `make bench-links` installed in this directory.
    #[arg(long, value_name = "DIR")]
    beside: Option<PathBuf>,
    /// Run only this server.
    #[arg(long, value_parser = ["rushroom", "livekit"])]
    only: Option<String>,
    /// Run only these cases, separated by commas. router/web/tests/links/cases.mjs lists them.
    #[arg(long, value_name = "NAMES")]
    cases: Option<String>,
    /// Seconds to measure each impaired link.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(6..=300))]
    seconds: u64,
    /// Save each case's per-second trace and a screenshot of the viewer in this directory.
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
}

/// Runs the driver and returns its results.
pub(crate) async fn links(options: &LinksOptions) -> Result<Value> {
    let mut command = supervised_command("node");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(DRIVER));
    command.env("RUSHROOM_BIN", cluster::binary()?);
    command.arg("--seconds").arg(options.seconds.to_string());
    if let Some(dir) = &options.beside {
        command.arg("--beside").arg(dir);
    }
    if let Some(server) = &options.only {
        command.arg("--only").arg(server);
    }
    if let Some(cases) = &options.cases {
        command.arg("--cases").arg(cases);
    }
    if let Some(dir) = &options.save {
        command.arg("--save").arg(dir);
    }
    let driver = command.stdout(Stdio::piped()).spawn().context("starting Node.js")?;
    let output = driver.wait_with_output().await?;
    ensure!(output.status.success(), "the browser driver failed: {}", output.status);
    serde_json::from_slice(&output.stdout).context("reading the browser driver's results")
}
