//! Fake control plane with the REST endpoints that the controllers use.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::sync::watch;
use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone, Status};

use crate::control_plane::ControlPlaneClient;

/// Fake control plane. Clones share their state.
#[derive(Clone)]
pub(super) struct FakeControlPlane {
    /// Log of mutating requests, one line each.
    requests: Arc<Mutex<Vec<String>>>,
    changes: watch::Sender<usize>,
    gateways: Value,
    /// Serial of the current signing key of the mesh `keyed`.
    key_serial: watch::Sender<u64>,
}

impl FakeControlPlane {
    pub(super) async fn start(gateways: Value) -> (Self, ControlPlaneClient) {
        let fake = Self {
            requests: Arc::default(),
            changes: watch::Sender::new(0),
            gateways,
            key_serial: watch::Sender::new(1),
        };
        let router = Router::new().fallback(handle).with_state(fake.clone());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        (
            fake,
            ControlPlaneClient::from_url(&url, b"", "a.b.c").unwrap(),
        )
    }

    /// Waits until the request log contains `line`.
    pub(super) async fn wait_for_request(&self, line: &str) {
        let mut changes = self.changes.subscribe();
        while !self.has_request(line) {
            changes.changed().await.unwrap();
        }
    }

    pub(super) fn has_request(&self, line: &str) -> bool {
        self.requests
            .lock()
            .unwrap()
            .iter()
            .any(|request| request == line)
    }

    /// Rotates the signing key. All keys report the same old creation time, so only the serial
    /// distinguishes them.
    pub(super) fn rotate_key(&self) {
        self.key_serial.send_modify(|serial| *serial += 1);
    }

    fn record(&self, line: String) {
        self.requests.lock().unwrap().push(line);
        self.changes.send_modify(|count| *count += 1);
    }
}

/// Returns the status of a zone whose only proxy has acknowledged revision 7.
fn status() -> Status {
    let proxy = ReportedProxy {
        id: "default/a".to_owned(),
        state: ProxyState::Acknowledged,
        acknowledged: 7,
        ..ReportedProxy::default()
    };
    Status {
        role: "zone".to_owned(),
        name: "east".to_owned(),
        zones: vec![ReportedZone {
            proxies: vec![proxy],
            ..ReportedZone::default()
        }],
        ..Status::default()
    }
}

async fn handle(
    State(fake): State<FakeControlPlane>,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> Response {
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let response = match (method, uri.path()) {
        (Method::GET, "/dataplanes") => {
            let labels = json!({ "torii.io/cluster": "c-1.pods" });
            json!({ "items": [{ "type": "Dataplane", "mesh": "default", "name": "a.sales", "labels": labels }] })
        }
        (Method::GET, "/zoneegresses") => {
            let labels = json!({ "torii.io/zone-namespace": "east.torii-system" });
            json!({ "items": [{ "type": "ZoneEgress", "name": "before", "labels": labels }] })
        }
        (Method::GET, "/torii/status") => json!(status()),
        // The key serial doubles as the revision of Secrets.
        (Method::GET, "/secrets") => {
            let serial = *fake.key_serial.borrow();
            let name = format!("dataplane-token-signing-key-keyed-{serial}");
            let key =
                json!({ "mesh": "keyed", "name": name, "creationTime": "2020-01-01T00:00:00Z" });
            return (
                [("x-torii-revision", serial)],
                Json(json!({ "items": [key] })),
            )
                .into_response();
        }
        (Method::GET, "/torii/watch") if uri.query() == Some("after=1&kind=Secret") => {
            let mut key = fake.key_serial.subscribe();
            key.wait_for(|serial| *serial > 1).await.unwrap();
            return "{\"revision\": 2, \"epoch\": 1, \"resync\": true, \"changes\": []}\n"
                .into_response();
        }
        // No other resources change.
        (Method::GET, "/torii/watch") => std::future::pending().await,
        (Method::GET, "/meshgateways") => json!({ "items": fake.gateways }),
        (Method::GET, _) => json!({ "items": [] }),
        (Method::POST, "/tokens/dataplane") if body["mesh"] == "missing" => {
            return StatusCode::NOT_FOUND.into_response();
        }
        (Method::POST, "/tokens/dataplane") if body["mesh"] == "keyed" => {
            return format!("key.{}.cc", *fake.key_serial.borrow()).into_response();
        }
        (Method::POST, "/tokens/dataplane") => return "aa.bb.cc".into_response(),
        (Method::PUT, "/torii/resources") => {
            let items = body["items"].as_array().unwrap();
            if items.iter().any(|item| item["spec"]["wrong"] == true) {
                let invalid = json!([{ "field": "spec.wrong", "reason": "must not be" }]);
                let problem =
                    json!({ "title": "no", "detail": "no", "invalid_parameters": invalid });
                return (StatusCode::BAD_REQUEST, Json(problem)).into_response();
            }
            for item in items {
                fake.record(format!(
                    "write {} {}",
                    item["kind"], item["metadata"]["name"]
                ));
            }
            let created = json!({ "document": 0, "type": "", "name": "", "outcome": "Created" });
            json!({ "revision": 7, "documents": vec![created; items.len()] })
        }
        (method, path) => {
            fake.record(format!("{method} {path}"));
            json!({})
        }
    };
    ([("x-torii-revision", "7")], Json(response)).into_response()
}
