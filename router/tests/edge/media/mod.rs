//! Live video, recordings, and item images and videos.

mod gateway;
mod hls;
pub(crate) mod image_formats;
pub(crate) mod latency;
pub(crate) mod media_jobs;
pub(crate) mod publishing;
pub(crate) mod recordings;
pub(crate) mod small_chunks;
mod upload_quota;
