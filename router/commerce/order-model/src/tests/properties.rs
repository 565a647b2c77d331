//! Invariants that hold after any sequence of actions by any roles.

use super::*;
use commerce_types::cards::Chargeback;
use proptest::prelude::*;

const LOTS: usize = 3;

fn action() -> impl Strategy<Value = (Role, Action)> {
    use Role::{Buyer, Operator, Seller, System};
    let others = proptest::sample::subsequence(Vec::from_iter(0..LOTS), 0..=LOTS);
    (others, 0..3_usize, any::<bool>(), 0..32_usize).prop_map(|(others, index, flag, choice)| {
        let (method, reference, amount) = ("card".to_owned(), "tx".to_owned(), None);
        let result = if flag {
            Authorization::Held(format!("hold{index}"))
        } else {
            Authorization::Declined
        };
        match choice {
            0..=3 => (Buyer, checkout(&others)),
            4 => (Buyer, Action::Pay { method, amount }),
            5 => (Buyer, Action::PayWithoutCheckout { method }),
            6 => (Buyer, report()),
            7 | 8 => (Seller, confirm(None)),
            9 => (Operator, Action::MarkPaid { reference, amount }),
            10 => (Seller, Action::RejectPayment),
            11 => (Seller, ship("1", flag.then_some(&others[..]))),
            12 => (Buyer, Action::ConfirmDelivery),
            13 => (Seller, Action::Settle),
            14 => (if flag { Buyer } else { Seller }, Action::Cancel),
            15 => (Operator, Action::ConfirmRefund),
            16 => (Buyer, Action::OpenDispute),
            17 => (Operator, Action::ResolveDispute { refund: flag }),
            18..=20 => (System, Action::FinishAuthorization { payment: index, result }),
            21 | 22 => (System, Action::FinishTransfer { transfer: index }),
            23 => (System, if flag { Action::Expire } else { Action::Supersede }),
            24 | 25 => (System, release()),
            26 => (System, Action::FinishTransfer { transfer: index + 3 }),
            27 | 28 => (
                Operator,
                Action::RefundPart {
                    amount: [700, 6_000, 10_200][index],
                },
            ),
            29 => (Seller, Action::RefundInFull),
            30 => {
                let status = [Chargeback::Open, Chargeback::Won, Chargeback::Lost][index];
                (
                    System,
                    Action::RecordChargeback {
                        payment: usize::from(flag),
                        status,
                    },
                )
            }
            _ => (System, Action::ErasePersonalData { is_deferrable: flag }),
        }
    })
}

fn check_invariants(shop: &Shop) {
    let (order, ledger) = (&shop.order, &shop.ledger);
    assert_eq!(ledger.iter().map(|(_, amount)| amount).sum::<i128>(), 0);
    let owed = order
        .lines
        .iter()
        .filter(|line| line.state.is_unshipped() && line.state != LineState::Paid);
    assert_eq!(
        ledger.of(Account::Receivable),
        owed.map(|line| i128::from(line.total())).sum::<i128>()
    );
    assert!(ledger.of(Account::Escrow) >= 0 && ledger.of(Account::SellerCash) >= 0);
    for (at, payment) in order.payments.iter().enumerate() {
        let parts = order
            .lines
            .iter()
            .flat_map(|line| &line.funding)
            .filter(|part| part.payment == at);
        let expected = if payment.status == PaymentStatus::Failed {
            0
        } else {
            payment.amount
        };
        assert_eq!(parts.map(|part| part.amount).sum::<Money>(), expected, "payment {at}");
    }
    for (at, line) in order.lines.iter().enumerate() {
        let funded: Money = line.funding.iter().map(|part| part.amount).sum();
        assert!(line.funding.is_empty() || funded == line.total(), "line {at}");
        for kind in [TransferKind::Payout, TransferKind::Refund] {
            let transfers = order
                .transfers
                .iter()
                .filter(|made| (made.line, made.kind) == (at, kind));
            assert!(
                transfers.map(|made| made.amount).sum::<Money>() <= funded,
                "line {at}: {kind:?}"
            );
        }
        let sum = |kind| {
            let own = order
                .transfers
                .iter()
                .filter(|made| (made.line, made.kind) == (at, kind));
            own.map(|made| made.amount - made.commission).sum::<Money>()
        };
        assert!(sum(TransferKind::Reversal) <= sum(TransferKind::Payout), "line {at}");
        if line.is_payable() && line.state == LineState::AwaitingPayment {
            let has_base_fee = !order.parcel_lines(at, |other| other.has_base_fee).is_empty();
            assert!(has_base_fee, "line {at} would ship for the additional fee");
        }
    }
    let holds_data = order
        .parcels
        .iter()
        .any(|parcel| parcel.address.is_some() || !parcel.tracking_number.is_empty());
    assert!(
        !holds_data || order.personal_data_ms.is_some(),
        "personal data would never expire"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn money_is_conserved_and_every_action_is_idempotent(
        is_direct in any::<bool>(),
        steps in proptest::collection::vec((0..LOTS, action()), 1..40),
    ) {
        let mut shop = Shop::new(LOTS, if is_direct { PaymentMode::Direct } else { PaymentMode::Provider });
        for (line, (role, action)) in steps {
            shop.now_ms += 2 * HOUR_MS;
            if shop.act(role, line, action.clone()).is_err() {
                continue;
            }
            check_invariants(&shop);
            // A tracking number that a pending erasure removed at once is entered again by the repeat. A partial
            // refund is recognized only by its request id.
            if !matches!(action, Action::Ship { .. } | Action::RefundPart { .. }) {
                let mut repeated = shop.clone();
                let events = repeated.act(role, line, action.clone()).unwrap_or_default();
                prop_assert_eq!((events, &repeated.order), (vec![], &shop.order), "{:?}", action);
            }
        }
    }
}
