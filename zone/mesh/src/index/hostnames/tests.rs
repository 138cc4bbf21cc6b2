use std::net::Ipv4Addr;

use proptest::prelude::*;

use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};
use torii_vip::{VipDemand, VipLease, VipTracker};

use super::*;
use crate::index::Index;

const MESHES: [&str; 2] = ["default", "beta"];
/// Some that DNS takes for one, some of which one is the other's second name.
const SERVICES: [&str; 5] = ["a_b", "a.b", "A_b", "c", "-"];
/// Hosts that the services are called, and others.
const HOSTS: [&str; 5] = ["a_b.mesh", "a.b.mesh", "c.mesh", "db.example", "x.a_b"];

#[derive(Clone, Debug)]
enum Event {
    /// The Dataplane of this number is an instance of this service, or gone.
    Instance(usize, usize, Option<usize>),
    /// An address has this name, which is used or not, and told of or not.
    Lease(u8, Option<(usize, bool, bool)>),
    /// Another zone has these services.
    Elsewhere(Vec<(usize, usize)>),
    /// An ExternalService.
    External(usize, Option<(usize, usize)>),
    /// A gateway that is open to all meshes, with a name of its own.
    Gateway(usize, Option<usize>),
    /// A VirtualOutbound that gives names to all services of its mesh.
    Rule(usize, bool),
}

fn event() -> impl Strategy<Value = Event> {
    let mesh = 0..MESHES.len();
    let service = 0..SERVICES.len();
    let host = 0..HOSTS.len();
    let maybe = proptest::option::of::<std::ops::Range<usize>>;
    prop_oneof![
        8 => (mesh.clone(), 0..4_usize, maybe(service.clone()))
            .prop_map(|(mesh, number, service)| Event::Instance(mesh, number, service)),
        8 => (1..7_u8, proptest::option::of((host.clone(), any::<bool>(), any::<bool>())))
            .prop_map(|(address, lease)| Event::Lease(address, lease)),
        2 => proptest::collection::vec((mesh.clone(), service.clone()), 0..3).prop_map(Event::Elsewhere),
        1 => (mesh.clone(), proptest::option::of((service, host.clone())))
            .prop_map(|(mesh, external)| Event::External(mesh, external)),
        1 => (mesh.clone(), maybe(host)).prop_map(|(mesh, host)| Event::Gateway(mesh, host)),
        1 => (mesh, any::<bool>()).prop_map(|(mesh, there)| Event::Rule(mesh, there)),
    ]
}

type Change = (ResourceKey, Option<Arc<Resource>>);

fn change(document: &str, there: bool) -> Change {
    let parsed = universal::parse(document, "test").unwrap().remove(0);
    let resource = Resource {
        key: parsed.resource.key,
        labels: parsed.resource.labels,
        spec: parsed.resource.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    (resource.key.clone(), there.then(|| Arc::new(resource)))
}

fn client(mesh: &str) -> Change {
    let document = format!(
        "{{type: Dataplane, mesh: {mesh}, name: any, networking: {{address: 127.0.1.1, gateway: {{type: DELEGATED, tags: {{kuma.io/service: \
         any}}}}, transparentProxying: {{redirectPortInbound: 1, redirectPortOutbound: 2}}}}}}"
    );
    change(&document, true)
}

fn made(event: &Event) -> Change {
    match event {
        Event::Instance(mesh, number, service) => {
            let name = SERVICES[service.unwrap_or(0)];
            let document = format!(
                "{{type: Dataplane, mesh: {}, name: d-{number}, networking: {{address: 127.0.1.2, inbound: [{{port: 80, tags: \
                 {{kuma.io/service: {name:?}}}}}]}}}}",
                MESHES[*mesh]
            );
            change(&document, service.is_some())
        }
        Event::Lease(address, lease) => {
            let address = Ipv4Addr::new(240, 0, 0, *address);
            let resource = lease.map(|(host, used, lingers)| {
                let lease = VipLease {
                    name: HOSTS[host].into(),
                    unused_since: (!used).then_some(Timestamp::UNIX_EPOCH),
                    lingers: lingers && !used,
                    origin: torii_vip::HostnameOrigin::default(),
                };
                Arc::new(lease.resource(address))
            });
            (VipLeases::key(address), resource)
        }
        Event::Elsewhere(services) => {
            let services = services.iter().map(|(mesh, service)| {
                let (mesh, service) = (MESHES[*mesh], SERVICES[*service]);
                format!("{{mesh: {mesh}, instances: 1, tags: {{kuma.io/service: {service:?}}}}}")
            });
            let services: Vec<_> = services.collect();
            let document = format!(
                "{{type: ZoneIngress, name: west, zone: west, networking: {{address: 10.0.0.1, port: 1, advertisedAddress: 10.0.0.1, \
                 advertisedPort: 1}}, availableServices: [{}]}}",
                services.join(", ")
            );
            change(&document, true)
        }
        Event::External(mesh, external) => {
            let (service, host) = external.unwrap_or_default();
            let document = format!(
                "{{type: ExternalService, mesh: {}, name: e, tags: {{kuma.io/service: {:?}}}, networking: {{address: '{}:443'}}}}",
                MESHES[*mesh], SERVICES[service], HOSTS[host]
            );
            change(&document, external.is_some())
        }
        Event::Gateway(mesh, host) => {
            let document = format!(
                "{{type: MeshGateway, mesh: {}, name: g, selectors: [{{match: {{kuma.io/service: g}}}}], conf: {{listeners: [{{port: 8080, \
                 protocol: HTTP, crossMesh: true, hostname: {}}}]}}}}",
                MESHES[*mesh],
                HOSTS[host.unwrap_or(0)]
            );
            change(&document, host.is_some())
        }
        Event::Rule(mesh, there) => {
            let document = format!(
                "{{type: VirtualOutbound, mesh: {}, name: v, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{host: 'x.{{{{.s}}}}', \
                 port: '80', parameters: [{{name: s, tagKey: kuma.io/service}}]}}}}",
                MESHES[*mesh]
            );
            change(&document, *there)
        }
    }
}

/// Checks that the known names are those that there would be if all were looked at now.
fn check(index: &Index) -> Result<(), TestCaseError> {
    let (sources, leases) = given(&index.names.leases, &index.meshes, &index.around, None);
    for (mesh, known) in &index.names.by_mesh {
        let mut anew = AllocatedHostnames::default();
        anew.settle(outbounds(&sources.directory(mesh), &leases), None);
        prop_assert_eq!(&known.all, &anew.all);
        prop_assert_eq!(&known.leading, &anew.leading);
        prop_assert_eq!(&known.crossing, &anew.crossing);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn what_is_known_of_names_does_not_depend_on_how_it_came(
        batches in proptest::collection::vec(proptest::collection::vec(event(), 1..4), 1..40),
    ) {
        let mut index = Index::new("east");
        index.apply(MESHES.map(client));
        for batch in &batches {
            index.apply(batch.iter().map(made));
            check(&index)?;
        }
    }
}

/// The names that are told after these resources were there and have gone, and the global has said so of their addresses.
fn told_after(staying: &[&str], going: &[&str]) -> Vec<String> {
    let mut index = Index::new("east");
    index.apply([client("default")]);
    let mut leases: BTreeMap<ResourceKey, Arc<Resource>> = BTreeMap::new();
    for there in [true, false] {
        let staying = staying.iter().map(|document| change(document, true));
        let going = going.iter().map(|document| change(document, there));
        let changes: Vec<_> = staying.chain(going).collect();
        let state = changes.iter().filter_map(|(_, one)| one.as_deref());
        let is_rule = |one: &&Resource| one.key.kind.as_str() == "VirtualOutbound";
        let (rules, others): (Vec<_>, Vec<_>) = state.partition(is_rule);
        let mut book = VipTracker::new(rules);
        for resource in others.into_iter().chain(leases.values().map(|one| &**one)) {
            book.change(None, Some(resource));
        }
        let need = |_: &Arc<str>, _: &VipLeases| VipDemand::Yes;
        let wanted = book.settle(VipAllocator::Global, Timestamp::UNIX_EPOCH, need);
        for (address, lease) in wanted.changes {
            let resource = lease.unwrap().resource(address);
            leases.insert(resource.key.clone(), Arc::new(resource));
        }
        index.apply(changes);
        let leases = leases.clone().into_iter();
        index.apply(leases.map(|(key, lease)| (key, Some(lease))));
    }
    let names = index.names.of("default").unwrap().all.keys();
    names.map(ToString::to_string).collect()
}

#[test]
fn a_name_goes_with_the_virtual_outbound_or_gateway_that_gave_it() {
    let rule = |name: &str, host: &str| {
        format!(
            "{{type: VirtualOutbound, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{host: \
             '{host}', port: '80', parameters: [{{name: s, tagKey: kuma.io/service}}, {{name: version}}]}}}}"
        )
    };
    let api = "{type: Dataplane, mesh: default, name: api-1, networking: {address: 127.0.1.2, inbound: [{port: 80, tags: \
               {kuma.io/service: api, version: v1}}]}}";
    let gateway = "{type: MeshGateway, mesh: default, name: g, selectors: [{match: {kuma.io/service: g}}], conf: {listeners: [{port: \
                   8080, protocol: HTTP, crossMesh: true}]}}";
    let up = rule("up", "UP.{{.s}}.Mesh.");
    let versions = rule("versions", "{{.version}}.{{.s}}.mesh");
    assert_eq!(told_after(&[api], &[&up, gateway]), ["api.mesh"]);
    let both = ["api.mesh", "v1.api.mesh"];
    assert_eq!(
        told_after(&[api, &versions], &[&up]),
        both,
        "up is no version"
    );
    assert_eq!(told_after(&[&versions], &[api]), both, "these are replaced");
}

#[test]
fn the_name_of_a_deleted_external_service_is_told_without_a_gap_and_its_host_is_not() {
    let mut index = Index::new("east");
    index.apply(MESHES.map(client));
    let told = |index: &Index, mesh: &str| -> Vec<String> {
        let names = index.names.of(mesh).unwrap().all.keys();
        names.map(ToString::to_string).collect()
    };
    // The service `c` at `db.example`, and the addresses of both names.
    let there = Event::External(0, Some((3, 3)));
    let used = |address, host| Event::Lease(address, Some((host, true, false)));
    index.apply([&there, &used(1, 2), &used(2, 3)].map(made));
    assert_eq!(told(&index, "default"), ["c.mesh", "db.example"]);
    index.apply([made(&Event::External(0, None))]);
    assert_eq!(told(&index, "default"), ["c.mesh"], "the global is later");
    index.apply([made(&Event::Lease(1, Some((2, false, true))))]);
    assert_eq!(told(&index, "default"), ["c.mesh"]);
    index.apply([&there, &used(1, 2)].map(made));
    assert_eq!(told(&index, "beta"), [""; 0], "back, it is of one mesh");
}
