//! The part of an API server that the loops use: lists, watches, apply, status.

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
type Place = (String, String, String);

#[derive(Default)]
struct Stock {
    version: u64,
    objects: BTreeMap<Place, Value>,
    /// Events of all watches, each with its version and the plural of its kind.
    history: Vec<(u64, String, Value)>,
}

/// A cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FakeApiServer {
    stock: Arc<Mutex<Stock>>,
    news: watch::Sender<u64>,
}

impl FakeApiServer {
    pub(crate) async fn open() -> (Self, ClusterApi) {
        let cluster = Self {
            stock: Arc::default(),
            news: watch::Sender::new(0),
        };
        let router = Router::new().fallback(answer).with_state(cluster.clone());
        (cluster, ClusterApi::of(super::open(router).await))
    }

    /// Somebody writes an object.
    pub(crate) fn put(&self, plural: &str, object: Value) {
        let text = |field: &str| {
            object["metadata"][field]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        let place = (plural.to_owned(), text("namespace"), text("name"));
        self.change(&place, |_| object.clone());
    }

    pub(crate) fn delete(&self, plural: &str, namespace: &str, name: &str) {
        let mut stock = self.stock.lock().unwrap();
        let gone =
            stock
                .objects
                .remove(&(plural.to_owned(), namespace.to_owned(), name.to_owned()));
        stock.version += 1;
        let version = stock.version;
        let mut gone = gone.unwrap();
        gone["metadata"]["resourceVersion"] = version.to_string().into();
        stock.history.push((
            version,
            plural.to_owned(),
            json!({ "type": "DELETED", "object": gone }),
        ));
        self.news.send_replace(version);
    }

    /// Waits until an object is as it shall be.
    pub(crate) async fn until(
        &self,
        (plural, namespace, name): (&str, &str, &str),
        good: impl Fn(&Value) -> bool,
    ) -> Value {
        let place = (plural.to_owned(), namespace.to_owned(), name.to_owned());
        let mut news = self.news.subscribe();
        loop {
            news.borrow_and_update();
            let object = self
                .stock
                .lock()
                .unwrap()
                .objects
                .get(&place)
                .cloned()
                .unwrap_or_default();
            if good(&object) {
                return object;
            }
            news.changed().await.unwrap();
        }
    }

    /// Waits until the objects of a kind are as they shall be.
    pub(crate) async fn until_all(&self, plural: &str, good: impl Fn(&[Value]) -> bool) {
        let mut news = self.news.subscribe();
        loop {
            news.borrow_and_update();
            if good(&self.all(plural)) {
                return;
            }
            news.changed().await.unwrap();
        }
    }

    fn all(&self, plural: &str) -> Vec<Value> {
        let stock = self.stock.lock().unwrap();
        let all = stock.objects.iter();
        let all = all.filter(|(place, _)| place.0 == plural);
        all.map(|(_, object)| object.clone()).collect()
    }

    fn change(&self, place: &Place, change: impl FnOnce(Value) -> Value) -> Value {
        let mut stock = self.stock.lock().unwrap();
        let before = stock.objects.get(place).cloned().unwrap_or_default();
        let mut after = change(before.clone());
        if after == before {
            return before;
        }
        stock.version += 1;
        let version = stock.version;
        let generation = before["metadata"]["generation"]
            .as_u64()
            .unwrap_or_default();
        let renewed = u64::from(before["spec"] != after["spec"]);
        let meta = &mut after["metadata"];
        meta["resourceVersion"] = version.to_string().into();
        meta["uid"] = format!("{}-{}", place.0, place.2).into();
        meta["generation"] = (generation + renewed).into();
        let event = if before.is_null() {
            "ADDED"
        } else {
            "MODIFIED"
        };
        stock.history.push((
            version,
            place.0.clone(),
            json!({ "type": event, "object": after }),
        ));
        stock.objects.insert(place.clone(), after.clone());
        self.news.send_replace(version);
        after
    }

    fn list(&self, plural: &str) -> Response {
        // Whatever comes between the two is told by the watch.
        let version = self.stock.lock().unwrap().version.to_string();
        json_answer(
            json!({ "metadata": { "resourceVersion": version }, "items": self.all(plural) }),
        )
    }

    fn watch(&self, plural: String, after: u64) -> Response {
        let (cluster, news) = (self.clone(), self.news.subscribe());
        let lines = stream::unfold((cluster, news, after), move |(cluster, mut news, after)| {
            let plural = plural.clone();
            async move {
                loop {
                    let upto = *news.borrow_and_update();
                    let lines: String = {
                        let stock = cluster.stock.lock().unwrap();
                        let new = stock.history.iter().filter(|(version, of, _)| {
                            *version > after && *version <= upto && *of == plural
                        });
                        new.map(|(_, _, event)| format!("{event}\n")).collect()
                    };
                    if !lines.is_empty() {
                        return Some((Ok::<_, std::io::Error>(lines), (cluster, news, upto)));
                    }
                    news.changed().await.ok()?;
                }
            }
        });
        Response::new(Body::from_stream(lines))
    }
}

fn json_answer(value: Value) -> Response {
    Response::new(Body::from(value.to_string()))
}

/// Whether nobody may change an object through the API, whose label says so.
fn is_sealed(object: &Value) -> bool {
    object["metadata"]["labels"]["sealed"] == "yes"
}

/// Whether a port of somebody else's has the name of one that is applied: by their numbers they are two.
fn is_taken(before: &Value, patch: &Value) -> bool {
    let ports = |object: &Value| {
        object["spec"]["ports"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let applied = ports(patch);
    let clashes = |port: &Value| {
        applied
            .iter()
            .any(|ours| ours["name"] == port["name"] && ours["port"] != port["port"])
    };
    ports(before).iter().any(clashes)
}

async fn answer(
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
    let [plural, named @ ..] = rest else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let Some(name) = named.first() else {
        if method == Method::POST && parameter("dryRun").is_none() {
            let object: Value = serde_json::from_slice(&body).unwrap();
            cluster.put(plural, object.clone());
            return json_answer(object);
        }
        return match parameter("watch") {
            Some(_) => cluster.watch(
                (*plural).to_owned(),
                parameter("resourceVersion").unwrap().parse().unwrap(),
            ),
            None => cluster.list(plural),
        };
    };
    let place = (
        (*plural).to_owned(),
        namespace.to_owned(),
        (*name).to_owned(),
    );
    if method == Method::GET {
        let found = cluster.stock.lock().unwrap().objects.get(&place).cloned();
        return found.map_or_else(|| StatusCode::NOT_FOUND.into_response(), json_answer);
    }
    let patch: Value = serde_json::from_slice(&body).unwrap();
    let before = cluster.stock.lock().unwrap().objects.get(&place).cloned();
    if before.as_ref().is_some_and(is_sealed) {
        return StatusCode::FORBIDDEN.into_response();
    }
    if headers[CONTENT_TYPE] == "application/apply-patch+yaml"
        && before.is_some_and(|before| is_taken(&before, &patch))
    {
        return StatusCode::UNPROCESSABLE_ENTITY.into_response();
    }
    json_answer(cluster.change(&place, |object| merged(object, patch)))
}

/// Merges as JSON merge patches do; lists are replaced.
fn merged(before: Value, patch: Value) -> Value {
    match (before, patch) {
        (before, Value::Object(patch)) => {
            let mut fields = match before {
                Value::Object(fields) => fields,
                _ => serde_json::Map::new(),
            };
            for (key, value) in patch {
                let old = fields.remove(&key).unwrap_or_default();
                if !value.is_null() {
                    fields.insert(key, merged(old, value));
                }
            }
            Value::Object(fields)
        }
        (_, patch) => patch,
    }
}
