//! `rushroom gateway`: runs the gateway for RTMP and SRT encoders without a node.

mod args;

pub(crate) use args::GatewayArgs;

use super::{doctor, exit_with_parent};
use anyhow::{Context as _, Result};
use gateway::StartError;
use rushroom_config::LogFormat;
use rushroom_observability::{log_queue::LogQueue, telemetry};
use std::process::ExitCode;
use std::sync::Arc;

/// From sysexits.h. After it, systemd does not restart the service.
const EX_CONFIG: u8 = 78;

pub(super) fn run(args: &GatewayArgs) -> Result<ExitCode> {
    args.die_with.map_or(Ok(()), exit_with_parent)?;
    // The queue keeps a stalled reader of stderr from stalling the streams.
    let log = LogQueue::start(std::io::stderr(), LogFormat::Text).context("starting the log writer")?;
    log.clone().capture_panics();
    // Only for signals and metrics, because the gateway starts its own threads.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(serve(args, log.clone()));
    log.finish(ended.as_ref().err().map(|error| format!("rushroom: {error:#}")));
    Ok(ended.unwrap_or_else(|error| match error.downcast_ref::<StartError>() {
        Some(StartError::Invalid(_)) => ExitCode::from(EX_CONFIG),
        _ => ExitCode::FAILURE,
    }))
}

async fn serve(args: &GatewayArgs, log: Arc<LogQueue>) -> Result<ExitCode> {
    let logging = telemetry::init_queued_logging(&args.log, log);
    logging.map_err(|error| StartError::Invalid(format!("GATEWAY_LOG: {error:#}")))?;
    args::refuse_unknown_variables(std::env::vars_os())?;
    let settings = args.settings(std::env::var_os(args::SRT_PASSPHRASE).unwrap_or_default())?;
    let metrics_address = args.metrics_address()?;
    if args.check {
        return doctor::run_for_gateway(settings).await;
    }
    rushroom_app::gateway_role::run_standalone(settings, metrics_address).await?;
    Ok(ExitCode::SUCCESS)
}
