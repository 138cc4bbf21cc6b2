//! Tests admission of the `torii.io/zones` label when proxies are running.

use prost::Message as _;
use tokio_util::sync::CancellationToken;

use torii_api::resources::system_change::create;
use torii_api::{AdmissionHooks as _, PlannedWrite, Problem, ProjectedState};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::format::universal;
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::{Mode, Resource, ResourceKey, Stamp, admit};
use torii_store::{Change, Op, Proposal, Store, StoreConfig};

use super::withdraw_out_of_scope;
use crate::admission::GlobalAdmissionHooks;
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

const RESOURCES: &str = "
{type: Mesh, name: m, skipCreatingInitialPolicies: ['*'], mtls: {backends: [{name: a, type: builtin}]}}
---
{type: Zone, name: east}
---
{type: Zone, name: west}
---
{type: Zone, name: north}
---
{type: MeshGateway, mesh: m, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 443, protocol: \
HTTPS, tls: {mode: TERMINATE, certificates: [{secret: site}]}}]}}
---
{type: Secret, mesh: m, name: site, data: eA==}
---
{type: Secret, mesh: m, name: unused, data: eA==}
---
{type: Dataplane, mesh: m, name: edge-1, networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}
---
{type: Dataplane, mesh: m, name: web-1, networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}
";

/// A store with `edge-1` in zone east and `web-1` in zone west. Zone north is connected and has no
/// proxies.
struct Fixture {
    store: Store,
    shared: SharedStatus,
    _dir: tempfile::TempDir,
}

fn resources(yaml: &str) -> impl Iterator<Item = Resource> {
    universal::parse(yaml, "test")
        .unwrap()
        .into_iter()
        .map(|document| {
            let parsed = document.resource;
            let mode = match parsed.key.name.as_str() {
                "edge-1" => Mode::Zone("east".to_owned()),
                "web-1" => Mode::Zone("west".to_owned()),
                "early" => Mode::Zone("north".to_owned()),
                _ => Mode::Global,
            };
            let admitted = admit(&parsed, None, &mode).unwrap();
            Resource {
                key: parsed.key,
                labels: admitted.labels,
                spec: admitted.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            }
        })
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("n1", dir.path());
        let store = Store::open(config, None).await.unwrap();
        let proposal = Proposal {
            changes: resources(RESOURCES).map(create).collect(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let shared = SharedStatus::new("n1", CancellationToken::new());
        let fixture = Self {
            store,
            shared,
            _dir: dir,
        };
        for zone in ["east", "west", "north"] {
            fixture.connect(zone);
        }
        fixture
    }

    fn connect(&self, zone: &str) {
        let connection = Connection {
            number: 1,
            ..Connection::default()
        };
        self.shared.record_connect(zone, connection);
    }

    /// Returns the dependent changes of restricting a Mesh or Secret to `zones`.
    fn restrict(&self, kind: &str, name: &str, zones: &str) -> Result<Vec<Change>, Problem> {
        let view = self.store.view();
        let stored: &Resource = view
            .iter()
            .find(|resource| resource.key.kind.as_str() == kind && resource.key.name == name)
            .unwrap();
        let mut resource = stored.clone();
        let zones = (label::ZONES.to_owned(), zones.to_owned());
        resource.labels.extend([zones]);
        let after = ProjectedState::new(&view, [(&resource.key, Some(&*resource.spec))]);
        let write = PlannedWrite {
            resource: &resource,
            stored: Some(stored),
            after: &after,
        };
        GlobalAdmissionHooks::new(self.shared.clone(), self.store.members())
            .dependent_changes(&write)
    }

    /// Returns the reasons for rejecting the restriction of a Mesh or Secret to `zones`.
    fn rejection_reasons(&self, kind: &str, name: &str, zones: &str) -> Vec<String> {
        let result = self.restrict(kind, name, zones);
        let problem = result.err().unwrap_or_else(|| Problem::conflict(""));
        problem
            .parameters
            .into_iter()
            .map(|parameter| parameter.reason)
            .collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mesh_cannot_be_removed_from_zone_with_proxies_or_disconnected_zone() {
    let fixture = Fixture::new().await;
    assert!(
        fixture
            .rejection_reasons("Mesh", "m", "east,west")
            .is_empty()
    );
    let [reason] = &fixture.rejection_reasons("Mesh", "m", "east,north")[..] else {
        panic!("expected exactly one reason")
    };
    assert!(
        reason.contains("zone west") && reason.contains("web-1"),
        "{reason}"
    );
    fixture.shared.record_disconnect("north", 1, "gone");
    let [reason] = &fixture.rejection_reasons("Mesh", "m", "east,west")[..] else {
        panic!("expected exactly one reason")
    };
    assert!(
        reason.contains("zone north") && reason.contains("not connected"),
        "{reason}"
    );
    fixture.store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_cannot_be_removed_from_zones_that_need_it() {
    let fixture = Fixture::new().await;
    assert!(
        fixture
            .rejection_reasons("Secret", "site", "east")
            .is_empty()
    );
    let [reason] = &fixture.rejection_reasons("Secret", "site", "west")[..] else {
        panic!("expected exactly one reason")
    };
    assert!(reason.contains("edge-1"), "{reason}");
    fixture.shared.record_disconnect("west", 1, "gone");
    assert_eq!(fixture.rejection_reasons("Secret", "site", "east").len(), 1);
    assert!(
        fixture
            .rejection_reasons("Secret", "unused", "east")
            .is_empty()
    );

    for name in ["m.ca-builtin-key-a", "dataplane-token-revocations-m"] {
        let secret = format!("{{type: Secret, mesh: m, name: {name}, data: eA==}}");
        let proposal = Proposal {
            changes: resources(&secret).map(create).collect(),
            ..Proposal::default()
        };
        fixture.store.propose(proposal).await.unwrap();
        let [reason] = &fixture.rejection_reasons("Secret", name, "east")[..] else {
            panic!("expected exactly one reason")
        };
        assert!(reason.contains("Label the Mesh"), "{reason}");
    }
    fixture.store.shutdown().await;
}

/// A compromised zone may advertise services of a mesh before the mesh exists, or before the zone
/// is excluded from it.
#[tokio::test(flavor = "multi_thread")]
async fn excluding_zone_withdraws_its_advertised_services() {
    let fixture = Fixture::new().await;
    let advertised = "
{type: ZoneIngress, name: early, labels: {kuma.io/origin: zone}, zone: north, networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 10.0.0.9, \
advertisedPort: 10001}, availableServices: [{mesh: m, tags: {kuma.io/service: web}}, {mesh: n, tags: {kuma.io/service: web}}]}
---
{type: MeshService, mesh: m, name: early, labels: {kuma.io/origin: zone}, spec: {selector: {}, ports: []}}
";
    let proposal = Proposal {
        changes: resources(advertised).map(create).collect(),
        ..Proposal::default()
    };
    fixture.store.propose(proposal).await.unwrap();
    let withdrawn = |zones: &str| {
        let mut changes = fixture.restrict("Mesh", "m", zones).unwrap();
        // Ignore the Secrets of the mesh's builtin CA, which are created too.
        changes.retain(|change| change.key.kind.as_str() != "Secret");
        changes
    };
    assert_eq!(withdrawn("east,west,north"), []);
    let withdrawn = withdrawn("east,west");
    let [ingress, service] = &withdrawn[..] else {
        panic!("{withdrawn:?}")
    };
    assert_eq!(service.key.to_string(), "MeshService m/early");
    assert_eq!(service.op, Op::Delete);
    let Op::Put { spec, .. } = &ingress.op else {
        panic!("{ingress:?}")
    };
    let spec = kuma::ZoneIngress::decode(spec.clone()).unwrap();
    let meshes: Vec<_> = spec
        .available_services
        .iter()
        .map(|service| &service.mesh)
        .collect();
    assert_eq!(meshes, ["n"]);
    fixture.store.shutdown().await;
}

/// A request can change an ingress only once, so every Mesh in it must compute the same change.
#[tokio::test(flavor = "multi_thread")]
async fn batch_withdraws_services_of_all_restricted_meshes_only() {
    let fixture = Fixture::new().await;
    let more = "
{type: Mesh, name: n}
---
{type: Mesh, name: open}
---
{type: ZoneIngress, name: early, labels: {kuma.io/origin: zone}, zone: north, networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 10.0.0.9, \
advertisedPort: 10001}, availableServices: [{mesh: m, tags: {kuma.io/service: web}}, {mesh: n, tags: {kuma.io/service: web}}, {mesh: open, tags: \
{kuma.io/service: web}}]}
";
    let proposal = Proposal {
        changes: resources(more).map(create).collect(),
        ..Proposal::default()
    };
    fixture.store.propose(proposal).await.unwrap();
    let view = fixture.store.view();
    let written =
        [("m", "east,west"), ("n", "east,west"), ("open", "north")].map(|(name, zones)| {
            let stored = view.get(&ResourceKey::of::<Mesh>("", name)).unwrap();
            let mut mesh = Resource::clone(stored);
            let zones = (label::ZONES.to_owned(), zones.to_owned());
            mesh.labels.extend([zones]);
            mesh
        });
    let specs = written.iter().map(|mesh| (&mesh.key, Some(&*mesh.spec)));
    let labels = written.iter().map(|mesh| (&mesh.key, &mesh.labels));
    let after = ProjectedState::new(&view, specs).with_labels(labels);
    for mesh in &written[..2] {
        let changes = withdraw_out_of_scope(&PlannedWrite {
            resource: mesh,
            stored: after.stored(&mesh.key),
            after: &after,
        });
        let [change] = &changes[..] else {
            panic!("{changes:?}")
        };
        let Op::Put { spec, .. } = &change.op else {
            panic!("{change:?}")
        };
        let spec = kuma::ZoneIngress::decode(spec.clone()).unwrap();
        let remaining: Vec<_> = spec
            .available_services
            .iter()
            .map(|service| &service.mesh)
            .collect();
        assert_eq!(remaining, ["open"], "by {}", mesh.key);
    }
    fixture.store.shutdown().await;
}
