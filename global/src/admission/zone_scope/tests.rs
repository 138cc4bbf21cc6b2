//! Labels that say for which zones something is, and what becomes of them where proxies run.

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

use super::taken_back;
use crate::admission::GlobalAdmissionHooks;
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

const SITE: &str = "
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

/// A state with `edge-1` in east and `web-1` in west; north is connected and has nothing.
struct Scene {
    store: Store,
    shared: SharedStatus,
    _folder: tempfile::TempDir,
}

fn resources(yaml: &str) -> impl Iterator<Item = Resource> {
    let documents = universal::parse(yaml, "test").unwrap().into_iter();
    documents.map(|document| {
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

impl Scene {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("n1", folder.path());
        let store = Store::open(config, None).await.unwrap();
        let proposal = Proposal {
            changes: resources(SITE).map(create).collect(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let shared = SharedStatus::new("n1", CancellationToken::new());
        let scene = Self {
            store,
            shared,
            _folder: folder,
        };
        for zone in ["east", "west", "north"] {
            scene.connect(zone);
        }
        scene
    }

    fn connect(&self, zone: &str) {
        let connection = Connection {
            number: 1,
            ..Connection::default()
        };
        self.shared.connected(zone, connection);
    }

    /// Returns what is written along when a Mesh or Secret is to be for these zones alone.
    fn written(&self, kind: &str, name: &str, zones: &str) -> Result<Vec<Change>, Problem> {
        let view = self.store.view();
        let mut all = view.iter();
        let stored = all.find(|one| one.key.kind.as_str() == kind && one.key.name == name);
        let stored: &Resource = stored.unwrap();
        let mut resource = stored.clone();
        let zones = (label::ZONES.to_owned(), zones.to_owned());
        resource.labels.extend([zones]);
        let after = ProjectedState::new(&view, [(&resource.key, Some(&*resource.spec))]);
        let write = PlannedWrite {
            resource: &resource,
            stored: Some(stored),
            after: &after,
        };
        GlobalAdmissionHooks::new(self.shared.clone(), self.store.members()).companions(&write)
    }

    /// Why a Mesh or Secret cannot be for these zones alone.
    fn refused(&self, kind: &str, name: &str, zones: &str) -> Vec<String> {
        let written = self.written(kind, name, zones);
        let problem = written.err().unwrap_or_else(|| Problem::conflict(""));
        let reasons = problem.parameters.into_iter();
        reasons.map(|parameter| parameter.reason).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_is_not_taken_from_zones_with_its_proxies_nor_from_one_that_nobody_hears_of() {
    let scene = Scene::new().await;
    assert!(scene.refused("Mesh", "m", "east,west").is_empty());
    let [reason] = &scene.refused("Mesh", "m", "east,north")[..] else {
        panic!("one reason is expected")
    };
    assert!(
        reason.contains("zone west") && reason.contains("web-1"),
        "{reason}"
    );
    scene.shared.disconnected("north", 1, "gone");
    let [reason] = &scene.refused("Mesh", "m", "east,west")[..] else {
        panic!("one reason is expected")
    };
    assert!(
        reason.contains("zone north") && reason.contains("not connected"),
        "{reason}"
    );
    scene.store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_stays_where_a_gateway_shows_it_and_one_that_every_proxy_needs_goes_with_its_mesh()
{
    let scene = Scene::new().await;
    assert!(scene.refused("Secret", "site", "east").is_empty());
    let [reason] = &scene.refused("Secret", "site", "west")[..] else {
        panic!("one reason is expected")
    };
    assert!(reason.contains("edge-1"), "{reason}");
    scene.shared.disconnected("west", 1, "gone");
    assert_eq!(scene.refused("Secret", "site", "east").len(), 1);
    assert!(scene.refused("Secret", "unused", "east").is_empty());

    for name in ["m.ca-builtin-key-a", "dataplane-token-revocations-m"] {
        let secret = format!("{{type: Secret, mesh: m, name: {name}, data: eA==}}");
        let proposal = Proposal {
            changes: resources(&secret).map(create).collect(),
            ..Proposal::default()
        };
        scene.store.propose(proposal).await.unwrap();
        let [reason] = &scene.refused("Secret", name, "east")[..] else {
            panic!("one reason is expected")
        };
        assert!(reason.contains("label the Mesh"), "{reason}");
    }
    scene.store.shutdown().await;
}

/// A stolen zone may have told of a mesh before there was one, or before it was closed to that zone.
#[tokio::test(flavor = "multi_thread")]
async fn what_a_zone_offers_of_a_mesh_goes_when_the_mesh_is_not_for_it() {
    let scene = Scene::new().await;
    let offers = "
{type: ZoneIngress, name: early, labels: {kuma.io/origin: zone}, zone: north, networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 10.0.0.9, \
advertisedPort: 10001}, availableServices: [{mesh: m, tags: {kuma.io/service: web}}, {mesh: n, tags: {kuma.io/service: web}}]}
---
{type: MeshService, mesh: m, name: early, labels: {kuma.io/origin: zone}, spec: {selector: {}, ports: []}}
";
    let proposal = Proposal {
        changes: resources(offers).map(create).collect(),
        ..Proposal::default()
    };
    scene.store.propose(proposal).await.unwrap();
    let taken = |zones: &str| {
        let mut changes = scene.written("Mesh", "m", zones).unwrap();
        // The mesh's own authority is made as well.
        changes.retain(|change| change.key.kind.as_str() != "Secret");
        changes
    };
    assert_eq!(taken("east,west,north"), []);
    let taken = taken("east,west");
    let [ingress, service] = &taken[..] else {
        panic!("{taken:?}")
    };
    assert_eq!(service.key.to_string(), "MeshService m/early");
    assert_eq!(service.op, Op::Delete);
    let Op::Put { spec, .. } = &ingress.op else {
        panic!("{ingress:?}")
    };
    let spec = kuma::ZoneIngress::decode(spec.clone()).unwrap();
    let meshes: Vec<_> = spec.available_services.iter().map(|it| &it.mesh).collect();
    assert_eq!(meshes, ["n"]);
    scene.store.shutdown().await;
}

/// A request has one change of an ingress, whichever of its meshes asks for it.
#[tokio::test(flavor = "multi_thread")]
async fn meshes_that_are_closed_at_once_are_all_taken_back_and_no_other() {
    let scene = Scene::new().await;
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
    scene.store.propose(proposal).await.unwrap();
    let view = scene.store.view();
    let written = [("m", "east,west"), ("n", "east,west"), ("open", "north")];
    let written = written.map(|(name, zones)| {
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
        let changes = taken_back(&PlannedWrite {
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
        let left: Vec<_> = spec.available_services.iter().map(|it| &it.mesh).collect();
        assert_eq!(left, ["open"], "by {}", mesh.key);
    }
    scene.store.shutdown().await;
}
