//! Tests of certificate issuance against a real store, using Tokio's pausable clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use torii_auth::mesh_ca;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::format::universal;
use torii_resource::kinds::Secret;
use torii_resource::{Resource, Stamp};
use torii_store::{Op, Proposal, Store, StoreConfig};

use super::*;
use crate::engine::Engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn start_time() -> Timestamp {
    "2026-11-24T20:00:00Z".parse().unwrap()
}

/// Creates a certificate cache that uses Tokio's clock.
fn fresh_certificates() -> ProxyCertificates {
    let start = Instant::now();
    ProxyCertificates::new(move || start_time() + start.elapsed())
}

fn id(mesh: &str, name: &str) -> ProxyId {
    ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    }
}

/// A zone store that tests write resources to.
struct TestStore {
    store: Store,
    _dir: tempfile::TempDir,
}

impl TestStore {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("east", dir.path()), None)
            .await
            .unwrap();
        Self { store, _dir: dir }
    }

    async fn put(&self, resource: Resource) {
        let change = torii_store::Change {
            key: resource.key,
            expect: torii_store::KeyPrecondition::Any,
            op: Op::Put {
                labels: resource.labels,
                spec: resource.spec,
                created: None,
            },
        };
        let proposal = Proposal {
            changes: vec![change],
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
    }

    async fn write(&self, yaml: &str) {
        for document in universal::parse(yaml, "test.yaml").unwrap() {
            self.put(Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            })
            .await;
        }
    }

    async fn secret(&self, mesh: &str, name: &str, data: &str) {
        let spec = system::Secret {
            data: Some(data.as_bytes().to_vec()),
        };
        self.put(Resource::new::<Secret>(mesh, name, &spec)).await;
    }

    /// Writes a Mesh with a new builtin CA.
    async fn mesh(&self, name: &str, lifetime: &str) {
        self.write(&format!(
            "type: Mesh\nname: {name}\nmtls: {{enabledBackend: ca-1, backends: [{{name: ca-1, type: builtin, dpCert: \
             {{rotation: {{expiration: {lifetime}}}}}}}]}}"
        ))
        .await;
        let pair = mesh_ca::generate(name, 2048, DAY, start_time()).unwrap();
        let secret = |part| format!("{name}.ca-builtin-{part}-ca-1");
        self.secret(name, &secret("cert"), &pair.certificate_pem)
            .await;
        self.secret(name, &secret("key"), &pair.key_pem).await;
    }

    async fn dataplane(&self, mesh: &str, name: &str, service: &str) {
        self.write(&format!(
            "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, \
             tags: {{kuma.io/service: {service}}}}}}}"
        ))
        .await;
    }

    fn view(&self) -> View {
        self.store.view()
    }
}

#[tokio::test]
async fn certificate_is_cached_until_tags_or_ca_change() {
    let state = TestStore::new().await;
    state.mesh("demo", "24h").await;
    state.dataplane("demo", "gw", "edge").await;
    let certificates = fresh_certificates();
    let id = id("demo", "gw");
    let identity = || certificates.identity(&state.view(), &id);
    let first = identity().unwrap();
    assert_eq!(
        first.not_after.duration_since(first.issued_at),
        DAY.try_into().unwrap()
    );
    assert!(Arc::ptr_eq(&first, &identity().unwrap()));
    assert!(!format!("{first:?} {certificates:?}").contains("PRIVATE"));

    state.dataplane("demo", "gw", "other").await;
    let second = identity().unwrap();
    assert_ne!(second.chain_pem, first.chain_pem);

    state.mesh("demo", "24h").await;
    let third = identity().unwrap();
    assert_ne!(third.chain_pem, second.chain_pem);
    assert!(Arc::ptr_eq(&third, &identity().unwrap()));

    state.write("type: Mesh\nname: demo").await;
    assert!(identity().is_none(), "mTLS is off");
    assert!(certificates.proxies().is_empty());
    state.store.shutdown().await;
}

#[tokio::test]
async fn invalid_ca_is_reported_and_existing_certificates_are_kept() {
    let state = TestStore::new().await;
    state.mesh("demo", "24h").await;
    state.dataplane("demo", "gw", "edge").await;
    let certificates = fresh_certificates();
    let old = id("demo", "gw");
    let new = id("demo", "gw-2");
    let first = certificates.identity(&state.view(), &old).unwrap();
    assert!(certificates.ca_errors(&state.view()).is_empty());

    state
        .secret("demo", "demo.ca-builtin-key-ca-1", "not a key")
        .await;
    state.dataplane("demo", "gw", "other").await;
    state.dataplane("demo", "gw-2", "edge").await;
    let view = state.view();
    assert_eq!(certificates.identity(&view, &old), Some(first));
    assert_eq!(certificates.identity(&view, &new), None);
    let errors = certificates.ca_errors(&view);
    assert!(
        errors["demo"].starts_with("Secret demo/demo.ca-builtin-key-ca-1 is not a valid CA"),
        "{errors:?}"
    );

    state.mesh("demo", "24h").await;
    assert!(certificates.identity(&state.view(), &new).is_some());
    assert!(certificates.ca_errors(&state.view()).is_empty());
    state.store.shutdown().await;
}

#[tokio::test]
async fn error_names_missing_secret() {
    let state = TestStore::new().await;
    state
        .write("type: Mesh\nname: m\nmtls: {enabledBackend: c, backends: [{name: c, type: provided, conf: {cert: {secret: a}, key: {secret: b}}}]}")
        .await;
    state.dataplane("m", "gw", "edge").await;
    let certificates = fresh_certificates();
    assert!(
        certificates
            .identity(&state.view(), &id("m", "gw"))
            .is_none()
    );
    let errors = || certificates.ca_errors(&state.view());
    assert_eq!(errors()["m"], "Secret m/a not found");
    // The error is refreshed even though no certificate is requested.
    state.secret("m", "a", "no certificate").await;
    assert!(errors()["m"].starts_with("Secret m/b has not been synced yet"));
    state.write("type: Mesh\nname: m").await;
    assert!(errors().is_empty(), "mTLS is off");
    state.store.shutdown().await;
}

#[tokio::test]
async fn renewal_is_due_at_80_percent_of_lifetime_and_retried() {
    let state = TestStore::new().await;
    state.mesh("demo", "10h").await;
    state.dataplane("demo", "gw", "edge").await;
    let view = state.view();
    state.store.shutdown().await;
    tokio::time::pause();
    let certificates = fresh_certificates();
    let id = id("demo", "gw");
    let first = certificates.identity(&view, &id).unwrap();
    let start = Instant::now();
    assert_eq!(certificates.due().await, std::slice::from_ref(&id));
    let waited = start.elapsed();
    let hours = |hours: u64| Duration::from_secs(3600 * hours);
    assert!(waited >= hours(8) && waited < hours(9), "{waited:?}");
    assert_eq!(
        certificates.due().await,
        std::slice::from_ref(&id),
        "the proxy is returned again until it is renewed"
    );
    let second = certificates.identity(&view, &id).unwrap();
    assert_ne!(first, second);
    assert!(start.elapsed() < hours(9));
    certificates.due().await;
    assert!(start.elapsed() > hours(16));
    certificates.forget(&id);
    assert!(certificates.proxies().is_empty());
}

/// Otherwise the zone would retry every 30 s and keep the private key for as long as the Dataplane
/// exists.
#[tokio::test]
async fn due_certificate_of_disconnected_proxy_is_dropped() {
    let state = TestStore::new().await;
    state.mesh("demo", "10h").await;
    state.dataplane("demo", "gw", "edge").await;
    let hours = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&hours);
    let certificates = ProxyCertificates::new(move || {
        start_time() + Duration::from_secs(3600 * clock.load(Ordering::Relaxed))
    });
    let issued = certificates.identity(&state.view(), &id("demo", "gw"));
    assert!(issued.is_some());
    hours.store(9, Ordering::Relaxed);

    let store = state.store.clone();
    let snapshots = SnapshotCache::default();
    let endpoint_health = EndpointHealthTracker::default();
    let (engine, _handle) = Engine::new(
        "east",
        store,
        snapshots,
        certificates.clone(),
        endpoint_health,
    );
    let stop = CancellationToken::new();
    let engine = tokio::spawn(engine.run(stop.clone()));
    let is_dropped = async || certificates.proxies().is_empty();
    torii_testing::eventually("the certificate is dropped", is_dropped).await;
    stop.cancel();
    engine.await.unwrap();
    state.store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prepare_issues_certificates_for_existing_proxies() {
    let state = TestStore::new().await;
    state.mesh("demo", "24h").await;
    let ids: Vec<ProxyId> = (0..9)
        .map(|number| id("demo", &format!("gw-{number}")))
        .collect();
    for proxy in &ids {
        state.dataplane("demo", &proxy.name, "edge").await;
    }
    let certificates = fresh_certificates();
    let view = state.view();
    let unknown = id("demo", "gone");
    certificates
        .prepare(&view, ids.iter().cloned().chain([unknown]))
        .await;
    assert_eq!(certificates.proxies(), ids.into_iter().collect());
    state.store.shutdown().await;
}

#[tokio::test]
async fn certificate_from_fast_clock_is_valid_and_replaced_after_correction() {
    static DAYS_AHEAD: AtomicU64 = AtomicU64::new(3);
    let state = TestStore::new().await;
    state.mesh("demo", "24h").await;
    state.dataplane("demo", "gw", "edge").await;
    let certificates = ProxyCertificates::new(|| {
        start_time() + Duration::from_secs(DAYS_AHEAD.load(Ordering::Relaxed) * DAY.as_secs())
    });
    let issue = || {
        certificates
            .identity(&state.view(), &id("demo", "gw"))
            .unwrap()
    };
    let validity = torii_auth::Validity::from_pem(issue().chain_pem.as_bytes()).unwrap();
    assert!(validity.from <= start_time());

    DAYS_AHEAD.store(0, Ordering::Relaxed);
    let due = tokio::time::timeout(Duration::from_secs(30), certificates.due()).await;
    assert_eq!(due.unwrap(), [id("demo", "gw")]);
    assert_eq!(issue().not_after, start_time() + DAY);
}
