//! The routes of release 0.1.0 that have a standard path. Both paths work.

/// Standard path and old path. CDNs cache `/goods/` URLs forever, so those routes can never be removed.
#[rustfmt::skip]
pub const ROUTES: &[(&str, &str)] = &[
    ("/api/v1/admin/media-jobs", "/api/v1/admin/work"),
    ("/api/v1/admin/media-jobs/{id}/{media}/retry", "/api/v1/admin/work/{id}/{good}/retry"),
    ("/api/v1/admin/shards/{id}/backup", "/api/v1/admin/shards/{id}/image"),
    ("/api/v1/admin/users/{id}", "/api/v1/admin/people/{id}"),
    ("/api/v1/auctions/{id}/chat/moderation", "/api/v1/auctions/{id}/chat/orders"),
    ("/api/v1/auctions/{id}/chat/moderation-log", "/api/v1/auctions/{id}/chat/deeds"),
    ("/api/v1/auctions/{id}/media", "/api/v1/auctions/{id}/goods"),
    ("/api/v1/auctions/{id}/media/{media}", "/api/v1/auctions/{id}/goods/{good}"),
    ("/api/v1/uploads/{upload}/presign", "/api/v1/uploads/{upload}/door"),
    ("/api/v1/users", "/api/v1/people"),
    ("/item-media/{id}/cover", "/goods/{id}/cover"),
    ("/item-media/{id}/{media}/{file}", "/goods/{id}/{good}/{file}"),
    ("/item-media/{id}/{media}/until/{signature}/{file}", "/goods/{id}/{good}/until/{seal}/{file}"),
];

/// The old path of a renamed route.
pub(super) fn old_path(path: &str) -> Option<&'static str> {
    ROUTES.iter().find(|(new, _)| *new == path).map(|(_, old)| *old)
}
