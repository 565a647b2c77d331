//! The site's logo: a small PNG that is replicated with the settings, so it needs no shared media store.
//!
//! The edge checks the file's frame but never decodes it.

use super::{SiteState, summary::SiteSummary};
use auction::{Id, Reason};
use axum::{
    extract::{Path, Request, State},
    http::header,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use commerce_core::site::{Logo, LogoRef, SiteEdit};
use commerce_types::etag::Precondition;
use ring::digest::{SHA256, digest};
use router_auth::AuthUser;
use router_core::{
    http::{
        Peer,
        extract::json_body,
        problem::{Problem, Problems},
        text::invalid,
    },
    sentence,
};
use serde::Deserialize;
use std::{ops::RangeInclusive, sync::Arc, time::Duration};
use utoipa::ToSchema;

const MAX_PNG_BYTES: usize = 256 * 1024;
const MAX_BODY_BYTES: usize = 2 * MAX_PNG_BYTES;
/// Browsers need 192 pixels to install a web app.
const SIZES_PX: RangeInclusive<u32> = 192..=1_024;
/// The signature, and the length and type of the IHDR chunk, whose width and height follow.
const PNG_START: &[u8] = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR";
const PNG_END: &[u8] = b"IEND\xae\x42\x60\x82";
/// How long an edge may serve a logo that has been removed.
const CACHE_TTL: Duration = Duration::from_secs(60);

/// A new logo.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewLogo {
    /// A square PNG of 192 to 1,024 pixels and at most 256 KiB, in Base64.
    png: String,
}

/// The width and height of a PNG file that is not truncated.
fn png_dimensions(png: &[u8]) -> Option<(u32, u32)> {
    let header = png.strip_prefix(PNG_START)?.strip_suffix(PNG_END)?;
    let (width, rest) = header.split_first_chunk::<4>()?;
    Some((
        u32::from_be_bytes(*width),
        u32::from_be_bytes(*rest.first_chunk::<4>()?),
    ))
}

fn identify(base64: &str) -> Result<LogoRef, Problem> {
    let png = STANDARD
        .decode(base64)
        .map_err(|_| invalid("png", "must be Base64, without line breaks"))?;
    if png.len() > MAX_PNG_BYTES {
        return Err(invalid("png", "at most 256 KiB").with_limit(MAX_PNG_BYTES));
    }
    let (width, height) = png_dimensions(&png).ok_or_else(|| invalid("png", "must be a complete PNG file"))?;
    if width != height || !SIZES_PX.contains(&width) {
        let cause = format!("must be a square of 192 to 1024 pixels, not {width}x{height}");
        return Err(invalid("png", &cause));
    }
    Ok(LogoRef {
        id: hex::encode(&digest(&SHA256, &png).as_ref()[..12]),
        size_px: width,
    })
}

/// Replace the site's logo. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/site/logo", tag = "site", request_body = NewLogo,
    responses((status = 200, body = SiteSummary), Problems<401, 403, 413, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    request: Request,
) -> Result<axum::Json<SiteSummary>, Problem> {
    state.require_operator(&user)?;
    let NewLogo { png } = json_body::<NewLogo>(request, MAX_BODY_BYTES).await?;
    let reference = identify(&png)?;
    let edit = SiteEdit::Logo(Some((reference, Logo { png })));
    let site = state
        .edit(
            &user,
            edit,
            &Precondition::default(),
            sentence!("Replaced the site's logo"),
        )
        .await?;
    Ok(axum::Json(SiteSummary::of(&state, &site)))
}

/// Remove the site's logo. For operators. Recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/site/logo", tag = "site",
    responses((status = 200, body = SiteSummary), Problems<401, 403>))]
pub(crate) async fn delete(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteSummary>, Problem> {
    state.require_operator(&user)?;
    let site = state
        .edit(
            &user,
            SiteEdit::Logo(None),
            &Precondition::default(),
            sentence!("Removed the site's logo"),
        )
        .await?;
    Ok(axum::Json(SiteSummary::of(&state, &site)))
}

fn no_such_logo() -> Problem {
    Problem::reason(Reason::NotFound).with_detail("the site has no such logo")
}

/// Download the logo. The site's `logo_url` has its id.
#[utoipa::path(get, path = "/api/v1/site/logos/{id}", tag = "site", params(("id" = String, Path)),
    responses((status = 200, content_type = "image/png"), Problems<404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    Peer(peer): Peer,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let id = Id::parse(&id).ok_or_else(no_such_logo)?;
    let load = async {
        state.limits.check_names(peer)?;
        let logo = commerce_core::site::logo(&state.commerce, &id).await?;
        let png = logo.and_then(|logo| STANDARD.decode(logo.png).ok());
        png.map(Bytes::from).ok_or_else(no_such_logo)
    };
    let png = state.logos.get(&id, |_, age| age < CACHE_TTL, load).await?;
    let headers = [
        (header::CONTENT_TYPE, "image/png"),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    Ok((headers, png).into_response())
}
