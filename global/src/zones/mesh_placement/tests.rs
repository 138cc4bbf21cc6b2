use torii_api::resources::system_change::create;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_store::{Proposal, Store, StoreConfig};

use super::*;

struct Fixture {
    store: Store,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new(initial: Vec<Change>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("test", dir.path());
        let fixture = Self {
            store: Store::open(config, None).await.unwrap(),
            _dir: dir,
        };
        fixture.commit(initial).await;
        fixture
    }

    async fn commit(&self, changes: Vec<Change>) {
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
    }

    fn is_placed(&self, mesh: &str, zone: &str) -> bool {
        is_placed(&self.store.view(), mesh, zone)
    }

    /// Writes the placement records that accompany a zone's Dataplanes of `mesh`.
    async fn register(&self, mesh: &str, zone: &str) {
        let changes = place_for_dataplanes(
            &self.store.view(),
            [mesh.to_owned()].into(),
            zone,
            zone == "trusted",
        );
        self.commit(changes).await;
    }

    async fn attest(&self, mesh: &str, zone: &str) -> Result<(), String> {
        let change = attest(&self.store.view(), mesh, zone)?;
        self.commit(change.into_iter().collect()).await;
        Ok(())
    }
}

fn mesh(name: &str) -> Change {
    create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()))
}

fn zone(name: &str) -> Change {
    create(Resource::new::<Zone>("", name, &system::Zone::default()))
}

fn proxy(mesh: &str, name: &str, zone: &str) -> Change {
    let mut proxy = Resource::new::<Dataplane>(mesh, name, &kuma::Dataplane::default());
    proxy.labels.insert(label::ZONE, zone);
    create(proxy)
}

#[tokio::test]
async fn dataplanes_alone_do_not_place_mesh_unless_it_is_only_mesh_or_names_zone() {
    let fixture = Fixture::new(vec![mesh("a"), zone("east")]).await;
    fixture.commit(vec![proxy("a", "one", "east")]).await;
    fixture.register("a", "east").await;
    assert!(fixture.is_placed("a", "east"), "it is the only mesh");

    fixture
        .commit(vec![mesh("b"), proxy("b", "two", "east")])
        .await;
    fixture.register("b", "east").await;
    fixture.register("a", "east").await;
    assert!(fixture.is_placed("a", "east") && !fixture.is_placed("b", "east"));
    assert_eq!(unplaced(&fixture.store.view()), [("b", "east")].into());

    let mut scoped = Resource::new::<Mesh>("", "n", &kuma::Mesh::default());
    scoped.labels.insert(label::ZONES, "east");
    fixture.commit(vec![create(scoped)]).await;
    fixture.register("n", "east").await;
    fixture.register("n", "west").await;
    assert!(fixture.is_placed("n", "east") && !fixture.is_placed("n", "west"));

    fixture.register("b", "trusted").await;
    fixture.register("n", "trusted").await;
    assert!(fixture.is_placed("b", "trusted") && !fixture.is_placed("n", "trusted"));

    fixture.attest("b", "east").await.unwrap();
    assert!(fixture.is_placed("b", "east") && !fixture.is_placed("b", "west"));
    assert!(unplaced(&fixture.store.view()).is_empty());
    assert!(fixture.attest("c", "east").await.is_err());
    fixture.store.shutdown().await;
}

#[tokio::test]
async fn placement_expires_one_day_after_last_proxy() {
    let initial = vec![mesh("m"), zone("east"), proxy("m", "p", "east")];
    let fixture = Fixture::new(initial).await;
    fixture.register("m", "east").await;
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    assert_eq!(
        reconcile_placements(&fixture.store.view(), now),
        (vec![], None)
    );

    let key = ResourceKey::of::<Dataplane>("m", "p");
    let proxy = fixture.store.view().get(&key).cloned().unwrap();
    fixture.commit(vec![remove(&proxy)]).await;
    let (changes, _) = reconcile_placements(&fixture.store.view(), now);
    fixture.commit(changes).await;
    let expires = now + PLACEMENT_TTL;
    assert_eq!(
        reconcile_placements(&fixture.store.view(), now),
        (vec![], Some(expires))
    );
    assert!(
        fixture.is_placed("m", "east"),
        "a proxy may return while the global control plane is unreachable"
    );
    let renewal = attest(&fixture.store.view(), "m", "east").unwrap();
    assert!(renewal.is_some(), "an attestation renews the placement");
    let (after_a_day, _) = reconcile_placements(&fixture.store.view(), expires);

    let zone = ResourceKey::of::<Zone>("", "east");
    let zone = fixture.store.view().get(&zone).cloned().unwrap();
    fixture.commit(vec![remove(&zone)]).await;
    let (changes, _) = reconcile_placements(&fixture.store.view(), now);
    assert_eq!(
        changes, after_a_day,
        "deleting the zone ends the placement immediately"
    );
    fixture.commit(changes).await;
    assert!(!fixture.is_placed("m", "east"));
    fixture.store.shutdown().await;
}

/// An egress acts as a proxy of each mesh that uses it, so it needs that mesh's certificate.
#[tokio::test]
async fn external_service_places_mesh_in_its_egress_zone() {
    let document = |text: &str| {
        let parsed = torii_resource::format::universal::parse(text, "test")
            .unwrap()
            .remove(0)
            .resource;
        Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: torii_resource::Stamp::default(),
            modified: torii_resource::Stamp::default(),
        }
    };
    let weather = "{type: ExternalService, mesh: a, name: weather, tags: {kuma.io/service: weather, kuma.io/zone: west}, networking: \
                   {address: 'a.com:80'}}";
    let mut from_zone = document(weather);
    from_zone.key.name = "from-zone".to_owned();
    from_zone.labels.insert(label::ORIGIN, "zone");
    let fixture = Fixture::new(vec![
        mesh("a"),
        mesh("b"),
        zone("east"),
        zone("west"),
        create(from_zone),
    ])
    .await;
    assert!(!fixture.is_placed("a", "west"));
    fixture.commit(vec![create(document(weather))]).await;
    assert!(
        !fixture.is_placed("a", "west"),
        "the mesh does not use zone egress"
    );
    let view = fixture.store.view();
    let stored = view.get(&ResourceKey::of::<Mesh>("", "a")).unwrap();
    let with_egress = document("{type: Mesh, name: a, routing: {zoneEgress: true}}");
    let changed = torii_api::resources::system_change::copy(with_egress, Some(stored));
    fixture.commit(changed.into_iter().collect()).await;
    assert!(fixture.is_placed("a", "west"));
    assert!(!fixture.is_placed("a", "east") && !fixture.is_placed("b", "west"));
}
