//! Pending charges that must be closed at the processor before an action can apply.

use super::fail;
use crate::{
    action::{ActionName, Actor, PaymentMode, Role},
    draft::Draft,
    state::{LineIndex, Order, PaymentIndex},
};
use commerce_types::cards::DeclineReason;
use std::borrow::Cow;

impl Order {
    /// The charges to close before repeating an action that has failed with `Error::PaymentPageOpen`.
    #[must_use]
    pub fn blocking_charges(&self, line: LineIndex, role: Role, action: ActionName) -> Vec<PaymentIndex> {
        match action {
            ActionName::Withdraw => self.parcel_pages(line),
            _ => Vec::from_iter(self.closable_charge(line, role)),
        }
    }

    /// The order that a buyer's checkout starts from, because a checkout first closes the line's payment page.
    #[must_use]
    pub fn with_page_closed(&self, line: LineIndex) -> Cow<'_, Order> {
        if self.closable_charge(line, Role::Buyer).is_none() {
            return Cow::Borrowed(self);
        }
        let actor = Actor::system();
        let mut draft = Draft::new(self.clone(), &actor, PaymentMode::Provider, 0);
        assume_closed(&mut draft, line, Role::Buyer);
        Cow::Owned(draft.order)
    }

    /// The line's payment page. An operator may also close any other pending charge.
    fn closable_charge(&self, line: LineIndex, role: Role) -> Option<PaymentIndex> {
        self.lines[line].payment().filter(|at| {
            let payment = &self.payments[*at];
            payment.is_on_page() || (role == Role::Operator && payment.charge().is_some())
        })
    }

    fn parcel_pages(&self, line: LineIndex) -> Vec<PaymentIndex> {
        let lines = self.parcel_lines(line, |_| true);
        let mut pages = self.pending_authorizations();
        pages.retain(|page| self.payments[*page].is_on_page());
        pages.retain(|page| lines.iter().any(|at| self.lines[*at].payment() == Some(*page)));
        pages
    }
}

/// Fails the line's closable charge in a draft that only predicts an outcome and is never stored.
pub(crate) fn assume_closed(draft: &mut Draft<'_>, line: LineIndex, role: Role) {
    if let Some(charge) = draft.order.closable_charge(line, role) {
        fail(draft, charge, DeclineReason::Abandoned);
    }
}
