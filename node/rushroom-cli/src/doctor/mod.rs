//! `rushroom doctor`: checks the real environment of a node, and says what to fix.
//!
//! It works before and after the node starts. It contacts only the cluster's nodes and the configured services, and
//! removes the files that it writes. A failure stops the node or one of its configured features, and a warning is a risk.

mod certificates;
mod distance;
mod durability;
mod encoders;
mod machine;
mod mail;
mod payments;
mod peers;
mod ports;
mod services;

use super::{ConfigArgs, read_config, runtime, write_stdout};
use anyhow::Result;
use rushroom_config as config;
use rushroom_config::Config;
use serde::Serialize;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

const PACKAGE_CONFIG: &str = "/etc/rushroom/rushroom.toml";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Ok,
    Warning,
    Failed,
}

/// The result of one check.
#[derive(Debug, Serialize)]
struct Finding {
    check: &'static str,
    status: Status,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    fix: Option<String>,
}

impl Finding {
    fn new(check: &'static str, status: Status, message: impl Into<String>) -> Finding {
        Finding {
            check,
            status,
            message: message.into(),
            fix: None,
        }
    }

    fn ok(check: &'static str, message: impl Into<String>) -> Finding {
        Finding::new(check, Status::Ok, message)
    }

    fn warning(check: &'static str, message: impl Into<String>, fix: impl Into<String>) -> Finding {
        Finding::ok(check, message).warn_if(true, fix)
    }

    fn failed(check: &'static str, message: impl Into<String>, fix: impl Into<String>) -> Finding {
        Finding::ok(check, message).fail_if(true, fix)
    }

    fn warn_if(self, applies: bool, fix: impl Into<String>) -> Finding {
        self.set_if(applies, Status::Warning, fix.into())
    }

    fn fail_if(self, applies: bool, fix: impl Into<String>) -> Finding {
        self.set_if(applies, Status::Failed, fix.into())
    }

    fn set_if(mut self, applies: bool, status: Status, fix: String) -> Finding {
        if applies {
            (self.status, self.fix) = (status, Some(fix));
        }
        self
    }
}

pub(super) fn run(mut settings: ConfigArgs, json: bool) -> Result<ExitCode> {
    if settings.config.is_none() {
        // A file that this user may not see is reported, rather than replaced by the defaults.
        settings.config = Some(PathBuf::from(PACKAGE_CONFIG)).filter(|path| path.try_exists().unwrap_or(true));
    }
    let invalid = |error: &config::ConfigError| Finding::new("config", Status::Failed, error.to_string());
    let findings: Vec<Finding> = match read_config(&settings)? {
        Err(errors) => errors.iter().map(invalid).collect(),
        Ok(config) => {
            let mut findings: Vec<Finding> = config::preflight(&config)?.iter().map(invalid).collect();
            let warnings = config.warnings();
            findings.extend(
                warnings
                    .iter()
                    .map(|w| Finding::new("config", Status::Warning, w.to_string())),
            );
            if findings.is_empty() {
                let source = settings
                    .config
                    .map_or_else(|| "no file".to_owned(), |path| path.display().to_string());
                let (id, roles) = (config.node_id, config.node_roles);
                findings.push(Finding::ok(
                    "config",
                    format!("node {id} with roles {roles} ({source})"),
                ));
            }
            let runtime = runtime()?;
            findings.extend(runtime.block_on(check_environment(&config)));
            // A DNS lookup that timed out may still be blocking a thread.
            runtime.shutdown_background();
            findings
        }
    };
    print_findings(&findings, json)
}

/// `rushroom gateway --check`, for a gateway that has no node.
pub(super) async fn run_for_gateway(settings: gateway::Settings) -> Result<ExitCode> {
    let findings = encoders::check_programs(settings.tools, settings.srt.is_some(), Status::Failed).await;
    print_findings(&findings, false)
}

fn print_findings(findings: &[Finding], json: bool) -> Result<ExitCode> {
    let has_failed = findings.iter().any(|finding| finding.status == Status::Failed);
    let report = if json {
        format!("{:#}\n", serde_json::json!({"ok": !has_failed, "findings": findings}))
    } else {
        report(findings)
    };
    write_stdout(&report)?;
    Ok(if has_failed {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

async fn check_environment(config: &Config) -> Vec<Finding> {
    let mut findings = certificates::check(config);
    findings.extend(machine::check(config));
    let peers = Box::pin(peers::check(config)).await;
    findings.extend(ports::check(config, peers.is_node_running));
    findings.extend(peers.findings);
    findings.extend(machine::check_sandbox(config).await);
    findings.extend(Box::pin(encoders::check(config, peers.is_node_running)).await);
    findings.extend(Box::pin(services::check(config)).await);
    findings.extend(Box::pin(mail::check(config)).await);
    findings.extend(durability::check(config));
    findings.extend(Box::pin(payments::check(config)).await);
    findings
}

fn report(findings: &[Finding]) -> String {
    let mut out = String::new();
    for Finding {
        check,
        status,
        message,
        fix,
    } in findings
    {
        let label = match status {
            Status::Ok => "ok",
            Status::Warning => "warn",
            Status::Failed => "FAIL",
        };
        let _ = writeln!(out, "{label:<5} {check:<12} {message}");
        if let Some(fix) = fix {
            let _ = writeln!(out, "{:<18} fix: {fix}", "");
        }
    }
    let count = |status: Status| findings.iter().filter(|finding| finding.status == status).count();
    let (passed, warnings, failed) = (count(Status::Ok), count(Status::Warning), count(Status::Failed));
    let _ = writeln!(out, "\n{passed} passed, {warnings} with a warning, {failed} failed");
    out
}
