//! The audit log as an auditor reads it.

use crate::harness::TestEdge;
use auction::Rights;
use reqwest::Method;
use serde_json::{Value, json};

pub async fn list(edge: &TestEdge, query: &str) -> (u16, Value) {
    let (auditor, path) = (edge.staff("abe", Rights::AUDITOR), format!("admin/audit?{query}"));
    edge.send(Method::GET, &path, &auditor, json!({})).await
}

/// All pages of the log, newest first, as `who: what`.
pub async fn audit_log(edge: &TestEdge, query: &str) -> Vec<String> {
    let (mut entries, mut cursor) = (Vec::new(), String::new());
    loop {
        let (status, page) = list(edge, &format!("{query}&cursor={cursor}")).await;
        assert_eq!(status, 200, "{page}");
        for item in page["items"].as_array().unwrap() {
            let [who, what] = ["who", "what"].map(|field| item[field].as_str().unwrap());
            entries.push(format!("{who}: {what}"));
        }
        match page["next"].as_str() {
            Some(next) => cursor = next.into(),
            None => return entries,
        }
    }
}
