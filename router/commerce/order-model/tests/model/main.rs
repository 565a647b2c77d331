//! Tests of the order model. Prices are 10,000 a lot, and shipping is 3,000 and 500 for each further lot.
#![allow(clippy::unwrap_used)]

mod cards;
mod deadlines;
mod earnings;
mod exposure;
mod fairness;
mod formats;
mod funding;
mod outside;
mod properties;
mod provider_states;
mod returns;
mod rules;
mod sellers;
mod tax;

use Role::{Buyer, Operator, Seller, System};
use TransferKind::{Payout, Refund, Reversal};
use auction::{Currency, Id};
use commerce_types::{
    activity::{ChargeActivity, Chargeback, DisputeRecord, PayoutRecord, RefundRecord, RefundStatus, ReversalRecord},
    cards::{ChargeOutcome, ChargeSource, DeclineReason, PreparedCharge},
    error::{Error, Result},
    ids::fixed_id,
};
use order_model::{
    ledger::{Account, Balances},
    *,
};

const HOUR_MS: u64 = 3_600_000;
const TERMS: SaleTerms = SaleTerms {
    base_fee: Money::new(3_000),
    additional_fee: Money::new(500),
    has_rate_table: false,
    commission_bps: 1_000,
    payout_delay_ms: 24 * HOUR_MS,
    min_commission: Money::ZERO,
    processing_bps: 0,
    processing_fixed: Money::ZERO,
    tax: None,
    identity: None,
    returns: None,
    deadlines: None,
    earnings: None,
};
const DEADLINES: Deadlines = Deadlines {
    ship_ms: 100 * HOUR_MS,
    complete_ms: 200 * HOUR_MS,
    min_payout_delay_ms: 0,
};
/// The terms of a lot that opened under release 0.4.0.
const NEW_TERMS: SaleTerms = SaleTerms {
    deadlines: Some(DEADLINES),
    ..TERMS
};
/// The terms of a lot that is paid from the seller's balance.
const BALANCE_TERMS: SaleTerms = SaleTerms {
    earnings: Some(EarningTerms {
        availability_ms: 48 * HOUR_MS,
        reserve_bps: 1_000,
        reserve_ms: 240 * HOUR_MS,
        covers_marked_payments: false,
    }),
    ..NEW_TERMS
};
const FIRST: PaymentIndex = PaymentIndex(0);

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

fn confirm(amount: impl Into<Option<u64>>) -> Action {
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
    release_with_debt(0)
}

fn release_with_debt(debt: u64) -> Action {
    let (destination, debt) = ("account".into(), debt.into());
    Action::ReleasePayouts { destination, debt }
}

fn finish(transfer: TransferIndex) -> Action {
    let reference = format!("made-{transfer}");
    Action::FinishTransfer { transfer, reference }
}

fn win() -> Action {
    let (customer, card) = ("customer".into(), "card".into());
    Action::CheckOutWin {
        address: address("Main Street 1"),
        source: Some(ChargeSource::SavedCard { customer, card }),
    }
}

fn prepared(id: &str) -> PreparedCharge {
    PreparedCharge {
        id: id.into(),
        url: None,
    }
}

/// A chargeback without a fee, which has taken `amount` unless it is won.
fn disputed(status: Chargeback, amount: u64) -> ChargeActivity {
    let dispute = DisputeRecord {
        id: "dispute".into(),
        status,
        withdrawn: if status == Chargeback::Won { 0 } else { amount },
        fee: 0,
        is_refundable: false,
        reason: String::new(),
        evidence_due_ms: None,
        has_evidence: false,
    };
    ChargeActivity {
        disputes: vec![dispute],
        ..ChargeActivity::default()
    }
}

fn inquiry() -> ChargeActivity {
    let mut activity = disputed(Chargeback::Open, 0);
    activity.disputes[0].is_refundable = true;
    activity
}

/// An order, and the ledger that its transitions add up to.
#[derive(Clone)]
struct Shop {
    order: Order,
    ledger: Balances,
    mode: PaymentMode,
    terms: SaleTerms,
    now_ms: u64,
}

impl Shop {
    fn new(lots: usize, mode: PaymentMode) -> Shop {
        Shop::with(lots, mode, TERMS)
    }

    fn with(lots: usize, mode: PaymentMode, terms: SaleTerms) -> Shop {
        let mut shop = Shop {
            order: Order::new(1, fixed_id("seller"), Currency::parse("KRW").unwrap(), None),
            ledger: Balances::default(),
            mode,
            terms,
            now_ms: 0,
        };
        (0..lots).for_each(|_| shop.add_lot());
        shop
    }

    /// A card order as release 0.3.0 or 0.4.0 stored it, by its name in `older-orders.golden`.
    fn stored(name: &str) -> Shop {
        let mut lines = include_str!("older-orders.golden").lines();
        let json = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Shop::of(serde_json::from_str(json.unwrap()).unwrap())
    }

    fn of(order: Order) -> Shop {
        Shop {
            ledger: ledger::position(&order),
            order,
            ..Shop::new(0, PaymentMode::Provider)
        }
    }

    fn add_lot(&mut self) {
        let line = Line {
            deadline: Deadline::Expires(48 * HOUR_MS),
            ..Line::new(
                lot(self.order.lines.len()),
                1,
                fixed_id("ann"),
                10_000.into(),
                self.terms,
            )
        };
        self.commit(add_line(&self.order, line, &Actor::system(), 0).unwrap());
    }

    /// Lots in one parcel, and one charge for them.
    fn charged(lots: usize, terms: SaleTerms) -> Shop {
        let mut shop = Shop::with(lots, PaymentMode::Provider, terms);
        shop.ok(System, 0, win());
        shop.finish_charge(0, ChargeOutcome::Paid("hold".into()));
        shop
    }

    /// One lot, charged and shipped.
    fn shipped() -> Shop {
        let mut shop = Shop::charged(1, TERMS);
        shop.ok(Seller, 0, ship("1", None));
        shop
    }

    /// The seller has 12,000 of its 13,000.
    fn paid_out() -> Shop {
        let mut shop = Shop::shipped();
        shop.ok(Buyer, 0, Action::ConfirmDelivery);
        assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
        shop
    }

    fn finish_charge(&mut self, payment: usize, outcome: ChargeOutcome) {
        let (payment, prepared) = (PaymentIndex(payment), prepared("intent"));
        let store = Action::StorePreparedCharge {
            payment,
            prepared: prepared.clone(),
        };
        self.ok(System, 0, store);
        let finish = Action::FinishCharge {
            payment,
            prepared: Some(prepared),
            outcome,
        };
        self.ok(System, 0, finish);
    }

    /// Requests the due payouts, makes every ready transfer, and returns the kind, amount and commission of each.
    fn transfer(&mut self) -> Vec<(TransferKind, u64, u64)> {
        self.ok(System, 0, release());
        let mut made = Vec::new();
        while let Some(&at) = self.order.ready_transfers().first() {
            let transfer = &self.order.transfers[at];
            made.push((transfer.kind, transfer.amount.get(), transfer.commission.get()));
            self.ok(System, 0, finish(at));
        }
        made
    }

    /// The provider refuses the first ready transfer, which must be of this kind.
    #[track_caller]
    fn refuse(&mut self, kind: TransferKind) -> Vec<EventKind> {
        let transfer = self.order.ready_transfers()[0];
        assert_eq!(self.order.transfers[transfer].kind, kind);
        let refusal = Action::RecordRefusal {
            transfer,
            attempt: self.order.transfers[transfer].refusals,
            reason: "no".into(),
        };
        self.ok(System, 0, refusal)
    }

    /// Records what the processor has for the first payment.
    #[track_caller]
    fn observe(&mut self, activity: &ChargeActivity) -> Vec<EventKind> {
        let action = Action::RecordActivity {
            payment: FIRST,
            revision: self.order.payments[0].facts.revision,
            activity: activity.clone(),
        };
        let events = self.ok(System, 0, action);
        assert!(
            self.order.has_recorded(FIRST, activity),
            "a second read would change the order"
        );
        events
    }

    /// Escrow, the seller's cash and debt, and the balance at the provider.
    fn money(&self) -> [i128; 4] {
        [
            Account::Escrow,
            Account::SellerCash,
            Account::Debt,
            Account::ProviderBalance,
        ]
        .map(|at| self.ledger.of(at))
    }

    fn actions(&self, role: Role) -> Vec<ActionName> {
        let actor = self.request(role, 0, Action::Cancel).actor;
        available_actions(&self.order, LineIndex(0), &actor, self.mode, self.now_ms)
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
            line: LineIndex(line),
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
        self.order.lines.iter().map(|line| line.state()).collect()
    }

    fn balances(&self) -> Vec<(Account, i128)> {
        self.ledger
            .iter()
            .filter(|(account, _)| !account.is_operators())
            .collect()
    }
}
