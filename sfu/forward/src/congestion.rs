//! Congestion control: TWCC feedback, bandwidth estimation, the send budget, layer selection, the pausing of unwatched
//! layers, and load shedding.

mod bandwidth;
mod budget;
pub mod controller;
pub mod dynacast;
mod history;
pub mod ladder;
pub mod overload;
mod probe;
mod reports;
mod sampler;
pub mod simulcast;
pub mod twcc;

#[cfg(test)]
mod simulation;
