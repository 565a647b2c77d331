//! A buyer's saved address and card, with which a win is checked out and charged at the close.
//!
//! This is the record and its rules. `processor::wallets` commits the changes and calls the card processor.

mod provider;

pub use provider::CardProvider;

use crate::{
    context::Context,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::{
    address::Address,
    cards::{ChargeSource, SavedCard},
    error::{Error, Result},
    shipping::Destination,
};
use serde::{Deserialize, Serialize};

/// Card setups that can still save a card. A further one supersedes the oldest.
const MAX_SETUPS: usize = 3;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<Wallet>();
}

/// In an account's partition, with an empty name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Wallet {
    /// Where wins are shipped.
    pub address: Option<Address>,
    /// When an address last gave way to another destination or to none, on a site that ships by destination. Since
    /// format 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_ms: Option<u64>,
    /// The processor that knows the ids below. Since format 3.
    #[serde(skip_serializing_if = "CardProvider::is_default")]
    pub provider: CardProvider,
    /// The card processor's id of the buyer.
    pub customer: Option<String>,
    /// The card that wins are charged to.
    pub card: Option<SavedCard>,
    /// The unfinished setups that began after the card last changed, oldest first. No other setup can change the card.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setups: Vec<PendingSetup>,
}

/// A page of the processor on which the buyer can save a card.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingSetup {
    /// The processor's id of the page.
    pub page: String,
    /// When it was created.
    pub started_ms: u64,
}

impl RecordKind for Wallet {
    const KIND: &'static str = "wallet";
    const FORMAT: u32 = 3;
    const EXPORT: Export = Export::Section("wallet");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;

    fn format(&self) -> u32 {
        if !self.provider.is_default() {
            3
        } else if self.moved_ms.is_some() {
            2
        } else {
            1
        }
    }
}

/// A change to a wallet. Each is idempotent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WalletChange {
    /// Sets or removes the saved address.
    SetAddress(Option<Address>),
    /// Stores the processor's id of the buyer, unless the wallet has one.
    AddCustomer(String),
    /// Records a page that was created for this customer.
    StartSetup {
        /// The processor's id of the buyer.
        customer: String,
        /// The page.
        setup: PendingSetup,
    },
    /// Records that a page has ended, with a card or without.
    FinishSetup {
        /// The processor's id of the page.
        page: String,
        /// The card that the buyer saved there.
        card: Option<SavedCard>,
    },
    /// Removes the saved card.
    RemoveCard,
}

/// An object at the processor that the wallet does not refer to, and that must be deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unused {
    /// A card, by the processor's id.
    Card(String),
    /// A customer, by the processor's id.
    Customer(String),
}

impl Wallet {
    /// Reads a user's wallet, as far as it is [usable](Wallet::usable).
    #[erased::boxed]
    pub async fn of(cx: &Context, user: &Id) -> Result<Wallet> {
        Ok(Wallet::stored(cx, user).await?.usable(cx))
    }

    /// Leaves out a card that the site's processor cannot charge.
    #[must_use]
    pub fn usable(mut self, cx: &Context) -> Wallet {
        if cx.ports.payments.charges().is_some() && !self.provider.is_usable(cx) {
            self.move_to(CardProvider::default());
        }
        self
    }

    /// Forgets all ids of the current processor, and returns its customer.
    pub fn move_to(&mut self, provider: CardProvider) -> Option<Unused> {
        self.provider = provider;
        self.card = None;
        self.setups.clear();
        self.customer.take().map(Unused::Customer)
    }

    /// Reads a user's wallet, whichever processor has its card.
    #[erased::boxed]
    pub async fn stored(cx: &Context, user: &Id) -> Result<Wallet> {
        let stored = cx.records.get::<Wallet>(user, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    /// The saved address's destination.
    #[must_use]
    pub fn destination(&self) -> Option<Destination> {
        self.address.as_ref().map(Destination::from)
    }

    /// The saved card, as the source of a charge.
    #[must_use]
    pub fn charge_source(&self) -> Option<ChargeSource> {
        Some(ChargeSource::SavedCard {
            customer: self.customer.clone()?,
            card: self.card.as_ref()?.id.clone(),
        })
    }

    /// Whether the saved card has this id at the processor.
    pub fn has_card(&self, id: &str) -> bool {
        self.card.as_ref().is_some_and(|card| card.id == id)
    }

    /// Applies a change, and returns what it leaves unused.
    pub fn apply(&mut self, change: WalletChange) -> Result<Option<Unused>> {
        match change {
            WalletChange::SetAddress(address) => self.address = address,
            WalletChange::AddCustomer(customer) => {
                if *self.customer.get_or_insert_with(|| customer.clone()) != customer {
                    return Ok(Some(Unused::Customer(customer)));
                }
            }
            WalletChange::StartSetup { customer, setup } => {
                if self.customer != Some(customer) {
                    return Err(Error::WrongState("the wallet was erased meanwhile".into()));
                }
                if self.setups.iter().all(|known| known.page != setup.page) {
                    self.setups.push(setup);
                    self.setups.drain(..self.setups.len().saturating_sub(MAX_SETUPS));
                }
            }
            WalletChange::FinishSetup { page, card: None } => self.setups.retain(|setup| setup.page != page),
            WalletChange::FinishSetup { page, card: Some(card) } => {
                let unused = match self.setups.iter().position(|setup| setup.page == page) {
                    Some(at) => {
                        self.setups.drain(..=at);
                        self.card.replace(card)
                    }
                    None => Some(card),
                };
                let unused = unused.filter(|card| !self.has_card(&card.id));
                return Ok(unused.map(|card| Unused::Card(card.id)));
            }
            WalletChange::RemoveCard => {
                self.setups.clear();
                return Ok(self.card.take().map(|card| Unused::Card(card.id)));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(page: &str) -> WalletChange {
        let (page, customer) = (page.into(), "cus".into());
        let setup = PendingSetup { page, started_ms: 7 };
        WalletChange::StartSetup { customer, setup }
    }

    /// The page saves a card that has the page's name.
    fn finish(page: &str) -> WalletChange {
        let card = Some(SavedCard {
            id: page.into(),
            brand: "visa".into(),
            last4: "4242".into(),
            fingerprint: String::new(),
        });
        let page = page.into();
        WalletChange::FinishSetup { page, card }
    }

    /// Runs steps such as `+a` (start), `a` (finish) and `-` (remove). Returns the wallet and the unused cards.
    fn run(steps: &str) -> (Wallet, String) {
        let (mut wallet, mut unused) = (Wallet::default(), String::new());
        wallet.apply(WalletChange::AddCustomer("cus".into())).unwrap();
        for step in steps.split(' ') {
            let change = match step.strip_prefix('+') {
                Some(page) => start(page),
                None if step == "-" => WalletChange::RemoveCard,
                None => finish(step),
            };
            if let Some(Unused::Card(card)) = wallet.apply(change).unwrap() {
                unused += &card;
            }
        }
        (wallet, unused)
    }

    #[test]
    fn only_a_setup_that_began_after_the_last_change_saves_its_card() {
        // steps | the card afterwards | the cards to detach
        for (steps, card, unused) in [
            ("+a +a a a", "a", ""),
            ("+a a +b b", "b", "a"),
            ("+a +b a", "a", ""),
            ("+a +b a b", "b", "a"),
            ("+a +b b a", "b", "a"),
            ("+a a +b b a", "b", "aa"),
            ("+a a - a", "", "aa"),
            ("+a - a", "", "a"),
            ("+a - +b a b", "b", "a"),
            ("+a +b +c +d a", "", "a"),
        ] {
            let (wallet, detached) = run(steps);
            let saved = wallet.card.map(|card| card.id).unwrap_or_default();
            assert_eq!((saved.as_str(), detached.as_str()), (card, unused), "{steps}");
        }
    }

    #[test]
    fn the_first_customer_stays() {
        let mut wallet = Wallet::default();
        assert!(wallet.apply(start("a")).is_err(), "a setup needs its customer");
        let mut add = |customer: &str| wallet.apply(WalletChange::AddCustomer(customer.into())).unwrap();
        let unused = [add("one"), add("one"), add("two")];
        assert_eq!(unused, [None, None, Some(Unused::Customer("two".into()))]);
    }

    #[test]
    fn the_stored_format_is_stable() {
        let stored = r#"{"address":null,"customer":"cus","card":{"id":"a","brand":"visa","last4":"4242"},"setups":[{"page":"b","started_ms":7}]}"#;
        assert_eq!(serde_json::to_string(&run("+a a +b").0).unwrap(), stored);
    }

    #[test]
    fn a_wallet_of_another_processor_names_it_in_a_newer_format() {
        let mut wallet = run("+a a +b").0;
        let unused = wallet.move_to(serde_json::from_str(r#""portone""#).unwrap());
        assert_eq!(unused, Some(Unused::Customer("cus".into())));
        assert_eq!(wallet.format(), 3);
        let stored = r#"{"address":null,"provider":"portone","customer":null,"card":null}"#;
        assert_eq!(serde_json::to_string(&wallet).unwrap(), stored);
    }
}
