use torii_api::resources::system_change::create;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::kinds::Config;
use torii_store::{Proposal, Store, StoreConfig};

use super::*;
use crate::cluster::CLUSTER_ID;

struct World {
    store: Store,
    _folder: tempfile::TempDir,
}

impl World {
    async fn new(first: Vec<Change>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("test", folder.path());
        let world = Self {
            store: Store::open(config, None).await.unwrap(),
            _folder: folder,
        };
        world.commit(first).await;
        world
    }

    async fn commit(&self, changes: Vec<Change>) {
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
    }

    fn is_home(&self, mesh: &str, zone: &str) -> bool {
        is_home(&self.store.view(), mesh, zone)
    }

    /// Writes what goes with a zone's Dataplanes of this mesh.
    async fn register(&self, mesh: &str, zone: &str) {
        let changes = settled(&self.store.view(), [mesh.to_owned()].into(), zone);
        self.commit(changes).await;
    }

    async fn vouch(&self, mesh: &str, zone: &str) -> Result<(), String> {
        let change = vouched(&self.store.view(), mesh, zone)?;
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
async fn a_zones_word_alone_brings_no_mesh_to_it_but_the_only_one() {
    let world = World::new(vec![founded(), mesh("a"), zone("east")]).await;
    world.commit(vec![proxy("a", "one", "east")]).await;
    world.register("a", "east").await;
    assert!(world.is_home("a", "east"), "there is no other");

    world
        .commit(vec![mesh("b"), proxy("b", "two", "east")])
        .await;
    world.register("b", "east").await;
    world.register("a", "east").await;
    assert!(world.is_home("a", "east") && !world.is_home("b", "east"));
    assert_eq!(strangers(&world.store.view()), [("b", "east")].into());

    let mut named = Resource::new::<Mesh>("", "n", &kuma::Mesh::default());
    named.labels.insert(label::ZONES, "east");
    world.commit(vec![create(named)]).await;
    world.register("n", "east").await;
    world.register("n", "west").await;
    assert!(world.is_home("n", "east") && !world.is_home("n", "west"));

    world.vouch("b", "east").await.unwrap();
    assert!(world.is_home("b", "east") && !world.is_home("b", "west"));
    assert!(strangers(&world.store.view()).is_empty());
    assert!(world.vouch("c", "east").await.is_err());
    world.store.shutdown().await;
}

#[tokio::test]
async fn what_was_at_home_for_an_earlier_build_stays_so_and_nothing_else_comes_that_way() {
    let config = system::Config {
        config: "cluster".to_owned(),
    };
    let config = create(Resource::new::<Config>("", CLUSTER_ID, &config));
    let first = vec![
        config,
        mesh("a"),
        mesh("b"),
        zone("east"),
        proxy("a", "one", "east"),
    ];
    let world = World::new(first).await;
    assert!(world.is_home("a", "east"), "before the keeper has looked");
    let (changes, _) = upkeep(&world.store.view(), Timestamp::UNIX_EPOCH);
    world.commit(changes).await;
    world.commit(vec![proxy("b", "two", "east")]).await;
    assert!(world.is_home("a", "east") && !world.is_home("b", "east"));
    let (changes, _) = upkeep(&world.store.view(), Timestamp::UNIX_EPOCH);
    assert_eq!(changes, []);
    world.store.shutdown().await;
}

#[tokio::test]
async fn a_mesh_stays_at_home_for_a_day_after_its_last_proxy() {
    let first = vec![founded(), mesh("m"), zone("east"), proxy("m", "p", "east")];
    let world = World::new(first).await;
    world.register("m", "east").await;
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    assert_eq!(upkeep(&world.store.view(), now), (vec![], None));

    let key = ResourceKey::of::<Dataplane>("m", "p");
    let proxy = world.store.view().get(&key).cloned().unwrap();
    world.commit(vec![remove(&proxy)]).await;
    let (changes, _) = upkeep(&world.store.view(), now);
    world.commit(changes).await;
    let end = now + KEPT;
    assert_eq!(upkeep(&world.store.view(), now), (vec![], Some(end)));
    assert!(
        world.is_home("m", "east"),
        "it may come back while the global is away"
    );
    let again = vouched(&world.store.view(), "m", "east").unwrap();
    assert!(again.is_some(), "it is back");
    let (after_a_day, _) = upkeep(&world.store.view(), end);

    let zone = ResourceKey::of::<Zone>("", "east");
    let zone = world.store.view().get(&zone).cloned().unwrap();
    world.commit(vec![remove(&zone)]).await;
    let (changes, _) = upkeep(&world.store.view(), now);
    assert_eq!(
        changes, after_a_day,
        "a zone that is deleted is gone at once"
    );
    world.commit(changes).await;
    assert!(!world.is_home("m", "east"));
    world.store.shutdown().await;
}

/// An egress is a proxy of each mesh that leaves through it, and needs a certificate there.
#[tokio::test]
async fn a_mesh_is_at_home_where_somebody_wants_its_way_out_to_be() {
    let document = |text: &str| {
        let parsed = torii_resource::format::universal::parse(text, "test");
        let parsed = parsed.unwrap().remove(0).resource;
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
    let mut told = document(weather);
    told.key.name = "told-by-a-zone".to_owned();
    told.labels.insert(label::ORIGIN, "zone");
    let world = World::new(vec![
        founded(),
        mesh("a"),
        mesh("b"),
        zone("east"),
        zone("west"),
        create(told),
    ])
    .await;
    assert!(!world.is_home("a", "west"));
    world.commit(vec![create(document(weather))]).await;
    assert!(!world.is_home("a", "west"), "the mesh has no way out");
    let view = world.store.view();
    let known = view.get(&ResourceKey::of::<Mesh>("", "a")).unwrap();
    let open = document("{type: Mesh, name: a, routing: {zoneEgress: true}}");
    let changed = torii_api::resources::system_change::copy(open, Some(known));
    world.commit(changed.into_iter().collect()).await;
    assert!(world.is_home("a", "west"));
    assert!(!world.is_home("a", "east") && !world.is_home("b", "west"));
}
