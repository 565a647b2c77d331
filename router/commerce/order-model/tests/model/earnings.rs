//! Lots that are paid from the seller's balance, and the batches that pay it.

use super::*;
use commerce_types::payouts::{PayoutReport, PayoutStatus};
use order_model::{
    batches::{BatchState, BatchStatus, NewBatch, PayoutBatch},
    ledger::SellerTotals,
    outlook::{Bucket, Outlook},
};

fn available() -> Shop {
    let mut shop = Shop::charged(1, BALANCE_TERMS);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.now_ms = 48 * HOUR_MS - 1;
    assert!(shop.ok(System, 0, release()).is_empty());
    shop.now_ms += 1;
    shop
}

/// What a batch may send if other sales have added 50,000 to the balance.
fn payable(shop: &Shop) -> u64 {
    let balance = Money::from_balance(50_000 + shop.ledger.of(Account::Debt));
    Outlook::of_order(&shop.order, shop.now_ms)
        .split(balance, shop.now_ms)
        .payable
        .get()
}

#[test]
fn earnings_need_no_call_and_their_refund_needs_no_reversal() {
    let mut shop = available();
    assert_eq!(shop.ok(System, 0, release()), [EventKind::EarningsCredited]);
    assert!(shop.order.is_open() && !shop.order.has_provider_call());
    assert_eq!(shop.ok(System, 0, Action::MarkPaidOut), [EventKind::PaidOut]);
    assert!(shop.ok(System, 0, Action::MarkPaidOut).is_empty());
    assert_eq!(shop.money(), [0, 0, 12_000, 13_000]);
    assert!(!shop.order.is_open());

    shop.ok(Seller, 0, Action::RefundInFull);
    shop.ok(System, 0, Action::FundRefunds);
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
    assert_eq!(shop.money(), [0; 4]);
    assert_eq!(Outlook::of_order(&shop.order, shop.now_ms), Outlook::default());
}

#[test]
fn earnings_that_a_debt_takes_await_no_batch() {
    let events = available().ok(System, 0, release_with_debt(20_000));
    assert_eq!(
        events,
        [EventKind::EarningsCredited, EventKind::DebtRepaid, EventKind::PaidOut]
    );
}

#[test]
fn a_dispute_withholds_credited_earnings_once_and_the_reserve_ends_on_time() {
    let mut shop = available();
    shop.ok(System, 0, release());
    assert_eq!(payable(&shop), 60_800);
    shop.observe(&disputed(Chargeback::Open, 5_000));
    assert_eq!(payable(&shop), 50_000);
    assert!(shop.ok(System, 0, Action::MarkPaidOut).is_empty());
    shop.observe(&disputed(Chargeback::Won, 5_000));
    shop.now_ms += 240 * HOUR_MS - 1;
    assert_eq!(payable(&shop), 60_800);
    shop.now_ms += 1;
    assert_eq!(payable(&shop), 62_000);
}

#[test]
fn staff_release_a_reserve_that_an_inquiry_withholds_after_the_batch() {
    let mut shop = available();
    shop.ok(System, 0, release());
    shop.ok(System, 0, Action::MarkPaidOut);
    shop.observe(&inquiry());
    shop.now_ms += 240 * HOUR_MS;
    assert_eq!(payable(&shop), 60_800);
    shop.ok(Operator, 0, Action::ReleasePayout);
    assert_eq!(payable(&shop), 62_000);
}

#[test]
fn a_sum_of_outlooks_does_not_grow_with_the_number_of_lots() {
    let first = available();
    let mut sum = Outlook::default();
    for hour in 0..500 {
        let mut shop = first.clone();
        shop.now_ms += hour * HOUR_MS;
        shop.ok(System, 0, release());
        sum.replace(
            &Outlook::default(),
            &Outlook::of_order(&shop.order, shop.now_ms),
            shop.now_ms,
        );
        assert!(sum.iter().count() <= 92);
    }
    assert_eq!(sum.of(Bucket::Unsent), 500 * 10_800);
}

/// A balance of 700 in earnings and a staff credit of 300.
struct Book {
    state: BatchState,
    totals: SellerTotals,
    batch: Option<PayoutBatch>,
    report: PayoutReport,
}

impl Book {
    fn requested() -> Book {
        let mut state = BatchState::default();
        let mut totals = SellerTotals {
            credited: Money::new(300),
            ..SellerTotals::default()
        };
        let seller = fixed_id("seller");
        let currency = Currency::parse("KRW").unwrap();
        let new = NewBatch {
            seller: &seller,
            currency,
            amount: Money::new(1_000),
            beyond_lots: Money::new(300),
            now_ms: 0,
        };
        state.request(&mut totals, new, "account");
        let report = PayoutReport {
            id: "payout".into(),
            key: state.requested.as_ref().unwrap().key.clone(),
            amount: 1_000,
            returned: 0,
            currency,
            status: PayoutStatus::Paid,
            created_ms: 0,
        };
        Book {
            state,
            totals,
            batch: None,
            report,
        }
    }

    /// Returns the balance, what is being paid, and what has been paid.
    fn observe(&mut self, status: PayoutStatus, returned: u64) -> [i128; 3] {
        let report = PayoutReport {
            status,
            returned,
            ..self.report.clone()
        };
        self.batch = Some(self.state.adopt(&mut self.totals, self.batch.take(), &report, 0));
        let position = self.totals.position();
        [
            700 + position.of(Account::Debt),
            position.of(Account::Escrow),
            position.of(Account::SellerCash),
        ]
    }
}

#[test]
fn a_batch_can_fail_after_it_was_paid_and_no_old_report_undoes_that() {
    let mut book = Book::requested();
    assert_eq!(book.observe(PayoutStatus::Accepted, 0), [0, 1_000, 0]);
    assert_eq!(book.state.paid_ms, None);
    assert_eq!(book.observe(PayoutStatus::Paid, 0), [0, 0, 1_000]);
    assert_eq!(book.observe(PayoutStatus::Accepted, 0), [0, 0, 1_000]);
    assert_eq!(book.observe(PayoutStatus::Failed("closed".into()), 0), [1_000, 0, 0]);
    assert!(book.state.is_paused("account") && !book.state.is_paused("another"));
    book.state.resume();
    assert_eq!(book.observe(PayoutStatus::Paid, 0), [1_000, 0, 0]);
    assert!(!book.state.is_paused("account"));
    assert_eq!(book.batch.unwrap().status, BatchStatus::Failed);
}

#[test]
fn a_reversal_cancels_only_the_staffs_credit_and_only_once() {
    let mut book = Book::requested();
    assert_eq!(book.observe(PayoutStatus::Paid, 300), [0, 0, 700]);
    assert!(!book.state.is_paused("account"));
    assert_eq!(book.observe(PayoutStatus::Paid, 500), [200, 0, 500]);
    assert!(book.state.is_paused("another"));

    let mut charged_back = Book::requested();
    charged_back.totals.charged = Money::new(300);
    assert_eq!(charged_back.observe(PayoutStatus::Paid, 300), [0, 0, 700]);
}

#[test]
fn a_withdrawn_request_that_arrives_late_is_adopted_before_the_next_one() {
    let mut book = Book::requested();
    book.state.withdraw(&mut book.totals, 5);
    assert_eq!(book.totals.credit_paying, 0);
    assert_eq!(book.state.next_ms(0), 60_005);
    assert_eq!(book.observe(PayoutStatus::Paid, 0), [0, 0, 1_000]);
}

fn marked_and_delivered(covers_marked_payments: bool) -> Shop {
    let mut terms = BALANCE_TERMS;
    terms.earnings = terms.earnings.map(|earnings| EarningTerms {
        covers_marked_payments,
        ..earnings
    });
    let mut shop = Shop::with(1, PaymentMode::Direct, terms);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(
        Role::Operator,
        0,
        Action::MarkPaid {
            reference: "pay_1".into(),
            amount: None,
        },
    );
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.now_ms = 48 * HOUR_MS;
    shop
}

#[test]
fn a_marked_payment_is_credited_once_and_its_refunds_debit_the_balance() {
    let mut shop = marked_and_delivered(true);
    assert_eq!(shop.ok(System, 0, release()), [EventKind::EarningsCredited]);
    assert!(shop.ok(System, 0, release()).is_empty());
    assert_eq!(shop.money(), [0, 0, 12_000, 0]);
    assert_eq!(payable(&shop), 60_800);
    shop.ok(Role::Operator, 0, Action::RefundPart { amount: 1_000 });
    assert_eq!(shop.money(), [0, 0, 11_100, 0]);
    shop.ok(Role::Operator, 0, Action::RefundInFull);
    assert_eq!(shop.ledger.of(Account::Debt), 0);
    assert!(!shop.order.has_provider_call());
}

#[test]
fn a_marked_payment_of_a_lot_from_before_bank_files_is_left_to_the_operator() {
    let mut shop = marked_and_delivered(false);
    assert!(shop.ok(System, 0, release()).is_empty());
    assert_eq!(shop.money(), [13_000, 0, 0, 0]);
}
