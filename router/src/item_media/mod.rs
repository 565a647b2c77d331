//! Images and videos of auction items: resumable uploads, processing jobs and delivery.

pub(crate) mod handlers;
pub(crate) mod jobs;
pub(crate) mod tus;
pub(crate) mod worker;
