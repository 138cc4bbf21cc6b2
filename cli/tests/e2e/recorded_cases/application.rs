//! The applications behind the sidecars, and the client that sends a recorded request.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use serde_json::json;
use torii_testing::{Client, serve_http};

use super::case::{ApplicationReply, CaseAnswer, CaseRequest};
use crate::DEADLINE;

/// The state that all applications share.
#[derive(Clone, Debug, Default)]
pub(super) struct CaseApplications(Arc<Mutex<Exchange>>);

/// The current request.
#[derive(Debug, Default)]
struct Exchange {
    reply: ApplicationReply,
    /// The host and path of each attempt that reached an application.
    attempts: Vec<(String, String)>,
}

impl CaseApplications {
    /// Starts an application that answers with its name in the header `x-backend`.
    pub(super) async fn start(&self, name: &str, address: SocketAddr) {
        let shared = self.clone();
        let name = name.to_owned();
        let respond = move |request: Request<Incoming>| {
            let host = request
                .headers()
                .get("host")
                .and_then(|host| host.to_str().ok());
            let attempt = (
                host.unwrap_or_default().to_owned(),
                request.uri().to_string(),
            );
            let mut exchange = shared.0.lock().unwrap();
            exchange.attempts.push(attempt);
            let ApplicationReply { status, delay } = exchange.reply;
            let response = Response::builder().status(status.unwrap_or(200));
            let response = response.header("x-backend", &name).body(String::new());
            async move {
                tokio::time::sleep(Duration::from_secs_f64(delay)).await;
                response.unwrap()
            }
        };
        serve_http(address, respond).await;
    }

    /// Sends a request to a proxy on a new connection.
    pub(super) async fn send(&self, proxy: SocketAddr, request: &CaseRequest) -> CaseAnswer {
        *self.0.lock().unwrap() = Exchange {
            reply: request.reply,
            attempts: Vec::new(),
        };
        let mut answer = CaseAnswer::default();
        let status = match tokio::time::timeout(DEADLINE, exchange(proxy, request)).await {
            Err(_) => json!("timeout"),
            Ok(None) => json!("closed"),
            Ok(Some(response)) => {
                for (name, value) in response.headers() {
                    let name = name.as_str().replace("x-backend", "backend");
                    let value = String::from_utf8_lossy(value.as_bytes());
                    let joined = match answer.0.get(&name).and_then(|first| first.as_str()) {
                        Some(first) => format!("{first}, {value}"),
                        None => value.into_owned(),
                    };
                    answer.0.insert(name, joined.into());
                }
                json!(response.status().as_u16())
            }
        };
        let attempts = &self.0.lock().unwrap().attempts;
        let seen = [
            ("status", status),
            ("attempts", json!(attempts.len())),
            ("backendHost", json!(attempts.last().map(|(host, _)| host))),
            ("backendPath", json!(attempts.last().map(|(_, path)| path))),
        ];
        answer
            .0
            .extend(seen.map(|(name, value)| (name.to_owned(), value)));
        answer
    }
}

/// Returns the response, or `None` if the connection is refused or closed first.
async fn exchange(proxy: SocketAddr, request: &CaseRequest) -> Option<Response<Incoming>> {
    let mut client = Client::connect(proxy).await.ok()?;
    let mut builder = Request::builder()
        .method(&*request.method)
        .uri(&request.path)
        .header("host", &request.host);
    for (name, value) in &request.headers {
        builder = builder.header(name, value);
    }
    client.send_streaming(builder, "").await.ok()
}
