//! The SMTP client: lettre's pooled, blocking transport, on a few of tokio's blocking threads.

use commerce::ports::mail::MailError;
use lettre::{
    Message, SmtpTransport, Transport as _,
    transport::smtp::{
        Error,
        authentication::Credentials,
        client::{Certificate, CertificateStore, Tls, TlsParameters},
        extension::ClientId,
    },
};
use parking_lot::Mutex;
use router_core::options::{MailOptions, SmtpLogin, SmtpTls};
use std::{sync::Arc, time::Duration};
use tokio::{sync::Semaphore, task::spawn_blocking};

const MAX_CONNECTIONS: usize = 3;
/// Of the connection, and of each command.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The enhanced status codes (RFC 3463, RFC 7505) that blame the recipient's address. A bare 550 does not: servers also
/// use it for an unverified sender and for denied relaying, which would stop the e-mail of every user.
const BAD_RECIPIENT_CODES: [&str; 6] = ["5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"];

pub(super) struct SmtpClient {
    options: MailOptions,
    login: Mutex<SmtpLogin>,
    /// With the credentials that it was built for. Only blocking threads lock it.
    transport: Mutex<Option<(SmtpLogin, SmtpTransport)>>,
    connections: Arc<Semaphore>,
}

impl SmtpClient {
    pub(super) fn new(options: MailOptions) -> SmtpClient {
        SmtpClient {
            login: Mutex::new(options.login.clone()),
            options,
            transport: Mutex::new(None),
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        }
    }

    pub(super) fn replace_login(&self, login: &SmtpLogin) {
        self.login.lock().clone_from(login);
    }

    pub(super) async fn send(self: Arc<Self>, message: Message, to: &str) -> Result<(), MailError> {
        let permit = self.connections.clone().acquire_owned().await;
        let sending = spawn_blocking(move || {
            // The thread outlives a cancelled caller.
            let _permit = permit;
            self.transport()?.send(&message)
        });
        match sending.await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(classify(&error, to)),
            Err(error) => Err(MailError::Failed(error.to_string())),
        }
    }

    fn transport(&self) -> Result<SmtpTransport, Error> {
        let login = self.login.lock().clone();
        let mut cached = self.transport.lock();
        if let Some((_, transport)) = cached.as_ref().filter(|(known, _)| *known == login) {
            return Ok(transport.clone());
        }
        let options = &self.options;
        let tls = match options.tls {
            SmtpTls::StartTls => Tls::Required(self.tls_parameters()?),
            SmtpTls::Implicit => Tls::Wrapper(self.tls_parameters()?),
            SmtpTls::None => Tls::None,
        };
        let domain = options.from.rsplit('@').next().unwrap_or_default();
        let mut builder = SmtpTransport::builder_dangerous(&options.host)
            .port(options.port)
            .tls(tls)
            .hello_name(ClientId::Domain(domain.into()))
            .timeout(Some(TIMEOUT));
        if !login.user.is_empty() {
            builder = builder.credentials(Credentials::new(login.user.clone(), login.password.0.clone()));
        }
        Ok(cached.insert((login, builder.build())).1.clone())
    }

    fn tls_parameters(&self) -> Result<TlsParameters, Error> {
        let mut builder = TlsParameters::builder(self.options.host.clone());
        if let Some(pem) = &self.options.ca_pem {
            let roots = Certificate::from_pem(pem.as_bytes())?;
            builder = builder
                .certificate_store(CertificateStore::None)
                .add_root_certificate(roots);
        }
        builder.build()
    }
}

fn classify(error: &Error, to: &str) -> MailError {
    let text = error.to_string();
    if error.is_permanent() && text.split_whitespace().any(|word| BAD_RECIPIENT_CODES.contains(&word)) {
        return MailError::BadRecipient;
    }
    MailError::Failed(format!("SMTP: {}", text.replace(to, "the recipient")))
}
