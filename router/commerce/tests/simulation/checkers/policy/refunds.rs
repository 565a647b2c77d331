//! The processor accepts each refund by its deadline, which counts from the commit that granted it.

use super::refunds_sent;
use crate::{
    checkers::{decode_put, has_ended},
    money::policy::small_limits,
    world::{START_MS, State},
};
use commerce::orders::model::Order;
use std::collections::BTreeMap;

/// For the job's calls, and for its backoff under faults.
const GRACE_MS: u64 = 120_000;
/// A chargeback blocks refunds, and only the hourly sweep finds its end if the webhook is lost.
const SWEEP_MS: u64 = 3_600_000;

/// What an order has granted back from each of its charges.
fn grants(order: &Order) -> BTreeMap<String, i64> {
    let mut sums = BTreeMap::<String, i64>::new();
    for line in &order.lines {
        for part in &line.funding {
            if let Some(hold) = order.payments[part.payment].hold() {
                let granted = if has_ended(line) { part.amount } else { part.refunded };
                *sums.entry(hold.to_owned()).or_default() += granted.get() as i64;
            }
        }
    }
    sums
}

pub(crate) fn check(state: &State, _: &[Order], found: &mut Vec<String>) {
    if !state.has_policy {
        return;
    }
    let mut known = BTreeMap::new();
    for applied in state
        .log
        .iter()
        .filter(|applied| !state.decisions.lost_ms.contains(&applied.at_ms))
    {
        let writes = applied.commit.writes.iter().filter(|write| write.kind == "order");
        for (hold, granted) in writes.filter_map(decode_put::<Order>).flat_map(|order| grants(&order)) {
            if known.insert(hold.clone(), granted).unwrap_or(0) < granted {
                found.extend(check_grant(state, &hold, granted, applied.at_ms));
            }
        }
    }
}

fn check_grant(state: &State, hold: &str, granted: i64, granted_ms: u64) -> Option<String> {
    let charge = &state.processor.intents[hold];
    let blocked_ms = if charge.activity.disputes.is_empty() {
        0
    } else {
        SWEEP_MS
    };
    let owed_ms = granted_ms.max(state.decisions.policy_since_ms);
    let due_ms = owed_ms + small_limits().refund_deadline_ms + blocked_ms + GRACE_MS;
    let journal = state
        .processor
        .movements
        .iter()
        .take_while(|movement| movement.at_ms <= due_ms);
    let returned = refunds_sent(journal, hold) + charge.awarded as i64;
    (returned < granted).then(|| {
        format!(
            "{hold} owed {granted} from {} ms, and had returned {returned} by the deadline at {} ms",
            granted_ms - START_MS,
            due_ms - START_MS
        )
    })
}
