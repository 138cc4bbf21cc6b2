//! Test fixture: a zone with a store, engine and proxy admission in a temporary directory, without
//! listeners.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use torii_ads::ProxyStatusTable;
use torii_api::TokenKeys;
use torii_api::resources::system_change::{create, create_secret};
use torii_auth::token::{Claims, DataplaneClaims, issue};
use torii_auth::{KeyRing, ProxyToken, SigningKey, TokenFamily, ZoneClaims};
use torii_index::ProxyId;
use torii_kds::Checkpoint;
use torii_kds::fencing::FenceState;
use torii_reconcile::ReconcileStatus;
use torii_resource::format::universal;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::meta::label;
use torii_resource::{Kind, Resource, Stamp};
use torii_runtime::{Shutdown, clock};
use torii_store::sim::simulated::SimHost;
use torii_store::{Change, PeerTransport, Proposal, Store, StoreConfig};
use torii_testing::eventually;

use crate::cross_zone::ingress::AdvertisedServices;
use crate::engine::Engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::proxies::admission::{ProxyAdmission, RestartedProxies, parse_resource};
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::authn::{AuthenticatedProxy, TokenRules};
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::rejections::RejectedProxies;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::reconcilers::zone_ingress::ZoneIngressReconciler;
use crate::storage::replica;

/// The signing key that the zone trusts.
static KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap());
/// A signing key that the zone does not trust.
static UNTRUSTED_KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::OTHER_RSA_KEY).unwrap());

const HOUR: Duration = Duration::from_secs(3600);

/// A test zone named `east`.
pub(crate) struct TestZone {
    pub(crate) store: Store,
    pub(crate) admission: ProxyAdmission,
    pub(crate) endpoint_health: EndpointHealthTracker,
    stop: CancellationToken,
    _dir: tempfile::TempDir,
}

impl TestZone {
    /// Creates a zone that has never synced.
    pub(crate) async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("east", dir.path()), None)
            .await
            .unwrap();
        Self::with_store(store, dir)
    }

    /// Creates a synced zone whose disk can fail.
    pub(crate) async fn on_host(host: &SimHost) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("east", dir.path());
        let store = Store::open_simulated(config, PeerTransport::plaintext(), host)
            .await
            .unwrap();
        let zone = Self::with_store(store, dir);
        zone.sync().await;
        zone
    }

    fn with_store(store: Store, dir: tempfile::TempDir) -> Self {
        let snapshots = SnapshotCache::default();
        let endpoint_health = EndpointHealthTracker::new(Duration::from_secs(10));
        let (engine, handle) = Engine::new(
            "east",
            store.clone(),
            snapshots.clone(),
            crate::pki::certificates::ProxyCertificates::new(clock::now),
            endpoint_health.clone(),
        );
        let stop = CancellationToken::new();
        let advertised_services = AdvertisedServices::default();
        let engine = engine.with_advertised_services(advertised_services.clone());
        tokio::spawn(engine.run(stop.clone()));
        let keys = TokenKeys::for_zone(&store, &torii_auth::token::ZoneKey::new("east", "ca"));
        let mode = torii_resource::Mode::Zone("east".to_owned());
        let server_info = torii_api::ServerInfo::for_current_process("test");
        let admission = ProxyAdmission {
            api: torii_api::Api::new(store.clone(), mode, keys.clone(), server_info),
            store: store.clone(),
            keys,
            snapshots,
            engine: handle,
            status_table: ProxyStatusTable::new(),
            grace_period: Duration::ZERO,
            name_release_timeout: Duration::from_millis(50),
            restarted: RestartedProxies::default(),
            allow_name_only_tokens: true,
            shutdown: Shutdown::new(),
            disconnects: DisconnectTracker::default(),
            advertised_services: advertised_services.clone(),
            attestation_tokens: AttestationTokens::default(),
            rejections: RejectedProxies::default(),
        };
        let deregistration = DeregistrationReconciler {
            disconnects: admission.disconnects.clone(),
            snapshots: admission.snapshots.clone(),
            status_table: admission.status_table.clone(),
            engine: admission.engine.clone(),
        };
        let ingresses = ZoneIngressReconciler {
            advertised_services: advertised_services.clone(),
            snapshots: admission.snapshots.clone(),
            zone: "east".to_owned(),
            tunnel_key: "sha256.x".into(),
        };
        let task_store = store.clone();
        tokio::spawn(async move {
            torii_reconcile::run(
                task_store,
                ingresses,
                ReconcileStatus::default(),
                advertised_services.changed(),
            )
            .await;
        });
        let task_store = store.clone();
        let disconnects = admission.disconnects.clone();
        tokio::spawn(async move {
            torii_reconcile::run(
                task_store,
                deregistration,
                ReconcileStatus::default(),
                disconnects.changed(),
            )
            .await;
        });
        Self {
            store,
            admission,
            endpoint_health,
            stop,
            _dir: dir,
        }
    }

    /// Creates a zone that has synced to `cluster/1/5` and has the mesh `default`.
    pub(crate) async fn synced() -> Self {
        let zone = Self::new().await;
        zone.sync().await;
        zone
    }

    async fn sync(&self) {
        let mut mesh = Resource::new::<Mesh>("", "default", &<Mesh as Kind>::Spec::default());
        mesh.labels.insert(label::ORIGIN, "global");
        let family = TokenFamily::Dataplane {
            mesh: "default".to_owned(),
        };
        let keys = [family, TokenFamily::Zone]
            .map(|family| create_secret(family.signing_key(1), &KEY.to_pem().unwrap()));
        let changes = [create(mesh)].into_iter().chain(keys).collect();
        self.commit(changes, Some("cluster/1/5")).await;
    }

    /// Sets `constraints.dataplaneProxy` of the mesh `default` to these YAML fields.
    pub(crate) async fn set_constraints(&self, fields: &str) {
        let mesh = resource(&format!(
            "{{type: Mesh, name: default, labels: {{kuma.io/origin: global}}, constraints: {{dataplaneProxy: {{{fields}}}}}}}"
        ));
        let stored = self.store.view().get(&mesh.key).cloned();
        let change = torii_api::resources::system_change::copy(mesh, stored.as_deref());
        self.commit(change.into_iter().collect(), None).await;
    }

    /// Commits changes, optionally with a KDS checkpoint.
    pub(crate) async fn commit(&self, changes: Vec<Change>, checkpoint: Option<&str>) {
        let fence_state = checkpoint.map(|checkpoint| FenceState {
            checkpoint: Some(checkpoint.parse::<Checkpoint>().unwrap()),
            accepted_once: false,
        });
        let metadata = fence_state.map(|fence_state| {
            let bytes = Bytes::from(fence_state.to_bytes());
            (replica::FENCE_STATE_KEY.to_owned(), Some(bytes))
        });
        let proposal = Proposal {
            changes,
            metadata: metadata.into_iter().collect::<BTreeMap<_, _>>(),
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
    }

    /// Waits until a proxy's disconnect has been fully processed.
    pub(crate) async fn wait_for_deregistration(&self, name: &str) {
        eventually("the disconnect is processed", async || {
            !self.admission.disconnects.contains(&id(name))
        })
        .await;
    }

    /// Waits until the engine has caught up with the store.
    pub(crate) async fn wait_for_engine(&self) {
        let revision = self.store.view().revision();
        let mut progress = self.admission.engine.progress();
        let reached = progress.wait_for(|progress| progress.local_revision >= revision);
        tokio::time::timeout(Duration::from_secs(30), reached)
            .await
            .expect("timed out waiting for the engine")
            .unwrap();
    }

    pub(crate) async fn shutdown(self) {
        self.stop.cancel();
        self.store.shutdown().await;
    }
}

/// Returns the id of a Dataplane in the mesh `default`.
pub(crate) fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

/// Parses a resource in Universal format.
pub(crate) fn resource(text: &str) -> Resource {
    let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
    Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

/// Returns a builtin gateway Dataplane as JSON.
pub(crate) fn gateway(name: &str, service: &str) -> String {
    serde_json::json!({
        "type": "Dataplane",
        "mesh": "default",
        "name": name,
        "networking": {
            "address": "127.0.0.1",
            "gateway": { "type": "BUILTIN", "tags": { "kuma.io/service": service } },
        },
    })
    .to_string()
}

/// Issues a one-hour token for one proxy.
pub(crate) fn token(name: &str) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    sign(&claims)
}

/// Issues a one-hour token for all proxies of a service.
pub(crate) fn service_token(service: &str) -> String {
    let values = std::iter::once(service.to_owned()).collect();
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        tags: BTreeMap::from([("kuma.io/service".to_owned(), values)]),
        ..DataplaneClaims::default()
    };
    sign(&claims)
}

/// Issues a one-hour token for the proxies of a service in one zone.
pub(crate) fn zone_service_token(service: &str, zone: &str) -> String {
    tags_token([("kuma.io/service", service), ("kuma.io/zone", zone)])
}

/// Issues a one-hour token for the proxies that have these tags.
pub(crate) fn tags_token<const N: usize>(tags: [(&str, &str); N]) -> String {
    let tags = tags.map(|(tag, value)| (tag.to_owned(), [value.to_owned()].into()));
    sign(&DataplaneClaims {
        mesh: "default".to_owned(),
        tags: tags.into(),
        ..DataplaneClaims::default()
    })
}

/// Issues a one-hour zone token with the given scope.
pub(crate) fn zone_token(zone: &str, scope: &str) -> String {
    sign(&ZoneClaims {
        zone: zone.to_owned(),
        scope: vec![scope.to_owned()],
    })
}

/// Issues a token like [`token`], signed with an untrusted key.
pub(crate) fn forged_token(name: &str) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    issue(&claims, &UNTRUSTED_KEY, 1, clock::now(), HOUR).unwrap()
}

/// Issues a token like [`token`] that expired yesterday.
pub(crate) fn expired_token(name: &str) -> String {
    token_issued_at(name, clock::now() - 24 * HOUR)
}

/// Issues a token like [`token`] at another time.
pub(crate) fn token_issued_at(name: &str, time: jiff::Timestamp) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    issue(&claims, &KEY, 1, time, HOUR).unwrap()
}

/// Authorizes `token` against the Dataplane of [`gateway`], through the production code path.
pub(crate) fn authenticated_proxy(name: &str, token: &str) -> AuthenticatedProxy {
    let family = TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: Some(KEY.to_pem().unwrap().into_bytes()),
    };
    let key = Resource::new::<Secret>("default", &family.signing_key(1).name, &spec);
    let ring = KeyRing::from_resources([&key]);
    let token = ProxyToken::verify(token, "east", &ring, clock::now()).unwrap();
    let dataplane = parse_resource(&gateway(name, "edge"), &id(name)).unwrap();
    AuthenticatedProxy::authorize(
        &token,
        &id(name),
        &dataplane.spec,
        &dataplane.labels,
        TokenRules::NameOnly,
    )
    .unwrap()
}

fn sign<C: Claims>(claims: &C) -> String {
    issue(claims, &KEY, 1, clock::now(), HOUR).unwrap()
}
