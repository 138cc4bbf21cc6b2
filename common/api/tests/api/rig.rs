//! A router over a store in a temporary folder, with the keys that tests sign tokens with.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::BodyExt as _;
use serde_json::Value;
use torii_api::{AdmissionHooks, Api, Routes, ServerInfo, TokenKeys, router, router_with};
use torii_auth::{Claims, KeyRing, SigningKey, TokenFamily, UserClaims, ZoneClaims};
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Kind, Mode, Resource, ResourceKey};
use torii_store::{Change, KeyPrecondition, Op, Proposal, Store, StoreConfig};
use tower::ServiceExt as _;

/// A resource with an empty spec.
pub(crate) fn empty<K: Kind>(mesh: &str, name: &str) -> Resource {
    Resource::new::<K>(mesh, name, &K::Spec::default())
}

/// An API under test.
pub(crate) struct Rig {
    pub(crate) api: Api,
    router: Router,
    _folder: tempfile::TempDir,
}

/// An answer with its body read.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// The wrong fields that an error document names.
    pub(crate) fn fields(&self) -> Vec<String> {
        let document = self.json();
        let parameters = document["invalid_parameters"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        parameters
            .iter()
            .map(|parameter| parameter["field"].as_str().unwrap().to_owned())
            .collect()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }
}

impl Rig {
    /// A global with the mesh `default`.
    pub(crate) async fn global() -> Self {
        Self::new(Mode::Global, None).await
    }

    /// A zone `east` that has a copy of the mesh `default`.
    pub(crate) async fn zone() -> Self {
        Self::new(Mode::Zone("east".into()), None).await
    }

    /// A global that adds something to writes.
    pub(crate) async fn with_companions(companions: Arc<dyn AdmissionHooks>) -> Self {
        Self::new(Mode::Global, Some(companions)).await
    }

    async fn new(mode: Mode, companions: Option<Arc<dyn AdmissionHooks>>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", folder.path()), None)
            .await
            .unwrap();
        let about = ServerInfo::this_process("test-host");
        let keys = TokenKeys::of(&store);
        let mut api = Api::new(store, mode.clone(), keys, about).over_plain_http();
        if let Some(companions) = companions {
            api = api.with_companions(companions);
        }
        let mesh = empty::<Mesh>("", "default");
        let labels: &[(&str, &str)] = match mode {
            Mode::Global => &[],
            Mode::Zone(_) => &[("kuma.io/origin", "global")],
        };
        let rig = Self {
            router: router(api.clone()),
            api,
            _folder: folder,
        };
        // The control plane's own: one revision.
        let mut first = vec![mesh];
        first.extend(KEYS.iter().cloned());
        rig.store_all(first, labels).await;
        rig
    }

    /// The same with a plane's own routes.
    pub(crate) fn with_routes(mut self, own: Routes) -> Self {
        self.router = router_with(self.api.clone(), own);
        self
    }

    /// Stores a resource past the door, as what comes by KDS is.
    pub(crate) async fn store(&self, resource: Resource, labels: &[(&str, &str)]) {
        self.store_all(vec![resource], labels).await;
    }

    async fn store_all(&self, resources: Vec<Resource>, labels: &[(&str, &str)]) {
        let labels = labels.iter().copied();
        let put = |resource: Resource| Change {
            key: resource.key,
            expect: KeyPrecondition::Any,
            op: Op::Put {
                labels: resource.labels.into_iter().chain(labels.clone()).collect(),
                spec: resource.spec,
                created: None,
            },
        };
        let proposal = Proposal {
            changes: resources.into_iter().map(put).collect(),
            ..Proposal::default()
        };
        self.api.store.propose(proposal).await.unwrap();
    }

    /// Removes a resource past the door.
    pub(crate) async fn remove(&self, key: &ResourceKey) {
        let change = Change {
            key: key.clone(),
            expect: KeyPrecondition::Any,
            op: Op::Delete,
        };
        let proposal = Proposal {
            changes: vec![change],
            ..Proposal::default()
        };
        self.api.store.propose(proposal).await.unwrap();
    }

    pub(crate) fn stored(&self, kind: &str, mesh: &str, name: &str) -> Option<Arc<Resource>> {
        self.api
            .store
            .view()
            .get(&ResourceKey::new(kind, mesh, name))
            .cloned()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.api.store.view().revision().0
    }

    /// Any request, exactly as given.
    pub(crate) async fn send(&self, request: Request<Body>) -> Answer {
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        Answer {
            status: parts.status,
            headers: parts.headers,
            body: body.collect().await.unwrap().to_bytes(),
        }
    }

    /// A request of the admin's with a JSON body when there is one.
    pub(crate) async fn call(&self, method: &str, path: &str, body: Option<&str>) -> Answer {
        self.send(request(method, path, body, &[])).await
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.call("GET", path, None).await
    }

    pub(crate) async fn put(&self, path: &str, body: &str) -> Answer {
        self.call("PUT", path, Some(body)).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Answer {
        self.call("DELETE", path, None).await
    }

    /// An answer of 200 whose body is still open.
    pub(crate) async fn respond(&self, request: Request<Body>) -> Body {
        let response = self.router.clone().oneshot(request).await.unwrap();
        assert_eq!(response.status(), 200);
        response.into_body()
    }

    pub(crate) async fn open(&self, path: &str) -> Body {
        self.respond(request("GET", path, None, &[])).await
    }
}

/// A request of the admin's; `headers` replace those that it would have.
pub(crate) fn request(
    method: &str,
    path: &str,
    body: Option<&str>,
    headers: &[(&str, &str)],
) -> Request<Body> {
    let token = admin();
    let mut request = Request::builder()
        .method(Method::from_bytes(method.as_bytes()).unwrap())
        .uri(path)
        .header(header::HOST, "global.test:5682")
        .header(header::AUTHORIZATION, format!("Bearer {token}"));
    if body.is_some() {
        request = request.header(header::CONTENT_TYPE, "application/json");
    }
    let body = body.map_or_else(Body::empty, |body| Body::from(body.to_owned()));
    let mut request = request.body(body).unwrap();
    for (name, value) in headers {
        let name = header::HeaderName::from_bytes(name.as_bytes()).unwrap();
        request.headers_mut().remove(&name);
        if !value.is_empty() {
            request.headers_mut().insert(name, value.parse().unwrap());
        }
    }
    request
}

/// Keys are slow to make: one for all tests and families, as the secrets that hold it.
static KEYS: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    let pem = SigningKey::generate().unwrap().to_pem().unwrap();
    let mesh = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    [TokenFamily::User, TokenFamily::Zone, mesh]
        .iter()
        .map(|family| {
            let key = family.signing_key(1);
            let spec = proto::Secret {
                data: Some(pem.clone().into_bytes()),
            };
            match family {
                TokenFamily::Dataplane { mesh } => Resource::new::<Secret>(mesh, &key.name, &spec),
                TokenFamily::User | TokenFamily::Zone => {
                    Resource::new::<GlobalSecret>("", &key.name, &spec)
                }
            }
        })
        .collect()
});

static RING: LazyLock<KeyRing> = LazyLock::new(|| KeyRing::from_resources(&*KEYS));

/// A token with these claims, valid for an hour.
pub(crate) fn token<C: Claims>(claims: &C) -> String {
    RING.issue(claims, jiff::Timestamp::now(), Duration::from_secs(3600))
        .unwrap()
}

/// A token with these claims that was good for an hour, and is not any more.
pub(crate) fn expired<C: Claims>(claims: &C) -> String {
    let hour = Duration::from_secs(3600);
    RING.issue(claims, jiff::Timestamp::now() - 2 * hour, hour)
        .unwrap()
}

pub(crate) fn admin() -> String {
    token(&UserClaims::admin())
}

/// A token of a user who is in no group.
pub(crate) fn reader() -> String {
    token(&UserClaims {
        name: "jo".into(),
        groups: Vec::new(),
    })
}

pub(crate) fn zone_token() -> String {
    token(&ZoneClaims::control_plane("east"))
}
