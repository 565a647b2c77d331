//! A seller's photo and banner.
//!
//! Each is cropped to a fixed size and stored as a record in the user's partition. It is therefore replicated,
//! backed up and erased with the account, and needs no media store. Uploaded bytes are never served.

use super::Social;
use auction::{Id, Reason, Rights};
use axum::{
    extract::{Path, Request, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use commerce_core::records::{Erasure, Export, RecordKind, RecordStore, Retention};
use commerce_types::ids::short_hash;
use router_auth::AuthUser;
use router_core::{
    http::{
        Peer,
        etag::etag_matches,
        extract::body,
        problem::{EdgeCode, Problem, Problems},
        range::with_cache_headers,
    },
    sentence,
    util::{ids::is_registered, rate_limit::RateLimiter, shared_cache::SharedCache, time::Uptime},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const UPLOAD_BYTES_MAX: usize = 2 << 20;
/// Each upload decodes an image and writes it to a shard's log.
const UPLOADS_PER_MIN: u64 = 2;
const UPLOADS_BURST: u64 = 10;
const UPLOADERS_MAX: usize = 10_000;
const CACHE_CAPACITY: usize = 256;
const MAX_AGE: Duration = Duration::from_secs(10);
const CACHE_CONTROL: &str = "public, max-age=60";

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum ImageKind {
    Photo,
    Banner,
}

impl ImageKind {
    const ALL: [ImageKind; 2] = [ImageKind::Photo, ImageKind::Banner];

    fn parse(name: &str) -> Result<ImageKind, Problem> {
        let kind = ImageKind::ALL.into_iter().find(|kind| kind.name() == name);
        kind.ok_or_else(|| Problem::reason(Reason::NotFound).with_detail("the image must be photo or banner"))
    }

    fn name(self) -> &'static str {
        match self {
            ImageKind::Photo => "photo",
            ImageKind::Banner => "banner",
        }
    }

    /// Width and height in pixels.
    fn size(self) -> (u32, u32) {
        match self {
            ImageKind::Photo => (256, 256),
            ImageKind::Banner => (1_280, 320),
        }
    }
}

/// In the user's partition, named after its [`ImageKind`].
#[derive(Clone, Serialize, Deserialize)]
pub struct SellerImage {
    /// Base64.
    webp: String,
}

impl RecordKind for SellerImage {
    const KIND: &'static str = "seller_image";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("images");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

#[derive(Clone)]
struct CachedImage {
    webp: Bytes,
    etag: String,
}

/// An edge's cache of the images, and its limit on uploads.
pub struct SellerImages {
    /// The absence of an image is cached too.
    cache: SharedCache<(Id, ImageKind), Option<CachedImage>, Problem>,
    uploads: RateLimiter<Id>,
    uptime: Uptime,
}

impl Default for SellerImages {
    fn default() -> SellerImages {
        SellerImages {
            cache: SharedCache::new(CACHE_CAPACITY),
            uploads: RateLimiter::new(UPLOADS_PER_MIN, UPLOADS_BURST, UPLOADERS_MAX, false),
            uptime: Uptime::start(),
        }
    }
}

async fn load(records: &RecordStore, user: &Id, kind: ImageKind) -> Result<Option<CachedImage>, Problem> {
    let Some(stored) = records.get::<SellerImage>(user, kind.name()).await? else {
        return Ok(None);
    };
    let webp = STANDARD.decode(&stored.value.webp);
    Ok(Some(CachedImage {
        webp: Bytes::from(webp.map_err(|_| commerce_types::error::Error::Corrupt(SellerImage::KIND.into()))?),
        etag: short_hash(&stored.value.webp, 12),
    }))
}

/// A user's images as `data:` URLs, by name.
pub async fn export(records: &RecordStore, user: &Id) -> Result<BTreeMap<&'static str, String>, Problem> {
    let mut images = BTreeMap::new();
    for kind in ImageKind::ALL {
        if let Some(stored) = records.get::<SellerImage>(user, kind.name()).await? {
            images.insert(kind.name(), format!("data:image/webp;base64,{}", stored.value.webp));
        }
    }
    Ok(images)
}

async fn remove(state: &Social, user: &Id, kind: ImageKind) -> Result<(), Problem> {
    state.commerce.records.delete::<SellerImage>(user, kind.name()).await?;
    state.images.cache.invalidate(&(user.clone(), kind));
    Ok(())
}

/// Get a seller's photo (256x256) or banner (1280x320). Returns 204 if there is none. It may be 70 seconds old.
#[utoipa::path(get, path = "/api/v1/sellers/{id}/images/{image}", tag = "profiles",
    params(("id" = String, Path), ("image" = String, Path, pattern = "^(photo|banner)$")),
    responses((status = 200, content_type = "image/webp"), (status = 204), (status = 304), Problems<404, 429, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<Social>>,
    Peer(peer): Peer,
    Path((seller, image)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let kind = ImageKind::parse(&image)?;
    let seller = Id::parse(&seller).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let none = || (StatusCode::NO_CONTENT, [(header::CACHE_CONTROL, CACHE_CONTROL)]).into_response();
    if !is_registered(&seller) {
        return Ok(none());
    }
    // Only a miss counts against the limit, so an audience behind one address is served.
    let read = async {
        state.limits.check_read(peer, None)?;
        load(&state.commerce.records, &seller, kind).await
    };
    let key = (seller.clone(), kind);
    let Some(image) = state.images.cache.get(&key, |_, age| age < MAX_AGE, read).await? else {
        return Ok(none());
    };
    let response = if etag_matches(&headers, &image.etag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        ([(header::CONTENT_TYPE, "image/webp")], image.webp).into_response()
    };
    Ok(with_cache_headers(response, &image.etag, CACHE_CONTROL))
}

fn unsupported() -> Problem {
    Problem::edge(EdgeCode::Unsupported).with_detail("send a JPEG, PNG, GIF or WebP image")
}

fn decode_problem(error: media_store::ProcessError) -> Problem {
    match error.code.as_str() {
        "kind" => unsupported(),
        "too_large" => Problem::edge(EdgeCode::TooLarge).with_detail("the image has too many pixels"),
        _ if error.permanent => Problem::reason(Reason::Invalid).with_detail("the image is corrupt or truncated"),
        _ => Problem::edge(EdgeCode::Unavailable).with_detail("cannot convert the image"),
    }
}

/// Set the caller's photo or banner from a JPEG, PNG, GIF or WebP image of up to 2 MiB. It is cropped around its
/// center, and its metadata is removed.
///
/// An account can upload ten images at once, and then two a minute. They appear without review.
#[utoipa::path(put, path = "/api/v1/me/images/{image}", tag = "profiles",
    params(("image" = String, Path, pattern = "^(photo|banner)$")),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204), Problems<400, 401, 403, 404, 413, 415, 422, 429, 503>))]
pub(crate) async fn set(
    State(state): State<Arc<Social>>,
    Path(image): Path<String>,
    AuthUser(user): AuthUser,
    request: Request,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    let kind = ImageKind::parse(&image)?;
    let bytes = body(request, UPLOAD_BYTES_MAX).await?;
    if media_store::sniff(&bytes) != Some(media_store::MediaKind::Image) {
        return Err(unsupported());
    }
    let images = &state.images;
    images
        .uploads
        .take(&user.id, images.uptime.ms())
        .map_err(Problem::rate)?;
    let (width, height) = kind.size();
    let webp = media_store::thumbnail(bytes, width, height)
        .await
        .map_err(decode_problem)?;
    let record = SellerImage {
        webp: STANDARD.encode(webp),
    };
    state.commerce.records.put(&user.id, kind.name(), &record).await?;
    images.cache.invalidate(&(user.id.clone(), kind));
    Ok(StatusCode::NO_CONTENT)
}

/// Remove the caller's photo or banner. Idempotent.
#[utoipa::path(delete, path = "/api/v1/me/images/{image}", tag = "profiles",
    params(("image" = String, Path, pattern = "^(photo|banner)$")),
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn delete(
    State(state): State<Arc<Social>>,
    Path(image): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    remove(&state, &user.id, ImageKind::parse(&image)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Remove a user's photo and banner. For moderators and operators. Idempotent, and recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/users/{id}/images", tag = "profiles",
    params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 503>))]
pub(crate) async fn take_down(
    State(state): State<Arc<Social>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::MODERATOR) && !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the moderator or operator role"));
    }
    let owner = Id::parse(&id).filter(is_registered);
    let owner = owner.ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let what = sentence!("Removed the images of user {}", owner);
    let entry = state.audit.begin(&user, what, None).await?;
    for kind in ImageKind::ALL {
        remove(&state, &owner, kind).await?;
    }
    entry.finish(Ok::<_, Problem>(StatusCode::NO_CONTENT)).await
}
