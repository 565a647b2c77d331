//! Archived records (chat history, sales, the audit log): their formats and the endpoints that page through them.

pub(crate) mod handlers;
pub mod records;
