use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_kds::WireKey;
use torii_kds::digest::{stored_version, unknown_version};
use torii_kds::receiver::{Transaction, TypeChange};
use torii_kds::scope::{SyncOrigin, SyncScope, Variant};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::kinds::{Dataplane, Mesh, MeshGateway, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::name::hashed;
use torii_resource::{Kind, KindName, Resource, ResourceKey};
use torii_store::{KeyPrecondition, Op, Proposal, Store, StoreConfig, View};

use super::{IngestPlan, ZoneResources, enforce_mesh_scope};

fn plan(view: &View, zone: &str, origin: &SyncOrigin, transaction: &Transaction) -> IngestPlan {
    super::plan(view, zone, false, origin, transaction, None)
}

fn east(prefix: bool) -> SyncOrigin {
    SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: prefix,
    }
}

fn gateway(name: &str) -> Resource {
    Resource::new::<MeshGateway>("default", name, &<MeshGateway as Kind>::Spec::default())
}

fn zone_gateway(zone: &str, name: &str) -> Resource {
    let mut gateway = gateway(name);
    let labels = [(label::ORIGIN, "zone"), (label::ZONE, zone)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    gateway.labels.extend(labels);
    gateway
}

fn kind() -> KindName {
    gateway("").key.kind
}

fn upserts(resources: &[Resource]) -> Transaction {
    let upserts = resources.iter().map(|resource| {
        let key = WireKey::new(&resource.key.mesh, &resource.key.name);
        (key, resource.clone())
    });
    let change = TypeChange {
        upserts: upserts.collect(),
        ..TypeChange::default()
    };
    Transaction {
        types: BTreeMap::from([(kind(), change)]),
        ..Transaction::default()
    }
}

fn removals(names: &[&str]) -> Transaction {
    let removals: BTreeSet<_> = names
        .iter()
        .map(|name| WireKey::new("default", name))
        .collect();
    let change = TypeChange {
        removals,
        ..TypeChange::default()
    };
    Transaction {
        types: BTreeMap::from([(kind(), change)]),
        ..Transaction::default()
    }
}

/// A store with initial resources.
struct Fixture {
    store: Store,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn with(resources: &[Resource]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", dir.path()), None)
            .await
            .unwrap();
        let changes = resources
            .iter()
            .cloned()
            .map(torii_api::resources::system_change::create)
            .collect();
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        Self { store, _dir: dir }
    }

    fn view(&self) -> View {
        self.store.view()
    }

    async fn shutdown(self) {
        self.store.shutdown().await;
    }
}

/// Returns the name of each change, whether it requires the key to be absent, and whether it is a
/// deletion.
fn summary(plan: &IngestPlan) -> Vec<(String, bool, bool)> {
    let changes = plan.proposals.iter().flat_map(|proposal| &proposal.changes);
    changes
        .map(|change| {
            let absent = change.expect == KeyPrecondition::Absent;
            (change.key.name.clone(), absent, change.op == Op::Delete)
        })
        .collect()
}

#[tokio::test]
async fn zone_resource_is_labeled_and_keeps_plain_name_only_for_zone_only_kinds() {
    let fixture = Fixture::with(&[]).await;
    let mut dataplane = gateway("a");
    dataplane.key.kind = KindName::new("Dataplane");
    let mut sent = upserts(&[dataplane]);
    let change = sent.types.remove(&kind()).unwrap();
    sent.types.insert(KindName::new("Dataplane"), change);
    let plain = plan(&fixture.view(), "east", &east(false), &sent);
    assert_eq!(summary(&plain), [("a".to_owned(), true, false)]);
    let hash = hashed("default", "a", &["east"]);
    for name in ["a", &hash] {
        // A Torii zone sends the plain name, and a Kuma zone sends the hashed name.
        let mut gateway = gateway(name);
        let display = (label::DISPLAY_NAME.to_owned(), "a".to_owned());
        gateway.labels.extend([display]);
        let hashed = plan(&fixture.view(), "east", &east(false), &upserts(&[gateway]));
        assert_eq!(summary(&hashed), [(hash.clone(), true, false)]);
    }
    let plan = plain;
    let Op::Put { labels, .. } = &plan.proposals[0].changes[0].op else {
        panic!()
    };
    assert_eq!(labels.get(label::ZONE), Some("east"));
    fixture.shutdown().await;
}

#[tokio::test]
async fn taken_name_falls_back_to_hashed_name() {
    for existing in [zone_gateway("west", "a"), gateway("a")] {
        let fixture = Fixture::with(&[existing]).await;
        let plan = plan(
            &fixture.view(),
            "east",
            &east(false),
            &upserts(&[gateway("a")]),
        );
        assert_eq!(
            summary(&plan),
            [(hashed("default", "a", &["east"]), true, false)]
        );
        fixture.shutdown().await;
    }
}

#[tokio::test]
async fn copy_under_fallback_name_is_removed_when_plain_name_becomes_free() {
    let hash = hashed("default", "a", &["east"]);
    let dataplane = |mut resource: Resource| {
        resource.key.kind = KindName::new("Dataplane");
        resource
    };
    // The second is another Dataplane, which happens to have the fallback name.
    for (display_name, is_removed) in [("a", true), (hash.as_str(), false)] {
        let mut copy = dataplane(zone_gateway("east", &hash));
        copy.labels.insert(label::DISPLAY_NAME, display_name);
        let fixture = Fixture::with(&[copy]).await;
        let sent = upserts(&[dataplane(gateway("a"))]);
        let plan = plan(&fixture.view(), "east", &east(false), &sent);
        let mut expected = vec![("a".to_owned(), true, false)];
        expected.extend(is_removed.then(|| (hash.clone(), false, true)));
        assert_eq!(summary(&plan), expected);
        fixture.shutdown().await;
    }
}

#[tokio::test]
async fn resource_with_both_names_taken_is_rejected_individually() {
    let hash = hashed("default", "a", &["east"]);
    let fixture = Fixture::with(&[gateway("a"), gateway(&hash)]).await;
    let sent = upserts(&[gateway("a"), gateway("b")]);
    let plan = plan(&fixture.view(), "east", &east(false), &sent);
    let other = hashed("default", "b", &["east"]);
    assert_eq!(summary(&plan), [(other, true, false)]);
    assert!(plan.rejected[0].contains(&hash), "{:?}", plan.rejected);
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_deletes_only_its_own_resources() {
    let hash = hashed("default", "c", &["east"]);
    let stored = [
        zone_gateway("east", "a"),
        zone_gateway("west", "b"),
        zone_gateway("west", "c"),
        zone_gateway("east", &hash),
        gateway("d"),
    ];
    let fixture = Fixture::with(&stored).await;
    let plan = plan(
        &fixture.view(),
        "east",
        &east(false),
        &removals(&["a", "b", "c", "d", "e"]),
    );
    let expected = [("a".to_owned(), false, true), (hash, false, true)];
    assert_eq!(summary(&plan), expected);
    fixture.shutdown().await;
}

#[tokio::test]
async fn unchanged_resource_is_not_rewritten() {
    let fixture = Fixture::with(&[zone_gateway("east", "a")]).await;
    let sent = upserts(&[gateway("a")]);
    assert_eq!(
        plan(&fixture.view(), "east", &east(false), &sent),
        IngestPlan::default()
    );
    fixture.shutdown().await;
}

#[tokio::test]
async fn non_unique_names_from_kuma_zone_get_zone_prefix() {
    let fixture = Fixture::with(&[zone_gateway("east", "east.b")]).await;
    let sent = upserts(&[gateway("a")]);
    let put = plan(&fixture.view(), "east", &east(true), &sent);
    assert_eq!(summary(&put), [("east.a".to_owned(), true, false)]);
    let removed = plan(&fixture.view(), "east", &east(true), &removals(&["b"]));
    assert_eq!(summary(&removed), [("east.b".to_owned(), false, true)]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn kind_that_zones_do_not_provide_is_rejected() {
    let fixture = Fixture::with(&[]).await;
    let mut mesh = gateway("a");
    mesh.key = ResourceKey::new("Mesh", "", "a");
    let plan = plan(&fixture.view(), "east", &east(false), &upserts(&[mesh]));
    assert!(
        plan.proposals.is_empty() && plan.rejected.len() == 1,
        "{plan:?}"
    );
    fixture.shutdown().await;
}

/// Otherwise an attacker with a zone token could attract the traffic of a mesh that excludes the
/// zone.
#[tokio::test]
async fn ingress_services_of_out_of_scope_meshes_are_removed() {
    let mut closed = Resource::new::<Mesh>("", "closed", &kuma::Mesh::default());
    let label = (label::ZONES.to_owned(), "west".to_owned());
    closed.labels.extend([label]);
    let fixture = Fixture::with(&[closed]).await;
    let service = |mesh: &str| AvailableService {
        mesh: mesh.to_owned(),
        ..AvailableService::default()
    };
    let spec = kuma::ZoneIngress {
        available_services: vec![service("closed"), service("open")],
        ..kuma::ZoneIngress::default()
    };
    let advertised = |zone: &str| {
        let mut ingress = Resource::new::<ZoneIngress>("", "i", &spec);
        assert!(enforce_mesh_scope(&fixture.view(), zone, &mut ingress));
        let services = ingress.decode::<ZoneIngress>().unwrap().available_services;
        services
            .into_iter()
            .map(|service| service.mesh)
            .collect::<Vec<_>>()
    };
    assert_eq!(advertised("west"), ["closed", "open"]);
    assert_eq!(advertised("east"), ["open"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_resumes_only_with_resources_that_would_cause_no_write() {
    let mesh = |name| Resource::new::<Mesh>("", name, &kuma::Mesh::default());
    let fixture = Fixture::with(&[mesh("default"), mesh("other")]).await;
    let origin = east(false);
    let scope = SyncScope::ToGlobal {
        zone: Arc::from("east"),
        variant: Variant::Torii,
    };
    let proxy = Resource::new::<Dataplane>("default", "proxy", &kuma::Dataplane::default());
    let mut sent = BTreeMap::new();
    // The gateway is stored under its hashed name.
    for mut resource in [gateway("edge"), proxy] {
        resource.created.revision.0 = 7;
        let entry = scope.entry(&resource).unwrap();
        let body = prost::Message::decode(entry.body()).unwrap();
        let received =
            torii_resource::format::any::from_kuma_resource(resource.key.kind.as_str(), body);
        resource.labels = received.unwrap().labels;
        assert_eq!(stored_version(&resource, &entry.key.name), entry.version);
        let mut transaction = upserts(std::slice::from_ref(&resource));
        let change = transaction.types.remove(&kind()).unwrap();
        transaction.types.insert(resource.key.kind.clone(), change);
        for proposal in plan(&fixture.view(), "east", &origin, &transaction).proposals {
            fixture.store.propose(proposal).await.unwrap();
        }
        sent.insert(
            resource.key.kind,
            BTreeMap::from([(entry.key, entry.version)]),
        );
    }
    let view = fixture.view();
    assert!(view.get(&gateway("edge").key).is_none());
    let stored = ZoneResources::new(&view, "east", &origin);
    let index = crate::zones::view_index::ViewIndex::new(view.clone());
    assert_eq!(stored.versions(index.owned_by("east"), false), sent);

    // The Dataplane of a trusted zone also places its mesh there.
    let key = WireKey::new("default", "proxy");
    let version = unknown_version(&key);
    sent.insert(KindName::new("Dataplane"), [(key, version)].into());
    assert_eq!(stored.versions(index.owned_by("east"), true), sent);
    fixture.shutdown().await;
}
