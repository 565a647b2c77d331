//! The operator's site (settings, branding, documents, sellers' applications) and its community (profiles, follows,
//! reminders, reports).

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod routes;
pub mod site;
pub mod social;

pub use routes::SiteRoutes;
