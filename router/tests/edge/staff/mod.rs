//! The staff's tools: sales, orders, and ending a reported show.

mod orders;
mod reported_shows;
