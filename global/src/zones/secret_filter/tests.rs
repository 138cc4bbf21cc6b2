use std::sync::Arc;

use torii_api::resources::system_change::{copy, create, remove};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::Stamp;
use torii_resource::format::universal;
use torii_resource::kinds::Dataplane;
use torii_store::{Change, Proposal, Store, StoreConfig, StoreEvent};

use super::*;

/// A store, and what its newest batch was.
struct World {
    store: Store,
    _folder: tempfile::TempDir,
}

impl World {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("test", folder.path());
        Self {
            store: Store::open(config, None).await.unwrap(),
            _folder: folder,
        }
    }

    async fn commit(&self, changes: Vec<Change>) -> Arc<Batch> {
        let mut feed = self.store.watch(self.store.view().revision());
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
        match feed.next().await {
            Some(StoreEvent::Batch(batch)) => batch,
            other => panic!("{other:?}"),
        }
    }

    /// Names of the stored Secrets that the zone can do without.
    fn without(&self, zone: &str) -> Vec<String> {
        let view = self.store.view();
        let needs = RequiredSecrets::of(zone, &view);
        let secrets = view.list(Secret::DESCRIPTOR.name);
        let without = secrets.filter(|secret| needs.lack(&wire_key(secret)));
        without.map(|secret| secret.key.name.clone()).collect()
    }
}

fn resource(yaml: &str, labels: &[(&str, &str)]) -> Resource {
    let parsed = universal::parse(yaml, "test").unwrap().remove(0).resource;
    let labels = labels.iter();
    let labels = labels.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Resource {
        key: parsed.key,
        labels: labels.collect(),
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

/// A gateway that is served in this zone, or anywhere, with this certificate.
fn gateway(name: &str, zone: &str, secret: &str) -> Resource {
    gateway_of(name, zone, secret, &[])
}

fn gateway_of(name: &str, zone: &str, secret: &str, labels: &[(&str, &str)]) -> Resource {
    let yaml = format!(
        "{{type: MeshGateway, mesh: m, name: {name}, selectors: [{{match: {{kuma.io/service: {name}, kuma.io/zone: '{zone}'}}}}], \
         conf: {{listeners: [{{port: 443, protocol: HTTPS, tls: {{mode: TERMINATE, certificates: [{{secret: {secret}}}]}}}}]}}}}"
    );
    resource(&yaml, labels)
}

fn secret(name: &str) -> Resource {
    Resource::new::<Secret>("m", name, &system::Secret::default())
}

fn proxy(name: &str, zone: &str) -> Resource {
    let mut proxy = Resource::new::<Dataplane>("m", name, &kuma::Dataplane::default());
    proxy.labels.insert(label::ZONE, zone);
    proxy
}

const AUTHORITY: &str =
    "{type: Mesh, name: m, mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}}";

#[tokio::test]
async fn a_zone_gets_the_keys_that_its_proxies_need_and_no_others() {
    let world = World::new().await;
    let external = "{type: ExternalService, mesh: m, name: e, tags: {kuma.io/service: e}, networking: {address: 'a.com:443', tls: \
                    {enabled: true, clientKey: {secret: also-outside}}}}";
    let mut by_word = secret("by-word");
    by_word.labels.insert(label::ZONES, "west");
    let of_west = [(label::ORIGIN, "zone"), (label::ZONE, "west")];
    let names = [
        "also-outside",
        "anywhere",
        "both",
        "dataplane-token-signing-key-m-1",
        "m.ca-builtin-cert-a",
        "m.ca-builtin-key-a",
        "nobodys",
        "only-east",
        "stolen",
    ];
    let first = [
        resource(AUTHORITY, &[]),
        gateway("a", "east", "only-east"),
        gateway("b", "east", "both"),
        gateway("c", "west", "both"),
        gateway("d", "*", "anywhere"),
        gateway("e", "east", "also-outside"),
        gateway("f", "east", "by-word"),
        gateway("g", "east", "stolen"),
        // Whoever has a zone's token can write one there.
        gateway_of("h", "*", "stolen", &of_west),
        gateway_of("i", "*", "m.ca-builtin-key-a", &of_west),
        resource(external, &[]),
        by_word,
        proxy("p", "east"),
    ];
    let all = first.into_iter().chain(names.map(secret));
    world.commit(all.map(create).collect()).await;
    assert!(world.without("east").is_empty());
    let of_the_mesh = ["also-outside", "m.ca-builtin-key-a", "nobodys"];
    let of_others = ["only-east", "stolen"];
    assert_eq!(
        world.without("west"),
        [&of_the_mesh[..], &of_others].concat()
    );
    let north = ["also-outside", "both", "m.ca-builtin-key-a", "nobodys"];
    assert_eq!(world.without("north"), [&north[..], &of_others].concat());

    world.commit(vec![create(proxy("q", "west"))]).await;
    assert_eq!(world.without("west"), of_others, "the first proxy is there");
    world.store.shutdown().await;
}

#[tokio::test]
async fn a_zone_that_a_mesh_names_has_its_keys_before_the_first_proxy() {
    let world = World::new().await;
    let mut mesh = resource(AUTHORITY, &[]);
    mesh.labels.insert(label::ZONES, "east");
    let key = secret("m.ca-builtin-key-a");
    world.commit(vec![create(mesh), create(key)]).await;
    assert!(world.without("east").is_empty());
    assert_eq!(world.without("west"), ["m.ca-builtin-key-a"]);
    world.store.shutdown().await;
}

#[tokio::test]
async fn only_what_can_change_the_needs_makes_them_anew() {
    let world = World::new().await;
    let change = async |changes: Vec<Change>| {
        let before = RequiredSecrets::of("west", &world.store.view());
        let batch = world.commit(changes).await;
        let view = world.store.view();
        let now = RequiredSecrets::of("west", &view);
        let after = before.after(&batch, &view);
        assert_eq!(after.as_ref().unwrap_or(&before), &now);
        after.is_some()
    };
    let stored = |name: &str| {
        let key = ResourceKey::of::<MeshGateway>("m", name);
        world.store.view().get(&key).cloned().unwrap()
    };
    assert!(change(vec![create(resource(AUTHORITY, &[]))]).await);
    assert!(change(vec![create(gateway("a", "east", "site"))]).await);
    let mut other = gateway("a", "east", "site");
    other.labels.insert("team", "a");
    let changed = copy(other, Some(&stored("a"))).unwrap();
    assert!(!change(vec![changed]).await);
    assert!(!change(vec![create(proxy("p", "east"))]).await);
    assert!(change(vec![create(proxy("p1", "west"))]).await);
    assert!(!change(vec![create(proxy("p2", "west"))]).await);
    assert!(change(vec![create(gateway("b", "west", "site"))]).await);
    assert!(change(vec![remove(&stored("b"))]).await);
    let anywhere = copy(gateway("a", "*", "site"), Some(&stored("a"))).unwrap();
    assert!(change(vec![anywhere]).await);
    world.store.shutdown().await;
}
