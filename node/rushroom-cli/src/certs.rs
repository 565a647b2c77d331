//! `rushroom node init-ca` and `rushroom node cert`: the command line of the cluster's private CA.
//!
//! ```text
//!   init-ca --out DIR                  ca.crt  ca.key (0600; keep it off the nodes)
//!   cert --ca DIR --node 3 --out DIR   ca.crt  node-3.crt  node-3.key (0600)
//!   cert --ca DIR --operator alice …   ca.crt  operator-alice.crt  operator-alice.key
//! ```

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use jiff::SignedDuration;
use rushroom_tls::Identity;
use rushroom_tls::issue::{create_ca, issue_certificate};
use std::path::PathBuf;

#[derive(Subcommand, Debug, Clone)]
pub(super) enum CertCommand {
    /// Create the cluster's certificate authority (CA).
    InitCa {
        /// The directory to write ca.crt and ca.key to.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Validity period in days.
        #[arg(long, value_name = "DAYS", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36500))]
        days: u32,
    },
    /// Issue a certificate to a node, an operator or an auditor.
    Cert(CertArgs),
}

#[derive(Args, Debug, Clone)]
pub(super) struct CertArgs {
    /// The directory that contains ca.crt and ca.key.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    #[command(flatten)]
    subject: SubjectArgs,
    /// With --node: issue it to a node without the shard role, which may not take part in Raft.
    #[arg(long, conflicts_with_all = ["operator", "auditor"])]
    stateless: bool,
    /// The directory to write the certificate, its key and a copy of ca.crt to.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Validity period in days.
    #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

#[derive(Args, Debug, Clone)]
#[group(required = true, multiple = false)]
struct SubjectArgs {
    /// Issue it to the node with this id.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: Option<u64>,
    /// Issue it to an operator, who may change the cluster.
    #[arg(long, value_name = "NAME", value_parser = Identity::validate_name)]
    operator: Option<String>,
    /// Issue it to an auditor, who has read-only access.
    #[arg(long, value_name = "NAME", value_parser = Identity::validate_name)]
    auditor: Option<String>,
}

/// Runs the subcommand and returns its output.
pub(super) fn run(command: &CertCommand) -> Result<String> {
    match command {
        CertCommand::InitCa { out, days } => {
            create_ca(out, SignedDuration::from_hours(24 * i64::from(*days)))?;
            Ok(format!(
                "{}: CA certificate, valid for {days} days; copy it to every node and set tls.ca\n\
                 {}: CA private key; it can impersonate any node, so keep it off the nodes\n",
                out.join("ca.crt").display(),
                out.join("ca.key").display()
            ))
        }
        CertCommand::Cert(CertArgs {
            ca,
            subject,
            stateless,
            out,
            days,
        }) => {
            let subject = match (subject.node, &subject.operator, &subject.auditor) {
                (Some(id), _, _) if *stateless => Identity::StatelessNode(id),
                (Some(id), _, _) => Identity::Node(id),
                (_, Some(name), _) => Identity::Operator(name.clone()),
                (_, _, Some(name)) => Identity::Auditor(name.clone()),
                _ => bail!("pass one of --node, --operator and --auditor"),
            };
            let (crt, key) = issue_certificate(ca, &subject, SignedDuration::from_hours(24 * i64::from(*days)), out)?;
            Ok(format!(
                "{}: certificate for {subject}, valid for {days} days\n{}: private key\n",
                crt.display(),
                key.display()
            ))
        }
    }
}
