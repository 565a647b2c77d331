//! Payment pages, for a processor that cannot charge every winner at the close.
//!
//! ```text
//!   combined    one page for all of a parcel's wins       deadlines   one deadline for them, and its reminder
//!   forms       a page on this site, and who may use it   strays      refunds the charges that no payment expects
//! ```

pub(crate) mod combined;
pub(crate) mod deadlines;
pub mod forms;
pub mod strays;

pub use combined::CombinedPayment;

use commerce_core::{context::Context, ports::SavedMethods, registry::Registry};

pub(crate) fn register(registry: &mut Registry) {
    deadlines::register(registry);
    forms::register(registry);
    strays::register(registry);
}

/// Whether buyers usually pay on a page after the show.
pub(crate) fn is_usual(cx: &Context) -> bool {
    let provider = &cx.ports.payments;
    let lacks_cards = provider.saved_methods().is_none_or(SavedMethods::is_optional);
    provider.charges().is_some() && lacks_cards
}
