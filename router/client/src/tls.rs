//! TLS setup for HTTP clients, with `aws-lc-rs` as the rustls crypto provider.

/// Returns a [`reqwest`] client builder with a `User-Agent`, after calling [`ready`].
pub fn http() -> reqwest::ClientBuilder {
    ready();
    reqwest::Client::builder().user_agent(::api::USER_AGENT)
}

/// Installs `aws-lc-rs` as the process-wide rustls provider, unless one is installed. [`reqwest`] panics without one.
pub fn ready() {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}
