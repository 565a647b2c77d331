//! Gets money back from a seller.
//!
//! ```text
//!   reversals    one reversal at a time, and the check after it
//!   overdrafts   a negative balance at the provider counts as debt
//!   debt_page    opens the page on which a seller pays a debt
//!   debt_charge  keeps the ledger in agreement with that payment
//! ```

pub(super) mod debt_charge;
pub(super) mod debt_page;
pub(super) mod overdrafts;
pub(super) mod reversals;

use commerce_core::registry::Registry;

pub(super) fn register(registry: &mut Registry) {
    debt_charge::register(registry);
    debt_page::register(registry);
    overdrafts::register(registry);
    reversals::register(registry);
}
