//! The public listener: HTTPS, and clusters behind a load balancer.

mod forwarding;
mod https;
mod nginx;
mod private_metrics;
