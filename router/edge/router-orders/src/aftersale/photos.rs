//! The private photos of an order's messages. Each is re-encoded, which removes its metadata, such as a GPS position.

use super::{AfterSaleState, OfferParams, OfferQuery};
use crate::order_audit;
use auction::{Id, Reason};
use axum::{
    extract::{Path, State},
    http::header,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use commerce::orders::{
    aftersale::photos::{self, Photo},
    model::Role,
};
use router_audit::PersonalData;
use router_auth::AuthUser;
use router_core::http::{
    problem::{EdgeCode, Problem, Problems},
    text::invalid,
};
use std::sync::Arc;

/// The size of a request with photos.
pub(super) const MAX_BODY_BYTES: usize = 4 << 20;
const MAX_PHOTOS_PER_MESSAGE: usize = 4;
const MAX_SIDE_PX: u32 = 1_600;
/// A message's photos share one log entry.
const MAX_STORED_BYTES: usize = 128 * 1024;

/// Converts the Base64 files of a request into what is stored.
pub(super) async fn convert(uploads: Vec<String>) -> Result<Vec<Photo>, Problem> {
    if uploads.len() > MAX_PHOTOS_PER_MESSAGE {
        return Err(
            invalid("photos", &format!("at most {MAX_PHOTOS_PER_MESSAGE} in one message"))
                .with_limit(MAX_PHOTOS_PER_MESSAGE),
        );
    }
    let mut photos = Vec::new();
    for (index, upload) in uploads.into_iter().enumerate() {
        let refuse = |cause: &str| invalid(&format!("photos[{index}]"), cause);
        let file = STANDARD
            .decode(upload)
            .map_err(|_| refuse("must be Base64, without line breaks"))?;
        let webp = match media_store::shrink(file.into(), MAX_SIDE_PX, MAX_STORED_BYTES).await {
            Ok(webp) => STANDARD.encode(webp),
            Err(error) if error.code == "too_large" => return Err(refuse("has too many pixels")),
            Err(error) if error.permanent => return Err(refuse("must be a complete JPEG, PNG, GIF or WebP file")),
            Err(_) => return Err(Problem::edge(EdgeCode::Unavailable).with_detail("cannot convert the photo")),
        };
        photos.push(Photo { webp });
    }
    Ok(photos)
}

/// Get a photo of an order's messages. For its buyer, its seller and operators, whose reads are recorded in the audit
/// log.
///
/// Photos are re-encoded as WebP of at most 1,600 pixels a side and 128 KiB, which removes metadata such as a GPS
/// position. They have no public URL, and are erased with the thread.
#[utoipa::path(get, path = "/api/v1/orders/{id}/photos/{photo}", tag = "after_sale",
    params(("id" = String, Path), ("photo" = u32, Path), OfferQuery),
    responses((status = 200, content_type = "image/webp"), Problems<400, 401, 404, 409, 429, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<AfterSaleState>>,
    Path((auction, number)): Path<(String, String)>,
    AuthUser(user): AuthUser,
    params: OfferParams,
) -> Result<Response, Problem> {
    let not_found = || Problem::reason(Reason::NotFound);
    let (target, caller) = state.admit(Id::parse(&auction).ok_or_else(not_found)?, params, &user)?;
    let number = number.parse().map_err(|_| not_found())?;
    let (role, photo) = photos::read(&state.commerce, &target, &caller, number).await?;
    let webp = STANDARD.decode(photo.ok_or_else(not_found)?.webp);
    let webp = webp.map_err(|_| commerce::Error::Corrupt("order_photo".into()))?;
    if role == Role::Operator {
        let order = vec![order_audit::label(&target)];
        state.audit.record_read(&user, PersonalData::Messages, order).await?;
    }
    Ok(([(header::CONTENT_TYPE, "image/webp")], webp).into_response())
}
