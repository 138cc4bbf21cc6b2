//! Issuing on states of a real store; time is tokio's, which tests let jump.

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

fn base() -> Timestamp {
    "2026-11-24T20:00:00Z".parse().unwrap()
}

/// A clock that goes as tokio's does.
fn fresh_certificates() -> ProxyCertificates {
    let start = Instant::now();
    ProxyCertificates::new(move || base() + start.elapsed())
}

fn id(mesh: &str, name: &str) -> ProxyId {
    ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    }
}

/// A zone's state that is changed by whole documents.
struct State {
    store: Store,
    _folder: tempfile::TempDir,
}

impl State {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("east", folder.path()), None)
            .await
            .unwrap();
        Self {
            store,
            _folder: folder,
        }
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

    /// A mesh with a builtin authority of its own.
    async fn mesh(&self, name: &str, lifetime: &str) {
        self.write(&format!(
            "type: Mesh\nname: {name}\nmtls: {{enabledBackend: ca-1, backends: [{{name: ca-1, type: builtin, dpCert: \
             {{rotation: {{expiration: {lifetime}}}}}}}]}}"
        ))
        .await;
        let pair = mesh_ca::make(name, 2048, DAY, base()).unwrap();
        let secret = |what| format!("{name}.ca-builtin-{what}-ca-1");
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
async fn a_proxy_keeps_its_certificate_until_its_tags_or_the_authority_change() {
    let state = State::new().await;
    state.mesh("demo", "24h").await;
    state.dataplane("demo", "gw", "edge").await;
    let certificates = fresh_certificates();
    let id = id("demo", "gw");
    let ask = || certificates.identity(&state.view(), &id);
    let first = ask().unwrap();
    assert_eq!(
        first.not_after.duration_since(first.issued_at),
        DAY.try_into().unwrap()
    );
    assert!(Arc::ptr_eq(&first, &ask().unwrap()));
    assert!(!format!("{first:?} {certificates:?}").contains("PRIVATE"));

    state.dataplane("demo", "gw", "other").await;
    let second = ask().unwrap();
    assert_ne!(second.chain_pem, first.chain_pem);

    state.mesh("demo", "24h").await;
    let third = ask().unwrap();
    assert_ne!(third.chain_pem, second.chain_pem);
    assert!(Arc::ptr_eq(&third, &ask().unwrap()));

    state.write("type: Mesh\nname: demo").await;
    assert!(ask().is_none(), "mTLS is off");
    assert!(certificates.proxies().is_empty());
    state.store.shutdown().await;
}

#[tokio::test]
async fn a_broken_authority_is_told_with_its_secret_and_costs_no_proxy_its_certificate() {
    let state = State::new().await;
    state.mesh("demo", "24h").await;
    state.dataplane("demo", "gw", "edge").await;
    let certificates = fresh_certificates();
    let old = id("demo", "gw");
    let new = id("demo", "gw-2");
    let first = certificates.identity(&state.view(), &old).unwrap();
    assert!(certificates.faults(&state.view()).is_empty());

    state
        .secret("demo", "demo.ca-builtin-key-ca-1", "not a key")
        .await;
    state.dataplane("demo", "gw", "other").await;
    state.dataplane("demo", "gw-2", "edge").await;
    let view = state.view();
    assert_eq!(certificates.identity(&view, &old), Some(first));
    assert_eq!(certificates.identity(&view, &new), None);
    let faults = certificates.faults(&view);
    assert!(
        faults["demo"].starts_with("Secret demo/demo.ca-builtin-key-ca-1 is no"),
        "{faults:?}"
    );

    state.mesh("demo", "24h").await;
    assert!(certificates.identity(&state.view(), &new).is_some());
    assert!(certificates.faults(&state.view()).is_empty());
    state.store.shutdown().await;
}

#[tokio::test]
async fn a_secret_that_has_not_arrived_is_named() {
    let state = State::new().await;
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
    let faults = || certificates.faults(&state.view());
    assert_eq!(faults()["m"], "Secret m/a is not there");
    // Nobody asks for a certificate any more.
    state.secret("m", "a", "no certificate").await;
    assert!(faults()["m"].starts_with("Secret m/b is not there yet"));
    state.write("type: Mesh\nname: m").await;
    assert!(faults().is_empty(), "mTLS is off");
    state.store.shutdown().await;
}

#[tokio::test]
async fn proxies_are_due_after_four_fifths_of_the_lifetime_and_again_until_somebody_asks() {
    let state = State::new().await;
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
        "told again"
    );
    let second = certificates.identity(&view, &id).unwrap();
    assert_ne!(first, second);
    assert!(start.elapsed() < hours(9));
    certificates.due().await;
    assert!(start.elapsed() > hours(16));
    certificates.forget(&id);
    assert!(certificates.proxies().is_empty());
}

/// Else the zone would look at it twice a minute for as long as the Dataplane stays, and keep its private key.
#[tokio::test]
async fn a_certificate_that_is_due_while_its_proxy_is_away_is_forgotten() {
    let state = State::new().await;
    state.mesh("demo", "10h").await;
    state.dataplane("demo", "gw", "edge").await;
    let hours = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&hours);
    let certificates = ProxyCertificates::new(move || {
        base() + Duration::from_secs(3600 * clock.load(Ordering::Relaxed))
    });
    let issued = certificates.identity(&state.view(), &id("demo", "gw"));
    assert!(issued.is_some());
    hours.store(9, Ordering::Relaxed);

    let (store, slots, backends) = (
        state.store.clone(),
        SnapshotCache::default(),
        EndpointHealthTracker::default(),
    );
    let (engine, _handle) = Engine::new("east", store, slots, certificates.clone(), backends);
    let stop = CancellationToken::new();
    let engine = tokio::spawn(engine.run(stop.clone()));
    let forgotten = async {
        while !certificates.proxies().is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let forgotten = tokio::time::timeout(Duration::from_secs(30), forgotten).await;
    assert!(forgotten.is_ok(), "it is kept");
    stop.cancel();
    engine.await.unwrap();
    state.store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_are_prepared_at_once() {
    let state = State::new().await;
    state.mesh("demo", "24h").await;
    let ids: Vec<ProxyId> = (0..9)
        .map(|number| id("demo", &format!("gw-{number}")))
        .collect();
    for one in &ids {
        state.dataplane("demo", &one.name, "edge").await;
    }
    let certificates = fresh_certificates();
    let view = state.view();
    let gone = id("demo", "gone");
    certificates
        .prepare(&view, ids.iter().cloned().chain([gone]))
        .await;
    assert_eq!(certificates.proxies(), ids.into_iter().collect());
    state.store.shutdown().await;
}
