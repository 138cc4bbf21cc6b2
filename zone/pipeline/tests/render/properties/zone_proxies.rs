//! Property test for zone ingresses and egresses: an incrementally updated index equals a rebuilt
//! one, and every proxy whose configuration changes is reported as affected.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use torii_index::{Index, ProxyId};
use torii_pipeline::{render_egress, render_ingress};
use torii_render::{DEFAULT_SYSTEM_CA, Rendered};
use torii_resource::{Resource, ResourceKey};

use super::{dependencies, resource};
use crate::support::changes;

const INITIAL_RESOURCES: [&str; 4] = [
    "{type: Mesh, name: default, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}, routing: {zoneEgress: true}}",
    "{type: ZoneIngress, name: in, networking: {address: 10.0.0.8, port: 10001, advertisedAddress: 192.0.2.8, advertisedPort: 10001}}",
    "{type: ZoneEgress, name: out, networking: {address: 10.0.0.9, port: 10002}}",
    VIRTUAL_OUTBOUND,
];

/// A VirtualOutbound that selects by a tag that is not part of the target, so its hostnames also
/// route to instances that it does not select.
const VIRTUAL_OUTBOUND: &str = "{type: VirtualOutbound, name: vo, selectors: [{match: {team: a}}], conf: {host: '{{.v}}.{{.s}}.virtual', port: \
                     '80', parameters: [{name: s, tagKey: kuma.io/service}, {name: v, tagKey: version}]}}";

/// Generates the tags of a local or remote instance.
fn tags() -> impl Strategy<Value = String> {
    ("svc-[ab]", "v[12]", prop::option::of("[ab]")).prop_map(|(service, version, team)| {
        let team = team
            .map(|team| format!(", team: {team}"))
            .unwrap_or_default();
        format!("kuma.io/service: {service}, version: {version}{team}")
    })
}

fn instance() -> impl Strategy<Value = String> {
    ("back-[abc]", any::<bool>(), tags()).prop_map(|(name, ready, tags)| {
        format!(
            "{{type: Dataplane, name: {name}, networking: {{address: 10.0.1.1, inbound: [{{port: 1, health: {{ready: {ready}}}, \
             tags: {{{tags}}}}}]}}}}"
        )
    })
}

fn remote_ingress() -> impl Strategy<Value = String> {
    (1..3u8, prop::collection::vec(tags(), 0..3)).prop_map(|(zone, services)| {
        let services: Vec<String> = services
            .into_iter()
            .map(|tags| format!("{{mesh: default, instances: 1, tags: {{{tags}}}}}"))
            .collect();
        format!(
            "{{type: ZoneIngress, name: far-{zone}, zone: far-{zone}, networking: {{address: 10.2.0.{zone}, port: 10001, \
             advertisedAddress: 10.2.0.{zone}, advertisedPort: 10001}}, availableServices: [{}]}}",
            services.join(", ")
        )
    })
}

fn document() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => instance(),
        4 => remote_ingress(),
        2 => super::policy_routes::for_sidecars(),
        1 => Just(VIRTUAL_OUTBOUND.to_owned()),
        2 => dependencies::document(),
    ]
}

fn all_rendered(index: &Index) -> BTreeMap<ProxyId, Rendered> {
    let ingress = ProxyId::ingress("in");
    let view = index.ingress(&ingress).unwrap();
    let egresses = index.egresses().map(|id| {
        let view = index.egress(id).unwrap();
        (
            id.clone(),
            render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA)),
        )
    });
    let mut all: BTreeMap<_, _> = egresses.collect();
    all.insert(ingress, render_ingress(&view, None));
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn zone_proxies_are_reported_when_their_config_changes(
        steps in prop::collection::vec((document(), prop::bool::weighted(0.25)), 1..24),
    ) {
        let mut index = Index::new("east").with_placeholders();
        let initial = INITIAL_RESOURCES.map(|document| resource(document, 1));
        index.apply(changes(&initial));
        let initial = initial.into_iter().map(|item| (item.key.clone(), item));
        let mut state: BTreeMap<ResourceKey, Arc<Resource>> = initial.collect();
        let mut before = all_rendered(&index);
        for (document, delete) in steps {
            let resource = resource(&document, 1);
            let key = resource.key.clone();
            let change = (!delete).then_some(resource);
            match &change {
                Some(resource) => state.insert(key.clone(), resource.clone()),
                None => state.remove(&key),
            };
            let affected = index.apply([(key, change)]);
            let after = all_rendered(&index);
            let mut rebuilt = Index::new("east").with_placeholders();
            rebuilt.replace(state.values().cloned());
            prop_assert_eq!(&after, &all_rendered(&rebuilt));
            for (id, now) in &after {
                let unchanged_or_reported = before.get(id) == Some(now) || affected.sidecars.contains(id);
                prop_assert!(unchanged_or_reported, "{} differs and is not in {:?}", id, affected);
            }
            before = after;
        }
    }
}
