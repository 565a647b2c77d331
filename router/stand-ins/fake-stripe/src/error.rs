//! Stripe's error object, with the HTTP status that carries it.

use serde_json::{Value, json};

/// A refusal, as Stripe reports it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub(crate) status: u16,
    kind: &'static str,
    pub(crate) code: Option<&'static str>,
    message: String,
    /// Further fields, such as `param` or `payment_intent`.
    details: Vec<(&'static str, Value)>,
}

pub(crate) type ApiResult<T = Value> = Result<T, ApiError>;

impl ApiError {
    pub(crate) fn new(status: u16, kind: &'static str, message: impl Into<String>) -> ApiError {
        ApiError {
            status,
            kind,
            code: None,
            message: message.into(),
            details: Vec::new(),
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> ApiError {
        ApiError::new(400, "invalid_request_error", message)
    }

    pub(crate) fn internal() -> ApiError {
        ApiError::new(500, "api_error", "An unknown error occurred.")
    }

    /// An id in the path that names nothing.
    pub(crate) fn not_found(object: &str, id: &str) -> ApiError {
        ApiError::new(404, "invalid_request_error", format!("No such {object}: '{id}'")).code("resource_missing")
    }

    /// Blames a parameter. An unknown id is then a bad request, not a 404.
    pub(crate) fn param(mut self, name: &str) -> ApiError {
        self.status = 400;
        self.with("param", name.into())
    }

    pub(crate) fn code(mut self, code: &'static str) -> ApiError {
        self.code = Some(code);
        self
    }

    pub(crate) fn with(mut self, field: &'static str, value: Value) -> ApiError {
        self.details.push((field, value));
        self
    }

    /// Whether the request failed validation before it ran. Stripe does not save such a response under its key.
    pub(crate) fn is_validation(&self) -> bool {
        self.code.is_some_and(|code| code.starts_with("parameter_"))
    }

    /// The code, or the type of an error that has none.
    pub(crate) fn name(&self) -> &'static str {
        self.code.unwrap_or(self.kind)
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut error = json!({"type": self.kind, "message": self.message});
        if let Some(code) = self.code {
            error["code"] = code.into();
        }
        for (field, value) in &self.details {
            error[field] = value.clone();
        }
        error
    }
}
