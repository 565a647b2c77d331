//! The catalog of error codes, for the pages that a problem's `type` links to and for clients that want the messages.

use router_core::http::problem::ProblemCode;

/// List all error codes.
#[utoipa::path(get, path = "/api/v1/problems", tag = "problems", responses((status = 200, body = Vec<ProblemCode>)))]
pub(crate) async fn list() -> axum::Json<Vec<ProblemCode>> {
    axum::Json(ProblemCode::all())
}
