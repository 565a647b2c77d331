//! The port that authenticates and interprets a provider's webhooks and forms.
//!
//! A provider need not host its pages. Wherever a port returns a URL, it may return a path on this site, whose page
//! collects bank details or runs the provider's script. That page sends its result to [`ProviderEvents::submit_form`].

use crate::cards::{EventError, ProcessorEvent};
use auction::Id;
use std::collections::BTreeMap;

/// A webhook as it arrived. It has no `Debug`, because its headers may hold credentials.
#[derive(Clone, Copy)]
pub struct WebhookRequest<'a> {
    /// The names and values of its headers.
    pub headers: &'a [(&'a str, &'a str)],
    /// Its body.
    pub body: &'a [u8],
}

impl WebhookRequest<'_> {
    /// The first value of a header, whose name is case-insensitive.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
        found.map(|(_, value)| *value)
    }
}

/// The result of a page on this site. It has no `Debug`, because its fields are personal data.
#[derive(Clone, Copy)]
pub struct FormSubmission<'a> {
    /// The authenticated user. The provider must check that the form is theirs.
    pub user: &'a Id,
    /// The provider's id of the form, from the page's path.
    pub form: &'a str,
    /// What the user entered, or what the provider's script returned.
    pub fields: &'a BTreeMap<String, String>,
}

/// What a form's page needs to run the provider's script. It has no `Debug`, because it may hold personal data.
#[derive(Clone)]
pub struct FormPage {
    /// The script to load. [`FormOrigins::scripts`] must allow it.
    pub script_url: String,
    /// The argument of the script's entry point. The browser gets it, so it must hold no secret.
    pub parameters: serde_json::Value,
    /// The path on this site to which the page returns, whether or not the form was finished.
    pub return_path: String,
}

/// The sources that a form's page adds to its Content Security Policy. No other page allows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormOrigins {
    /// For `script-src`.
    pub scripts: Vec<String>,
    /// For `connect-src`.
    pub connections: Vec<String>,
    /// For `frame-src` and `form-action`.
    pub frames: Vec<String>,
    /// The only origin on which the page may run the script. `None` for the site's own.
    pub page: Option<String>,
}

/// Reads one provider's webhooks and forms.
#[erased::boxed]
pub trait ProviderEvents: Send + Sync + 'static {
    /// Verifies and interprets a webhook.
    async fn read_webhook(&self, request: &WebhookRequest<'_>) -> Result<ProcessorEvent, EventError>;

    /// What the page at `/payments/{provider}/forms/{form}` may load. It makes no request.
    fn form_origins(&self) -> FormOrigins {
        FormOrigins::default()
    }

    /// Describes a form that runs the provider's script. `EventError::Invalid` if it has expired or is not the user's.
    async fn read_form(&self, _user: &Id, _form: &str) -> Result<FormPage, EventError> {
        Err(EventError::Invalid("this provider hosts its own pages".into()))
    }

    /// Passes a form on to the provider, and returns what must be read again. It may be repeated.
    async fn submit_form(&self, _submission: &FormSubmission<'_>) -> Result<ProcessorEvent, EventError> {
        Err(EventError::Invalid("this provider hosts its own pages".into()))
    }
}
