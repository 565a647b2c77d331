//! How long a request may take until its response headers.

use crate::app_state::AppState;
use axum::{extract::Request, http::Method};
use commerce::ports::payments::extra_call_time;
use std::time::Duration;

/// `request_timeout_ms`, and more if the request may wait for a slow payment provider.
pub(super) fn limit_of(state: &AppState, request: &Request) -> Duration {
    let usual = Duration::from_millis(state.services.options.request_timeout_ms);
    if waits_for_provider(request.method(), request.uri().path()) {
        return usual + extra_call_time(state.services.commerce.ports.payments.as_ref());
    }
    usual
}

fn waits_for_provider(method: &Method, path: &str) -> bool {
    let mut parts = path.strip_prefix("/api/v1/").unwrap_or("").split('/');
    match [(); 3].map(|()| parts.next().unwrap_or("")) {
        ["payments", ..] | ["admin", "payments", _] => true,
        ["orders", ..] | ["me", "wallet" | "debt-payment" | "bank-account", _] => !method.is_safe(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_provider_extends_payments_but_no_bid_or_order_read() {
        for (method, path, is_extended) in [
            (Method::POST, "payments/portone/forms", true),
            (Method::POST, "orders/jar/actions", true),
            (Method::GET, "admin/payments/reconciliation", true),
            (Method::GET, "orders/jar", false),
            (Method::POST, "auctions/payments/bids", false),
        ] {
            assert_eq!(
                waits_for_provider(&method, &format!("/api/v1/{path}")),
                is_extended,
                "{path}"
            );
        }
    }
}
