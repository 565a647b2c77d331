//! Staff accounts, and the audit log as an auditor reads it.

use crate::harness::{TestEdge, TestUser};
use auction::{Id, Rights};
use reqwest::Method;
use serde_json::{Value, json};

pub fn staff(edge: &TestEdge, name: &str, rights: Rights) -> TestUser {
    let minted = edge.edge.tokens().mint(&Id::parse(name).unwrap(), name, rights);
    TestUser {
        token: minted.unwrap().0,
        id: name.into(),
    }
}

pub async fn call(edge: &TestEdge, method: Method, path: &str, who: &TestUser, body: Value) -> (u16, Value) {
    let (status, body) = edge.call(method, &format!("/api/v1/{path}"), Some(who), body).await;
    (status.as_u16(), body)
}

pub async fn list(edge: &TestEdge, query: &str) -> (u16, Value) {
    let (auditor, path) = (staff(edge, "abe", Rights::AUDITOR), format!("admin/audit?{query}"));
    call(edge, Method::GET, &path, &auditor, json!({})).await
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
