//! Detects nodes that disagree on the backup settings. Each node uploads only the shards that it leads, so with
//! different stores or keys, no single one can restore the cluster.

use placement::NodeId;
use proto::cluster::v1::SettingsReport;
use ring::digest;
use rushroom_config::split_list;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Truncated SHA-256 digests of the settings, by config key. Differences in spelling that have no effect are removed.
pub(super) fn fingerprints(url: &str, recipients: &str) -> HashMap<String, u64> {
    let recipients: BTreeSet<&str> = split_list(recipients).collect();
    let recipients = Vec::from_iter(recipients).join(",");
    let fingerprint = |(key, value): (&str, &str)| {
        let digest = digest::digest(&digest::SHA256, value.as_bytes());
        let prefix = digest.as_ref().first_chunk().copied().unwrap_or_default();
        (key.to_owned(), u64::from_be_bytes(prefix))
    };
    let settings = [
        ("backup.url", url.trim_end_matches('/')),
        ("backup.recipients", &recipients),
    ];
    settings.map(fingerprint).into()
}

/// One warning for each setting in which a peer differs from `own`. Peers that do not report a setting are ignored.
pub(super) fn differences(own: &HashMap<String, u64>, peers: &BTreeMap<NodeId, SettingsReport>) -> Vec<String> {
    let warning = |(key, ours): (&String, &u64)| {
        let differing = peers
            .iter()
            .filter(|(_, report)| report.shared_settings.get(key).is_some_and(|theirs| theirs != ours));
        let nodes: Vec<String> = differing.map(|(node, _)| format!("node {}", node.0)).collect();
        let nodes = Some(nodes.join(", ")).filter(|nodes| !nodes.is_empty())?;
        Some(format!(
            "{key}: differs from that of {nodes}, so the backup may not be restorable; set the same value on all nodes"
        ))
    };
    let mut warnings: Vec<String> = own.iter().filter_map(warning).collect();
    warnings.sort();
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_effective_differences_are_reported() {
        let report = |url, recipients| SettingsReport {
            shared_settings: fingerprints(url, recipients),
            ..SettingsReport::default()
        };
        let peers = BTreeMap::from([
            (NodeId(2), report("s3://b/p/", "age1b, age1a")),
            (NodeId(3), report("s3://b/q", "age1a,age1b")),
            (NodeId(4), report("", "")),
            (NodeId(5), SettingsReport::default()),
        ]);
        let warnings = differences(&fingerprints("s3://b/p", "age1a,age1b"), &peers);
        let findings: Vec<&str> = warnings.iter().filter_map(|text| text.split(", so ").next()).collect();
        assert_eq!(
            findings,
            [
                "backup.recipients: differs from that of node 4",
                "backup.url: differs from that of node 3, node 4"
            ]
        );
    }
}
