//! The port for e-mail.

use crate::activity::Activity;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// A language in which the site writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Language {
    /// English.
    #[default]
    En,
    /// Korean.
    Ko,
}

/// How a user reads text and times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locale {
    /// The language.
    pub language: Language,
    /// Positive east of Greenwich.
    pub utc_offset_minutes: i16,
}

/// The site's appearance.
#[derive(Clone, Debug)]
pub struct Brand {
    /// The site's name.
    pub name: String,
    /// The accent colour, as `#rrggbb`.
    pub accent: Option<String>,
    /// The id of the logo.
    pub logo: Option<String>,
}

/// What an e-mail says.
pub enum MailContent {
    /// The code that verifies the address.
    Code(String),
    /// News from the inbox.
    Activities {
        /// At least one, the most important first.
        activities: Vec<Activity>,
        /// Turns the recipient's e-mail off without a sign-in.
        unsubscribe_token: String,
    },
}

/// An e-mail, before it is rendered.
pub struct Mail {
    /// The same in each attempt, so that a mailbox can drop a duplicate.
    pub id: String,
    /// The recipient's address.
    pub to: String,
    /// The recipient's locale.
    pub locale: Locale,
    /// The sender's appearance.
    pub brand: Brand,
    /// What it says.
    pub content: MailContent,
}

/// Why an e-mail was not accepted. Each text is for the log, and omits the address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MailError {
    /// The mailbox does not exist.
    BadRecipient,
    /// The server has permanently refused this e-mail, but may accept the next one.
    Rejected(String),
    /// The server cannot take this recipient or this e-mail now.
    Deferred(String),
    /// It was transmitted without a reply, so it may have been delivered.
    Unanswered(String),
    /// The site cannot send any e-mail: the connection, the login or the sender has failed.
    Failed(String),
}

/// Transmits a prepared e-mail when it is awaited, which can take 12 minutes. Dropping it earlier sends nothing.
pub type Transmission = BoxFuture<'static, Result<(), MailError>>;

/// Renders and sends e-mail.
#[erased::boxed]
pub trait Mailer: Send + Sync + 'static {
    /// How long an activity waits, so that it can be handled on the site or share its e-mail with others.
    fn delay_ms(&self) -> u64;
    /// Takes the steps that are safe to repeat: it connects, logs in, and names the sender and the recipient.
    async fn prepare(&self, mail: &Mail) -> Result<Transmission, MailError>;
}
