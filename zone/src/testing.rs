//! A zone without ports, for tests: its store, its engine and its door, in a folder of its own.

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
use torii_kds::Checkpoint;
use torii_kds::fencing::FenceState;
use torii_mesh::ProxyId;
use torii_reconcile::ReconcileStatus;
use torii_resource::format::universal;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::meta::label;
use torii_resource::{Kind, Resource, Stamp};
use torii_runtime::{Shutdown, clock};
use torii_store::{Change, Proposal, Store, StoreConfig};

use crate::cross_zone::ingress::AdvertisedServices;
use crate::engine::Engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::proxies::admission::{ProxyAdmission, parse_resource};
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::authn::AuthenticatedProxy;
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::name_conflicts::NameConflicts;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::reconcilers::zone_ingress::ZoneIngressReconciler;
use crate::storage::replica;

/// Keys are slow to make: one for all tests.
static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate().unwrap());
/// Key that the zone does not know.
static OTHER: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate().unwrap());

const HOUR: Duration = Duration::from_secs(3600);

/// The zone `east`.
pub(crate) struct TestZone {
    pub(crate) store: Store,
    pub(crate) door: ProxyAdmission,
    pub(crate) backends: EndpointHealthTracker,
    stop: CancellationToken,
    _folder: tempfile::TempDir,
}

impl TestZone {
    /// Zone that has never followed a global.
    pub(crate) async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("east", folder.path()), None)
            .await
            .unwrap();
        let slots = SnapshotCache::default();
        let backends = EndpointHealthTracker::default();
        let (engine, handle) = Engine::new(
            "east",
            store.clone(),
            slots.clone(),
            crate::pki::certificates::ProxyCertificates::new(clock::now),
            backends.clone(),
        );
        let stop = CancellationToken::new();
        let offer = AdvertisedServices::default();
        let engine = engine.with_offer(offer.clone());
        tokio::spawn(engine.run(stop.clone()));
        let keys = TokenKeys::of(&store);
        let mode = torii_resource::Mode::Zone("east".to_owned());
        let about = torii_api::ServerInfo::this_process("test");
        let door = ProxyAdmission {
            api: torii_api::Api::new(store.clone(), mode, keys.clone(), about),
            store: store.clone(),
            keys,
            slots,
            engine: handle,
            reports: ProxyStatusTable::new(),
            grace: Duration::ZERO,
            patience: Duration::from_millis(50),
            by_name: true,
            shutdown: Shutdown::new(),
            absences: DisconnectTracker::default(),
            offer: offer.clone(),
            vouchers: AttestationTokens::default(),
            rivals: NameConflicts::default(),
        };
        let departures = DeregistrationReconciler {
            absences: door.absences.clone(),
            slots: door.slots.clone(),
            reports: door.reports.clone(),
            engine: door.engine.clone(),
        };
        let ingresses = ZoneIngressReconciler {
            offer: offer.clone(),
            slots: door.slots.clone(),
            zone: "east".to_owned(),
            tunnel_key: "sha256.x".into(),
        };
        let kept = store.clone();
        tokio::spawn(async move {
            torii_reconcile::run(kept, ingresses, ReconcileStatus::default(), offer.news()).await;
        });
        let (kept, absences) = (store.clone(), door.absences.clone());
        tokio::spawn(async move {
            torii_reconcile::run(
                kept,
                departures,
                ReconcileStatus::default(),
                absences.news(),
            )
            .await;
        });
        Self {
            store,
            door,
            backends,
            stop,
            _folder: folder,
        }
    }

    /// Zone that is at `cluster/1/5` of a global, which has the mesh `default`.
    pub(crate) async fn following() -> Self {
        let zone = Self::new().await;
        let mut mesh = Resource::new::<Mesh>("", "default", &<Mesh as Kind>::Spec::default());
        mesh.labels.insert(label::ORIGIN, "global");
        let family = TokenFamily::Dataplane {
            mesh: "default".to_owned(),
        };
        let keys = [family, TokenFamily::Zone]
            .map(|family| create_secret(family.signing_key(1), &KEY.to_pem().unwrap()));
        let changes = [create(mesh)].into_iter().chain(keys).collect();
        zone.commit(changes, Some("cluster/1/5")).await;
        zone
    }

    /// Commits changes, with the mark of the global that they bring the zone to.
    pub(crate) async fn commit(&self, changes: Vec<Change>, mark: Option<&str>) {
        let memory = mark.map(|mark| FenceState {
            mark: Some(mark.parse::<Checkpoint>().unwrap()),
            accepted_once: false,
        });
        let marks = memory.map(|memory| {
            let bytes = Bytes::from(memory.to_bytes());
            (replica::MEMORY.to_owned(), Some(bytes))
        });
        let proposal = Proposal {
            changes,
            marks: marks.into_iter().collect::<BTreeMap<_, _>>(),
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
    }

    /// Waits for something that other tasks do.
    pub(crate) async fn until(&self, mut holds: impl FnMut() -> bool) {
        let waiting = async {
            while !holds() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), waiting)
            .await
            .expect("it never holds");
    }

    /// Waits until everything is done for the absence of a proxy.
    pub(crate) async fn farewell(&self, name: &str) {
        self.until(|| !self.door.absences.holds(&id(name))).await;
    }

    /// Waits until the engine is where the store is.
    pub(crate) async fn settled(&self) {
        let revision = self.store.view().revision();
        let mut generated = self.door.engine.generated();
        let reached = generated.wait_for(|generated| generated.local >= revision);
        tokio::time::timeout(Duration::from_secs(30), reached)
            .await
            .expect("the engine follows")
            .unwrap();
    }

    pub(crate) async fn end(self) {
        self.stop.cancel();
        self.store.shutdown().await;
    }
}

/// A Dataplane of the mesh `default`.
pub(crate) fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

/// A resource as people write it.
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

/// The text of a builtin gateway's Dataplane.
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

/// A token for one proxy, valid for an hour.
pub(crate) fn token(name: &str) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    signed(&claims)
}

/// A token for every proxy of a service, valid for an hour.
pub(crate) fn token_of_service(service: &str) -> String {
    let values = std::iter::once(service.to_owned()).collect();
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        tags: BTreeMap::from([("kuma.io/service".to_owned(), values)]),
        ..DataplaneClaims::default()
    };
    signed(&claims)
}

/// The same for those in one zone alone.
pub(crate) fn token_of_service_in(service: &str, zone: &str) -> String {
    let tags = [("kuma.io/service", service), ("kuma.io/zone", zone)];
    let tags = tags.map(|(tag, value)| (tag.to_owned(), [value.to_owned()].into()));
    signed(&DataplaneClaims {
        mesh: "default".to_owned(),
        tags: tags.into(),
        ..DataplaneClaims::default()
    })
}

/// A token for ingresses of a zone, or for what else `scope` says, valid for an hour.
pub(crate) fn zone_token(zone: &str, scope: &str) -> String {
    signed(&ZoneClaims {
        zone: zone.to_owned(),
        scope: vec![scope.to_owned()],
    })
}

/// A token like [`token`]'s, signed with a key that the zone does not know.
pub(crate) fn forged(name: &str) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    issue(&claims, &OTHER, 1, clock::now(), HOUR).unwrap()
}

/// A token like [`token`]'s that was valid yesterday.
pub(crate) fn expired(name: &str) -> String {
    let claims = DataplaneClaims {
        mesh: "default".to_owned(),
        name: name.to_owned(),
        ..DataplaneClaims::default()
    };
    let yesterday = clock::now() - Duration::from_secs(24 * 3600);
    issue(&claims, &KEY, 1, yesterday, HOUR).unwrap()
}

/// A proxy with a token of its own and the Dataplane of [`gateway`], proven as any other.
pub(crate) fn proven(name: &str, token: &str) -> AuthenticatedProxy {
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
    AuthenticatedProxy::prove(&token, &id(name), &dataplane.spec, &dataplane.labels).unwrap()
}

fn signed<C: Claims>(claims: &C) -> String {
    issue(claims, &KEY, 1, clock::now(), HOUR).unwrap()
}
