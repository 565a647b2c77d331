//! Implements the `Mailer` port of `commerce`.
//!
//! ```text
//!   Mail --texts, format--> render (subject, text, HTML) --mime--> smtp (session, replies), or a directory
//! ```

mod format;
mod mime;
mod push;
mod render;
mod replies;
mod session;
mod smtp;
#[cfg(test)]
mod tests;
mod texts;

pub use push::push_payload;
pub use smtp::probe_smtp;

use auction::Id;
use commerce::inbox::Activity;
use commerce::ports::{
    Notifier,
    mail::{Mail, MailContent, MailError, Mailer, Transmission},
};
use egress::{Effect, Egress};
use render::RenderedMail;
use router_core::{
    options::{MailOptions, Options, SmtpLogin},
    util::time::wall_ms,
};
use smtp::SmtpClient;
use std::{io, path::Path, sync::Arc};

/// Sends the site's e-mail, and none from a restore drill.
pub struct SiteMailer {
    options: MailOptions,
    site_url: String,
    egress: Egress,
    smtp: Arc<SmtpClient>,
}

impl SiteMailer {
    /// `None` if e-mail is not configured.
    pub fn new(options: &Options, egress: Egress) -> Option<Arc<SiteMailer>> {
        let mail = options.mail.clone()?;
        Some(Arc::new(SiteMailer {
            smtp: Arc::new(SmtpClient::new(mail.clone())),
            options: mail,
            site_url: options.public_url.trim_end_matches('/').into(),
            egress,
        }))
    }

    /// For `/readyz`, while the server rejects every e-mail.
    pub fn warning(&self) -> Option<String> {
        self.smtp.warning()
    }

    /// Uses these credentials from the next e-mail on.
    pub fn replace_login(&self, login: &SmtpLogin) {
        self.smtp.replace_login(login);
    }
}

/// The rename keeps a reader from seeing half a file.
async fn write_file(directory: &Path, id: &str, to: &str, rendered: RenderedMail) -> io::Result<()> {
    let (
        RenderedMail {
            subject, text, html, ..
        },
        at_ms,
    ) = (rendered, wall_ms());
    let json = serde_json::json!({"at_ms": at_ms, "to": to, "subject": subject, "text": text, "html": html});
    let partial = directory.join(format!("{at_ms}-{id}.partial"));
    tokio::fs::create_dir_all(directory).await?;
    tokio::fs::write(&partial, json.to_string()).await?;
    tokio::fs::rename(&partial, partial.with_extension("json")).await
}

#[erased::boxed]
impl Mailer for SiteMailer {
    fn delay_ms(&self) -> u64 {
        self.options.delay_ms
    }

    async fn prepare(&self, mail: &Mail) -> Result<Transmission, MailError> {
        let allowed = self.egress.check(Effect::Message);
        allowed.map_err(|withheld| MailError::Failed(withheld.to_string()))?;
        let rendered = render::render(mail, &self.site_url);
        if let Some(directory) = self.options.directory.clone() {
            let id = mail.id.clone();
            let to = mail.to.clone();
            let transmission: Transmission = Box::pin(async move {
                let written = write_file(&directory, &id, &to, rendered).await;
                written.map_err(|error| MailError::Failed(format!("cannot write to mail.directory: {error}")))
            });
            return Ok(transmission);
        }
        let message = mime::message(mail, rendered, &self.options.from)?;
        let is_code = matches!(mail.content, MailContent::Code(_));
        self.smtp.clone().prepare(message, is_code).await
    }
}

/// Web Push and e-mail, as one port.
pub struct Channels<P> {
    pub push: P,
    pub mailer: Option<Arc<SiteMailer>>,
}

#[erased::boxed]
impl<P: Notifier> Notifier for Channels<P> {
    async fn notify(&self, user: &Id, activity: &Activity) -> commerce::Result<()> {
        self.push.notify(user, activity).await
    }

    fn mailer(&self) -> Option<&dyn Mailer> {
        self.mailer.as_deref().map(|mailer| mailer as &dyn Mailer)
    }
}
