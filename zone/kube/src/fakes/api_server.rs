//! Fake API server with the operations that the controllers use: list, watch, apply and status
//! updates.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use futures::stream;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::api::ClusterApi;

/// Plural, namespace and name.
type ObjectKey = (String, String, String);

#[derive(Default)]
struct Storage {
    version: u64,
    objects: BTreeMap<ObjectKey, Value>,
    /// All watch events, each with its resource version and the plural of its kind.
    history: Vec<(u64, String, Value)>,
}

/// Fake API server. Clones share their state.
#[derive(Clone)]
pub(crate) struct FakeApiServer {
    storage: Arc<Mutex<Storage>>,
    changes: watch::Sender<u64>,
}

impl FakeApiServer {
    pub(crate) async fn start() -> (Self, ClusterApi) {
        let cluster = Self {
            storage: Arc::default(),
            changes: watch::Sender::new(0),
        };
        let router = Router::new().fallback(handle).with_state(cluster.clone());
        (cluster, ClusterApi::new(super::serve(router).await))
    }

    /// Creates or replaces an object, as another client would.
    pub(crate) fn put(&self, plural: &str, object: Value) {
        let text = |field: &str| {
            object["metadata"][field]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        let key = (plural.to_owned(), text("namespace"), text("name"));
        self.update_object(&key, |_| object.clone());
    }

    pub(crate) fn delete(&self, plural: &str, namespace: &str, name: &str) {
        let mut storage = self.storage.lock().unwrap();
        let deleted =
            storage
                .objects
                .remove(&(plural.to_owned(), namespace.to_owned(), name.to_owned()));
        storage.version += 1;
        let version = storage.version;
        let mut deleted = deleted.unwrap();
        deleted["metadata"]["resourceVersion"] = version.to_string().into();
        storage.history.push((
            version,
            plural.to_owned(),
            json!({ "type": "DELETED", "object": deleted }),
        ));
        self.changes.send_replace(version);
    }

    /// Waits until an object matches `predicate`, and returns it.
    pub(crate) async fn wait_for(
        &self,
        (plural, namespace, name): (&str, &str, &str),
        predicate: impl Fn(&Value) -> bool,
    ) -> Value {
        let key = (plural.to_owned(), namespace.to_owned(), name.to_owned());
        let mut changes = self.changes.subscribe();
        loop {
            changes.borrow_and_update();
            let object = self
                .storage
                .lock()
                .unwrap()
                .objects
                .get(&key)
                .cloned()
                .unwrap_or_default();
            if predicate(&object) {
                return object;
            }
            changes.changed().await.unwrap();
        }
    }

    /// Waits until the objects of a kind match `predicate`.
    pub(crate) async fn wait_for_all(&self, plural: &str, predicate: impl Fn(&[Value]) -> bool) {
        let mut changes = self.changes.subscribe();
        loop {
            changes.borrow_and_update();
            if predicate(&self.objects_of_kind(plural)) {
                return;
            }
            changes.changed().await.unwrap();
        }
    }

    fn objects_of_kind(&self, plural: &str) -> Vec<Value> {
        let storage = self.storage.lock().unwrap();
        let all = storage.objects.iter();
        let all = all.filter(|(key, _)| key.0 == plural);
        all.map(|(_, object)| object.clone()).collect()
    }

    fn update_object(&self, key: &ObjectKey, change: impl FnOnce(Value) -> Value) -> Value {
        let mut storage = self.storage.lock().unwrap();
        let before = storage.objects.get(key).cloned().unwrap_or_default();
        let mut after = change(before.clone());
        if after == before {
            return before;
        }
        storage.version += 1;
        let version = storage.version;
        let generation = before["metadata"]["generation"]
            .as_u64()
            .unwrap_or_default();
        let spec_changed = u64::from(before["spec"] != after["spec"]);
        let meta = &mut after["metadata"];
        meta["resourceVersion"] = version.to_string().into();
        meta["uid"] = format!("{}-{}", key.0, key.2).into();
        meta["generation"] = (generation + spec_changed).into();
        let event = if before.is_null() {
            "ADDED"
        } else {
            "MODIFIED"
        };
        storage.history.push((
            version,
            key.0.clone(),
            json!({ "type": event, "object": after }),
        ));
        storage.objects.insert(key.clone(), after.clone());
        self.changes.send_replace(version);
        after
    }

    fn list(&self, plural: &str) -> Response {
        // Read the version first, so that a watch replays any change made before the items are
        // read.
        let version = self.storage.lock().unwrap().version.to_string();
        json_response(
            json!({ "metadata": { "resourceVersion": version }, "items": self.objects_of_kind(plural) }),
        )
    }

    fn watch(&self, plural: String, after: u64) -> Response {
        let (cluster, changes) = (self.clone(), self.changes.subscribe());
        let lines = stream::unfold(
            (cluster, changes, after),
            move |(cluster, mut changes, after)| {
                let plural = plural.clone();
                async move {
                    loop {
                        let upto = *changes.borrow_and_update();
                        let lines: String = {
                            let storage = cluster.storage.lock().unwrap();
                            let new = storage.history.iter().filter(|(version, kind, _)| {
                                *version > after && *version <= upto && *kind == plural
                            });
                            new.map(|(_, _, event)| format!("{event}\n")).collect()
                        };
                        if !lines.is_empty() {
                            return Some((
                                Ok::<_, std::io::Error>(lines),
                                (cluster, changes, upto),
                            ));
                        }
                        changes.changed().await.ok()?;
                    }
                }
            },
        );
        Response::new(Body::from_stream(lines))
    }
}

fn json_response(value: Value) -> Response {
    Response::new(Body::from(value.to_string()))
}

/// Returns `true` if the object has the label that makes the fake reject all updates to it.
fn is_read_only(object: &Value) -> bool {
    object["metadata"]["labels"]["sealed"] == "yes"
}

/// Returns `true` if an existing port has the same name as an applied port but a different number.
/// Ports are merged by number, so the result would have a duplicate name.
fn has_port_conflict(before: &Value, patch: &Value) -> bool {
    let ports = |object: &Value| {
        object["spec"]["ports"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let applied = ports(patch);
    let clashes = |port: &Value| {
        applied.iter().any(|applied_port| {
            applied_port["name"] == port["name"] && applied_port["port"] != port["port"]
        })
    };
    ports(before).iter().any(clashes)
}

async fn handle(
    State(cluster): State<FakeApiServer>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let parts: Vec<&str> = uri.path().split('/').skip(1).collect();
    let rest = if parts[0] == "api" {
        &parts[2..]
    } else {
        &parts[3..]
    };
    let (namespace, rest) = match rest {
        ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
        _ => ("", rest),
    };
    let parameter = |name: &str| {
        let pairs = uri.query().unwrap_or_default().split('&');
        pairs
            .filter_map(|pair| pair.split_once('='))
            .find(|(key, _)| *key == name)
            .map(|(_, value)| value)
    };
    let [plural, name_parts @ ..] = rest else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let Some(name) = name_parts.first() else {
        if method == Method::POST && parameter("dryRun").is_none() {
            let object: Value = serde_json::from_slice(&body).unwrap();
            cluster.put(plural, object.clone());
            return json_response(object);
        }
        return match parameter("watch") {
            Some(_) => cluster.watch(
                (*plural).to_owned(),
                parameter("resourceVersion").unwrap().parse().unwrap(),
            ),
            None => cluster.list(plural),
        };
    };
    let object_key = (
        (*plural).to_owned(),
        namespace.to_owned(),
        (*name).to_owned(),
    );
    if method == Method::GET {
        let found = cluster
            .storage
            .lock()
            .unwrap()
            .objects
            .get(&object_key)
            .cloned();
        return found.map_or_else(|| StatusCode::NOT_FOUND.into_response(), json_response);
    }
    let patch: Value = serde_json::from_slice(&body).unwrap();
    let before = cluster
        .storage
        .lock()
        .unwrap()
        .objects
        .get(&object_key)
        .cloned();
    if before.as_ref().is_some_and(is_read_only) {
        return StatusCode::FORBIDDEN.into_response();
    }
    if headers[CONTENT_TYPE] == "application/apply-patch+yaml"
        && before.is_some_and(|before| has_port_conflict(&before, &patch))
    {
        return StatusCode::UNPROCESSABLE_ENTITY.into_response();
    }
    json_response(cluster.update_object(&object_key, |object| merge_patch(object, patch)))
}

/// Applies a JSON merge patch. Lists are replaced.
fn merge_patch(before: Value, patch: Value) -> Value {
    match (before, patch) {
        (before, Value::Object(patch)) => {
            let mut fields = match before {
                Value::Object(fields) => fields,
                _ => serde_json::Map::new(),
            };
            for (key, value) in patch {
                let old = fields.remove(&key).unwrap_or_default();
                if !value.is_null() {
                    fields.insert(key, merge_patch(old, value));
                }
            }
            Value::Object(fields)
        }
        (_, patch) => patch,
    }
}
