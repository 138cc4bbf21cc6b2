//! A client of the REST API and the console that reads whole responses.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Method};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use torii_local::wait_until;
use torii_resource::http_path::encode_segment;
use torii_system_tests::raw_client::{Http2Client, Port, full_body};
use torii_system_tests::support::DEADLINE;

/// How long to read a stream that has gone quiet.
const STREAM_SILENCE: Duration = Duration::from_millis(500);

/// One caller's connection to one control plane. Clones share it.
#[derive(Clone)]
pub(super) struct ApiClient {
    connection: Arc<Http2Client>,
    /// The bearer token, or the console's cookie and CSRF token.
    credentials: Vec<(&'static str, String)>,
}

#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) text: String,
}

impl ApiClient {
    pub(super) async fn connect(port: &Port, token: Option<&str>) -> Self {
        let bearer = token.map(|token| ("authorization", format!("Bearer {}", token.trim())));
        Self {
            connection: Arc::new(port.connect().await.unwrap()),
            credentials: bearer.into_iter().collect(),
        }
    }

    /// Gives this emergency reason in every request.
    pub(super) fn with_emergency(mut self, reason: &str) -> Self {
        self.credentials
            .push(("torii-emergency", reason.to_owned()));
        self
    }

    /// Logs in to the console. The client then has a session in place of the token.
    pub(super) async fn log_in(port: &Port, token: &str) -> Self {
        let mut client = Self::connect(port, None).await;
        let reply = client
            .submit("/gui/login", &[("token", token.trim())])
            .await;
        assert_eq!(reply.status, 200, "{reply:?}");
        let cookie = reply.headers["set-cookie"].to_str().unwrap();
        let (_, csrf) = reply.text.split_once("data-csrf=\"").unwrap();
        client.credentials = vec![
            ("cookie", cookie.split(';').next().unwrap().to_owned()),
            ("x-csrf-token", csrf.split('"').next().unwrap().to_owned()),
        ];
        client
    }

    /// Sends a request and returns the response with its body unread.
    pub(super) async fn open(
        &self,
        method: &Method,
        path: &str,
        content_type: &str,
        body: &str,
    ) -> http::Response<Incoming> {
        let mut request = self.connection.request(method, path);
        for (name, value) in &self.credentials {
            request = request.header(*name, value);
        }
        let request = request.header("content-type", content_type);
        let response = self
            .connection
            .send(request.body(full_body(body.to_owned())).unwrap());
        let response = tokio::time::timeout(DEADLINE, response).await;
        response.unwrap().unwrap()
    }

    /// Sends JSON, or YAML in flow style to an operation that accepts it.
    pub(super) async fn send(&self, method: &Method, path: &str, body: &str) -> Reply {
        read(self.open(method, path, "application/json", body).await).await
    }

    pub(super) async fn get(&self, path: &str) -> Reply {
        self.send(&Method::GET, path, "").await
    }

    /// Reads `path` until its response contains `text`, and returns that response.
    pub(super) async fn wait_for(&self, path: &str, text: &str) -> String {
        let read = || async {
            let response = self.get(path).await.text;
            if response.contains(text) {
                Ok(response)
            } else {
                Err(response)
            }
        };
        wait_until(path, DEADLINE, read).await.unwrap()
    }

    /// Submits a form of the console, with the session's CSRF token.
    pub(super) async fn submit(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        let csrf = self
            .credentials
            .iter()
            .filter(|(name, _)| *name == "x-csrf-token");
        let fields = fields
            .iter()
            .copied()
            .chain(csrf.map(|(_, token)| ("csrf", &**token)))
            .map(|(name, value)| format!("{name}={}", encode_segment(value)));
        let form = "application/x-www-form-urlencoded";
        let body = fields.collect::<Vec<_>>().join("&");
        read(self.open(&Method::POST, path, form, &body).await).await
    }
}

/// Reads a response. A stream of JSON lines is read until it goes quiet.
async fn read(response: http::Response<Incoming>) -> Reply {
    let (head, mut body) = response.into_parts();
    let content_type = head.headers.get("content-type");
    let is_stream = content_type.is_some_and(|value| value == "application/x-ndjson");
    let patience = if is_stream { STREAM_SILENCE } else { DEADLINE };
    let mut bytes = Vec::new();
    loop {
        match tokio::time::timeout(patience, body.frame()).await {
            Ok(Some(frame)) => bytes.extend(frame.unwrap().into_data().unwrap_or_default()),
            Ok(None) => break,
            Err(elapsed) => {
                assert!(is_stream, "{elapsed}");
                break;
            }
        }
    }
    Reply {
        status: head.status.as_u16(),
        headers: head.headers,
        text: String::from_utf8_lossy(&bytes).into_owned(),
    }
}
