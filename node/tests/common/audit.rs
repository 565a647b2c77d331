//! Writes and reads a test cluster's audit log.

use super::{Node, SECRET, admin_json, http};
use serde_json::Value;
use testkit::polling::{Poller, retry};

/// The entries that [`take_audited_actions`] leaves.
pub(crate) const AUDITED_ACTIONS: usize = 8;

/// Changes the cluster map twice, and creates API tokens, whose entries the node writes itself.
pub(crate) fn take_audited_actions(node: &Node, who: &str) {
    admin_json(node, &["pause", "--who", who]);
    admin_json(node, &["rebalance", "resume", "--who", who]);
    for n in 2..AUDITED_ACTIONS {
        let name = format!("{who}-{n}");
        admin_json(node, &["token", "create", &name, "--scope", "audit:read", "--who", who]);
    }
}

/// Waits until the newest 100 entries include at least `count` by `who`, and returns those.
pub(crate) async fn wait_for_audit_entries(node: &Node, who: &str, count: usize) -> Vec<Value> {
    let options = router::Options {
        token_secret: router::Secret::of(SECRET.as_bytes()),
        ..router::Options::default()
    };
    let (tokens, id) = (router::auth::Tokens::new(&options), auction::Id::parse("abe").unwrap());
    let (token, _) = tokens.mint(&id, "Abe", auction::Rights::AUDITOR).unwrap();
    let url = format!("{}/api/v1/admin/audit?limit=100", node.http);
    let poller = Poller::every_ms(100);
    loop {
        let response = http::client().get(&url).bearer_auth(&token).send().await;
        let page: Value = response.unwrap().json().await.unwrap();
        let mut entries = page["items"].as_array().cloned().unwrap_or_default();
        entries.retain(|entry| entry["who"] == who);
        if entries.len() >= count {
            return entries;
        }
        retry!(poller, "fewer than {count} entries by {who}: {page:#}").await;
    }
}
