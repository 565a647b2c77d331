//! TLS setup for HTTP clients, with `ring` as the rustls crypto provider.

/// Returns a [`reqwest`] client builder with a `User-Agent`, after calling [`ready`].
pub fn http() -> reqwest::ClientBuilder {
    ready();
    reqwest::Client::builder().user_agent(::api::USER_AGENT)
}

/// Installs `ring` as the process-wide rustls provider, unless one is installed. [`reqwest`] panics without one.
pub fn ready() {
    let _ = rustls::crypto::ring::default_provider().install_default();
}
