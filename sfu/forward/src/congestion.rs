//! Congestion control: TWCC feedback, bandwidth estimation, simulcast layer selection, the pausing of
//! unwatched layers, and load shedding.

pub mod bandwidth;
pub mod dynacast;
pub mod overload;
pub mod simulcast;
pub mod twcc;
