//! Where a payment provider's script may run.

use commerce_types::{
    cards::{EventError, ProcessorEvent},
    payments::{PaymentError, Payments, TransferRequest},
    provider_events::{FormOrigins, ProviderEvents, WebhookRequest},
};
use router::Ports;
use router_testkit::harness::{TestEdge, options};
use std::sync::Arc;

const FORM: &str = "/payments/portone/forms/pay.1";

struct ScriptProvider {
    form_origin: Option<String>,
}

#[erased::boxed]
impl Payments for ScriptProvider {
    fn name(&self) -> &'static str {
        "portone"
    }

    fn events(&self, party: &str) -> Option<&dyn ProviderEvents> {
        (party == self.name()).then_some(self as &dyn ProviderEvents)
    }

    async fn refund(&self, _request: &TransferRequest<'_>) -> Result<String, PaymentError> {
        Err(PaymentError::Unavailable)
    }
}

#[erased::boxed]
impl ProviderEvents for ScriptProvider {
    async fn read_webhook(&self, _request: &WebhookRequest<'_>) -> Result<ProcessorEvent, EventError> {
        Err(PaymentError::Unavailable.into())
    }

    fn form_origins(&self) -> FormOrigins {
        FormOrigins {
            scripts: vec!["https://cdn.pay.example".into()],
            connections: vec!["https://api.pay.example".into()],
            frames: vec!["https://window.pay.example".into()],
            page: self.form_origin.clone(),
        }
    }
}

async fn assert_strict(edge: &TestEdge, path: &str) {
    let response = edge.http.get(edge.url(path)).send().await.unwrap();
    let policy = response.headers()["content-security-policy"].to_str().unwrap();
    assert!(!policy.contains("pay.example") && !policy.contains("unsafe"), "{path}");
    assert_eq!(response.headers()["cross-origin-opener-policy"], "same-origin");
}

#[tokio::test]
async fn only_the_payment_form_may_run_the_providers_script() {
    let wire = |ports| Ports {
        payments: Arc::new(ScriptProvider { form_origin: None }),
        ..ports
    };
    let edge = TestEdge::with_ports(options(), wire).await;
    let response = edge.http.get(edge.url(FORM)).send().await.unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(
        response.headers()["cross-origin-opener-policy"],
        "same-origin-allow-popups"
    );
    let policy = response.headers()["content-security-policy"].to_str().unwrap();
    for expected in [
        "script-src 'self' https://cdn.pay.example;",
        "frame-src https://window.pay.example;",
        "form-action 'self' https://window.pay.example;",
        " https://api.pay.example; object-src 'none';",
        "frame-ancestors 'none'",
    ] {
        assert!(policy.contains(expected), "{policy}");
    }

    for path in [
        "/",
        "/checkout/lot",
        "/address-search.html",
        "/payments/other/forms/a",
        "/payments/portone/forms/",
        "/payments/portone/forms/a/b",
    ] {
        assert_strict(&edge, path).await;
    }
}

#[tokio::test]
async fn a_site_without_that_provider_allows_its_script_nowhere() {
    assert_strict(&TestEdge::new().await, FORM).await;
}

#[tokio::test]
async fn with_a_second_origin_the_script_runs_only_there() {
    let form_origin = Some("https://forms.shop.example".into());
    let wire = |ports| Ports {
        payments: Arc::new(ScriptProvider { form_origin }),
        ..ports
    };
    let edge = TestEdge::with_ports(options(), wire).await;
    assert_strict(&edge, FORM).await;
    let request = edge.http.get(edge.url(FORM)).header("host", "forms.shop.example");
    let response = request.send().await.unwrap();
    let policy = response.headers()["content-security-policy"].to_str().unwrap();
    assert!(policy.contains("https://cdn.pay.example"), "{policy}");
}
