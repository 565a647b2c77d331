//! Runs a real OpenID Connect provider for sign-in tests.

use super::service::Service;
use std::path::Path;

/// The provider process, with a client registered for the nodes.
pub(crate) struct Oidc(pub(crate) Service);

impl Oidc {
    pub(crate) fn start(dir: &Path) -> Oidc {
        Oidc(Service::start("oidc", dir, &[]))
    }

    /// The issuer URL (the `iss` claim).
    pub(crate) fn issuer(&self) -> &str {
        self.0.variable("OIDC_ISSUER")
    }

    /// The OAuth client id of the nodes.
    pub(crate) fn client_id(&self) -> &str {
        self.0.variable("OIDC_CLIENT_ID")
    }

    /// The OAuth client secret of the nodes.
    pub(crate) fn secret(&self) -> &str {
        self.0.variable("OIDC_CLIENT_SECRET")
    }

    /// Sends the provider a signal, such as `STOP` or `CONT`.
    pub(crate) fn signal(&self, signal: &str) {
        self.0.signal(signal);
    }

    /// The node config that enables sign-in with this provider.
    pub(crate) fn config(&self) -> String {
        let (issuer, client_id, secret) = (self.issuer(), self.client_id(), self.secret());
        format!("[auth]\noidc_issuer = '{issuer}'\noidc = '{client_id}'\noidc_secret = '{secret}'\noidc_label = 'Test'")
    }
}
