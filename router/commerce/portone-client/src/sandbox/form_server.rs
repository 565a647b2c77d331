//! Serves one form on loopback under a random path, so that the sandbox test needs no running site.

use axum::{Json, Router, extract::Query, response::Html, routing::get};
use commerce_types::provider_events::FormPage;
use std::{collections::BTreeMap, future::ready, net::Ipv4Addr};
use tokio::{net::TcpListener, sync::mpsc};

/// What PortOne's script returned.
pub(super) type Fields = BTreeMap<String, String>;

/// The server stops when this is dropped.
pub(super) struct FormServer {
    pub(super) url: String,
    pub(super) results: mpsc::Receiver<Fields>,
}

impl FormServer {
    pub(super) async fn start(form: FormPage) -> std::io::Result<FormServer> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let path = format!("/{:032x}", rand::random::<u128>());
        let url = format!("http://{}{path}", listener.local_addr()?);
        let mut parameters = form.parameters;
        parameters["scriptUrl"] = form.script_url.into();
        let (sender, results) = mpsc::channel::<Fields>(1);
        let watcher = sender.clone();
        let finish = move |Query(fields): Query<Fields>| {
            // Only the first result counts.
            let _ = sender.try_send(fields);
            ready("Return to the terminal.")
        };
        let app: Router = Router::new()
            .route(&path, get(|| ready(Html(include_str!("page.html")))))
            .route(
                &format!("{path}/parameters"),
                get(move || ready(Json(parameters.clone()))),
            )
            .route(&format!("{path}/result"), get(finish));
        let server = axum::serve(listener, app).with_graceful_shutdown(async move { watcher.closed().await });
        erased::spawn(server.into_future());
        Ok(FormServer { url, results })
    }
}
