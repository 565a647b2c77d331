//! The table in which a crate declares its metrics, one row each.
//!
//! `node` reads every crate's table to serve `/metrics`, and `.ci/metrics_doc.py` parses the rows for the reference.

mod damage;

pub use damage::{DamageEvent, DamageKind};

/// A Prometheus metric type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MetricKind {
    /// A total that only grows. The counters of `metrics` hold only integers, so a `_seconds_total` is recorded with
    /// `gauge!`, and exported as a counter.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution of samples.
    Histogram,
}

/// One row of a table.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Metric {
    /// The name under which samples are recorded and exported.
    pub name: &'static str,
    /// The metric's type.
    pub kind: MetricKind,
    /// The `HELP` text.
    pub help: &'static str,
    /// A histogram's bucket bounds, if those that `node` chooses by the name's unit do not fit.
    pub buckets: Option<&'static [f64]>,
}

/// Declares the table, and for each row a private constant with the name to record under. The part in brackets is
/// optional:
///
/// ```text
/// pub const TABLE;
///
/// CONSTANT: Kind = "name", "help" [, buckets = BOUNDS];
/// ```
#[macro_export]
macro_rules! declare {
    (@optional) => { None };
    (@optional $value:expr) => { Some($value) };
    ($visibility:vis const $table:ident; $(
        $constant:ident: $kind:ident = $name:literal, $help:literal $(, buckets = $buckets:expr)?;
    )*) => {
        $(const $constant: &str = $name;)*

        /// This crate's metrics.
        $visibility const $table: &[$crate::Metric] = &[$($crate::Metric {
            name: $name,
            kind: $crate::MetricKind::$kind,
            help: $help,
            buckets: $crate::declare!(@optional $($buckets)?),
        },)*];
    };
}
