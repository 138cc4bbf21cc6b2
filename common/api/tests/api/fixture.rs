//! Test fixture: an API router over a store in a temporary directory, with keys for signing test
//! tokens.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::BodyExt as _;
use serde_json::Value;
use torii_api::{AdmissionHooks, Api, Routes, ServerInfo, TokenKeys, router, router_with};
use torii_auth::{Claims, KeyRing, TokenFamily, UserClaims, ZoneClaims};
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Kind, Mode, Resource, ResourceKey};
use torii_store::{Change, KeyPrecondition, Op, Proposal, Store, StoreConfig};
use tower::ServiceExt as _;

/// Returns a resource with an empty spec.
pub(crate) fn empty_resource<K: Kind>(mesh: &str, name: &str) -> Resource {
    Resource::new::<K>(mesh, name, &K::Spec::default())
}

/// An API under test.
pub(crate) struct Fixture {
    pub(crate) api: Api,
    router: Router,
    _dir: tempfile::TempDir,
}

/// A response with a buffered body.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl TestResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// Returns the invalid fields of an error response.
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

impl Fixture {
    /// Starts a global control plane API with the mesh `default`.
    pub(crate) async fn global() -> Self {
        Self::new(Mode::Global, None).await
    }

    /// Starts the API of zone `east` with a synced copy of the mesh `default`.
    pub(crate) async fn zone() -> Self {
        Self::new(Mode::Zone("east".into()), None).await
    }

    /// Starts a global control plane API with admission hooks.
    pub(crate) async fn with_admission_hooks(hooks: Arc<dyn AdmissionHooks>) -> Self {
        Self::new(Mode::Global, Some(hooks)).await
    }

    async fn new(mode: Mode, hooks: Option<Arc<dyn AdmissionHooks>>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", dir.path()), None)
            .await
            .unwrap();
        let server_info = ServerInfo::for_current_process("test-host");
        let keys = TokenKeys::new(&store);
        let mut api = Api::new(store, mode.clone(), keys, server_info).without_tls();
        if let Some(hooks) = hooks {
            api = api.with_admission_hooks(hooks);
        }
        let mesh = empty_resource::<Mesh>("", "default");
        let labels: &[(&str, &str)] = match mode {
            Mode::Global => &[],
            Mode::Zone(_) => &[("kuma.io/origin", "global")],
        };
        let fixture = Self {
            router: router(api.clone()),
            api,
            _dir: dir,
        };
        // Bootstrap resources, in one revision.
        let mut initial = vec![mesh];
        initial.extend(KEYS.iter().cloned());
        fixture.store_all(initial, labels).await;
        fixture
    }

    /// Returns another node of a global control plane. It shares only the store.
    pub(crate) fn other_node(&self) -> Self {
        let store = self.api.store.clone();
        let keys = TokenKeys::new(&store);
        let server_info = ServerInfo::for_current_process("other-host");
        let api = Api::new(store, Mode::Global, keys, server_info).without_tls();
        Self {
            router: router(api.clone()),
            api,
            _dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Adds mode-specific routes.
    pub(crate) fn with_routes(mut self, extra: Routes) -> Self {
        self.router = router_with(self.api.clone(), extra);
        self
    }

    /// Stores a resource without admission, as KDS does.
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

    /// Deletes a resource without admission.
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

    /// Sends a request unmodified.
    pub(crate) async fn send(&self, request: Request<Body>) -> TestResponse {
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        TestResponse {
            status: parts.status,
            headers: parts.headers,
            body: body.collect().await.unwrap().to_bytes(),
        }
    }

    /// Sends a request as admin, with an optional JSON body.
    pub(crate) async fn call(&self, method: &str, path: &str, body: Option<&str>) -> TestResponse {
        self.send(request(method, path, body, &[])).await
    }

    pub(crate) async fn get(&self, path: &str) -> TestResponse {
        self.call("GET", path, None).await
    }

    pub(crate) async fn put(&self, path: &str, body: &str) -> TestResponse {
        self.call("PUT", path, Some(body)).await
    }

    pub(crate) async fn delete(&self, path: &str) -> TestResponse {
        self.call("DELETE", path, None).await
    }

    /// Asserts a 200 response and returns its streaming body.
    pub(crate) async fn stream(&self, request: Request<Body>) -> Body {
        let response = self.router.clone().oneshot(request).await.unwrap();
        assert_eq!(response.status(), 200);
        response.into_body()
    }

    pub(crate) async fn open(&self, path: &str) -> Body {
        self.stream(request("GET", path, None, &[])).await
    }
}

/// Builds an admin request. `headers` override the defaults, and an empty value removes a header.
pub(crate) fn request(
    method: &str,
    path: &str,
    body: Option<&str>,
    headers: &[(&str, &str)],
) -> Request<Body> {
    let token = admin_token();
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

/// Signing key secrets. All tests and token families share one key.
static KEYS: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    let mesh = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    [TokenFamily::User, TokenFamily::Zone, mesh]
        .iter()
        .map(|family| {
            let key = family.signing_key(1);
            let spec = proto::Secret {
                data: Some(torii_testing::RSA_KEY.to_vec()),
            };
            match family {
                TokenFamily::Dataplane { mesh } => Resource::new::<Secret>(mesh, &key.name, &spec),
                TokenFamily::User | TokenFamily::GlobalUser | TokenFamily::Zone => {
                    Resource::new::<GlobalSecret>("", &key.name, &spec)
                }
            }
        })
        .collect()
});

static RING: LazyLock<KeyRing> = LazyLock::new(|| KeyRing::from_resources(&*KEYS));

/// Returns a token with these claims that is valid for an hour.
pub(crate) fn token<C: Claims>(claims: &C) -> String {
    RING.issue(claims, jiff::Timestamp::now(), Duration::from_secs(3600))
        .unwrap()
}

/// Returns a token with these claims that expired an hour ago.
pub(crate) fn expired_token<C: Claims>(claims: &C) -> String {
    let hour = Duration::from_secs(3600);
    RING.issue(claims, jiff::Timestamp::now() - 2 * hour, hour)
        .unwrap()
}

pub(crate) fn admin_token() -> String {
    token(&UserClaims::admin())
}

/// Returns the token of a user without groups.
pub(crate) fn reader_token() -> String {
    token(&UserClaims {
        name: "jo".into(),
        groups: Vec::new(),
    })
}

pub(crate) fn zone_token() -> String {
    token(&ZoneClaims::control_plane("east"))
}
