//! An account's e-mail address and preferences. The address never authenticates anyone.
//!
//! A [`Mailbox`] comes only from an identity provider that has verified it, or from a code that was sent to it. The
//! user types that code where they are signed in. A link would also be followed by mail scanners, and by a stranger
//! whose address was entered.

use super::{Activity, Channel, NoticeTopic, preferences::Preferences};
use crate::{
    context::{Context, Transaction},
    ports::mail::Locale,
    records::{Erasure, Export, RecordKind, Retention},
};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    ids::{is_registered, short_hash},
};
use serde::{Deserialize, Serialize};

const CODE_LIFETIME_MS: u64 = 30 * 60_000;
const GUESSES_PER_CODE: u32 = 5;
const CODES_PER_DAY: usize = 5;
const DAY_MS: u64 = 86_400_000;

/// Whether this is one plain ASCII address (an RFC 5321 dot-string at a host name), which every SMTP server takes.
#[must_use]
pub fn is_address(text: &str) -> bool {
    let is_dotted = |text: &str, symbols: &[u8]| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || symbols.contains(&byte);
        text.split('.')
            .all(|part| !part.is_empty() && part.bytes().all(is_allowed))
    };
    // Some relays route by `%` and `!`, and `?` could start an encoded word.
    text.split_once('@').is_some_and(|(local, domain)| {
        let fits = text.len() <= 254 && local.len() <= 64;
        fits && is_dotted(local, b"#$&'*+-/=^_`{|}~") && is_dotted(domain, b"-") && domain.contains('.')
    })
}

/// Why e-mail has not reached an address, from the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryProblem {
    /// One e-mail was not delivered, for example to a full mailbox. Later ones are still sent.
    SoftBounce,
    /// The mailbox does not exist.
    HardBounce,
    /// The recipient has reported an e-mail as spam.
    Complaint,
}

/// A verified address.
#[derive(Clone, Serialize, Deserialize)]
pub struct Mailbox {
    /// The address.
    pub address: String,
    /// After a hard bounce or a complaint, it gets no e-mail until it is verified again.
    pub is_refused: bool,
    /// Absent for a hard bounce, which `is_refused` implies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    problem: Option<DeliveryProblem>,
    /// The secret of its unsubscribe links. It is stored, so that they outlive a rotation of the cluster's secret.
    key: String,
}

impl Mailbox {
    fn new(address: &str) -> Mailbox {
        Mailbox {
            address: address.into(),
            is_refused: false,
            problem: None,
            key: format!("{:032x}", rand::random::<u128>()),
        }
    }

    /// The most serious problem that still applies.
    #[must_use]
    pub fn problem(&self) -> Option<DeliveryProblem> {
        self.problem.max(self.is_refused.then_some(DeliveryProblem::HardBounce))
    }

    /// Records an e-mail's problem, or its acceptance, which ends only a soft bounce.
    pub fn record_outcome(&mut self, outcome: Option<DeliveryProblem>) {
        let lasting = self.problem().filter(|_| self.is_refused);
        let problem = lasting.max(outcome);
        self.is_refused = problem >= Some(DeliveryProblem::HardBounce);
        self.problem = problem.filter(|problem| *problem != DeliveryProblem::HardBounce);
    }

    /// The token for [`unsubscribe`].
    #[must_use]
    pub fn unsubscribe_token(&self, user: &Id) -> String {
        format!("{user}.{}", self.key)
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Challenge {
    address: String,
    code: String,
    expires_ms: u64,
    guesses: u32,
    is_met: bool,
}

/// In an account's partition.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Contact {
    /// Where e-mail goes.
    pub mailbox: Option<Mailbox>,
    /// The channels of each topic.
    #[serde(flatten)]
    pub preferences: Preferences,
    /// `None` until the user's browser has named one.
    pub locale: Option<Locale>,
    /// The user has set or removed the address, so a sign-in leaves it alone.
    is_chosen: bool,
    challenge: Option<Challenge>,
    /// When the last day's codes were sent.
    codes_ms: Vec<u64>,
}

impl RecordKind for Contact {
    const KIND: &'static str = "contact";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("email_settings");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl Contact {
    /// Reads an account's record.
    #[erased::boxed]
    pub async fn of(cx: &Context, user: &Id) -> Result<Contact> {
        let stored = cx.records.get::<Contact>(user, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    /// The record of the transaction's partition. Only an account has one.
    pub(super) async fn read(tx: &mut Transaction<'_>) -> Result<Contact> {
        if !is_registered(tx.partition()) {
            return Ok(Contact::default());
        }
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Changes an account's record. `change` may run again on its own result.
    pub async fn update(
        cx: &Context,
        user: &Id,
        mut change: impl FnMut(&mut Contact) -> Result<()> + Send,
    ) -> Result<Contact> {
        let apply = move |contact: Option<Contact>| {
            let mut contact = contact.unwrap_or_default();
            change(&mut contact).map(|()| contact)
        };
        cx.records.update(user, "", apply).await
    }

    /// Whether the user gets e-mail about an activity.
    #[must_use]
    pub fn wants(&self, activity: &Activity) -> bool {
        self.mailbox.as_ref().is_some_and(|mailbox| !mailbox.is_refused)
            && self.preferences.allows(activity, Channel::Email)
    }

    /// The address whose code is awaited.
    #[must_use]
    pub fn unverified_address(&self, now_ms: u64) -> Option<&str> {
        let challenge = self.challenge.as_ref()?;
        (!challenge.is_met && now_ms < challenge.expires_ms).then_some(challenge.address.as_str())
    }

    /// Takes the address that an identity provider has verified, unless the user has made a choice.
    pub fn adopt(&mut self, address: &str) {
        let is_new = self.mailbox.as_ref().is_none_or(|known| known.address != address);
        if is_new && !self.is_chosen && is_address(address) {
            self.mailbox = Some(Mailbox::new(address));
        }
    }

    /// Forgets every address.
    pub fn remove_address(&mut self) {
        (self.mailbox, self.challenge, self.is_chosen) = (None, None, true);
    }

    /// Awaits `code` for an address. The current address stays in use meanwhile.
    pub fn challenge(&mut self, address: &str, code: &str, now_ms: u64) -> Result<()> {
        if !is_address(address) {
            return Err(Error::invalid(
                "address",
                "must be one e-mail address, such as sam@example.com",
            ));
        }
        if self
            .challenge
            .as_ref()
            .is_some_and(|known| known.code == code && known.address == address)
        {
            return Ok(());
        }
        self.codes_ms.retain(|sent_ms| sent_ms + DAY_MS > now_ms);
        if self.codes_ms.len() >= CODES_PER_DAY {
            return Err(Error::Limit(format!(
                "an account can request {CODES_PER_DAY} codes a day"
            )));
        }
        self.codes_ms.push(now_ms);
        self.challenge = Some(Challenge {
            address: address.into(),
            code: code.into(),
            expires_ms: now_ms + CODE_LIFETIME_MS,
            guesses: 0,
            is_met: false,
        });
        Ok(())
    }

    /// Withdraws a code that could not be sent. It does not count against the daily limit, unless it was guessed at.
    pub fn withdraw_challenge(&mut self, code: &str) {
        let withdrawn = self.challenge.take_if(|challenge| challenge.code == code);
        if withdrawn.is_some_and(|challenge| challenge.guesses == 0) {
            self.codes_ms.pop();
        }
    }

    /// Returns whether the code is right. A wrong one is counted, so the caller must store the record either way.
    pub fn verify(&mut self, code: &str, now_ms: u64) -> Result<bool> {
        let is_live =
            |challenge: &&mut Challenge| now_ms < challenge.expires_ms && challenge.guesses < GUESSES_PER_CODE;
        let expired = || Error::WrongState("the code has expired; request a new one".into());
        let challenge = self.challenge.as_mut().filter(is_live).ok_or_else(expired)?;
        if challenge.code != code {
            challenge.guesses += 1;
            return Ok(false);
        }
        if !std::mem::replace(&mut challenge.is_met, true) {
            (self.mailbox, self.is_chosen) = (Some(Mailbox::new(&challenge.address)), true);
        }
        Ok(true)
    }
}

/// Turns off e-mail about these topics for the account whose mailbox has this token.
#[erased::boxed]
pub async fn unsubscribe(cx: &Context, token: &str, topics: &[NoticeTopic]) -> Result<()> {
    let unknown = || Error::NotFound("no address has this unsubscribe link".into());
    let (user, key) = token.split_once('.').ok_or_else(unknown)?;
    let user = Id::parse(user).ok_or_else(unknown)?;
    // Comparing hashes keeps the comparison's duration from revealing the key.
    let mute = |contact: &mut Contact| match &contact.mailbox {
        Some(mailbox) if short_hash(&mailbox.key, 32) == short_hash(key, 32) => {
            for &topic in topics {
                contact.preferences.set(topic, Channel::Email, false);
            }
            Ok(())
        }
        _ => Err(unknown()),
    };
    Contact::update(cx, &user, mute).await.map(drop)
}
