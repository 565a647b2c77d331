//! S3 clients: where their settings come from, and how the backup's client copes with the differences between stores.

mod bucket;
mod connector;
mod presign;

pub(crate) use bucket::Bucket;
pub(crate) use presign::LengthSigner;

use connector::S3Connector;
use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use std::sync::Arc;

/// Settings that override the `AWS_*` variables for one bucket. An empty one is not set.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct S3Settings {
    /// With an endpoint, all `AWS_*` variables are ignored, because they describe another provider.
    pub endpoint: String,
    pub region: String,
    pub access_key_id: String,
    pub secret_access_key: String,
}

impl S3Settings {
    pub(crate) fn builder(&self, bucket: &str) -> AmazonS3Builder {
        let has_endpoint = !self.endpoint.is_empty();
        let mut s3 = match has_endpoint {
            true => AmazonS3Builder::new().with_endpoint(&self.endpoint),
            false => AmazonS3Builder::from_env(),
        };
        // An explicit `AWS_ALLOW_HTTP` wins.
        if has_http_endpoint(&s3) && (has_endpoint || std::env::var_os("AWS_ALLOW_HTTP").is_none()) {
            s3 = s3.with_allow_http(true);
        }
        if !self.region.is_empty() {
            s3 = s3.with_region(&self.region);
        }
        // Another provider must never receive the session token of this machine's role.
        if has_endpoint || !self.access_key_id.is_empty() {
            s3 = s3.with_credentials(Arc::new(StaticCredentialProvider::new(AwsCredential {
                key_id: self.access_key_id.clone(),
                secret_key: self.secret_access_key.clone(),
                token: None,
            })));
        }
        s3.with_bucket_name(bucket).with_http_connector(S3Connector)
    }
}

/// Whether the endpoint in effect is an `http://` URL.
fn has_http_endpoint(s3: &AmazonS3Builder) -> bool {
    let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = keys.iter().find_map(|key| s3.get_config_value(key));
    endpoint.is_some_and(|url| url.to_ascii_lowercase().starts_with("http://"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_http_endpoint_allows_plain_http() {
        let with = |url: &str| AmazonS3Builder::new().with_endpoint(url);
        assert!(has_http_endpoint(&with("http://127.0.0.1:9000")));
        assert!(!has_http_endpoint(&with("https://s3.example")));
        assert!(!has_http_endpoint(&AmazonS3Builder::new()));
        let overridden = with("http://127.0.0.1:9000").with_config(AmazonS3ConfigKey::S3Endpoint, "https://s3.example");
        assert!(!has_http_endpoint(&overridden));
    }
}
