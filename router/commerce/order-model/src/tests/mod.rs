//! Tests of the order model. Prices are 10,000 a lot, and shipping is 3,000 and 500 for each further lot.

mod cards;
mod properties;
mod rules;

use super::{ledger::Account, *};
use auction::{Currency, Id, Money};
use commerce_types::ids::fixed_id;

const HOUR_MS: u64 = 3_600_000;
const TERMS: SaleTerms = SaleTerms {
    base_fee: 3_000,
    additional_fee: 500,
    commission_bps: 1_000,
    payout_delay_ms: 24 * HOUR_MS,
};

fn lot(line: usize) -> Id {
    Id::parse(&format!("lot{line}")).unwrap()
}

fn address(line1: &str) -> Address {
    Address {
        line1: line1.into(),
        ..Address::default()
    }
}

fn checkout(others: &[usize]) -> Action {
    Action::Checkout {
        address: address("Main Street 1"),
        lots: others.iter().copied().map(lot).collect(),
        total: None,
        guest_name: String::new(),
    }
}

fn report() -> Action {
    Action::ReportPayment {
        note: String::new(),
        amount: None,
    }
}

fn confirm(amount: impl Into<Option<Money>>) -> Action {
    Action::ConfirmPayment { amount: amount.into() }
}

fn ship(tracking_number: &str, others: Option<&[usize]>) -> Action {
    Action::Ship {
        carrier: "Post".into(),
        tracking_number: tracking_number.into(),
        lots: others.map(|others| others.iter().copied().map(lot).collect()),
    }
}

fn release() -> Action {
    let destination = "account".into();
    Action::ReleasePayouts { destination }
}

/// An order, and the ledger that its transitions add up to.
#[derive(Clone)]
struct Shop {
    order: Order,
    ledger: Balances,
    mode: PaymentMode,
    now_ms: u64,
}

impl Shop {
    fn new(lots: usize, mode: PaymentMode) -> Shop {
        let mut shop = Shop {
            order: Order::new(1, fixed_id("seller"), Currency::parse("KRW").unwrap(), None),
            ledger: Balances::default(),
            mode,
            now_ms: 0,
        };
        for at in 0..lots {
            let line = Line {
                due_ms: Some(48 * HOUR_MS),
                expires: true,
                ..Line::new(lot(at), 1, fixed_id("ann"), 10_000, TERMS)
            };
            shop.commit(add_line(&shop.order, line, &Actor::system(), 0).unwrap());
        }
        shop
    }

    /// All lots are in one parcel, and paid directly.
    fn paid(lots: usize) -> Shop {
        let mut shop = Shop::new(lots, PaymentMode::Direct);
        shop.ok(Role::Buyer, 0, checkout(&Vec::from_iter(1..lots)));
        shop.ok(Role::Seller, 0, confirm(None));
        shop
    }

    fn request(&self, role: Role, line: usize, action: Action) -> Request {
        Request {
            actor: Actor {
                id: fixed_id("someone"),
                role,
            },
            line,
            action,
            id: None,
            mode: self.mode,
            now_ms: self.now_ms,
        }
    }

    fn commit(&mut self, transition: Transition) -> Vec<EventKind> {
        self.ledger = self.ledger.clone().plus(&transition.postings);
        self.order = transition.order;
        transition.events.iter().map(|event| event.kind).collect()
    }

    fn act(&mut self, role: Role, line: usize, action: Action) -> Result<Vec<EventKind>> {
        let transition = apply(&self.order, &self.request(role, line, action))?;
        Ok(self.commit(transition))
    }

    #[track_caller]
    fn ok(&mut self, role: Role, line: usize, action: Action) -> Vec<EventKind> {
        self.act(role, line, action).unwrap()
    }

    fn states(&self) -> Vec<LineState> {
        self.order.lines.iter().map(|line| line.state).collect()
    }

    fn balances(&self) -> Vec<(Account, i128)> {
        self.ledger.iter().collect()
    }
}
