//! Runs a real S3 server for tests. Install it with `.ci/services/s3 install`.

use super::service::Service;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use std::path::Path;

/// The server process, with its endpoint and credentials.
pub(crate) struct S3(pub(crate) Service);

impl S3 {
    pub(crate) fn start(dir: &Path) -> S3 {
        S3(Service::start("s3", dir, &[]))
    }

    /// The name of the test bucket.
    pub(crate) fn bucket(&self) -> &str {
        self.0.variable("S3_BUCKET")
    }

    /// The secret access key, which signs requests and presigned URLs.
    pub(crate) fn secret(&self) -> &str {
        self.0.variable("S3_SECRET")
    }

    /// A client with full access to the bucket.
    pub(crate) fn store(&self) -> AmazonS3 {
        AmazonS3Builder::new()
            .with_endpoint(self.0.variable("S3_ENDPOINT"))
            .with_region(self.0.variable("S3_REGION"))
            .with_access_key_id(self.0.variable("S3_KEY"))
            .with_secret_access_key(self.0.variable("S3_SECRET"))
            .with_bucket_name(self.bucket())
            .with_allow_http(true)
            .build()
            .unwrap()
    }

    /// Sends the server a signal, such as `STOP` or `CONT`.
    pub(crate) fn signal(&self, signal: &str) {
        self.0.signal(signal);
    }

    pub(crate) fn environment(&self) -> Vec<(&'static str, &str)> {
        vec![
            ("AWS_ENDPOINT", self.0.variable("S3_ENDPOINT")),
            ("AWS_REGION", self.0.variable("S3_REGION")),
            ("AWS_ACCESS_KEY_ID", self.0.variable("S3_KEY")),
            ("AWS_SECRET_ACCESS_KEY", self.0.variable("S3_SECRET")),
        ]
    }
}
