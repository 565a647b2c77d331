//! Congestion control: TWCC feedback, bandwidth estimation, simulcast layer selection and load shedding.

pub mod bandwidth;
pub mod overload;
pub mod simulcast;
pub mod twcc;
