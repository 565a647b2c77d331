//! The HTTP client for S3. Unlike the default one, it reports why a request failed, does not retry what a store
//! has not implemented, and reaches an `http://` endpoint on a machine without CA certificates.

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};

#[derive(Debug)]
pub(super) struct S3Connector;

impl HttpConnector for S3Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let connector = ReqwestConnector::default();
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        let client = match connector.connect(options) {
            Err(_) if allows_http.as_deref() == Some("true") => {
                connector.connect(&options.clone().with_no_system_certificates(true))
            }
            client => client,
        };
        Ok(HttpClient::new(WithCauses(client?)))
    }
}

/// Puts a failure's causes into its message, which is all that the callers' logs show.
#[derive(Debug)]
struct WithCauses(HttpClient);

#[async_trait]
impl HttpService for WithCauses {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.0.execute(request).await.map_err(|error| {
            // The error's own message only repeats its first source.
            let causes: Vec<String> = anyhow::Chain::new(&error).skip(1).map(ToString::to_string).collect();
            HttpError::new_boxed(error.kind(), causes.join(": ").into())
        })?;
        // `object_store` would retry this like any other 5xx status.
        if response.status() == 501 {
            let body = response.into_body().bytes().await?;
            let message = format!("501 Not Implemented: {}", String::from_utf8_lossy(&body));
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, message.into()));
        }
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::client::HttpRequestBody;

    #[tokio::test]
    async fn a_failed_request_names_its_cause() {
        client::tls::ready();
        // A bound socket that does not listen refuses connections.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = format!("http://{}/", socket.local_addr().unwrap()).parse().unwrap();
        let client = S3Connector
            .connect(&ClientOptions::new().with_allow_http(true))
            .unwrap();
        let error = client.execute(request).await.unwrap_err();
        assert_eq!(error.kind(), HttpErrorKind::Connect);
        assert!(error.to_string().contains("Connection refused"), "{error}");
    }
}
