//! The part of a plane's REST API that the loops use.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::control_plane::ControlPlaneClient;

/// A plane. Cheap to clone.
#[derive(Clone)]
pub(super) struct FakeControlPlane {
    /// Calls that have changed something, a line each.
    told: Arc<Mutex<Vec<String>>>,
    news: watch::Sender<usize>,
    gateways: Value,
    /// Serial of the key that signs tokens in the mesh `keyed`.
    key: watch::Sender<u64>,
}

impl FakeControlPlane {
    pub(super) async fn open(gateways: Value) -> (Self, ControlPlaneClient) {
        let plane = Self {
            told: Arc::default(),
            news: watch::Sender::new(0),
            gateways,
            key: watch::Sender::new(1),
        };
        let router = Router::new().fallback(answer).with_state(plane.clone());
        (plane, ControlPlaneClient::new(super::open(router).await))
    }

    /// Waits until it was told this.
    pub(super) async fn until_told(&self, line: &str) {
        let mut news = self.news.subscribe();
        while !self.was_told(line) {
            news.changed().await.unwrap();
        }
    }

    pub(super) fn was_told(&self, line: &str) -> bool {
        self.told.lock().unwrap().iter().any(|told| told == line)
    }

    /// Signs with the next key from now on. All keys say that they were made long ago: no clock tells their tokens apart.
    pub(super) fn rotate(&self) {
        self.key.send_modify(|serial| *serial += 1);
    }

    fn tell(&self, line: String) {
        self.told.lock().unwrap().push(line);
        self.news.send_modify(|count| *count += 1);
    }
}

async fn answer(
    State(plane): State<FakeControlPlane>,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> Response {
    let zones = json!([{ "name": "east", "proxies": [{ "id": "default/a", "state": "acknowledged", "acknowledged": 7 }] }]);
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let answer = match (method, uri.path()) {
        (Method::GET, "/dataplanes") => {
            let labels = json!({ "torii.io/cluster": "c-1.pods" });
            json!({ "items": [{ "type": "Dataplane", "mesh": "default", "name": "a.sales", "labels": labels }] })
        }
        (Method::GET, "/zoneegresses") => {
            let labels = json!({ "torii.io/pod-of": "east.torii-system" });
            json!({ "items": [{ "type": "ZoneEgress", "name": "before", "labels": labels }] })
        }
        (Method::GET, "/torii/status") => json!({ "role": "zone", "name": "east", "zones": zones }),
        // The serial is the revision of Secrets.
        (Method::GET, "/secrets") => {
            let serial = *plane.key.borrow();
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
            let mut key = plane.key.subscribe();
            key.wait_for(|serial| *serial > 1).await.unwrap();
            return "{\"revision\": 2, \"resync\": true, \"changes\": []}\n".into_response();
        }
        // Nothing else changes there by itself.
        (Method::GET, "/torii/watch") => std::future::pending().await,
        (Method::GET, "/meshgateways") => json!({ "items": plane.gateways }),
        (Method::GET, _) => json!({ "items": [] }),
        (Method::POST, "/tokens/dataplane") if body["mesh"] == "missing" => {
            return StatusCode::NOT_FOUND.into_response();
        }
        (Method::POST, "/tokens/dataplane") if body["mesh"] == "keyed" => {
            return format!("key.{}.cc", *plane.key.borrow()).into_response();
        }
        (Method::POST, "/tokens/dataplane") => return "aa.bb.cc".into_response(),
        (Method::PUT, "/torii/resources") => {
            let items = body["items"].as_array().unwrap();
            if items.iter().any(|item| item["spec"]["wrong"] == true) {
                let wrong = json!([{ "field": "spec.wrong", "reason": "must not be" }]);
                let problem = json!({ "title": "no", "detail": "no", "invalid_parameters": wrong });
                return (StatusCode::BAD_REQUEST, Json(problem)).into_response();
            }
            for item in items {
                plane.tell(format!(
                    "write {} {}",
                    item["kind"], item["metadata"]["name"]
                ));
            }
            json!({ "revision": 7, "documents": vec![json!({ "outcome": "Created" }); items.len()] })
        }
        (method, path) => {
            plane.tell(format!("{method} {path}"));
            json!({})
        }
    };
    ([("x-torii-revision", "7")], Json(answer)).into_response()
}
