//! The erasure of an order's personal data.

use crate::{action::EventKind, draft::Draft, state::LineState};

pub(crate) fn erase(draft: &mut Draft<'_>, is_deferrable: bool) {
    if is_deferrable {
        draft.order.is_erasure_pending = draft.order.personal_data_ms.is_some();
    } else {
        erase_now(draft);
    }
}

/// Runs after every action, so a deferred erasure happens in the commit that ends the need for the address.
pub(crate) fn erase_if_due(draft: &mut Draft<'_>) {
    let mut lines = draft.order.lines.iter();
    let needs_address = lines.any(|line| {
        let is_being_paid = line.state().is_unshipped() && !line.is_payable();
        is_being_paid || line.state() == LineState::Disputed || line.open_return().is_some()
    });
    if draft.order.is_erasure_pending && !needs_address {
        erase_now(draft);
    }
}

fn erase_now(draft: &mut Draft<'_>) {
    let order = &mut draft.order;
    for parcel in &mut order.parcels {
        parcel.address = None;
        parcel.tracking_number = String::new();
    }
    for withdrawal in order.lines.iter_mut().filter_map(|line| line.withdrawal.as_mut()) {
        withdrawal.tracking_number.clear();
    }
    for payment in &mut order.payments {
        payment.note.clear();
        payment.facts.card = None;
    }
    order.guest_name = String::new();
    order.is_erasure_pending = false;
    if order.personal_data_ms.take().is_some() {
        draft.record(EventKind::PersonalDataErased, &[]);
    }
}
