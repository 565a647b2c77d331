//! One blocking SMTP session. It issues each command itself, because lettre's transport has one timeout for all of
//! them, and does not say which one failed.

use super::replies::SmtpStage;
use commerce::ports::mail::MailError;
use lettre::{
    address::Envelope,
    transport::smtp::{
        Error,
        authentication::{Credentials, DEFAULT_MECHANISMS},
        client::{Certificate, CertificateStore, SmtpConnection, TlsParameters},
        commands::{Data, Mail, Rcpt},
        extension::ClientId,
        response::Response,
    },
};
use router_core::options::{MailOptions, SmtpLogin, SmtpTls};
use std::time::Duration;

/// For NOOP and QUIT, on which no e-mail depends.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
const START_MAIL_INPUT: u16 = 354;

/// A failed step consumes the session, so that no connection is reused in an unknown state.
pub(super) struct SmtpSession(SmtpConnection);

fn classify(stage: SmtpStage, error: &Error) -> MailError {
    stage.classify(error.status().map(u16::from), &error.to_string())
}

fn tls_parameters(options: &MailOptions) -> Result<TlsParameters, Error> {
    let mut builder = TlsParameters::builder(options.host.clone());
    for der in &options.ca_certificates {
        builder = builder
            .certificate_store(CertificateStore::None)
            .add_root_certificate(Certificate::from_der(der.clone())?);
    }
    builder.build()
}

fn connect(options: &MailOptions) -> Result<SmtpConnection, Error> {
    let name = ClientId::Domain(options.from.rsplit('@').next().unwrap_or_default().into());
    let server = (options.host.as_str(), options.port);
    let timeout = Some(SmtpStage::Connect.timeout());
    let implicit = (options.tls == SmtpTls::Implicit)
        .then(|| tls_parameters(options))
        .transpose()?;
    let mut connection = SmtpConnection::connect(server, timeout, &name, implicit.as_ref(), None)?;
    if options.tls == SmtpTls::StartTls {
        connection.starttls(&tls_parameters(options)?, &name)?;
    }
    Ok(connection)
}

impl SmtpSession {
    pub(super) fn open(options: &MailOptions, login: &SmtpLogin) -> Result<SmtpSession, MailError> {
        let session = SmtpSession(connect(options).map_err(|error| classify(SmtpStage::Connect, &error))?);
        if login.user.is_empty() {
            return Ok(session);
        }
        let credentials = Credentials::new(login.user.clone(), login.password.0.clone());
        session.step(SmtpStage::Auth, |smtp| smtp.auth(DEFAULT_MECHANISMS, &credentials))
    }

    pub(super) fn send_envelope(self, envelope: &Envelope) -> Result<SmtpSession, MailError> {
        let sender = Mail::new(envelope.from().cloned(), Vec::new());
        let mut session = self.step(SmtpStage::MailFrom, |smtp| smtp.command(sender))?;
        for to in envelope.to() {
            session = session.step(SmtpStage::RcptTo, |smtp| {
                smtp.command(Rcpt::new(to.clone(), Vec::new()))
            })?;
        }
        Ok(session)
    }

    /// The message must be ASCII.
    pub(super) fn send_message(self, message: &[u8]) -> Result<SmtpSession, MailError> {
        let session = self.step(SmtpStage::Data, |smtp| smtp.command(Data))?;
        session.step(SmtpStage::Content, |smtp| smtp.message(message))
    }

    /// The session, unless the server has closed it.
    pub(super) fn resume(mut self) -> Option<SmtpSession> {
        self.0.set_timeout(Some(SHORT_TIMEOUT)).ok()?;
        self.0.test_connected().then_some(self)
    }

    pub(super) fn quit(mut self) {
        if self.0.set_timeout(Some(SHORT_TIMEOUT)).is_ok() {
            self.0.abort();
        }
    }

    fn step(
        mut self,
        stage: SmtpStage,
        exchange: impl FnOnce(&mut SmtpConnection) -> Result<Response, Error>,
    ) -> Result<SmtpSession, MailError> {
        let configured = self.0.set_timeout(Some(stage.timeout()));
        configured.map_err(|error| MailError::Failed(format!("cannot set the SMTP timeout: {error}")))?;
        match exchange(&mut self.0) {
            Ok(reply) if reply.has_code(START_MAIL_INPUT) == (stage == SmtpStage::Data) => Ok(self),
            // A server that is out of step would read the message as commands.
            Ok(reply) => Err(stage.classify(None, &format!("unexpected reply {}", reply.code()))),
            Err(error) => {
                if error.status().is_some() {
                    self.quit();
                }
                Err(classify(stage, &error))
            }
        }
    }
}
