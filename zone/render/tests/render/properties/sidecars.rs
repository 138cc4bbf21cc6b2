//! Proxies beside applications: what is remembered of the last rendering changes nothing.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use proptest::prelude::*;

use torii_mesh::{AffectedProxies, HostAddresses, Index, ProxyId, SidecarView};
use torii_render::tls::SecretString;
use torii_render::{
    DataplaneFeatures, DnsMode, ProxyIdentity, SidecarRenderer, lasting_sidecar, render_sidecar,
};
use torii_resource::{Resource, ResourceKey};
use torii_vip::{ActiveVipCidrs, VipCidrs, VipLease, VipLeases};

use super::{around, parts, resource};
use crate::support::changes;

/// The world in which the changes happen: a mesh where everything leads somewhere. One service has the name of a cluster that
/// is there for something else. A proxy knows so many others by names that a few which come and go are made anew alone.
const BEGINNING: [&str; 10] = [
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

/// A proxy that knows some services by ports, others by names, or all by both.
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

/// An instance of a service; some are where nobody may connect to.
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

/// Services that another zone has, and names.
fn beyond() -> impl Strategy<Value = String> {
    let offered = prop::collection::vec(("svc-[abc]", "http|tcp", 1..3u8), 0..3);
    let ingress = ("west|north", offered).prop_map(|(name, offered)| {
        let offered: Vec<String> = offered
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
            offered.join(", ")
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
        2 => prop::sample::select(other).prop_map(str::to_owned),
    ]
}

#[derive(Clone, Debug)]
enum Step {
    /// A document is written or deleted.
    Document(String, bool),
    /// `a.host` has this address.
    Host(&'static str),
    /// The proxies have another identity.
    Identity(u8),
    /// Their programs answer questions.
    Resolver(bool),
    /// An address has this name, or none; whether the name is one that nothing gives.
    Lease(u8, Option<(&'static str, bool)>),
    /// The operator wants addresses in other networks; whether those of before lead to names too.
    Range(&'static str, bool),
}

fn step() -> impl Strategy<Value = Step> {
    let document = prop_oneof![
        12 => instance(),
        2 => client(),
        2 => traffic_route(),
        4 => beyond(),
        2 => around::document(),
    ];
    prop_oneof![
        20 => (document, prop::bool::weighted(0.2)).prop_map(|(text, delete)| Step::Document(text, delete)),
        1 => prop::sample::select(vec!["10.0.1.8", "10.0.1.9"]).prop_map(Step::Host),
        1 => (0..3u8).prop_map(Step::Identity),
        1 => any::<bool>().prop_map(Step::Resolver),
        4 => lease(),
        1 => (prop::sample::select(vec!["198.18.0.0/15", "fd00:240::/64"]), any::<bool>())
            .prop_map(|(range, were_used)| Step::Range(range, were_used)),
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

fn change_of(address: u8, lease: Option<(&str, bool)>) -> (ResourceKey, Option<Arc<Resource>>) {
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
    let resource = lease.map(|lease| Arc::new(lease.resource(address)));
    (VipLeases::key(address), resource)
}

fn chosen(range: &str, were_used: bool) -> (ResourceKey, Option<Arc<Resource>>) {
    let chosen = VipCidrs::read([range]).unwrap();
    let ranges = ActiveVipCidrs::default();
    let ranges = ranges.succeeded_by(chosen, were_used, jiff::Timestamp::UNIX_EPOCH);
    (ActiveVipCidrs::key(), Some(Arc::new(ranges.resource())))
}

/// View of a proxy in an index that has seen nothing else but instances of services that have gone since.
fn from_scratch(
    state: &BTreeMap<ResourceKey, Arc<Resource>>,
    (hosts, placeholders): (&HostAddresses, bool),
    known: &SidecarView,
) -> SidecarView {
    let mut index = Index::new("east");
    if placeholders {
        index = index.with_placeholders();
    }
    index.replace(state.values().cloned());
    let departed = known.client.iter();
    for (service, spoke) in departed.flat_map(|client| &client.reach.departed) {
        let protocol = spoke.map_or("", |spoke| spoke.as_str());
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
    index.resolve(hosts.clone());
    index.sidecar(&known.proxy.id).unwrap()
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
    fn a_sidecar_renderer_gives_what_is_given_without_a_memory(
        steps in prop::collection::vec((step(), prop::bool::weighted(0.8)), 1..32),
        placeholders in any::<bool>(),
    ) {
        let mut index = Index::new("east");
        if placeholders {
            // Names have addresses then, too.
            index = index.with_placeholders();
        }
        let beginning = BEGINNING.map(|document| resource(document, 1));
        index.apply(changes(&beginning));
        let beginning = beginning.into_iter().map(|one| (one.key.clone(), one));
        let mut state: BTreeMap<_, _> = beginning.collect();
        let mut hosts = HostAddresses::new();
        let mut renderers: BTreeMap<ProxyId, SidecarRenderer> = BTreeMap::new();
        let (mut number, mut program) = (1, DataplaneFeatures::default());
        // What each proxy was given last, as long as nobody says that it may get something else.
        let mut untouched = BTreeMap::new();
        for (step, render) in steps {
            let touched = match step {
                Step::Document(text, delete) => {
                    let resource = resource(&text, 1);
                    put(&mut state, &mut index, (resource.key.clone(), (!delete).then_some(resource)))
                }
                Step::Lease(address, lease) => put(&mut state, &mut index, change_of(address, lease)),
                Step::Range(range, were_used) => put(&mut state, &mut index, chosen(range, were_used)),
                Step::Host(address) => {
                    hosts = [("a.host".into(), address.into())].into();
                    index.resolve(hosts.clone())
                }
                Step::Identity(other) => {
                    number = other;
                    untouched.clear();
                    AffectedProxies::default()
                }
                Step::Resolver(there) => {
                    program.resolver = there.then_some(DnsMode::Port(15_053));
                    untouched.clear();
                    AffectedProxies::default()
                }
            };
            untouched.retain(|id, _| !touched.sidecars.contains(id) && !touched.gone.contains(id));
            if !render {
                continue;
            }
            for name in ["app", "web"] {
                let id = ProxyId { mesh: "default".to_owned(), name: name.to_owned() };
                let Some(view) = index.sidecar(&id) else { continue };
                let identity = identity(number);
                let fresh = from_scratch(&state, (&hosts, placeholders), &view);
                let mut expected = render_sidecar(&fresh, identity.as_deref(), &program);
                expected.parts = lasting_sidecar(&expected.parts);
                let renderer = renderers.entry(id.clone()).or_default();
                let rendered = renderer.render(view, identity, program.clone());
                prop_assert_eq!(parts(&rendered), parts(&expected));
                if let Some(before) = untouched.insert(id, rendered.parts.clone()) {
                    prop_assert_eq!(before, rendered.parts, "nobody was told");
                }
                prop_assert_eq!(&rendered.errors, &expected.errors);
                prop_assert_eq!(&rendered.notes, &expected.notes);
            }
        }
    }
}
