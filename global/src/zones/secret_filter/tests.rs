use std::sync::Arc;

use torii_api::resources::system_change::{copy, create, remove};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::Stamp;
use torii_resource::format::universal;
use torii_resource::kinds::Dataplane;
use torii_store::{Change, Proposal, Store, StoreConfig, StoreEvent};

use super::*;

/// A store whose commits return the resulting batch.
struct Fixture {
    store: Store,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("test", dir.path());
        Self {
            store: Store::open(config, None).await.unwrap(),
            _dir: dir,
        }
    }

    async fn commit(&self, changes: Vec<Change>) -> Arc<Batch> {
        let mut events = self.store.watch(self.store.view().revision());
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.store.propose(proposal).await.unwrap();
        match events.next().await {
            Some(StoreEvent::Batch(batch)) => batch,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the changes with which `zone` reports a proxy of the only mesh, and so places it.
    fn register(&self, name: &str, zone: &str) -> Vec<Change> {
        let view = self.store.view();
        let meshes = BTreeSet::from(["m".to_owned()]);
        let mut changes = mesh_placement::place_for_dataplanes(&view, meshes, zone, false);
        changes.push(create(proxy(name, zone)));
        changes
    }

    /// Returns the names of the stored Secrets that `zone` does not need.
    fn excluded(&self, zone: &str) -> Vec<String> {
        let view = self.store.view();
        let required = RequiredSecrets::for_zone(zone, &view);
        let secrets = view.list(Secret::DESCRIPTOR.name);
        let excluded = secrets.filter(|secret| required.excludes(&wire_key(secret)));
        excluded.map(|secret| secret.key.name.clone()).collect()
    }
}

fn resource(yaml: &str, labels: &[(&str, &str)]) -> Resource {
    let parsed = universal::parse(yaml, "test").unwrap().remove(0).resource;
    let labels = labels
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Resource {
        key: parsed.key,
        labels: labels.collect(),
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

/// Returns a gateway that selects `zone` (or `*` for all zones) and uses the certificate in
/// `secret`.
fn gateway(name: &str, zone: &str, secret: &str) -> Resource {
    labeled_gateway(name, zone, secret, &[])
}

fn labeled_gateway(name: &str, zone: &str, secret: &str, labels: &[(&str, &str)]) -> Resource {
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

const MESH_WITH_CA: &str =
    "{type: Mesh, name: m, mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}}";

#[tokio::test]
async fn zone_receives_only_secrets_that_its_proxies_need() {
    let fixture = Fixture::new().await;
    let external = "{type: ExternalService, mesh: m, name: e, tags: {kuma.io/service: e}, networking: {address: 'a.com:443', tls: \
                    {enabled: true, clientKey: {secret: also-outside}}}}";
    let mut labeled = secret("labeled");
    labeled.labels.insert(label::ZONES, "west");
    let from_west = [(label::ORIGIN, "zone"), (label::ZONE, "west")];
    let names = [
        "also-outside",
        "anywhere",
        "both",
        "dataplane-token-signing-key-m-1",
        "m.ca-builtin-cert-a",
        "m.ca-builtin-key-a",
        "no-references",
        "only-east",
        "stolen",
    ];
    let initial = [
        resource(MESH_WITH_CA, &[]),
        gateway("a", "east", "only-east"),
        gateway("b", "east", "both"),
        gateway("c", "west", "both"),
        gateway("d", "*", "anywhere"),
        gateway("e", "east", "also-outside"),
        gateway("f", "east", "labeled"),
        gateway("g", "east", "stolen"),
        // Anyone with a zone token can create a gateway in that zone.
        labeled_gateway("h", "*", "stolen", &from_west),
        labeled_gateway("i", "*", "m.ca-builtin-key-a", &from_west),
        resource(external, &[]),
        labeled,
    ];
    let all = initial.into_iter().chain(names.map(secret));
    fixture.commit(all.map(create).collect()).await;
    fixture.commit(fixture.register("p", "east")).await;
    assert!(fixture.excluded("east").is_empty());
    let mesh_secrets = ["also-outside", "m.ca-builtin-key-a", "no-references"];
    let east_secrets = ["only-east", "stolen"];
    assert_eq!(
        fixture.excluded("west"),
        [&mesh_secrets[..], &east_secrets].concat()
    );
    let north = [
        "also-outside",
        "both",
        "m.ca-builtin-key-a",
        "no-references",
    ];
    assert_eq!(
        fixture.excluded("north"),
        [&north[..], &east_secrets].concat()
    );

    fixture.commit(fixture.register("q", "west")).await;
    assert_eq!(
        fixture.excluded("west"),
        east_secrets,
        "the zone now has a proxy"
    );
    fixture.store.shutdown().await;
}

#[tokio::test]
async fn zone_in_mesh_label_receives_keys_before_first_proxy() {
    let fixture = Fixture::new().await;
    let mut mesh = resource(MESH_WITH_CA, &[]);
    mesh.labels.insert(label::ZONES, "east");
    let key = secret("m.ca-builtin-key-a");
    fixture.commit(vec![create(mesh), create(key)]).await;
    assert!(fixture.excluded("east").is_empty());
    assert_eq!(fixture.excluded("west"), ["m.ca-builtin-key-a"]);
    fixture.store.shutdown().await;
}

#[tokio::test]
async fn set_is_recomputed_only_for_relevant_changes() {
    let fixture = Fixture::new().await;
    let change = async |changes: Vec<Change>| {
        let before = RequiredSecrets::for_zone("west", &fixture.store.view());
        let batch = fixture.commit(changes).await;
        let view = fixture.store.view();
        let expected = RequiredSecrets::for_zone("west", &view);
        let after = before.after_batch(&batch, &view);
        assert_eq!(after.as_ref().unwrap_or(&before), &expected);
        after.is_some()
    };
    let stored = |name: &str| {
        let key = ResourceKey::of::<MeshGateway>("m", name);
        fixture.store.view().get(&key).cloned().unwrap()
    };
    assert!(change(vec![create(resource(MESH_WITH_CA, &[]))]).await);
    assert!(change(vec![create(gateway("a", "east", "site"))]).await);
    let mut other = gateway("a", "east", "site");
    other.labels.insert("team", "a");
    let changed = copy(other, Some(&stored("a"))).unwrap();
    assert!(!change(vec![changed]).await);
    assert!(!change(vec![create(proxy("p", "east"))]).await);
    assert!(change(fixture.register("p1", "west")).await);
    assert!(!change(fixture.register("p2", "west")).await);
    assert!(change(vec![create(gateway("b", "west", "site"))]).await);
    assert!(change(vec![remove(&stored("b"))]).await);
    let anywhere = copy(gateway("a", "*", "site"), Some(&stored("a"))).unwrap();
    assert!(change(vec![anywhere]).await);
    fixture.store.shutdown().await;
}

#[tokio::test]
async fn kuma_zone_loses_a_gateway_while_a_policy_restricts_it() {
    use torii_kds::scope::Variant;

    use crate::zones::encode::Encoder;
    use crate::zones::zone_view::ZoneView;

    let fixture = Fixture::new().await;
    let mesh = resource("{type: Mesh, name: m}", &[]);
    let stored = [mesh, gateway("edge", "*", "a"), gateway("open", "*", "a")];
    fixture.commit(stored.map(create).into()).await;
    let encoder = Encoder::new(fixture.store.clone());
    let load = |variant| {
        let (view, mut snapshot) = encoder.snapshot(variant, "cluster");
        let index = crate::zones::view_index::ViewIndex::new(view);
        let mut zone = ZoneView::for_zone("east", variant, &index);
        zone.adapt_snapshot(&index, &mut snapshot);
        let sent = &snapshot.types[&torii_resource::KindName::new("MeshGateway")];
        (zone, sent.iter().count())
    };
    let (mut zone, count) = load(Variant::Hashed);
    assert_eq!(count, 2);

    let policy = "{type: BodyLimitPolicy, name: small.shop, spec: {targetRefs: [{kind: MeshGateway, mesh: m, name: edge}], maxRequestSize: 1Mi}}";
    let batch = fixture.commit(vec![create(resource(policy, &[]))]).await;
    assert!(zone.apply_batch(&batch, &fixture.store.view()));
    assert_eq!(load(Variant::Torii).1, 2);
    let (mut zone, count) = load(Variant::Hashed);
    assert_eq!(count, 1);

    // An update does not bring it back.
    let edited = gateway("edge", "*", "b");
    let edit = Change {
        expect: torii_store::KeyPrecondition::Any,
        ..create(edited)
    };
    let batch = fixture.commit(vec![edit]).await;
    assert!(!zone.apply_batch(&batch, &fixture.store.view()));
    let mut changed = encoder.changes(Variant::Hashed, "cluster", &batch);
    zone.adapt_changes(&batch, &mut changed);
    assert!(
        changed.shared.is_empty()
            && changed
                .types
                .values()
                .all(|changes| changes.upserts.is_empty())
    );
    fixture.store.shutdown().await;
}

#[tokio::test]
async fn zone_shares_the_entries_of_routes_until_it_lacks_one() {
    use torii_kds::scope::Variant;

    use crate::zones::encode::Encoder;
    use crate::zones::zone_view::ZoneView;

    let fixture = Fixture::new().await;
    let kind = torii_resource::KindName::new("HTTPRoute");
    let route = |name: &str, parent: &str| {
        let spec = format!("{{parentRefs: [{{name: {parent}}}]}}");
        create(resource(
            &format!("{{type: HTTPRoute, name: {name}.shop, spec: {spec}}}"),
            &[],
        ))
    };
    let stored = [
        "{type: Mesh, name: default}",
        "{type: Gateway, name: edge.shop, spec: {}}",
    ];
    fixture
        .commit(stored.map(|text| create(resource(text, &[]))).into())
        .await;
    let encoder = Encoder::new(fixture.store.clone());
    let load = || {
        let (view, mut snapshot) = encoder.snapshot(Variant::Torii, "cluster");
        let index = crate::zones::view_index::ViewIndex::new(view);
        let mut zone = ZoneView::for_zone("east", Variant::Torii, &index);
        zone.adapt_snapshot(&index, &mut snapshot);
        zone
    };
    let mut zone = load();
    for (name, parent, reconnects, is_shared) in [
        ("a", "edge", false, true),
        ("b", "edge", true, true),
        ("c", "missing", false, false),
        ("d", "edge", false, false),
        ("e", "edge", true, false),
    ] {
        if reconnects {
            zone = load();
        }
        let batch = fixture.commit(vec![route(name, parent)]).await;
        let mut changed = encoder.changes(Variant::Torii, "cluster", &batch);
        zone.adapt_changes(&batch, &mut changed);
        assert_eq!(changed.shared.contains_key(&kind), is_shared, "{name}");
    }
    fixture.store.shutdown().await;
}
