//! Presigned `PUT` URLs that fix the body's length: AWS Signature Version 4 in query parameters.
//!
//! `object_store` cannot sign `Content-Length`. Its URL supplies the address, the time and the region, and is signed
//! again here.

use futures_util::future::BoxFuture;
use media_store::PutSigner;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::path::Path;
use object_store::signer::{Method, Signer, Url};
use object_store::{Error, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::{digest, hmac};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SIGNED_HEADERS: &str = "content-length;host";

pub(crate) struct LengthSigner {
    pub(crate) bucket: Arc<dyn Signer>,
    pub(crate) credentials: AwsCredentialProvider,
}

impl PutSigner for LengthSigner {
    fn sign_put<'a>(&'a self, path: &'a Path, bytes: u64, lifetime: Duration) -> BoxFuture<'a, Result<Url>> {
        Box::pin(async move {
            let url = self.bucket.signed_url(Method::PUT, path, lifetime).await?;
            let credential = self.credentials.get_credential().await?;
            sign_with_length(url, bytes, &credential).ok_or_else(|| Error::Generic {
                store: "S3",
                source: "the presigned URL lacks a host, a date or a credential scope".into(),
            })
        })
    }
}

fn sign_with_length(mut url: Url, bytes: u64, credential: &AwsCredential) -> Option<Url> {
    let mut parameters: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
    let timestamp = parameters.get("X-Amz-Date")?.clone();
    // KEY/DATE/REGION/s3/aws4_request
    let region = parameters.get("X-Amz-Credential")?.rsplit('/').nth(2)?;
    let scope = format!("{}/{region}/s3/aws4_request", timestamp.get(..8)?);
    parameters.remove("X-Amz-Signature");
    parameters.insert("X-Amz-SignedHeaders".into(), SIGNED_HEADERS.into());
    // Temporary credentials may have been renewed since the first signature.
    parameters.insert("X-Amz-Credential".into(), format!("{}/{scope}", credential.key_id));
    if let Some(token) = &credential.token {
        parameters.insert("X-Amz-Security-Token".into(), token.clone());
    }
    let pairs = parameters
        .iter()
        .map(|(name, value)| format!("{name}={}", uri_encode(value)));
    let query = pairs.collect::<Vec<_>>().join("&");

    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let headers = format!("content-length:{bytes}\nhost:{}{port}\n", url.host_str()?);
    let canonical_request = format!(
        "PUT\n{}\n{query}\n{headers}\n{SIGNED_HEADERS}\nUNSIGNED-PAYLOAD",
        url.path()
    );
    let request_hash = hex::encode(digest::digest(&digest::SHA256, canonical_request.as_bytes()));
    let string_to_sign = format!("AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{request_hash}");
    let secret = format!("AWS4{}", credential.secret_key).into_bytes();
    let signing_key = scope.split('/').fold(secret, |key, part| hmac_sha256(&key, part));
    let signature = hex::encode(hmac_sha256(&signing_key, &string_to_sign));
    url.set_query(Some(&format!("{query}&X-Amz-Signature={signature}")));
    Some(url)
}

fn hmac_sha256(key: &[u8], message: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, message.as_bytes()).as_ref().to_vec()
}

/// Escapes all but the unreserved characters of RFC 3986.
fn uri_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::{AwsCredential, Url, sign_with_length};

    #[test]
    fn a_url_is_signed_with_the_length_and_the_renewed_credential() {
        let original = "https://s3.example/bucket/a%20b?X-Amz-Algorithm=AWS4-HMAC-SHA256\
            &X-Amz-Credential=old%2F20260102%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20260102T030405Z\
            &X-Amz-Expires=3600&X-Amz-SignedHeaders=host&X-Amz-Security-Token=old&X-Amz-Signature=00";
        let credential = AwsCredential {
            key_id: "key".into(),
            secret_key: "secret".into(),
            token: Some("a+b/c=".into()),
        };
        let signed = sign_with_length(Url::parse(original).unwrap(), 1_000, &credential).unwrap();
        assert_eq!(
            signed.as_str(),
            "https://s3.example/bucket/a%20b?X-Amz-Algorithm=AWS4-HMAC-SHA256\
             &X-Amz-Credential=key%2F20260102%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20260102T030405Z\
             &X-Amz-Expires=3600&X-Amz-Security-Token=a%2Bb%2Fc%3D&X-Amz-SignedHeaders=content-length%3Bhost\
             &X-Amz-Signature=0a55a5839a9e4e9801bb01307dc17450889039d1b297ac69505c27743cfeacb4"
        );
    }
}
