//! Launches `rushroom node` processes on loopback, for the demo, the integration tests and the chaos harness.
//!
//! A caller picks [`Ports`], describes each node with a [`NodeConfig`], and controls its process through a [`Node`].
//! The crate knows only the binary's command line and config file, so it can also run another build or release.

mod config;
mod ports;
mod process;

pub use config::{
    INITIAL_MEMBERS, Member, NodeConfig, bootstrap_lines, bootstrap_lines_for, issue_certificates,
    issue_node_certificate, issue_stateless_certificate, join_line, tls_section, toml_path, write_private,
};
pub use ports::{PortBlock, Ports, random_free_port};
pub use process::{Node, wait_until_all_ready};
pub use rustix::process::Signal;
