//! Runs ffmpeg 5.1 or later in the sandbox. No key is in its arguments, its environment or its input.

mod child;
mod container;
mod installation;
mod job;
mod process;

pub(crate) use container::Codec;
pub(super) use installation::{Encoders, Installation};
pub(super) use job::{Job, Target};
#[cfg(test)]
pub(super) use process::{Exit, Link};
pub(super) use process::{Failure, Launcher, Process};
