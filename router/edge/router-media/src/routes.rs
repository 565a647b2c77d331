//! The routes of live video, recordings, and item images and videos.

use crate::{hls::HlsState, item_media::ItemMediaState, recordings::cache::RecordingsState, video::VideoState};
use axum::{
    middleware,
    routing::{get, options},
};
use router_core::http::route_table::{RouteTable, mount, with_options};
use utoipa_axum::{router::OpenApiRouter, routes};

router_auth::feature_routes! {
    /// The state of this crate's handlers.
    pub struct MediaRoutes {
        hls: HlsState,
        item_media: ItemMediaState,
        recordings: RecordingsState,
        video: VideoState,
    }
    routes = table;
}

type Routes = OpenApiRouter<RouteState>;

fn table() -> RouteTable<RouteState> {
    RouteTable {
        unsharded: media_session_routes(),
        sharded: video_routes()
            .merge(recording_routes())
            .merge(item_media_routes())
            .merge(media_job_routes()),
        uploads: upload_routes(),
        hls: hls_routes(),
        ..RouteTable::default()
    }
}

/// Routes that start a live video session.
fn video_routes() -> Routes {
    use crate::video::{encoder, gateway, stream_key, takeover, whip_whep};
    mount(vec![
        routes!(stream_key::create),
        routes!(encoder::status),
        routes!(takeover::stop_stream),
        routes!(takeover::allow_keys),
        routes!(gateway::authorize_client),
        routes!(whip_whep::get_whip),
        with_options(routes!(whip_whep::publish), options(whip_whep::options)),
        routes!(whip_whep::get_whep),
        with_options(routes!(whip_whep::watch), options(whip_whep::options)),
    ])
}

/// Routes that control an existing WHIP or WHEP session.
fn media_session_routes() -> Routes {
    use crate::video::whip_whep;
    mount(vec![
        routes!(whip_whep::get_session),
        routes!(whip_whep::end),
        routes!(whip_whep::patch),
        routes!(whip_whep::select_layer),
    ])
}

fn hls_routes() -> Routes {
    use crate::hls::handlers;
    mount(vec![
        routes!(handlers::index),
        routes!(handlers::preview),
        routes!(handlers::file),
    ])
}

/// Routes for recordings and receipts.
fn recording_routes() -> Routes {
    use crate::recordings::{handlers, receipt};
    mount(vec![
        routes!(handlers::list),
        routes!(handlers::playlist),
        routes!(handlers::sale),
        routes!(handlers::file),
        routes!(receipt::receipt),
    ])
}

/// Routes for item images and videos.
fn item_media_routes() -> Routes {
    use crate::item_media::{handlers, tus};
    mount(vec![
        routes!(handlers::list),
        routes!(handlers::arrange),
        with_options(routes!(tus::create), options(tus::capabilities)),
        routes!(tus::presign),
        routes!(handlers::delete),
        routes!(handlers::cover),
        routes!(handlers::file),
        routes!(handlers::signed_file),
    ])
    // Releases up to 0.6.0 handed out these URLs, which sent e-mail and link previews still have.
    .route("/goods/{id}/cover", get(handlers::cover))
    .route("/goods/{id}/{media}/{file}", get(handlers::file))
    .route(
        "/goods/{id}/{media}/until/{signature}/{file}",
        get(handlers::signed_file),
    )
    .route_layer(middleware::from_fn(tus::check_version))
}

fn upload_routes() -> Routes {
    use crate::item_media::tus;
    mount(vec![
        routes!(tus::offset),
        routes!(tus::append),
        routes!(tus::terminate),
        routes!(tus::method_override),
    ])
}

/// Routes that list and retry image and video jobs.
fn media_job_routes() -> Routes {
    use crate::item_media::jobs;
    mount(vec![routes!(jobs::list), routes!(jobs::retry)])
}
