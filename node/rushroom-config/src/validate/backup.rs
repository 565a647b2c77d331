//! The validation rules of the `backup` keys.

use super::Rule;
use crate::address::server_url;

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["backup.url"],
        is_valid: |c| c.backup_location().is_ok(),
        message: "must be s3://BUCKET/PREFIX or file:///DIRECTORY",
    },
    Rule {
        keys: &["backup.endpoint"],
        is_valid: |c| c.backup_endpoint.is_empty() || server_url(&c.backup_endpoint, &["https", "http"]).is_some(),
        message: "must be https://HOST[:PORT] or http://HOST[:PORT], without the bucket",
    },
    Rule {
        keys: &["backup.endpoint", "backup.access_key_id"],
        is_valid: |c| c.backup_endpoint.is_empty() || !c.backup_access_key_id.is_empty(),
        message: "needs backup.access_key_id, because the credentials in AWS_* variables are not sent there",
    },
    Rule {
        keys: &["backup.region"],
        is_valid: |c| {
            c.backup_region
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        },
        message: "must be the name of a region, such as eu-central-1",
    },
    Rule {
        keys: &["backup.access_key_id"],
        is_valid: |c| c.backup_access_key_id.bytes().all(|b| b.is_ascii_graphic()),
        message: "must be printable ASCII without spaces",
    },
    Rule {
        keys: &["backup.access_key_id", "backup.secret_access_key"],
        is_valid: |c| c.backup_access_key_id.is_empty() == c.backup_secret_access_key.is_empty(),
        message: "must be set together with backup.secret_access_key",
    },
    Rule {
        keys: &["backup.recipients"],
        is_valid: |c| rushroom_storage::backup::Recipients::parse(&c.backup_recipients).is_ok(),
        message: "must be age public keys (age1…) separated by commas; keep the secret key away from the nodes",
    },
    Rule {
        keys: &["backup.interval_ms"],
        is_valid: |c| (100..=5_000).contains(&c.backup_interval_ms),
        message: "must be between 100 and 5000, so that the backup is never 10 s behind",
    },
    Rule {
        keys: &["backup.snapshot_interval_s", "backup.retention_s"],
        is_valid: |c| (1..=c.backup_retention_s).contains(&c.backup_snapshot_interval_s),
        message: "must be at least 1, and at most backup.retention_s",
    },
];
