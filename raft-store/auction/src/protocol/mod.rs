//! The state machine's inputs and outputs: commands, log entries, verdicts and views.

pub(crate) mod body_hash;
pub mod command;
pub mod reply;
pub(crate) mod reply_to;
pub mod view;
