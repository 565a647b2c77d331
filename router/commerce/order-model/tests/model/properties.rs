//! Invariants that hold after any sequence of actions, provider calls, bank decisions and restores.
//!
//! A small processor keeps its own books, so the ledger is compared with sums that the model has not made.

mod returns;
mod tax;

use super::*;
use proptest::prelude::*;
use std::collections::BTreeMap;

const LOTS: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    Act(Role, Box<Action>),
    /// The pending payments succeed or are declined.
    Collect(bool),
    /// The next transfer is made, made with its response lost, or refused.
    Call(Option<bool>),
    /// A webhook arrives for every charge.
    Read,
    DashboardRefund(u64),
    Dispute(Chargeback, u64),
    FailRefund,
    Backup,
    Restore,
}

fn party_action(choice: usize, others: &[usize], index: usize, flag: bool) -> (Role, Action) {
    let (method, reference, amount) = ("card".to_owned(), "tx".to_owned(), None);
    match choice {
        0 | 1 => (Buyer, checkout(others)),
        2 => (Buyer, Action::Pay { method, amount }),
        3 => (Buyer, Action::PayWithoutCheckout { method }),
        4 => (Buyer, report()),
        5 | 6 => (Seller, confirm(None)),
        7 => (Operator, Action::MarkPaid { reference, amount }),
        8 => (Seller, Action::RejectPayment),
        9..=11 => (Seller, ship("1", flag.then_some(others))),
        12..=14 => (Buyer, Action::ConfirmDelivery),
        15 => (Seller, Action::Settle),
        16 => (if flag { Buyer } else { Seller }, Action::Cancel),
        17 => (Operator, Action::ConfirmRefund),
        18 => (if flag { Buyer } else { Operator }, Action::OpenDispute),
        19 => (Operator, Action::ResolveDispute { refund: flag }),
        20 => (System, if flag { Action::Expire } else { Action::Supersede }),
        21..=24 => (System, release_with_debt([0, 0, 4_000][index])),
        25 | 26 => {
            let amount = [700, 6_000, 10_200][index];
            (Seller, Action::RefundPart { amount })
        }
        27 => (Seller, Action::RefundInFull),
        28 => (
            Operator,
            [Action::AdvanceRefund, Action::ConfirmPayout, Action::RetryTransfers][index].clone(),
        ),
        29 => (System, Action::ErasePersonalData { is_deferrable: flag }),
        _ => (System, win()),
    }
}

fn step() -> impl Strategy<Value = Step> {
    let others = proptest::sample::subsequence(Vec::from_iter(0..LOTS), 0..=LOTS);
    (others, 0..3_usize, any::<bool>(), 0..56_usize).prop_map(|(others, index, flag, choice)| match choice {
        34..=38 => Step::Collect(flag || index > 0),
        39..=47 => Step::Call([Some(true), Some(flag), None][index]),
        48 | 49 => Step::Read,
        50 => Step::DashboardRefund([700, 10_500, 13_000][index]),
        51 | 52 => Step::Dispute(
            [Chargeback::Open, Chargeback::Won, Chargeback::Lost][index],
            if flag { 700 } else { u64::MAX },
        ),
        53 => Step::FailRefund,
        54 => Step::Backup,
        55 => Step::Restore,
        _ => {
            let (role, action) = party_action(choice, &others, index, flag);
            Step::Act(role, Box::new(action))
        }
    })
}

/// An order, and the processor's books of its charges.
struct World {
    shop: Shop,
    backup: Option<Shop>,
    /// The amount and the activity of each hold.
    charges: BTreeMap<String, (u64, ChargeActivity)>,
    /// The largest part of each hold that a line has had in any history. A cancellation moves the base fee.
    shares: BTreeMap<(String, String), u64>,
    is_restored: bool,
    objects: usize,
    /// Whether anyone but the buyer and the seller has moved money.
    has_outside_help: bool,
}

impl World {
    fn new_id(&mut self) -> String {
        self.objects += 1;
        format!("object-{}", self.objects)
    }

    fn act(&mut self, role: Role, line: usize, action: &Action) {
        match self.shop.act(role, line, action.clone()) {
            Err(error) => return assert!(!matches!(error, Error::Unbalanced(_)), "{error}"),
            Ok(_) => self.has_outside_help |= *action == Action::AdvanceRefund,
        }
        // A tracking number that a pending erasure removed at once is entered again by the repeat. A partial refund is
        // recognized only by its request id.
        if !matches!(action, Action::Ship { .. } | Action::RefundPart { .. }) {
            let mut repeated = self.shop.clone();
            let events = repeated.act(role, line, action.clone()).unwrap_or_default();
            assert_eq!((events, &repeated.order), (vec![], &self.shop.order), "{action:?}");
        }
    }

    fn collect(&mut self, is_paid: bool) {
        for payment in self.shop.order.pending_authorizations() {
            let (hold, own) = (self.new_id(), self.shop.order.payments[payment].clone());
            if is_paid {
                let activity = ChargeActivity {
                    fee: Some(300),
                    ..ChargeActivity::default()
                };
                self.charges.insert(hold.clone(), (own.amount.get(), activity));
            }
            match (own.charge(), is_paid) {
                (Some(_), true) => self.shop.finish_charge(payment.0, ChargeOutcome::Paid(hold)),
                (Some(_), false) => {
                    (self.shop).finish_charge(payment.0, ChargeOutcome::Failed(DeclineReason::Declined));
                }
                (None, _) => {
                    let result = if is_paid {
                        Authorization::Held(hold)
                    } else {
                        Authorization::Declined
                    };
                    self.act(System, 0, &Action::FinishAuthorization { payment, result });
                }
            }
        }
    }

    fn read(&mut self) {
        for (hold, (_, activity)) in self.charges.clone() {
            if let Some(payment) = self.shop.order.payment_with_hold(&hold) {
                let action = Action::RecordActivity {
                    payment,
                    revision: self.shop.order.payments[payment].facts.revision,
                    activity: activity.clone(),
                };
                self.shop.ok(System, 0, action);
                assert!(self.shop.order.has_recorded(payment, &activity));
            }
        }
    }

    /// Like the job, it reads the charge first, and withdraws a payout whose money is gone.
    fn call(&mut self, is_answered: Option<bool>) {
        self.read();
        let (id, order) = (self.new_id(), &self.shop.order);
        let Some(at) = order.ready_transfers().first().copied() else {
            return;
        };
        let (made, key) = (&order.transfers[at], order.transfer_key(at));
        if made.kind == Payout && order.would_payout_overdraw(made.line) {
            return self.act(System, 0, &Action::WithdrawPayout { transfer: at });
        }
        let (line, amount) = (order.lines[made.line].transfer_name(), made.net().get());
        let (total, activity) = self.charges.get_mut(&made.hold).unwrap();
        let is_too_much = made.kind == Refund && activity.refunded() + amount > *total;
        if is_answered.is_none() || is_too_much {
            let kind = made.kind;
            return drop(self.shop.refuse(kind));
        }
        let (reference, status, reversals) = (id.clone(), RefundStatus::Succeeded, Vec::new());
        match made.kind {
            _ if amount == 0 => {}
            Refund => activity.refunds.push(RefundRecord {
                id,
                key,
                line,
                amount,
                status,
            }),
            Payout => {
                assert!(activity.payouts.iter().all(|payout| payout.line != line), "paid twice");
                activity.payouts.push(PayoutRecord {
                    id,
                    line,
                    amount,
                    reversals,
                });
            }
            _ => {
                let payout = activity.payouts.iter_mut().find(|payout| payout.line == line).unwrap();
                payout.reversals.push(ReversalRecord { id, key, amount });
                assert!(payout.reversals.iter().map(|one| one.amount).sum::<u64>() <= payout.amount);
            }
        }
        if is_answered == Some(true) {
            self.act(
                System,
                0,
                &Action::FinishTransfer {
                    transfer: at,
                    reference,
                },
            );
        }
    }

    fn interfere(&mut self, step: &Step) {
        let id = self.new_id();
        let Some((total, activity)) = self.charges.values_mut().next() else {
            return;
        };
        self.has_outside_help |= !matches!(step, Step::FailRefund);
        match *step {
            Step::DashboardRefund(amount) if activity.refunded() + amount <= *total => {
                let (key, line, status) = (String::new(), String::new(), RefundStatus::Succeeded);
                activity.refunds.push(RefundRecord {
                    id,
                    key,
                    line,
                    amount,
                    status,
                });
            }
            Step::Dispute(status, amount) => activity.disputes = disputed(status, amount.min(*total)).disputes,
            Step::FailRefund => {
                (activity.refunds.last_mut().into_iter()).for_each(|own| own.status = RefundStatus::Failed);
            }
            _ => {}
        }
    }

    fn run(&mut self, line: usize, step: &Step) {
        self.shop.now_ms += 2 * HOUR_MS;
        match step {
            Step::Act(role, action) => self.act(*role, line, action),
            Step::Collect(is_paid) => self.collect(*is_paid),
            Step::Call(is_answered) => self.call(*is_answered),
            Step::Read => self.read(),
            Step::Backup => self.backup = Some(self.shop.clone()),
            Step::Restore => {
                if let Some(backup) = self.backup.clone() {
                    let now_ms = self.shop.now_ms;
                    self.shop = Shop { now_ms, ..backup };
                    self.is_restored = true;
                    // Charges that the order has lost are adopted outside the model.
                    self.charges
                        .retain(|hold, _| self.shop.order.payment_with_hold(hold).is_some());
                }
            }
            _ => self.interfere(step),
        }
    }

    fn check(&self) {
        let (order, ledger) = (&self.shop.order, &self.shop.ledger);
        assert_eq!(*ledger, ledger::position(order));
        assert_eq!(
            *order,
            serde_json::from_slice(&serde_json::to_vec(order).unwrap()).unwrap()
        );
        let is_owed = |line: &&Line| line.state().is_unshipped() && line.state() != LineState::Paid;
        let owed: Money = order
            .lines
            .iter()
            .filter(is_owed)
            .map(|line| line.price + line.shipping_fee)
            .sum();
        assert_eq!(ledger.of(Account::Receivable), owed.into());
        for at in order.lines_where(|line| line.is_payable() && line.state() == LineState::AwaitingPayment) {
            let has_base_fee = !order.parcel_lines(at, |other| other.has_base_fee).is_empty();
            assert!(has_base_fee, "line {at} would ship for the additional fee");
        }
        let has_data = |parcel: &Parcel| parcel.address.is_some() || !parcel.tracking_number.is_empty();
        let is_retained = order.personal_data_ms.is_some();
        assert!(
            is_retained || !order.parcels.iter().any(has_data),
            "personal data would never expire"
        );
    }

    /// If two histories give the base fee to different lots, both can spend it. The seller then owes it, which
    /// `check_against_processor` verifies.
    fn check_spending(&mut self) {
        let order = &self.shop.order;
        for (hold, (total, activity)) in self.charges.iter().filter(|_| !self.has_outside_help) {
            for flow in order.flows_of_payment(order.payment_with_hold(hold).unwrap()) {
                let (name, mut own) = (order.lines[flow.line].transfer_name(), activity.clone());
                own.refunds.retain(|refund| refund.line == name);
                own.payouts.retain(|payout| payout.line == name);
                let share = self.shares.entry((hold.clone(), name.clone())).or_default();
                *share = flow.amount.get().max(*share);
                assert!(own.refunded() + own.paid_out() <= *share, "{name} is overdrawn");
            }
            let is_covered = activity.refunded() + activity.paid_out() <= *total;
            assert!(is_covered || self.is_restored, "the operator has paid");
        }
    }

    fn check_against_processor(&mut self) {
        self.read();
        let net = |(total, activity): &(u64, ChargeActivity)| {
            let out = activity.fees() + activity.refunded() + activity.paid_out() + activity.withdrawn();
            i128::from(*total) - i128::from(out)
        };
        let balance: i128 = self.charges.values().map(net).sum();
        assert_eq!(self.shop.ledger.of(Account::ProviderBalance), balance);
        // Whatever the provider lacks, beyond its own fees, is the seller's debt.
        let [debt, fees] = [Account::Debt, Account::ProviderFees].map(|account| self.shop.ledger.of(account));
        assert!(balance + fees >= debt.min(0), "a loss is hidden");
    }
}

fn run_steps(start: usize, steps: &[(usize, Step)]) -> World {
    let mode = if start == 0 {
        PaymentMode::Direct
    } else {
        PaymentMode::Provider
    };
    let terms = SaleTerms {
        processing_bps: 300,
        min_commission: 200.into(),
        ..NEW_TERMS
    };
    let mut world = World {
        shop: Shop::with(LOTS, mode, if start == 1 { TERMS } else { terms }),
        backup: None,
        charges: BTreeMap::new(),
        shares: BTreeMap::new(),
        is_restored: false,
        objects: 0,
        has_outside_help: false,
    };
    // Half of the runs start with delivered lots, which random steps would rarely reach.
    if start >= 2 {
        world.act(System, 0, &win());
        world.collect(true);
        world.backup = Some(world.shop.clone());
        world.act(Seller, 0, &ship("1", Some(&[1])));
        world.act(Buyer, 0, &Action::ConfirmDelivery);
        world.act(System, 0, &release());
    }
    world.check_spending();
    for (line, step) in steps {
        world.run(*line, step);
        world.check();
        world.check_spending();
    }
    world.check_against_processor();
    world
}

#[test]
fn a_payout_is_withdrawn_if_its_money_was_refunded_before_a_restore() {
    let act = |role, action| Step::Act(role, Box::new(action));
    let steps = [
        Step::Backup,
        act(Seller, Action::RefundPart { amount: 6_000 }),
        Step::Call(None),
    ];
    let calls = vec![Step::Call(Some(true)); 2];
    let steps = [&steps[..], &calls, &[Step::Restore], &calls].concat();
    let world = run_steps(2, &Vec::from_iter(steps.into_iter().map(|step| (0, step))));
    let (_, activity) = world.charges.values().next().unwrap();
    assert_eq!(activity.refunded(), 6_000);
    assert!(activity.payouts.iter().all(|payout| payout.line != "lot0.1"));
    assert!(world.shop.order.next_payout_ms().is_some());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn money_is_conserved_and_every_action_is_idempotent(
        start in 0..4_usize,
        steps in proptest::collection::vec((0..LOTS, step()), 1..60),
    ) {
        run_steps(start, &steps);
    }
}
