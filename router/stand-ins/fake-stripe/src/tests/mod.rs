//! Tests of the stand-in. All but `server` call the gateway directly, with a clock of their own.

mod faults;
mod methods;
mod money;
mod rules;
mod server;
mod tax;

use crate::gateway::{Admission, Admitted, Gateway, Request};
use crate::idempotency::Response;
use crate::params::Params;
use crate::platform::Platform;
use serde_json::Value;

const PAYMENT_PAGE: &str = "mode=payment&success_url=http://shop.test/done&cancel_url=http://shop.test/back\
    &line_items[0][quantity]=1&line_items[0][price_data][currency]=usd&line_items[0][price_data][unit_amount]=123450\
    &line_items[0][price_data][product_data][name]=<b>Jar</b>&metadata[on]=session\
    &payment_intent_data[metadata][on]=intent";

struct Fixture {
    gateway: Gateway,
    now_ms: u64,
}

/// `line` is a method, a path and optionally a form, separated by spaces.
fn request(line: &str, key: Option<&str>) -> Request {
    let mut words = line.splitn(3, ' ');
    Request {
        method: words.next().unwrap().into(),
        path: words.next().unwrap().into(),
        params: Params::parse(words.next().unwrap_or_default().as_bytes()),
        api_key: Some(crate::SECRET_KEY.into()),
        account: None,
        version: Some(crate::API_VERSION.into()),
        idempotency_key: key.map(str::to_owned),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

impl Fixture {
    fn new() -> Fixture {
        Fixture {
            gateway: Gateway::new(Platform::default(), 1, None, String::new()),
            now_ms: 1_800_000_000_000,
        }
    }

    fn send(&mut self, request: Request) -> Response {
        match self.gateway.admit(request, self.now_ms) {
            Admission::Admitted(admitted) => self.gateway.execute(admitted, self.now_ms),
            Admission::Answered(response) => response,
        }
    }

    fn keyed(&mut self, line: &str, key: &str) -> Response {
        self.send(request(line, Some(key)))
    }

    fn admit(&mut self, line: &str, key: &str) -> Admitted {
        match self.gateway.admit(request(line, Some(key)), self.now_ms) {
            Admission::Admitted(admitted) => admitted,
            Admission::Answered(response) => panic!("{response:?}"),
        }
    }

    #[track_caller]
    fn ok(&mut self, line: &str) -> Value {
        let response = self.send(request(line, None));
        assert_eq!(response.status, 200, "{line}: {}", response.body);
        response.body
    }

    /// Asserts the status, and that the error contains `cause`.
    #[track_caller]
    fn refused(&mut self, line: &str, status: u16, cause: &str) {
        let response = self.send(request(line, None));
        let body = response.body.to_string();
        assert!(
            response.status == status && body.contains(cause),
            "{line}: {response:?}"
        );
    }

    fn update<T>(&mut self, change: impl FnOnce(&mut Platform) -> T) -> T {
        self.gateway.update(self.now_ms, change)
    }

    /// The id of an unconfirmed intent of 10 USD.
    fn intent(&mut self, card: &str) -> String {
        text(
            &self.ok(&format!(
                "POST /v1/payment_intents amount=1000&currency=usd&payment_method={card}"
            ))["id"],
        )
    }

    /// The ids of an intent that has succeeded, and of its charge.
    fn paid(&mut self) -> (String, String) {
        let intent = self.intent("pm_card_visa");
        let confirmed = self.ok(&format!("POST /v1/payment_intents/{intent}/confirm off_session=true"));
        (intent, text(&confirmed["latest_charge"]))
    }
}
