//! Compares an account's holder with the bank's records.

use super::validate;
use crate::provider::with_timeout;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    payout_accounts::BankDetails,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    payouts::HolderLookup,
};
use serde::{Deserialize, Serialize};

/// Each lookup reveals whether a name belongs to an account number.
const LOOKUPS_PER_DAY: u32 = 20;
const DAY_MS: u64 = 86_400_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<HolderLookups>().operation::<CountLookup>();
}

/// The holder's name at the bank. `None` if it cannot be looked up.
pub(super) async fn confirm(cx: &Context, seller: &Id, details: &BankDetails) -> Result<Option<String>> {
    let Some(holders) = cx
        .ports
        .payments
        .account_holders()
        .filter(|_| !details.bank_code.is_empty())
    else {
        return Ok(None);
    };
    cx.call(&CountLookup(seller.clone())).await?;
    match with_timeout(cx, holders.holder_of(&details.bank_code, &details.number)).await? {
        HolderLookup::Found(name) if validate::is_held_by(&name, &details.holder) => Ok(Some(name)),
        HolderLookup::Found(_) => Err(Error::invalid(
            "holder",
            "is not the name that the bank has for this account",
        )),
        HolderLookup::NoAccount => Err(Error::invalid("number", "the bank has no such account")),
        HolderLookup::Unsupported => Ok(None),
    }
}

/// A seller's lookups in one window of a day. In their partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
struct HolderLookups {
    count: u32,
    until_ms: u64,
}

impl RecordKind for HolderLookups {
    const KIND: &'static str = "bank_holder_lookups";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only a counter");
    const ERASURE: Erasure = Erasure::Keep("only a counter, which a new account must not reset");
    const RETENTION: Retention = Retention::Permanent;
}

impl HolderLookups {
    fn add(&mut self, now_ms: u64) -> Result<()> {
        if now_ms >= self.until_ms {
            self.count = 0;
            self.until_ms = now_ms + DAY_MS;
        }
        if self.count >= LOOKUPS_PER_DAY {
            let why = format!("at most {LOOKUPS_PER_DAY} bank accounts can be checked a day; try again tomorrow");
            return Err(Error::Limit(why));
        }
        self.count += 1;
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct CountLookup(Id);

#[erased::boxed]
impl Operation for CountLookup {
    const NAME: &'static str = "bank.count_lookup";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut lookups = tx.get::<HolderLookups>("").await?.unwrap_or_default();
        lookups.add(tx.now_ms())?;
        tx.put("", &lookups).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_keeps_its_stored_format() {
        let stored = r#"{"count":3,"until_ms":1800086400000}"#;
        let lookups: HolderLookups = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&lookups).unwrap(), stored);
    }

    #[test]
    fn lookups_stop_at_the_daily_limit_and_resume_a_day_after_the_first() {
        let mut lookups = HolderLookups::default();
        for now_ms in 0..u64::from(LOOKUPS_PER_DAY) {
            lookups.add(now_ms).unwrap();
        }
        assert!(matches!(lookups.add(DAY_MS - 1), Err(Error::Limit(_))));
        assert_eq!(lookups.add(DAY_MS), Ok(()));
    }
}
