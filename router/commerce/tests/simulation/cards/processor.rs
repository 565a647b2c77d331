//! The card processor's own books. They follow Stripe's rules, and share no code with the order model.

use super::profile::Profile;
use auction::{Id, Money};
use commerce::ports::{
    cards::{ChargeOutcome, ChargeSource, ChargedLot, PaymentRef, ProviderResult},
    payments::{PaymentError, TransferRequest},
};
use commerce_types::{
    activity::{ChargeActivity, Chargeback, DisputeRecord, PayoutRecord, RefundRecord, RefundStatus, ReversalRecord},
    payouts::PayoutReport,
};
use serde::Deserialize;
use std::collections::BTreeMap;

pub(crate) const DISPUTE_FEE: Money = 1_500;
/// How long a refusal is replayed under its key. It stands for Stripe's 24 hours.
const KEY_LIFETIME_MS: u64 = 1_800_000;

/// A prepared charge.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Intent {
    pub(crate) payment: PaymentRef,
    pub(crate) lots: Vec<ChargedLot>,
    pub(crate) created_ms: u64,
    pub(crate) amount: Money,
    pub(crate) source: ChargeSource,
    pub(crate) outcome: ChargeOutcome,
    pub(crate) activity: ChargeActivity,
    /// A reversal of one of its payouts was refused.
    pub(crate) has_refused_reversal: bool,
    /// What a bank has awarded the buyer, even if it has changed its decision since.
    pub(crate) awarded: Money,
}

/// Why the operator's balance has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) enum Cause {
    Charge,
    Fee,
    /// A refund that the site has asked for, or its return by the bank.
    Refund,
    DashboardRefund,
    Payout,
    Reversal,
    DashboardReversal,
    Chargeback,
    /// A payout from a seller's balance, or its return.
    Credit,
}

/// One change of the operator's balance.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Movement {
    pub(crate) cause: Cause,
    pub(crate) seller: Id,
    /// The charge. Empty for a credit.
    pub(crate) hold: String,
    pub(crate) net: i64,
    pub(crate) at_ms: u64,
}

/// A seller's account.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(crate) struct Account {
    pub(crate) onboarded_ms: u64,
    /// Negative only with connected reserves.
    pub(crate) balance: i64,
    /// How often money has left it without a request of the site.
    pub(crate) outside_debits: u64,
    /// Its batches are only accepted at first.
    pub(crate) defers_batches: bool,
    /// It refuses payouts, although the site believes that it is ready.
    pub(crate) is_restricted: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(crate) struct Processor {
    #[serde(skip)]
    profile: Profile,
    /// The site has another name than that in its charges.
    pub(crate) is_site_renamed: bool,
    pub(crate) now_ms: u64,
    /// One that has succeeded is a charge, whose hold has the same name.
    pub(crate) intents: BTreeMap<String, Intent>,
    pub(crate) accounts: BTreeMap<Id, Account>,
    pub(crate) credits: Vec<(Id, PayoutReport)>,
    pub(crate) movements: Vec<Movement>,
    /// When each charge's refunds, reversals or disputes changed.
    pub(crate) changes: Vec<(u64, String)>,
    /// The time and the arguments of the request that was refused under each key.
    refusals: BTreeMap<String, (u64, String)>,
    /// How many pages of its intents it has listed.
    pub(crate) list_calls: u64,
    #[serde(skip)]
    pub(crate) tax: super::tax::TaxService,
    /// It fails every call.
    pub(crate) is_down: bool,
    /// It refuses every charge because of the operator's account.
    pub(crate) refuses_charges: bool,
    /// The longest delay before a call takes effect, and again before its response.
    pub(crate) latency_ms: u64,
    /// A reversal can overdraw a seller's account, at the operator's cost.
    pub(crate) has_connected_reserves: bool,
    /// The charges whose reversal overdrew an account only because it raced with another reversal.
    pub(crate) raced_reversals: Vec<String>,
    /// New refunds stay pending.
    pub(crate) is_short_of_funds: bool,
}

pub(crate) fn payout_account(seller: &Id) -> String {
    format!("account-{seller}")
}

fn refund_response(refund: &RefundRecord) -> ProviderResult<String> {
    match refund.status {
        RefundStatus::Succeeded => Ok(refund.id.clone()),
        RefundStatus::Pending => Err(PaymentError::Pending("insufficient_funds".into())),
        RefundStatus::Failed => Err(PaymentError::Refused("the refund has failed".into())),
    }
}

impl Processor {
    pub(crate) fn new(profile: Profile) -> Processor {
        Processor {
            profile,
            ..Processor::default()
        }
    }

    pub(crate) fn dispute_fee(&self) -> Money {
        if self.profile.has_books() { DISPUTE_FEE } else { 0 }
    }

    /// The intents that have succeeded.
    pub(crate) fn charges(&self) -> impl Iterator<Item = (&String, &Intent)> {
        let intents = self.intents.iter();
        intents.filter(|(_, intent)| matches!(intent.outcome, ChargeOutcome::Paid(_)))
    }

    /// The sum of the selected changes of the operator's balance.
    pub(crate) fn sum(&self, is_selected: impl Fn(&Movement) -> bool) -> i64 {
        let selected = self.movements.iter().filter(|movement| is_selected(movement));
        selected.map(|movement| movement.net).sum()
    }

    fn intent(&mut self, name: &str) -> &mut Intent {
        self.intents.get_mut(name).unwrap()
    }

    fn book(&mut self, cause: Cause, hold: &str, net: i64) {
        self.movements.push(Movement {
            cause,
            seller: self.intents[hold].payment.seller.clone(),
            hold: hold.into(),
            net,
            at_ms: self.now_ms,
        });
    }

    fn book_change(&mut self, cause: Cause, hold: &str, net: i64) -> String {
        self.book(cause, hold, net);
        self.changes.push((self.now_ms, hold.into()));
        format!("object-{}", self.movements.len())
    }

    /// Gives an unfinished charge its outcome, and returns the outcome that it has afterwards.
    pub(crate) fn finish(&mut self, name: &str, outcome: impl FnOnce(&ChargeSource) -> ChargeOutcome) -> ChargeOutcome {
        let intent = self.intent(name);
        if intent.outcome == ChargeOutcome::Pending {
            intent.outcome = outcome(&intent.source);
            if matches!(intent.outcome, ChargeOutcome::Paid(_)) {
                let (amount, fee) = (intent.amount, intent.amount * 29 / 1_000 + 30);
                self.book(Cause::Charge, name, amount as i64);
                if self.profile.has_books() {
                    self.intent(name).activity.fee = Some(fee);
                    self.book(Cause::Fee, name, -(fee as i64));
                }
            }
        }
        self.intents[name].outcome.clone()
    }

    /// Refuses a request if it is not allowed, or was refused before under the same key.
    fn admit(&mut self, key: &str, arguments: String, is_allowed: bool) -> ProviderResult<()> {
        let refusal = Err(PaymentError::Refused("not allowed".into()));
        let earlier = self.refusals.get(key);
        match earlier.filter(|(at_ms, _)| self.now_ms < at_ms + KEY_LIFETIME_MS) {
            Some((_, earlier)) if *earlier != arguments => Err(PaymentError::Unavailable),
            Some(_) => refusal,
            None if is_allowed => Ok(()),
            None => {
                self.refusals.insert(key.into(), (self.now_ms, arguments));
                refusal
            }
        }
    }

    /// What can still be refunded. Nothing can during a chargeback.
    pub(crate) fn refundable(&self, hold: &str) -> Money {
        let Intent { amount, activity, .. } = &self.intents[hold];
        let mut disputes = activity.disputes.iter();
        match disputes.any(|dispute| dispute.status == Chargeback::Open && !dispute.is_refundable) {
            true => 0,
            false => amount.saturating_sub(activity.refunded() + activity.withdrawn()),
        }
    }

    fn add_refund(&mut self, cause: Cause, hold: &str, (key, line): (&str, &str), amount: Money) -> RefundRecord {
        let is_pending = self.is_short_of_funds && cause == Cause::Refund;
        let refund = RefundRecord {
            id: self.book_change(cause, hold, -(amount as i64)),
            key: key.into(),
            line: line.into(),
            amount,
            status: if is_pending {
                RefundStatus::Pending
            } else {
                RefundStatus::Succeeded
            },
        };
        self.intent(hold).activity.refunds.push(refund.clone());
        refund
    }

    /// Completes the pending refunds, and returns their charges.
    pub(crate) fn add_funds(&mut self) -> Vec<String> {
        self.is_short_of_funds = false;
        let mut holds = Vec::new();
        for (hold, intent) in &mut self.intents {
            let refunds = intent.activity.refunds.iter_mut();
            for refund in refunds.filter(|refund| refund.status == RefundStatus::Pending) {
                refund.status = RefundStatus::Succeeded;
                self.changes.push((self.now_ms, hold.clone()));
                holds.push(hold.clone());
            }
        }
        holds
    }

    pub(crate) fn refund(&mut self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        let mut refunds = self.intents[request.hold].activity.refunds.iter();
        if let Some(made) = refunds.find(|made| made.key == request.key) {
            return refund_response(made);
        }
        let is_allowed = request.amount <= self.refundable(request.hold);
        self.admit(request.key, format!("{request:?}"), is_allowed)?;
        refund_response(&self.add_refund(Cause::Refund, request.hold, (request.key, request.line), request.amount))
    }

    /// Refunds as much of `amount` as is possible.
    pub(crate) fn refund_in_dashboard(&mut self, hold: &str, amount: Money) {
        let amount = amount.min(self.refundable(hold));
        if amount > 0 {
            self.add_refund(Cause::DashboardRefund, hold, ("", ""), amount);
        }
    }

    /// The bank returns a charge's latest refund.
    pub(crate) fn fail_refund(&mut self, hold: &str) {
        let mut refunds = self.intent(hold).activity.refunds.iter_mut();
        if let Some(refund) = refunds.rfind(|refund| refund.status == RefundStatus::Succeeded) {
            refund.status = RefundStatus::Failed;
            let cause = if refund.key.is_empty() {
                Cause::DashboardRefund
            } else {
                Cause::Refund
            };
            let amount = refund.amount as i64;
            self.book_change(cause, hold, amount);
        }
    }

    pub(super) fn deposit(&mut self, seller: &Id, key: &str, destination: &str, amount: Money) -> ProviderResult<()> {
        assert_eq!(destination, payout_account(seller));
        let is_allowed = self.accounts.get(seller).is_some_and(|account| !account.is_restricted);
        self.admit(key, amount.to_string(), is_allowed)?;
        self.accounts.get_mut(seller).unwrap().balance += amount as i64;
        Ok(())
    }

    /// A lot has at most one payout from each charge.
    pub(crate) fn pay_out(&mut self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        let (intent, amount) = (&self.intents[request.hold], request.amount - request.commission);
        match intent.activity.payouts.iter().find(|made| made.line == request.line) {
            _ if amount == 0 => return Ok(String::new()),
            Some(made) if made.amount == amount => return Ok(made.id.clone()),
            Some(_) => return Err(PaymentError::Unavailable),
            None => {}
        }
        self.deposit(&intent.payment.seller.clone(), request.key, request.destination, amount)?;
        self.book(Cause::Payout, request.hold, -(amount as i64));
        let id = format!("object-{}", self.movements.len());
        self.intent(request.hold).activity.payouts.push(PayoutRecord {
            id: id.clone(),
            line: request.line.into(),
            amount,
            reversals: Vec::new(),
        });
        Ok(id)
    }

    /// How much of a payout can be taken back, given what its seller still has.
    fn reversible(&self, hold: &str, payout: usize, account: &Account) -> Money {
        let payout = &self.intents[hold].activity.payouts[payout];
        let reversed: Money = payout.reversals.iter().map(|reversal| reversal.amount).sum();
        (payout.amount - reversed).min(account.balance.max(0) as Money)
    }

    /// The account of a charge's seller.
    pub(crate) fn account_of(&self, hold: &str) -> &Account {
        &self.accounts[&self.intents[hold].payment.seller]
    }

    fn add_reversal(&mut self, cause: Cause, hold: &str, payout: usize, key: &str, amount: Money) -> String {
        let (id, seller) = (
            self.book_change(cause, hold, amount as i64),
            &self.intents[hold].payment.seller,
        );
        let account = self.accounts.get_mut(seller).unwrap();
        account.balance -= amount as i64;
        account.outside_debits += u64::from(cause == Cause::DashboardReversal);
        self.intent(hold).activity.payouts[payout]
            .reversals
            .push(ReversalRecord {
                id: id.clone(),
                key: key.into(),
                amount,
            });
        id
    }

    /// With connected reserves, the only check of the balance is against what the client has `seen` in an earlier call.
    pub(crate) fn reverse(&mut self, request: &TransferRequest<'_>, seen: Option<Account>) -> ProviderResult<String> {
        let (hold, amount) = (request.hold, request.amount - request.commission);
        let payouts = &self.intents[hold].activity.payouts;
        let Some(payout) = payouts.iter().position(|made| made.line == request.line) else {
            return Err(PaymentError::Refused("there is no such payout".into()));
        };
        if let Some(made) = payouts[payout].reversals.iter().find(|made| made.key == request.key) {
            return Ok(made.id.clone());
        }
        let current = self.account_of(hold).clone();
        let checked = seen.as_ref().unwrap_or(&current);
        let is_allowed = amount <= self.reversible(hold, payout, checked);
        self.intent(hold).has_refused_reversal |= !is_allowed;
        self.admit(request.key, amount.to_string(), is_allowed)?;
        if amount as i64 > current.balance.max(0) && checked.outside_debits == current.outside_debits {
            self.raced_reversals.push(hold.into());
        }
        Ok(self.add_reversal(Cause::Reversal, hold, payout, request.key, amount))
    }

    /// Reverses as much of `amount` of a charge's first payout as is possible.
    pub(crate) fn reverse_in_dashboard(&mut self, hold: &str, amount: Money) {
        let has_payout = !self.intents[hold].activity.payouts.is_empty();
        let amount = if has_payout {
            amount.min(self.reversible(hold, 0, self.account_of(hold)))
        } else {
            0
        };
        if amount > 0 {
            self.add_reversal(Cause::DashboardReversal, hold, 0, "", amount);
        }
    }

    pub(crate) fn warn_of_fraud(&mut self, hold: &str) {
        self.intent(hold).activity.has_fraud_warning = true;
        self.changes.push((self.now_ms, hold.into()));
    }

    /// Opens a chargeback over an amount, even if that has been refunded, or an inquiry if the amount is 0. Returns
    /// `false` if the charge has been disputed before.
    pub(crate) fn open_dispute(&mut self, hold: &str, amount: Money) -> bool {
        let Intent { activity, .. } = &self.intents[hold];
        let is_closed_inquiry = |dispute: &DisputeRecord| dispute.is_refundable && dispute.status == Chargeback::Won;
        if !activity.disputes.iter().all(is_closed_inquiry) {
            return false;
        }
        let (withdrawn, fee) = (
            amount.min(self.intents[hold].amount),
            if amount > 0 { self.dispute_fee() } else { 0 },
        );
        let id = self.book_change(Cause::Chargeback, hold, -(withdrawn as i64));
        self.book(Cause::Fee, hold, -(fee as i64));
        self.intent(hold).activity.disputes.push(DisputeRecord {
            id,
            status: Chargeback::Open,
            withdrawn,
            fee,
            is_refundable: amount == 0,
            reason: String::new(),
            evidence_due_ms: None,
            has_evidence: false,
        });
        true
    }

    /// Decides a charge's open dispute, or turns a lost one into a late win. Its fee is not returned.
    pub(crate) fn decide_dispute(&mut self, hold: &str, status: Chargeback) {
        let intent = self.intent(hold);
        let dispute = intent.activity.disputes.last_mut().unwrap();
        if status == Chargeback::Lost {
            intent.awarded = dispute.withdrawn;
        }
        dispute.status = status;
        let returned = if status == Chargeback::Won {
            std::mem::take(&mut dispute.withdrawn)
        } else {
            0
        };
        self.book_change(Cause::Chargeback, hold, returned as i64);
    }
}
