//! Live video, recordings, and item images and videos.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod deleted_media;
mod gateway;
mod hls;
mod image_formats;
mod latency;
mod media_jobs;
mod publishing;
mod recordings;
mod small_chunks;
mod takeover;
mod upload_quota;
