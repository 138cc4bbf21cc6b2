//! Property tests for arbitrary resources: rendering is deterministic, an incrementally updated
//! index equals a rebuilt one, and every proxy whose configuration changes is reported as affected.

mod dependencies;
mod edge_policies;
mod policy_routes;
mod shared_outbounds;
mod sidecars;
mod zone_proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use proptest::prelude::*;

use torii_index::{AffectedProxies, Index, ProxyId, UpstreamView};
use torii_pipeline::{Renderer, render_gateway};
use torii_render::{Rendered, TypeUrl, XdsResource};
use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey, Revision, Stamp};
use torii_translate::Translator;

use crate::support::changes;

fn resource(yaml: &str, revision: u64) -> Arc<Resource> {
    let parsed = universal::parse(yaml, "generated")
        .unwrap()
        .remove(0)
        .resource;
    let created = Stamp {
        revision: Revision(revision),
        time: Timestamp::UNIX_EPOCH,
    };
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created,
        modified: created,
    })
}

fn gateway_proxy() -> impl Strategy<Value = String> {
    (0..2u8, "gw-[ab]", prop::option::of("east|west"), 1..3u8).prop_map(
        |(name, service, site, address)| {
            let site = site
                .map(|site| format!(", site: {site}"))
                .unwrap_or_default();
            format!(
                "{{type: Dataplane, name: proxy-{name}, networking: {{address: 127.0.0.{address}, \
             gateway: {{type: BUILTIN, tags: {{kuma.io/service: {service}{site}}}}}}}}}"
            )
        },
    )
}

fn backend() -> impl Strategy<Value = String> {
    // Sometimes reuse the name of a gateway proxy, which then stops being a gateway.
    let address = prop_oneof![4 => Just("127.0.1.1"), 1 => Just("a.host")];
    let inbound = ("svc-[ab]", "http|grpc", any::<bool>(), 1..3u16, tag());
    ("back-[ab]|proxy-0", address, inbound).prop_map(
        |(name, address, (service, protocol, ready, port, tag))| {
            format!(
                "{{type: Dataplane, name: {name}, networking: {{address: {address}, inbound: [{{port: {port}, \
                 health: {{ready: {ready}}}, tags: {{kuma.io/service: {service}, kuma.io/protocol: {protocol}{tag}}}}}]}}}}"
            )
        },
    )
}

/// Generates an extra tag for an inbound or destination. The last two are identical if key and
/// value are concatenated without a separator, as in cluster names.
fn tag() -> impl Strategy<Value = &'static str> {
    prop_oneof![4 => Just(""), 1 => Just(", a: bc"), 1 => Just(", ab: c")]
}

/// Generates the filters of a rule. The last variant is invalid.
fn filters() -> impl Strategy<Value = &'static str> {
    prop_oneof![
        4 => Just(""),
        1 => Just("{redirect: {status_code: 302}}"),
        1 => Just("{mirror: {percentage: 1, backend: {destination: {kuma.io/service: svc-b}}}}"),
        1 => Just("{rewrite: {replacePrefixMatch: /new}}, {requestHeader: {set: [{name: x, value: y}]}}"),
        1 => Just("{requestHeader: {remove: [':path']}}"),
    ]
}

fn mesh_gateway() -> impl Strategy<Value = String> {
    let listener = (
        prop::sample::select(vec!["", "a.com", "*.com"]),
        80..82u16,
        "x|y",
        "HTTP|TCP",
    );
    let selector = (r"gw-[ab]|\*", prop::option::of(r"east|\*"));
    ("mg-[ab]", selector, prop::collection::vec(listener, 1..3)).prop_map(|(name, (service, site), listeners)| {
        let site = site.map(|site| format!(", site: '{site}'")).unwrap_or_default();
        let listeners: Vec<String> = listeners
            .into_iter()
            .map(|(hostname, port, tag, protocol)| {
                format!("{{port: {port}, hostname: '{hostname}', protocol: {protocol}, tags: {{t: {tag}}}}}")
            })
            .collect();
        format!(
            "{{type: MeshGateway, name: {name}, selectors: [{{match: {{kuma.io/service: '{service}'{site}}}}}], \
             conf: {{listeners: [{}]}}}}",
            listeners.join(", ")
        )
    })
}

fn route() -> impl Strategy<Value = String> {
    let selector = (r"gw-[ab]|\*", prop::option::of("x|y"));
    let hostnames = prop::collection::vec(
        prop::sample::select(vec!["a.com", "*.com", "b.a.com", "a..b"]),
        0..3,
    );
    let backend = ("svc-[ab]", 0..3u8, tag()).prop_map(|(service, weight, tag)| {
        format!("{{weight: {weight}, destination: {{kuma.io/service: {service}{tag}}}}}")
    });
    let backends = prop::collection::vec(backend, 1..3);
    let path = prop_oneof![
        6 => ("EXACT|PREFIX", "/[ab]?"),
        1 => ("REGEX", Just(r"/\d".to_owned())),
        1 => ("REGEX", Just("(".to_owned())),
    ];
    let rule = (path, filters(), backends);
    ("r-[abc]", selector, hostnames, prop::collection::vec(rule, 1..3)).prop_map(
        |(name, (service, tag), hostnames, rules)| {
            let tag = tag.map(|tag| format!(", t: {tag}")).unwrap_or_default();
            let rules: Vec<String> = rules
                .into_iter()
                .map(|((kind, path), filters, backends)| {
                    format!(
                        "{{matches: [{{path: {{match: {kind}, value: '{path}'}}}}], filters: [{filters}], \
                         backends: [{}]}}",
                        backends.join(", ")
                    )
                })
                .collect();
            format!(
                "{{type: MeshGatewayRoute, name: {name}, selectors: [{{match: {{kuma.io/service: '{service}'{tag}}}}}], \
                 conf: {{http: {{hostnames: {hostnames:?}, rules: [{}]}}}}}}",
                rules.join(", ")
            )
        },
    )
}

/// Generates a document, its creation revision, and whether to delete it instead of applying it.
fn step() -> impl Strategy<Value = (String, u64, bool)> {
    let document = prop_oneof![
        2 => gateway_proxy(),
        2 => backend(),
        3 => mesh_gateway(),
        4 => route(),
        6 => policy_routes::for_gateways(),
        8 => dependencies::document(),
        8 => edge_policies::document(),
    ];
    (document, 1..4u64, prop::bool::weighted(0.25))
}

fn all_rendered(index: &Index) -> BTreeMap<ProxyId, Rendered> {
    let proxies = index.proxies();
    proxies
        .map(|id| (id.clone(), render_gateway(&index.view(id).unwrap())))
        .collect()
}

/// Builds a new index, which also gets the only history that `previous` may keep.
fn build_index(
    resources: &BTreeMap<ResourceKey, Arc<Resource>>,
    previous: &Index,
    backwards: bool,
) -> Index {
    let mut list: Vec<Arc<Resource>> = resources.values().cloned().collect();
    if backwards {
        list.reverse();
    }
    let mut index = Index::new("");
    index.apply(changes(&list));
    for id in previous.proxies() {
        replay_removals(&mut index, &previous.view(id).unwrap().group.upstreams);
    }
    index
}

/// Adds and removes an instance of each service that `upstreams` remembers with its last protocol.
fn replay_removals(index: &mut Index, upstreams: &UpstreamView) {
    for (service, last_protocol) in &upstreams.last_protocols {
        let protocol = last_protocol.map_or("", |last_protocol| last_protocol.as_str());
        let last = resource(
            &format!(
                "{{type: Dataplane, name: last, networking: {{address: 10.0.9.9, inbound: [{{port: 1, tags: {{kuma.io/service: \
                 '{service}', kuma.io/protocol: '{protocol}'}}}}]}}}}"
            ),
            1,
        );
        index.apply([(last.key.clone(), Some(last.clone()))]);
        index.apply([(last.key.clone(), None)]);
    }
}

/// Returns the proxies whose configuration differs, including added and removed ones.
fn changed_proxies(
    before: &BTreeMap<ProxyId, Rendered>,
    after: &BTreeMap<ProxyId, Rendered>,
) -> BTreeSet<ProxyId> {
    let all: BTreeSet<&ProxyId> = before.keys().chain(after.keys()).collect();
    let changed = all.into_iter().filter(|id| before.get(id) != after.get(id));
    changed.cloned().collect()
}

fn assert_covers(
    affected: &AffectedProxies,
    before: &BTreeMap<ProxyId, Rendered>,
    after: &BTreeMap<ProxyId, Rendered>,
) {
    for id in changed_proxies(before, after) {
        let set = if after.contains_key(&id) {
            &affected.proxies
        } else {
            &affected.removed
        };
        assert!(set.contains(&id), "{id} differs and is not in {affected:?}");
    }
    assert!(affected.proxies.iter().all(|id| after.contains_key(id)));
    assert!(affected.removed.iter().all(|id| !after.contains_key(id)));
}

/// Returns the initial index for the renderer property. It has enough resources for most steps to
/// have an effect.
fn initial_index() -> Index {
    let documents = [
        "{type: Dataplane, name: proxy-0, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: \
         {kuma.io/service: gw-a}}}}",
        "{type: MeshGateway, name: mg-a, selectors: [{match: {kuma.io/service: '*'}}], conf: {listeners: [{port: 80, \
         protocol: HTTP, tags: {t: x}}, {port: 80, protocol: HTTP, hostname: a.com, tags: {t: y}}]}}",
        "{type: MeshGatewayRoute, name: r-a, selectors: [{match: {kuma.io/service: '*'}}], conf: {http: {rules: \
         [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: svc-a}}]}]}}}",
        "{type: Dataplane, name: back-a, networking: {address: 127.0.1.1, inbound: [{port: 1, tags: {kuma.io/service: \
         svc-a, a: bc}}]}}",
    ];
    let resources = documents.map(|document| resource(document, 1));
    let mut index = Index::new("");
    index.apply(changes(&resources));
    index
}

/// Returns all xDS resources in order, for a full comparison. Snapshots are compared by version
/// only.
fn xds_resources(rendered: &Rendered) -> Vec<(TypeUrl, &XdsResource)> {
    rendered
        .resources
        .iter()
        .map(|(type_url, resource)| (type_url, &**resource))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn incremental_index_matches_rebuild_and_reports_changed_proxies(
        steps in prop::collection::vec(step(), 1..24),
    ) {
        let mut index = Index::new("");
        let mut state = BTreeMap::new();
        let mut before = BTreeMap::new();
        for (document, revision, delete) in steps {
            let resource = resource(&document, revision);
            let key = resource.key.clone();
            let change = if delete {
                state.remove(&key);
                None
            } else {
                state.insert(key.clone(), resource.clone());
                Some(resource)
            };
            let affected = index.apply([(key, change)]);
            let after = all_rendered(&index);
            assert_covers(&affected, &before, &after);
            prop_assert_eq!(&after, &all_rendered(&build_index(&state, &index, false)));
            before = after;
        }
        prop_assert_eq!(&before, &all_rendered(&build_index(&state, &index, true)));

        // Replacing the contents with the same resources affects no proxy. Replacing them with
        // others affects every proxy that changes.
        prop_assert!(index.replace(state.values().cloned()).is_empty());
        let half: Vec<_> = state.values().step_by(2).cloned().collect();
        let affected = index.replace(half);
        assert_covers(&affected, &before, &all_rendered(&index));
    }

    #[test]
    fn cached_translation_and_render_match_uncached_ones(
        steps in prop::collection::vec((step(), prop::bool::weighted(0.7)), 1..24),
    ) {
        let mut index = initial_index();
        let mut renderers: BTreeMap<ProxyId, Renderer> = BTreeMap::new();
        // A renderer is not tied to one proxy, so use this one for all of them in turn.
        let mut shared = Renderer::default();
        let mut translators: BTreeMap<ProxyId, Translator> = BTreeMap::new();
        for ((document, revision, delete), render) in steps {
            let resource = resource(&document, revision);
            let change = (!delete).then(|| resource.clone());
            index.apply([(resource.key.clone(), change)]);
            if !render {
                continue;
            }
            for id in index.proxies() {
                let view = index.view(id).unwrap();
                let cached = translators.entry(id.clone()).or_default().translate(&view.group);
                let uncached = Translator::default().translate(&view.group);
                prop_assert_eq!(cached.gateway, uncached.gateway);
                prop_assert_eq!(cached.proxies, uncached.proxies);
                let expected = render_gateway(&view);
                let dedicated = renderers.entry(id.clone()).or_default();
                for renderer in [dedicated, &mut shared] {
                    let rendered = renderer.render(&view);
                    prop_assert_eq!(xds_resources(&rendered), xds_resources(&expected));
                    prop_assert_eq!(&rendered.errors, &expected.errors);
                    prop_assert_eq!(&rendered.notes, &expected.notes);
                }
            }
        }
    }
}
