//! A proxy in front of the test S3 server that refuses requests as other providers do, in the words that their users
//! report. The server behind it still checks signatures and checksums.

use super::{http, s3::S3};
use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::{net::TcpListener, task::JoinSet};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// Backblaze B2.
    ConditionalPut,
    /// AWS and B2, in a bucket with Object Lock.
    PutWithoutChecksum,
    /// Stores that predate `x-amz-checksum-*`.
    PutWithChecksum,
    /// Stores without `DeleteObjects`.
    BulkDelete,
    /// A key without `s3:DeleteObject`.
    Delete,
    /// A key without `s3:ListBucket`.
    List,
}

impl Refusal {
    fn respond(self, method: &Method, uri: &Uri, headers: &HeaderMap) -> Option<Response> {
        let (is_put, query) = (method == Method::PUT, uri.query().unwrap_or_default());
        let has_checksum = headers.contains_key("x-amz-checksum-sha256");
        let denied = (403, "AccessDenied", "Access Denied");
        let (status, code, message) = match self {
            Refusal::ConditionalPut if is_put && headers.contains_key("if-none-match") => (
                501,
                "NotImplemented",
                "A header you provided implies functionality that is not implemented",
            ),
            Refusal::PutWithoutChecksum if is_put && !has_checksum => (
                400,
                "InvalidRequest",
                "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock \
                 parameters",
            ),
            Refusal::PutWithChecksum if is_put && has_checksum => (400, "InvalidArgument", "Unsupported header"),
            Refusal::BulkDelete if query == "delete" => (
                400,
                "NotImplemented",
                "A header or query you provided requested a function that is not implemented.",
            ),
            Refusal::Delete if method == Method::DELETE || query == "delete" => denied,
            Refusal::List if query.contains("list-type") => denied,
            _ => return None,
        };
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        Some((StatusCode::from_u16(status).unwrap(), body).into_response())
    }
}

pub(crate) struct S3Proxy {
    pub(crate) endpoint: String,
    /// The method of each request, after a `!` if it was refused.
    pub(crate) requests: Arc<Mutex<Vec<String>>>,
    _server: JoinSet<()>,
}

impl S3Proxy {
    pub(crate) async fn start(s3: &S3, refusals: &'static [Refusal]) -> S3Proxy {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (log, http, upstream) = (
            requests.clone(),
            // MinIO closes a connection after some errors, so a pooled one could fail the next request.
            http::builder().pool_max_idle_per_host(0).build().unwrap(),
            s3.0.variable("S3_ENDPOINT").to_owned(),
        );
        let handle = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| async move {
            if let Some(refused) = refusals
                .iter()
                .find_map(|refusal| refusal.respond(&method, &uri, &headers))
            {
                log.lock().push(format!("!{method}"));
                return refused;
            }
            log.lock().push(method.to_string());
            let request = http.request(method, format!("{upstream}{uri}")).headers(headers);
            let response = request.body(body).send().await.unwrap();
            let (status, mut headers) = (response.status(), response.headers().clone());
            headers.remove("transfer-encoding");
            (status, headers, response.bytes().await.unwrap()).into_response()
        };
        let (listener, mut server) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), JoinSet::new());
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        server.spawn(async move { axum::serve(listener, Router::new().fallback(handle)).await.unwrap() });
        S3Proxy {
            endpoint,
            requests,
            _server: server,
        }
    }
}
