//! The comparison of orders with the records of the card processor.

use super::{compare::*, *};
use auction::{Currency, Money};
use commerce_core::testing::MemoryCluster;
use commerce_orders::{
    order_number,
    records::{LedgerEntry, sortable},
};
use commerce_types::{
    activity::{ChargeActivity, DisputeRecord, PayoutRecord, RefundRecord, RefundStatus},
    cards::{Chargeback, PaymentRef},
    ids::fixed_id,
    payouts::{PayoutReport, PayoutStatus},
};
use order_model::{
    Funding, Line, LineIndex, Order, OrderFormat, Payment, PaymentIndex, PaymentMethod, PaymentState, PayoutState,
    SaleTerms, Stage, Transfer, TransferKind, TransferStatus,
    ledger::{Account, Balances, SellerTotals, position},
};

/// An order of 10,000 won that the charge `pi_1` has paid.
fn paid_order() -> Order {
    let mut order = Order::new(1, fixed_id("sue"), Currency::parse("KRW").unwrap(), None);
    order.lines.push(Line {
        funding: vec![Funding::new(PaymentIndex(0), 10_000.into())],
        ..Line::new(fixed_id("jar"), 1, fixed_id("ann"), 10_000.into(), SaleTerms::default())
    });
    order.lines[0].progress.stage = Stage::Paid;
    order.payments.push(Payment {
        state: PaymentState::Received("pi_1".into()),
        received_ms: Some(500),
        ..Payment::pending(PaymentMethod::Provider, 10_000.into())
    });
    order
}

fn charge(refunded: Money, paid_out: Money) -> ChargeRecord {
    ChargeRecord {
        hold: "pi_1".into(),
        payment: PaymentRef::new(fixed_id("sue"), 1, 0),
        currency: Currency::parse("KRW").unwrap(),
        amount: 10_000,
        activity: ChargeActivity {
            refunds: vec![RefundRecord {
                id: "re_1".into(),
                key: String::new(),
                line: String::new(),
                amount: refunded,
                status: RefundStatus::Succeeded,
            }],
            payouts: vec![PayoutRecord {
                id: "tr_1".into(),
                line: String::new(),
                amount: paid_out,
                reversals: Vec::new(),
            }],
            ..ChargeActivity::default()
        },
    }
}

/// The kinds of the findings, with `?` after those in flight.
fn kinds(charge: &ChargeRecord, order: Option<&Order>) -> String {
    let name = |finding: &Finding| finding.kind.as_str().to_owned() + if finding.is_in_flight { "?" } else { "" };
    Vec::from_iter(compare_charge(charge, order, 7_200_000).iter().map(name)).join(" ")
}

#[test]
fn an_unfinished_call_explains_only_its_own_amount() {
    use TransferKind::{Payout, Refund, Reversal};
    let paid = (Payout, 10_000_u64, true);
    // the order's transfers, of which a tenth is commission | refunded and paid out at the processor | findings
    for (transfers, refunded, paid_out, expected) in [
        (vec![], 0, 0, ""),
        (vec![], 1, 0, "refund"),
        (vec![], 0, 1, "payout"),
        (vec![paid], 0, 9_000, ""),
        (vec![paid], 0, 10_000, "payout"),
        (vec![paid], 0, 0, "payout"),
        (vec![(Payout, 10_000, false)], 0, 0, "payout?"),
        (vec![(Payout, 10_000, false)], 0, 9_000, "payout?"),
        (vec![(Payout, 10_000, false)], 0, 18_000, "payout payout?"),
        (vec![(Payout, 10_000, false)], 500, 0, "refund payout?"),
        (vec![(Refund, 2_000, true)], 0, 0, "refund"),
        (vec![(Refund, 2_000, false)], 2_000, 0, "refund?"),
        (vec![(Refund, 2_000, false)], 4_000, 0, "refund refund?"),
        (
            vec![paid, (Refund, 2_000, true), (Reversal, 2_000, false)],
            2_000,
            7_200,
            "payout?",
        ),
        (
            vec![paid, (Refund, 2_000, true), (Reversal, 2_000, false)],
            2_000,
            7_199,
            "payout payout?",
        ),
        (
            vec![paid, (Refund, 2_000, true), (Reversal, 2_000, true)],
            2_000,
            7_200,
            "",
        ),
    ] {
        let mut order = paid_order();
        order
            .transfers
            .extend(transfers.iter().map(|&(kind, amount, is_done)| Transfer {
                commission: if kind == Refund { 0 } else { amount / 10 }.into(),
                status: if is_done {
                    TransferStatus::Done
                } else {
                    TransferStatus::Pending
                },
                ..Transfer::new(kind, LineIndex(0), "pi_1", amount.into())
            }));
        let found = kinds(&charge(refunded, paid_out), Some(&order));
        assert_eq!(found, expected, "{transfers:?} {refunded} {paid_out}");
    }
}

#[test]
fn a_charge_that_no_order_records_is_a_difference_until_it_is_refunded() {
    let with_payment = |state| {
        let mut order = paid_order();
        order.payments[0].state = state;
        Some(order)
    };
    for (order, refunded, paid_out, expected) in [
        (None, 0, 0, "unrecorded_charge"),
        (None, 9_999, 0, "unrecorded_charge"),
        (None, 10_000, 9_000, "unrecorded_charge"),
        (None, 10_000, 0, ""),
        (
            with_payment(Payment::pending(PaymentMethod::Provider, 1.into()).state),
            0,
            0,
            "unrecorded_charge?",
        ),
        (with_payment(PaymentState::Failed), 0, 0, "unrecorded_charge"),
        (
            with_payment(PaymentState::Received("pi_2".into())),
            0,
            0,
            "unrecorded_charge",
        ),
    ] {
        let found = kinds(&charge(refunded, paid_out), order.as_ref());
        assert_eq!(found, expected, "{order:?} {refunded} {paid_out}");
    }
}

#[test]
fn amounts_currencies_and_chargebacks_must_match() {
    let (mut order, mut other) = (paid_order(), [(); 3].map(|()| charge(0, 0)));
    other[0].amount = 9_999;
    other[1].currency = Currency::parse("JPY").unwrap();
    other[2].activity.disputes.push(DisputeRecord {
        id: "du_1".into(),
        status: Chargeback::Open,
        withdrawn: 10_000,
        fee: 0,
        is_refundable: false,
        reason: String::new(),
        evidence_due_ms: None,
        has_evidence: false,
    });
    let found = other.each_ref().map(|charge| kinds(charge, Some(&order)));
    assert_eq!(found, ["amount", "amount", "chargeback"]);
    let explanation = &compare_charge(&other[0], Some(&order), 0)[0].explanation;
    let start = format!("Order {}, charge pi_1: ", order_number(&fixed_id("jar"), 1));
    assert!(
        explanation.starts_with(&start) && explanation.contains("9999 KRW"),
        "{explanation}"
    );
    order.payments[0].chargeback = Some(Chargeback::Open);
    assert_eq!(kinds(&other[2], Some(&order)), "");
}

#[test]
fn a_refused_or_old_call_and_a_wrong_fee_are_differences() {
    use TransferStatus::{Failed, Pending, Refused};
    // status | when it was requested | recorded fee | findings
    for (status, requested_ms, fee, expected) in [
        (Pending, 7_000_000, Some(320), "payout?"),
        (Pending, 0, Some(320), "stuck"),
        (Refused, 7_000_000, Some(320), "stuck"),
        (Pending, 7_000_000, Some(319), "fee payout?"),
        (Pending, 7_000_000, None, "fee? payout?"),
    ] {
        let (mut order, mut charge) = (paid_order(), charge(0, 0));
        (order.format, charge.activity.fee) = (OrderFormat::V2, Some(320));
        order.payments[0].facts.fee = fee.map(order_model::Money::new);
        order.transfers.push(Transfer {
            status,
            requested_ms: Some(requested_ms),
            ..Transfer::new(TransferKind::Payout, LineIndex(0), "pi_1", 10_000.into())
        });
        assert_eq!(kinds(&charge, Some(&order)), expected);
        (order.transfers[0].kind, order.transfers[0].status) = (TransferKind::Refund, Failed);
        assert!(kinds(&charge, Some(&order)).ends_with("stuck"));
    }
}

#[test]
fn a_failed_refund_is_not_to_be_retried_after_a_late_win() {
    let mut order = paid_order();
    order.transfers.push(Transfer {
        status: TransferStatus::Failed,
        ..Transfer::new(TransferKind::Refund, LineIndex(0), "pi_1", 10_000.into())
    });
    let advice = |order: &Order| compare_charge(&charge(0, 0), Some(order), 0).pop().unwrap().advice;
    assert_eq!(advice(&order), Advice::RetryTransfers((&order.lines[0]).into()));
    let won = r#"{"id": "du_1", "status": "won", "withdrawn": 0, "fee": 0, "is_refundable": false}"#;
    order.payments[0]
        .facts
        .disputes
        .push(serde_json::from_str(won).unwrap());
    assert_eq!(advice(&order), Advice::Investigate);
}

#[test]
fn a_batch_in_flight_explains_only_its_own_amount() {
    let currency = Currency::parse("KRW").unwrap();
    // in flight in the ledger, which has paid 100 | sent and reversed at the provider | whether the finding is in flight
    for (paying, amount, returned, expected) in [
        (0_u64, 100, 0, None),
        (0, 100, 30, Some(false)),
        (50, 100, 0, Some(true)),
        (50, 150, 0, Some(true)),
        (50, 200, 0, Some(false)),
    ] {
        let totals = SellerTotals {
            credit_paid: 100.into(),
            credit_paying: paying.into(),
            ..SellerTotals::default()
        };
        let report = PayoutReport {
            id: "tr_1".into(),
            key: String::new(),
            amount,
            returned,
            currency,
            status: PayoutStatus::Paid,
            created_ms: 0,
        };
        let found = payouts::compare_sent(&fixed_id("sue"), currency, &totals, &[report]);
        assert_eq!(found.as_ref().map(|finding| finding.is_in_flight), expected);
        assert!(found.is_none_or(|finding| finding.advice == Advice::Wait));
    }
}

#[test]
fn a_received_payment_needs_a_charge_of_its_own_order() {
    let (order, mut foreign) = (paid_order(), charge(0, 0));
    assert_eq!(received_payments(&order, 501), []);
    let payment = &received_payments(&order, 500)[0];
    foreign.payment.order = 2;
    let kind = |charge| compare_payment(&order.seller, payment, charge).map(|finding| finding.kind);
    let (own, missing) = (charge(0, 0), Some(FindingKind::MissingCharge));
    assert_eq!([Some(&own), Some(&foreign), None].map(kind), [None, missing, missing]);
}

#[test]
fn escrow_is_compared_in_every_currency_of_either_side() {
    let totals = |amounts: &[(&str, i128)]| amounts.iter().map(|(code, sum)| (code.to_string(), *sum)).collect();
    let ledger = totals(&[("EUR", 0), ("JPY", 3), ("KRW", 5)]);
    let findings = compare_account(
        &fixed_id("sue"),
        Account::Escrow,
        &ledger,
        &totals(&[("KRW", 5), ("USD", 7)]),
    );
    let [yen, dollars] = &findings[..] else {
        panic!("{findings:?}")
    };
    assert!(yen.explanation.contains("is 3 JPY") && dollars.explanation.contains("hold 7 USD"));
}

/// Replaces an order of the seller `sue`, with its ledger entry and the new balance.
async fn save(cx: &Context, order: &Order, sequence: u64) {
    let (records, seller, name) = (&cx.records, &order.seller, sortable(order.id));
    let before = records.get::<Order>(seller, &name).await.unwrap();
    let postings = position(order).minus(&before.map(|stored| position(&stored.value)).unwrap_or_default());
    records.put(seller, &name, order).await.unwrap();
    let add = |balances: Option<Balances>| Ok(balances.unwrap_or_default().plus(&postings));
    records.update(seller, "KRW", add).await.unwrap();
    let entry = LedgerEntry {
        tax: Vec::new(),
        order: order.id,
        cause: None,
        lots: Vec::new(),
        currency: order.currency,
        at_ms: 0,
        postings,
        references: Vec::new(),
        seller_entry: None,
    };
    records.put(seller, &sortable(sequence), &entry).await.unwrap();
}

#[tokio::test]
async fn orders_that_change_between_pages_are_no_ledger_difference() {
    let cx = MemoryCluster::new().context();
    for id in 1..=20 {
        save(&cx, &Order { id, ..paid_order() }, id).await;
    }
    let (mut progress, mut payments) = (ScanProgress::default(), 0);
    for round in 0.. {
        let (seller, since_ms) = (fixed_id("sue"), 0);
        let page = cx
            .call(&ScanOrders {
                seller,
                since_ms,
                progress,
            })
            .await
            .unwrap();
        (progress, payments) = (page.progress, payments + page.payments.len());
        if let Some(ledger) = page.ledger {
            assert_eq!((round, payments, ledger.balances[0]["KRW"]), (2, 20, 160_000));
            return assert_eq!(progress.sums, ledger.balances);
        }
        // One order that is summed already, and one that is not.
        for id in [1 + round, 20 - round] {
            let mut order = Order { id, ..paid_order() };
            order.lines[0].payout = PayoutState::Made;
            save(&cx, &order, 100 * (round + 1) + id).await;
        }
    }
}

#[test]
fn a_charge_whose_order_is_missing_is_not_refunded_without_asking() {
    let findings = super::compare::compare_charge(&charge(0, 0), None, 0);
    assert_eq!(findings[0].advice, super::Advice::Investigate);
}
