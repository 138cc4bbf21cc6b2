use std::net::Ipv4Addr;

use jiff::Timestamp;
use proptest::prelude::*;

use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};
use torii_vip::{VipAllocator, VipDemand, VipLease, VipTracker};

use super::*;
use crate::index::Index;

const MESHES: [&str; 2] = ["default", "beta"];
/// Includes names that normalize to the same hostname, and names where one is an alias of another.
const SERVICES: [&str; 5] = ["a_b", "a.b", "A_b", "c", "-"];
/// Hostnames of the services, and some others.
const HOSTS: [&str; 5] = ["a_b.mesh", "a.b.mesh", "c.mesh", "db.example", "x.a_b"];

#[derive(Clone, Debug)]
enum Event {
    /// Sets the service of the Dataplane with this mesh and number, or deletes it.
    Instance(usize, usize, Option<usize>),
    /// Sets the lease of a VIP (hostname, in use, lingering), or deletes it.
    Lease(u8, Option<(usize, bool, bool)>),
    /// Sets the services of another zone.
    RemoteServices(Vec<(usize, usize)>),
    /// Sets or deletes an ExternalService.
    External(usize, Option<(usize, usize)>),
    /// Sets or deletes a cross-mesh gateway with a custom hostname.
    Gateway(usize, Option<usize>),
    /// Sets or deletes a VirtualOutbound that selects all services in its mesh.
    VirtualOutbound(usize, bool),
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
        2 => proptest::collection::vec((mesh.clone(), service.clone()), 0..3).prop_map(Event::RemoteServices),
        1 => (mesh.clone(), proptest::option::of((service, host.clone())))
            .prop_map(|(mesh, external)| Event::External(mesh, external)),
        1 => (mesh.clone(), maybe(host)).prop_map(|(mesh, host)| Event::Gateway(mesh, host)),
        1 => (mesh, any::<bool>()).prop_map(|(mesh, present)| Event::VirtualOutbound(mesh, present)),
    ]
}

type Change = (ResourceKey, Option<Arc<Resource>>);

fn change(document: &str, present: bool) -> Change {
    let parsed = universal::parse(document, "test").unwrap().remove(0);
    let resource = Resource {
        key: parsed.resource.key,
        labels: parsed.resource.labels,
        spec: parsed.resource.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    (resource.key.clone(), present.then(|| Arc::new(resource)))
}

fn client(mesh: &str) -> Change {
    let document = format!(
        "{{type: Dataplane, mesh: {mesh}, name: any, networking: {{address: 127.0.1.1, gateway: {{type: DELEGATED, tags: {{kuma.io/service: \
         any}}}}, transparentProxying: {{redirectPortInbound: 1, redirectPortOutbound: 2}}}}}}"
    );
    change(&document, true)
}

fn change_for(event: &Event) -> Change {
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
                Arc::new(lease.to_resource(address))
            });
            (VipLeases::key(address), resource)
        }
        Event::RemoteServices(services) => {
            let services: Vec<_> = services
                .iter()
                .map(|(mesh, service)| {
                    let mesh = MESHES[*mesh];
                    let service = SERVICES[*service];
                    format!(
                        "{{mesh: {mesh}, instances: 1, tags: {{kuma.io/service: {service:?}}}}}"
                    )
                })
                .collect();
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
        Event::VirtualOutbound(mesh, present) => {
            let document = format!(
                "{{type: VirtualOutbound, mesh: {}, name: v, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{host: 'x.{{{{.s}}}}', \
                 port: '80', parameters: [{{name: s, tagKey: kuma.io/service}}]}}}}",
                MESHES[*mesh]
            );
            change(&document, *present)
        }
    }
}

/// Checks that the incrementally updated hostnames equal those computed from scratch.
fn check(index: &Index) -> Result<(), TestCaseError> {
    let (sources, leases) =
        sources_and_leases(&index.hostnames.leases, &index.meshes, &index.context, None);
    for (mesh, incremental) in &index.hostnames.by_mesh {
        let mut recomputed = AllocatedHostnames::default();
        recomputed.replace(vip_outbounds(&sources.hostname_table(mesh), &leases), None);
        prop_assert_eq!(&incremental.all, &recomputed.all);
        prop_assert_eq!(&incremental.by_service, &recomputed.by_service);
        prop_assert_eq!(&incremental.cross_mesh, &recomputed.cross_mesh);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn incremental_hostnames_match_full_recomputation(
        batches in proptest::collection::vec(proptest::collection::vec(event(), 1..4), 1..40),
    ) {
        let mut index = Index::new("east");
        index.apply(MESHES.map(client));
        for batch in &batches {
            index.apply(batch.iter().map(change_for));
            check(&index)?;
        }
    }
}

/// Returns the hostnames that still resolve after the `removed` resources were created and deleted,
/// and the leases were updated.
fn hostnames_after(retained: &[&str], removed: &[&str]) -> Vec<String> {
    let mut index = Index::new("east");
    index.apply([client("default")]);
    let mut leases: BTreeMap<ResourceKey, Arc<Resource>> = BTreeMap::new();
    for present in [true, false] {
        let retained = retained.iter().map(|document| change(document, true));
        let removed = removed.iter().map(|document| change(document, present));
        let changes: Vec<_> = retained.chain(removed).collect();
        let state = changes.iter().filter_map(|(_, entry)| entry.as_deref());
        let is_virtual_outbound = |entry: &&Resource| entry.key.kind.as_str() == "VirtualOutbound";
        let (virtual_outbounds, others): (Vec<_>, Vec<_>) = state.partition(is_virtual_outbound);
        let mut tracker = VipTracker::new(virtual_outbounds);
        for resource in others
            .into_iter()
            .chain(leases.values().map(|entry| &**entry))
        {
            tracker.apply_change(None, Some(resource));
        }
        let demand = |_: &Arc<str>, _: &VipLeases| VipDemand::Needed;
        let plan = tracker.plan(VipAllocator::Global, Timestamp::UNIX_EPOCH, demand);
        for (address, lease) in plan.changes {
            let resource = lease.unwrap().to_resource(address);
            leases.insert(resource.key.clone(), Arc::new(resource));
        }
        index.apply(changes);
        let leases = leases.clone().into_iter();
        index.apply(leases.map(|(key, lease)| (key, Some(lease))));
    }
    index
        .hostnames
        .for_mesh("default")
        .unwrap()
        .all
        .keys()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn hostname_is_removed_with_its_virtual_outbound_or_gateway() {
    let virtual_outbound = |name: &str, host: &str| {
        format!(
            "{{type: VirtualOutbound, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{host: \
             '{host}', port: '80', parameters: [{{name: s, tagKey: kuma.io/service}}, {{name: version}}]}}}}"
        )
    };
    let api = "{type: Dataplane, mesh: default, name: api-1, networking: {address: 127.0.1.2, inbound: [{port: 80, tags: \
               {kuma.io/service: api, version: v1}}]}}";
    let gateway = "{type: MeshGateway, mesh: default, name: g, selectors: [{match: {kuma.io/service: g}}], conf: {listeners: [{port: \
                   8080, protocol: HTTP, crossMesh: true}]}}";
    let up = virtual_outbound("up", "UP.{{.s}}.Mesh.");
    let versions = virtual_outbound("versions", "{{.version}}.{{.s}}.mesh");
    assert_eq!(hostnames_after(&[api], &[&up, gateway]), ["api.mesh"]);
    let both = ["api.mesh", "v1.api.mesh"];
    assert_eq!(
        hostnames_after(&[api, &versions], &[&up]),
        both,
        "`up` is not a version"
    );
    assert_eq!(
        hostnames_after(&[&versions], &[api]),
        both,
        "hostnames of a removed service linger"
    );
}

#[test]
fn deleted_external_service_keeps_mesh_hostname_but_not_host() {
    let mut index = Index::new("east");
    index.apply(MESHES.map(client));
    let hostnames = |index: &Index, mesh: &str| -> Vec<String> {
        index
            .hostnames
            .for_mesh(mesh)
            .unwrap()
            .all
            .keys()
            .map(ToString::to_string)
            .collect()
    };
    // Service `c` at `db.example`, with leases for both hostnames.
    let external = Event::External(0, Some((3, 3)));
    let used = |address, host| Event::Lease(address, Some((host, true, false)));
    index.apply([&external, &used(1, 2), &used(2, 3)].map(change_for));
    assert_eq!(hostnames(&index, "default"), ["c.mesh", "db.example"]);
    index.apply([change_for(&Event::External(0, None))]);
    assert_eq!(
        hostnames(&index, "default"),
        ["c.mesh"],
        "the lease is updated later"
    );
    index.apply([change_for(&Event::Lease(1, Some((2, false, true))))]);
    assert_eq!(hostnames(&index, "default"), ["c.mesh"]);
    index.apply([&external, &used(1, 2)].map(change_for));
    assert_eq!(
        hostnames(&index, "beta"),
        [""; 0],
        "the restored hostname exists only in its own mesh"
    );
}
