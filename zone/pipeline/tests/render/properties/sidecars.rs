//! Property test: rendering a sidecar incrementally gives the same result as rendering it from
//! scratch.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use proptest::prelude::*;

use torii_index::{AffectedProxies, HostAddresses, Index, ProxyId, SidecarView};
use torii_ir::SecretString;
use torii_pipeline::{SidecarRenderer, render_sidecar};
use torii_render::{DataplaneFeatures, DnsMode, ProxyIdentity, split_sidecar_listeners};
use torii_resource::{Resource, ResourceKey};
use torii_vip::{ActiveVipCidrs, VipCidrs, VipLease, VipLeases};

use super::{dependencies, replay_removals, resource, xds_resources};
use crate::support::changes;

/// The initial resources, in which every destination has endpoints. One service has the same name
/// as an internal cluster. One proxy has enough hostnames that adding or removing a few is rendered
/// incrementally.
const INITIAL_RESOURCES: [&str; 10] = [
    "{type: Mesh, name: default, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}, tracing: \
     {defaultBackend: z, backends: [{name: z, type: zipkin, conf: {url: 'http://10.0.0.9:9411/s'}}]}}",
    "{type: TrafficTrace, name: trace, selectors: [{match: {kuma.io/service: app}}]}",
    "{type: ZoneIngress, name: west, zone: west, networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 10.1.0.1, \
     advertisedPort: 10001}, availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: svc-c}}]}",
    "{type: Dataplane, name: app, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: app}}], \
     outbound: [{port: 1, tags: {kuma.io/service: svc-a}}, {port: 2, tags: {kuma.io/service: svc-b}}, {port: 3, tags: \
     {kuma.io/service: svc-c}}, {port: 4, tags: {kuma.io/service: svc-a, version: v1}}, {port: 5, tags: \
     {kuma.io/service: 'tracing:z'}}]}}",
    "{type: Dataplane, name: back-a, networking: {address: 10.0.1.1, inbound: [{port: 1, tags: {kuma.io/service: svc-a, \
     kuma.io/protocol: http}}]}}",
    "{type: Dataplane, name: back-b, networking: {address: 10.0.1.2, inbound: [{port: 1, tags: {kuma.io/service: svc-b}}]}}",
    "{type: Dataplane, name: others, networking: {address: 10.0.1.3, inbound: [{port: 1, tags: {kuma.io/service: o-1}}, {port: 2, \
     tags: {kuma.io/service: o-2}}, {port: 3, tags: {kuma.io/service: o-3}}, {port: 4, tags: {kuma.io/service: o-4}}, {port: 5, \
     tags: {kuma.io/service: o-5}}, {port: 6, tags: {kuma.io/service: o-6}}]}}",
    "{type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web, \
     kuma.io/protocol: http}}], transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: DualStack}}}",
    "{type: MeshGateway, mesh: beta, name: xgw, selectors: [{match: {kuma.io/service: xgw}}], conf: {listeners: [{port: \
     9080, protocol: HTTP, crossMesh: true, hostname: gw.mesh}]}}",
    "{type: Mesh, name: beta, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}}",
];

/// Generates a sidecar that reaches services through outbound ports, hostnames or both.
fn client() -> impl Strategy<Value = String> {
    let outbound = (
        1..5u16,
        "svc-[abc]|xgw",
        prop::sample::select(vec!["", ", version: v1", ", a: bc", ", ab: c"]),
    );
    let outbounds = prop::collection::vec(outbound, 0..6);
    let redirected = vec![
        "",
        ", transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}",
        ", transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: DualStack}",
        ", transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, reachableServices: [svc-b, xgw]}",
    ];
    ("app|web", outbounds, prop::sample::select(redirected)).prop_map(|(name, outbounds, redirected)| {
        let outbounds: Vec<String> = outbounds
            .into_iter()
            .map(|(port, service, tag)| {
                let mesh = if service == "xgw" { ", kuma.io/mesh: beta" } else { "" };
                format!("{{port: {port}, tags: {{kuma.io/service: {service}{tag}{mesh}}}}}")
            })
            .collect();
        format!(
            "{{type: Dataplane, name: {name}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: {{kuma.io/service: \
             {name}, kuma.io/protocol: http}}}}], outbound: [{}]{redirected}}}}}",
            outbounds.join(", ")
        )
    })
}

/// Generates a service instance. Some have an address that proxies must not connect to.
fn instance() -> impl Strategy<Value = String> {
    let address = prop_oneof![6 => Just("10.0.1.1"), 2 => Just("10.0.1.2"), 1 => Just("a.host"), 1 => Just("127.0.0.1")];
    let tag = prop::sample::select(vec!["", ", version: v1", ", version: v2", ", a: bc"]);
    let protocol = prop::sample::select(vec!["http", "http", "grpc", "tcp"]);
    let ready = prop::bool::weighted(0.8);
    let service = prop_oneof![6 => "svc-[abc]", 1 => Just("tracing:z".to_owned())];
    ("back-[abcd]", address, service, protocol, ready, tag).prop_map(
        |(name, address, service, protocol, ready, tag)| {
            format!(
                "{{type: Dataplane, name: {name}, networking: {{address: {address}, inbound: [{{port: 1, health: {{ready: \
                 {ready}}}, tags: {{kuma.io/service: '{service}', kuma.io/protocol: {protocol}{tag}}}}}]}}}}"
            )
        },
    )
}

fn traffic_route() -> impl Strategy<Value = String> {
    let conf = vec![
        "{destination: {kuma.io/service: '*', version: v1}}",
        "{destination: {kuma.io/service: svc-b}, loadBalancer: {leastRequest: {}}}",
        "{split: [{weight: 9, destination: {kuma.io/service: svc-a}}, {weight: 1, destination: {kuma.io/service: svc-c}}]}",
        "{split: [{weight: 0, destination: {kuma.io/service: svc-a}}]}",
        "{http: [{match: {path: {prefix: /b}}, destination: {kuma.io/service: svc-b}}, {match: {path: {regex: '('}}, \
         destination: {kuma.io/service: svc-c}}], destination: {kuma.io/service: '*'}}",
    ];
    ("tr-[ab]", r"app|\*", r"svc-[abc]|\*", prop::sample::select(conf)).prop_map(
        |(name, source, destination, conf)| {
            format!(
                "{{type: TrafficRoute, name: {name}, sources: [{{match: {{kuma.io/service: '{source}'}}}}], destinations: \
                 [{{match: {{kuma.io/service: '{destination}'}}}}], conf: {conf}}}"
            )
        },
    )
}

/// Generates a targetRef policy for the traffic to one service.
fn service_policy() -> impl Strategy<Value = String> {
    let confs = prop::sample::select(vec![
        (
            "MeshTimeout",
            "{connectionTimeout: 1s, http: {requestTimeout: 1s}}",
        ),
        ("MeshTimeout", "{idleTimeout: 2s}"),
        (
            "MeshRetry",
            "{http: {numRetries: 2}, tcp: {maxConnectAttempt: 2}}",
        ),
        (
            "MeshCircuitBreaker",
            "{connectionLimits: {maxConnections: 2}}",
        ),
        ("MeshHealthCheck", "{tcp: {}}"),
        (
            "MeshLoadBalancingStrategy",
            "{loadBalancer: {type: Random}}",
        ),
        (
            "MeshLoadBalancingStrategy",
            "{localityAwareness: {crossZone: {}}}",
        ),
    ]);
    (confs, "svc-[abc]|xgw").prop_map(|((kind, conf), service)| {
        format!(
            "{{type: {kind}, name: one, spec: {{to: [{{targetRef: {{kind: MeshService, name: {service}}}, default: {conf}}}]}}}}"
        )
    })
}

/// Generates remote services, hostname sources and observability policies.
fn other_document() -> impl Strategy<Value = String> {
    let services = prop::collection::vec(("svc-[abc]", "http|tcp", 1..3u8), 0..3);
    let ingress = ("west|north", services).prop_map(|(name, services)| {
        let services: Vec<String> = services
            .into_iter()
            .map(|(service, protocol, instances)| {
                format!(
                    "{{mesh: default, instances: {instances}, tags: {{kuma.io/service: {service}, kuma.io/protocol: {protocol}}}}}"
                )
            })
            .collect();
        format!(
            "{{type: ZoneIngress, name: {name}, zone: {name}, networking: {{address: 10.1.0.1, port: 10001, advertisedAddress: \
             10.1.0.1, advertisedPort: 10001}}, availableServices: [{}]}}",
            services.join(", ")
        )
    });
    let other = vec![
        "{type: VirtualOutbound, name: vo, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: \
         '{{.service}}.virtual', port: '80', parameters: [{name: service, tagKey: kuma.io/service}]}}",
        "{type: VirtualOutbound, name: vo, selectors: [{match: {kuma.io/service: svc-a}}], conf: {host: \
         '{{.service}}.other', port: '81', parameters: [{name: service, tagKey: kuma.io/service}]}}",
        "{type: Dataplane, mesh: beta, name: xgw-1, networking: {address: 10.0.0.3, gateway: {type: BUILTIN, tags: \
         {kuma.io/service: xgw}}}}",
        "{type: TrafficLog, name: log, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: \
         {kuma.io/service: svc-a}}]}",
        "{type: TrafficTrace, name: trace, selectors: [{match: {kuma.io/service: app}}]}",
    ];
    prop_oneof![
        3 => ingress,
        3 => service_policy(),
        2 => prop::sample::select(other).prop_map(str::to_owned),
    ]
}

#[derive(Clone, Debug)]
enum Step {
    /// Applies or deletes a document.
    Document(String, bool),
    /// Sets the address that `a.host` resolves to.
    Host(&'static str),
    /// Changes the identity of the proxies.
    Identity(u8),
    /// Enables or disables DNS in the data plane agent.
    Resolver(bool),
    /// Sets the lease of a VIP (hostname, unused), or deletes it.
    Lease(u8, Option<(&'static str, bool)>),
    /// Switches the VIP CIDR. The flag says whether the previous CIDR stays active.
    Cidr(&'static str, bool),
}

fn step() -> impl Strategy<Value = Step> {
    let document = prop_oneof![
        12 => instance(),
        2 => client(),
        2 => traffic_route(),
        4 => super::policy_routes::for_sidecars(),
        4 => other_document(),
        2 => dependencies::document(),
    ];
    prop_oneof![
        20 => (document, prop::bool::weighted(0.2)).prop_map(|(text, delete)| Step::Document(text, delete)),
        1 => prop::sample::select(vec!["10.0.1.8", "10.0.1.9"]).prop_map(Step::Host),
        1 => (0..3u8).prop_map(Step::Identity),
        1 => any::<bool>().prop_map(Step::Resolver),
        4 => lease(),
        1 => (prop::sample::select(vec!["198.18.0.0/15", "fd00:240::/64"]), any::<bool>())
            .prop_map(|(range, were_used)| Step::Cidr(range, were_used)),
    ]
}

fn lease() -> impl Strategy<Value = Step> {
    let names = vec![
        "svc-a.mesh",
        "svc-a.mesh",
        "svc-b.mesh",
        "svc-c.mesh",
        "gw.mesh",
        "svc-a.virtual",
        "svc-a.other",
    ];
    let lease = (prop::sample::select(names), prop::bool::weighted(0.2));
    (1..9u8, prop::option::weighted(0.9, lease))
        .prop_map(|(address, lease)| Step::Lease(address, lease))
}

fn lease_change(address: u8, lease: Option<(&str, bool)>) -> (ResourceKey, Option<Arc<Resource>>) {
    let address = match address {
        6.. => Ipv4Addr::new(198, 18, 0, address),
        _ => Ipv4Addr::new(240, 0, 0, address),
    };
    let lease = lease.map(|(name, unused)| VipLease {
        name: name.into(),
        unused_since: unused.then_some(jiff::Timestamp::UNIX_EPOCH),
        lingers: unused,
        origin: torii_vip::HostnameOrigin::default(),
    });
    let resource = lease.map(|lease| Arc::new(lease.to_resource(address)));
    (VipLeases::key(address), resource)
}

fn cidr_change(cidr: &str, keep_previous: bool) -> (ResourceKey, Option<Arc<Resource>>) {
    let configured = VipCidrs::parse([cidr]).unwrap();
    let active = ActiveVipCidrs::default();
    let active = active.switch_to(configured, keep_previous, jiff::Timestamp::UNIX_EPOCH);
    (ActiveVipCidrs::key(), Some(Arc::new(active.to_resource())))
}

/// Builds the proxy's view from a fresh index. Replays only the removed services, to restore their
/// last known protocols.
fn from_scratch(
    state: &BTreeMap<ResourceKey, Arc<Resource>>,
    (hosts, placeholders): (&HostAddresses, bool),
    view: &SidecarView,
) -> SidecarView {
    let mut index = Index::new("east");
    if placeholders {
        index = index.with_placeholders();
    }
    index.replace(state.values().cloned());
    if let Some(client) = &view.outbound {
        replay_removals(&mut index, &client.upstreams);
    }
    index.set_host_addresses(hosts.clone());
    index.sidecar(&view.proxy.id).unwrap()
}

fn put(
    state: &mut BTreeMap<ResourceKey, Arc<Resource>>,
    index: &mut Index,
    (key, resource): (ResourceKey, Option<Arc<Resource>>),
) -> AffectedProxies {
    match &resource {
        Some(resource) => state.insert(key.clone(), resource.clone()),
        None => state.remove(&key),
    };
    index.apply([(key, resource)])
}

fn identity(number: u8) -> Option<Arc<ProxyIdentity>> {
    (number > 0).then(|| {
        Arc::new(ProxyIdentity {
            chain: format!("chain {number}"),
            key: SecretString::new("key"),
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn incremental_sidecar_render_matches_full_render(
        steps in prop::collection::vec((step(), prop::bool::weighted(0.8)), 1..32),
        placeholders in any::<bool>(),
    ) {
        let mut index = Index::new("east");
        if placeholders {
            // With placeholders, every hostname has a VIP.
            index = index.with_placeholders();
        }
        let initial = INITIAL_RESOURCES.map(|document| resource(document, 1));
        index.apply(changes(&initial));
        let initial = initial.into_iter().map(|item| (item.key.clone(), item));
        let mut state: BTreeMap<_, _> = initial.collect();
        let mut hosts = HostAddresses::default();
        let mut renderers: BTreeMap<ProxyId, SidecarRenderer> = BTreeMap::new();
        let (mut number, mut features) = (1, DataplaneFeatures::default());
        // The last configuration of each proxy that has not been reported as affected since.
        let mut unaffected = BTreeMap::new();
        for (step, render) in steps {
            let affected = match step {
                Step::Document(text, delete) => {
                    let resource = resource(&text, 1);
                    put(&mut state, &mut index, (resource.key.clone(), (!delete).then_some(resource)))
                }
                Step::Lease(address, lease) => put(&mut state, &mut index, lease_change(address, lease)),
                Step::Cidr(range, were_used) => put(&mut state, &mut index, cidr_change(range, were_used)),
                Step::Host(address) => {
                    hosts = HostAddresses::from_iter([("a.host", address.parse().unwrap())]);
                    index.set_host_addresses(hosts.clone())
                }
                Step::Identity(other) => {
                    number = other;
                    unaffected.clear();
                    AffectedProxies::default()
                }
                Step::Resolver(enabled) => {
                    features.dns = enabled.then_some(DnsMode::Port(15_053));
                    unaffected.clear();
                    AffectedProxies::default()
                }
            };
            unaffected.retain(|id, _| !affected.sidecars.contains(id) && !affected.removed.contains(id));
            if !render {
                continue;
            }
            for name in ["app", "web"] {
                let id = ProxyId { mesh: "default".to_owned(), name: name.to_owned() };
                let Some(view) = index.sidecar(&id) else { continue };
                let identity = identity(number);
                let fresh = from_scratch(&state, (&hosts, placeholders), &view);
                let mut expected = render_sidecar(&fresh, identity.as_deref(), &features);
                expected.resources = split_sidecar_listeners(&expected.resources);
                let renderer = renderers.entry(id.clone()).or_default();
                let rendered = renderer.render(view, identity, features.clone());
                prop_assert_eq!(xds_resources(&rendered), xds_resources(&expected));
                if let Some(before) = unaffected.insert(id, rendered.resources.clone()) {
                    prop_assert_eq!(before, rendered.resources, "configuration changed, but the proxy was not reported as affected");
                }
                prop_assert_eq!(&rendered.errors, &expected.errors);
                prop_assert_eq!(&rendered.notes, &expected.notes);
            }
        }
    }
}
