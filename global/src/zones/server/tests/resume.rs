//! Compares a zone that resumes with one that syncs from nothing, under the real filters.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use tokio::sync::mpsc;

use torii_api::resources::system_change::{copy, remove};
use torii_kds::digest::{DigestSeed, StoredVersions, stored_version};
use torii_kds::fencing::GlobalFence;
use torii_kds::kuma::{NodeInfo, zone_types};
use torii_kds::receiver::{Receiver, ReceiverConfig, Transaction};
use torii_kds::{Checkpoint, ResourceVersion, WireKey, driver};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::format::universal;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::meta::label;
use torii_resource::{KindName, Resource, ResourceKey, Stamp};

use super::backups::{backup, restore};
use super::fixture::{Fixture, zone_request};

type Replica = BTreeMap<(KindName, WireKey), Resource>;

/// Opens a stream as the zone `east`, and stores its first transaction. Returns the number of
/// resources that were sent.
async fn sync(fixture: &Fixture, replica: &mut Replica, position: Option<Checkpoint>) -> usize {
    let seed = DigestSeed::random();
    let mut stored = StoredVersions::new();
    for ((kind, key), resource) in &*replica {
        let of_kind = stored.entry(kind.clone()).or_default();
        of_kind.insert(key.clone(), stored_version(resource, &key.name));
    }
    let receiver = Receiver::new(ReceiverConfig {
        types: zone_types(),
        stored_keys: BTreeMap::new(),
        fence: GlobalFence::disabled(),
    });
    let node = NodeInfo {
        id: "east".to_owned(),
        instance: "i".to_owned(),
        version: "2.13.9".to_owned(),
        config: String::new(),
        checkpoint: position,
        needs_restore: false,
        digest_seed: Some(seed),
    };
    let (queue, requests) = mpsc::channel(driver::QUEUE_CAPACITY);
    let requests = zone_request(driver::encode_requests(requests, node));
    let mut client = KDSSyncServiceClient::new(fixture.channel.clone());
    let responses = client.global_to_zone_sync(requests).await.unwrap();
    let (_control, controls) = mpsc::channel(1);
    let mut first = None;
    let store = |transaction: Transaction| {
        first = Some(transaction);
        async { Err("one transaction is enough".to_owned()) }
    };
    let receiver = receiver.resuming(seed, stored);
    let responses = responses.into_inner();
    let end = driver::run_receiver(receiver, responses, queue, controls, store, |_| {}).await;
    let transaction = first.unwrap_or_else(|| panic!("{end}"));
    assert_eq!(transaction.rejected, []);
    let mut sent = 0;
    for (kind, change) in transaction.types {
        for key in change.removals {
            replica.remove(&(kind.clone(), key));
        }
        sent += change.upserts.len();
        let upserts = change.upserts.into_iter();
        replica.extend(upserts.map(|(key, resource)| ((kind.clone(), key), resource)));
    }
    sent
}

/// Returns one of a few resources, whose variants decide what the zone receives.
fn resource(which: u64, variant: u64) -> Resource {
    let zone = ["east", "east", "west"][(variant % 3) as usize];
    let certificate = ["a", "b"][(variant / 3 % 2) as usize];
    let object = |kind, name: &str, spec: serde_json::Value| Resource {
        key: ResourceKey::new(kind, "", &format!("{name}.shop")),
        labels: [].into(),
        spec: spec.to_string().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    let in_zone = |mut resource: Resource| {
        resource.labels.insert(label::ZONES, zone);
        resource
    };
    match which % 7 {
        0 => in_zone(Resource::new::<Mesh>("", "default", &kuma::Mesh::default())),
        1 => {
            let listener = json!({"name": "https", "port": 443, "protocol": "HTTPS",
                "tls": {"certificateRefs": [{"name": certificate}]}});
            let spec = json!({"gatewayClassName": "torii-global", "listeners": [listener]});
            in_zone(object("Gateway", "edge", spec))
        }
        2 => object("TLSSecret", certificate, json!({})),
        3 => Resource::new::<Secret>("default", certificate, &system::Secret::default()),
        4 => {
            let tls = json!({"mode": "TERMINATE", "certificates": [{"secret": certificate}]});
            let document = json!({"type": "MeshGateway", "mesh": "default", "name": "edge",
                "selectors": [{"match": {"kuma.io/service": "edge", "kuma.io/zone": zone}}],
                "conf": {"listeners": [{"port": 443, "protocol": "HTTPS", "tls": tls}]}});
            let mut parsed = universal::parse(&document.to_string(), "test").unwrap();
            let parsed = parsed.remove(0).resource;
            Resource {
                key: parsed.key,
                spec: parsed.spec,
                ..object("MeshGateway", "", json!({}))
            }
        }
        _ => {
            let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": [certificate]});
            object("HTTPRoute", &format!("route-{}", variant % 40), spec)
        }
    }
}

#[tokio::test]
async fn resumed_zone_equals_one_that_synced_from_nothing() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    let mut draws = (0_u64..).map(|count| ResourceVersion::from_body(&count.to_le_bytes()));
    let mut random = || DigestSeed(1).fingerprint(&draws.next().unwrap()) >> 8;
    let mut replica = Replica::new();
    let mut saved = None;
    // Kinds of which the zone lost a resource that still exists.
    let mut withdrawn = BTreeSet::new();
    for round in 0..60 {
        for _ in 0..=random() % 6 {
            let resource = resource(random(), random());
            let view = store.view();
            let stored = view.get(&resource.key).map(|stored| &**stored);
            let change = match stored {
                Some(stored) if random().is_multiple_of(5) => Some(remove(stored)),
                _ => copy(resource, stored),
            };
            fixture.commit(Vec::from_iter(change)).await;
        }
        match (random() % 8, saved.take()) {
            (0, Some(saved)) => restore(&fixture, saved).await,
            (1, _) => store
                .compact(store.view().revision(), "test")
                .await
                .unwrap(),
            (2..5, _) => saved = Some(backup(&fixture)),
            (_, earlier) => saved = earlier,
        }
        // The position takes no part in resuming, so a false one can do no harm.
        let position = ["", "cluster/1/1", "cluster/9/99999", "other/1/1"][round % 4];
        let before = replica.clone();
        let sent = sync(&fixture, &mut replica, position.parse().ok()).await;
        let mut full = Replica::new();
        sync(&fixture, &mut full, None).await;
        assert_eq!(replica, full, "round {round}");
        let changed = full
            .iter()
            .filter(|(key, now)| before.get(key) != Some(now));
        assert_eq!(sent, changed.count(), "round {round}");
        for (key, lost) in before {
            let name = lost.key.name.trim_end_matches("_global");
            let source = ResourceKey::new(key.0.as_str(), &lost.key.mesh, name);
            if !full.contains_key(&key) && store.view().get(&source).is_some() {
                withdrawn.insert(key.0.to_string());
            }
        }
    }
    for kind in ["Gateway", "HTTPRoute", "Mesh", "Secret", "TLSSecret"] {
        assert!(withdrawn.contains(kind), "no filter withdrew a {kind}");
    }
    fixture.shutdown().await;
}
