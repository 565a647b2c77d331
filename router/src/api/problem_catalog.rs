//! What refusals can say: for the page that a problem's `type` leads to, and for programs that want their words.

use crate::http::problem::ProblemCode;

/// Every code that a refusal can have.
#[utoipa::path(get, path = "/api/v1/problems", responses((status = 200, body = Vec<ProblemCode>)))]
pub(crate) async fn list() -> axum::Json<Vec<ProblemCode>> {
    axum::Json(ProblemCode::all())
}
