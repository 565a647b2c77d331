//! An order that a rule is changing.

use crate::{
    action::{Actor, Event, EventKind, PaymentMode},
    state::{Line, LineIndex, Money, Order, Payment, PaymentIndex, Transfer, TransferIndex},
};
use commerce_types::error::{Error, Result};

#[derive(Clone)]
pub(crate) struct Draft<'a> {
    pub(crate) order: Order,
    pub(crate) events: Vec<Event>,
    pub(crate) actor: &'a Actor,
    pub(crate) mode: PaymentMode,
    pub(crate) now_ms: u64,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(order: Order, actor: &'a Actor, mode: PaymentMode, now_ms: u64) -> Draft<'a> {
        Draft {
            order,
            events: Vec::new(),
            actor,
            mode,
            now_ms,
        }
    }

    pub(crate) fn record(&mut self, kind: EventKind, lines: &[LineIndex]) {
        let amount = lines.iter().map(|line| self.order.lines[*line].total()).sum();
        self.push_event(kind, lines, amount);
    }

    /// Records an event about part of a line's money.
    pub(crate) fn record_amount(&mut self, kind: EventKind, line: LineIndex, amount: Money) {
        self.push_event(kind, &[line], amount);
    }

    fn push_event(&mut self, kind: EventKind, lines: &[LineIndex], amount: Money) {
        if !matches!(kind, EventKind::Created | EventKind::Migrated) {
            for at in lines {
                self.order.lines[*at].changed_ms = self.now_ms;
            }
        }
        self.events.push(Event {
            kind,
            amount,
            lines: lines.to_vec(),
            actor: self.actor.clone(),
            at_ms: self.now_ms,
        });
    }

    /// The payment that a job names. A restore may have removed it.
    pub(crate) fn payment(&mut self, at: PaymentIndex) -> Result<&mut Payment> {
        let found = self.order.payments.get_mut(at.0);
        found.ok_or_else(|| Error::NotFound("the order has no such payment".into()))
    }

    /// The transfer that a job names. A restore may have removed it.
    pub(crate) fn transfer(&mut self, at: TransferIndex) -> Result<&mut Transfer> {
        let found = self.order.transfers.get_mut(at.0);
        found.ok_or_else(|| Error::NotFound("the order has no such transfer".into()))
    }
}

pub(crate) fn wrong_state(line: &Line) -> Error {
    Error::WrongState(format!("the order is {}", line.state().as_str().replace('_', " ")))
}
