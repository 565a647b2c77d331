//! Error responses as RFC 9457 problem details, with a stable `code`.
//!
//! A code is either an `auction::Reason`, as in verdicts, or an [`EdgeCode`]. A problem never contains internal details
//! such as addresses, error chains or tokens.

mod codes;
mod json_path;
mod operations;
mod responses;

use crate::dto::{VerdictBody, verdict_body};
use auction::rules::terms::ValidationError;
use auction::{Reason, Verdict};
use axum::{
    body::Body,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
pub use codes::{EdgeCode, ProblemCode};
pub use responses::Problems;
use serde::Serialize;
pub use site_types::error::Cause;
use std::{fmt::Display, num::NonZeroU32};
use utoipa::{
    ToSchema,
    openapi::{Object, ObjectBuilder, Type},
};

/// A problem's `type` URI, serialized from its code.
#[derive(Clone, Copy, Debug)]
pub enum ProblemType {
    Edge(EdgeCode),
    Reason(Reason),
}

impl Serialize for ProblemType {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let code = match self {
            ProblemType::Edge(code) => code.row().0,
            ProblemType::Reason(reason) => reason.code(),
        };
        to.collect_str(&format_args!("/problems/{code}"))
    }
}

/// An RFC 9457 problem.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    /// `/problems/{code}`.
    #[serde(rename = "type")]
    #[schema(value_type = String)]
    pub kind: ProblemType,
    /// A one-line summary in English.
    pub title: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// Details for developers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub detail: Option<Box<str>>,
    /// The request's field or query parameter that was refused, as a path such as `address.city` or `rates[2].country`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub field: Option<Box<str>>,
    /// The largest amount, count or length that would have been accepted, in the unit of `field`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub limit: Option<Box<u64>>,
    /// The smallest amount, count or length that would have been accepted. It is 1 for a required text that is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub minimum: Option<Box<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = cause_schema)]
    pub cause: Option<Cause>,
    /// The stable error code.
    pub code: &'static str,
    /// A one-line summary in Korean.
    pub ko: &'static str,
    /// The verdict, if a shard rejected the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Box<VerdictBody>>,
    /// For `busy`: milliseconds to wait before retrying with the same id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u32>)]
    pub retry_after_ms: Option<NonZeroU32>,
    #[serde(skip)]
    pub retry_after_s: Option<u16>,
}

// Nearly every function of the edge returns a `Problem`, so its rare members are boxed.
const _: () = assert!(size_of::<Problem>() < 128);

fn cause_schema() -> Object {
    let names = Cause::ALL.map(|cause| serde_json::json!(cause));
    let description = "Which rule refused, where several share a `code` and a `field`. Later releases add values.";
    let schema = ObjectBuilder::new().schema_type(Type::String);
    schema.enum_values(Some(names)).description(Some(description)).build()
}

fn whole_seconds(wait_ms: u64) -> u16 {
    u16::try_from(wait_ms.div_ceil(1000).max(1)).unwrap_or(u16::MAX)
}

impl Problem {
    pub fn edge(code: EdgeCode) -> Problem {
        let kind = ProblemType::Edge(code);
        let status = code.status();
        let (code, title, ko) = code.row();
        Problem {
            kind,
            title,
            status: status.as_u16(),
            detail: None,
            field: None,
            limit: None,
            minimum: None,
            cause: None,
            code,
            ko,
            verdict: None,
            retry_after_ms: None,
            retry_after_s: None,
        }
    }

    pub fn reason(reason: Reason) -> Problem {
        let status = match reason {
            Reason::Auth => StatusCode::FORBIDDEN,
            Reason::NotFound => StatusCode::NOT_FOUND,
            Reason::Lost => StatusCode::GONE,
            Reason::Rate => StatusCode::TOO_MANY_REQUESTS,
            Reason::Invalid | Reason::TooBig => StatusCode::UNPROCESSABLE_ENTITY,
            _ => StatusCode::CONFLICT,
        };
        Problem {
            kind: ProblemType::Reason(reason),
            title: reason.english(),
            status: status.as_u16(),
            detail: None,
            field: None,
            limit: None,
            minimum: None,
            cause: None,
            code: reason.code(),
            ko: reason.korean(),
            verdict: None,
            retry_after_ms: None,
            retry_after_s: None,
        }
    }

    /// 401: the token is missing or invalid.
    pub fn unauthenticated(detail: &str) -> Problem {
        let mut problem = Problem::reason(Reason::Auth).with_detail(detail);
        problem.status = StatusCode::UNAUTHORIZED.as_u16();
        problem
    }

    /// 403: an API token lacks a scope. The usual title asks the user to sign in, which would not help.
    pub fn missing_scope(scope: &str) -> Problem {
        Problem {
            title: "This API token is not allowed to do this.",
            ko: "이 API 토큰에는 권한이 없습니다.",
            ..Problem::reason(Reason::Auth).with_detail(format!("the API token lacks the scope {scope}"))
        }
    }

    /// 429, with `Retry-After`.
    pub fn rate(wait_ms: u64) -> Problem {
        Problem {
            retry_after_s: Some(whole_seconds(wait_ms)),
            ..Problem::reason(Reason::Rate)
        }
    }

    /// 503 for a full disk. `Retry-After` is long, because an operator has to free space.
    pub(crate) fn disk_full() -> Problem {
        Problem {
            retry_after_s: Some(10),
            ..Problem::edge(EdgeCode::DiskFull)
        }
    }

    /// Whether the problem has this code.
    pub fn is(&self, code: EdgeCode) -> bool {
        self.code == Problem::edge(code).code
    }

    pub fn with_detail(mut self, detail: impl Into<String>) -> Problem {
        self.detail = Some(detail.into().into());
        self
    }

    /// Names the refused field, both in `field` and at the start of `detail`.
    pub fn with_field(mut self, field: &str, why: impl Display) -> Problem {
        self.field = Some(field.into());
        self.with_detail(format!("{field}: {why}"))
    }

    pub fn with_limit(mut self, limit: usize) -> Problem {
        self.limit = Some(Box::new(limit as u64));
        self
    }

    pub fn with_minimum(mut self, minimum: usize) -> Problem {
        self.minimum = Some(Box::new(minimum as u64));
        self
    }

    pub fn with_cause(mut self, cause: Cause) -> Problem {
        self.cause = Some(cause);
        self
    }

    /// Malformed JSON is `bad_request`, and a wrong value is `invalid`.
    pub fn json(error: &serde_json::Error) -> Problem {
        // serde_json calls `1e400` a syntax error, but it is valid JSON that is out of range for every field.
        let out_of_range = error.to_string().starts_with("number out of range");
        if out_of_range || error.is_data() {
            Problem::reason(Reason::Invalid).with_detail(error.to_string())
        } else {
            Problem::edge(EdgeCode::BadRequest).with_detail(error.to_string())
        }
    }

    /// Like [`Problem::json`], and names the field of `body` that has a wrong value, is missing or is unknown.
    pub fn in_body(error: &serde_json::Error, body: &[u8]) -> Problem {
        Problem {
            field: json_path::of_error(error, body).map(Into::into),
            ..Problem::json(error)
        }
    }
}

impl From<&Verdict> for Problem {
    /// Converts a rejection. Must not be called with an accepted verdict, which would become `invalid`.
    fn from(verdict: &Verdict) -> Problem {
        let reason = verdict.outcome.err().unwrap_or(Reason::Invalid);
        Problem {
            verdict: Some(Box::new(verdict_body(verdict))),
            ..Problem::reason(reason)
        }
    }
}

impl From<ValidationError> for Problem {
    fn from(error: ValidationError) -> Problem {
        Problem {
            limit: error.limit.map(Box::new),
            minimum: error.minimum.map(Box::new),
            ..Problem::reason(Reason::Invalid).with_field(error.field, error.constraint)
        }
    }
}

impl From<admission::Busy> for Problem {
    fn from(busy: admission::Busy) -> Problem {
        Problem {
            retry_after_ms: NonZeroU32::new(busy.retry_after_ms.max(1)),
            retry_after_s: Some(whole_seconds(busy.retry_after_ms.into())),
            ..Problem::edge(EdgeCode::Busy)
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        crate::metrics::problem(self.code);
        let body = serde_json::to_vec(&self).unwrap_or_default();
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        if let Some(seconds) = self.retry_after_s {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if self.status == StatusCode::UNAUTHORIZED.as_u16() {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}
