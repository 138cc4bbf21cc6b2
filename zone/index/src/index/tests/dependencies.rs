//! Tests which proxies are affected by changes of policies, ExternalServices, secrets, CAs, zone
//! ingresses and zone egresses.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::format::universal;
use torii_resource::kinds::{Timeout, TrafficPermission};
use torii_resource::{Resource, ResourceKey};

use super::{id, put, view};
use crate::index::Index;

/// Two gateways: `a` has an HTTPS listener and routes to `blue`, and `b` has an HTTP listener and
/// routes to `green`.
const RESOURCES: &str = "
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
type: Dataplane
name: a
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: a}}}
---
type: Dataplane
name: b
networking: {address: 127.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: b}}}
---
type: MeshGateway
name: a
selectors: [{match: {kuma.io/service: a}}]
conf: {listeners: [{port: 443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: cert}]}, tags: {port: https}}]}
---
type: MeshGateway
name: b
selectors: [{match: {kuma.io/service: b}}]
conf: {listeners: [{port: 80, protocol: HTTP, tags: {port: http}}]}
---
type: MeshGatewayRoute
name: a
selectors: [{match: {kuma.io/service: a}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: blue}}]}]}}
---
type: MeshGatewayRoute
name: b
selectors: [{match: {kuma.io/service: b}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: green}}]}]}}
";

pub(super) fn resource(yaml: &str) -> Resource {
    let parsed = universal::parse(yaml, "test").unwrap().remove(0).resource;
    let mut resource = Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: super::stamp(1),
        modified: super::stamp(1),
    };
    let global = ["Mesh", "ZoneEgress", "ZoneIngress"];
    if resource.key.mesh.is_empty() && !global.contains(&resource.key.kind.as_str()) {
        resource.key.mesh = "default".to_owned();
    }
    resource
}

fn base_index() -> Index {
    let mut index = Index::new("east");
    for document in RESOURCES.split("\n---\n") {
        put(&mut index, resource(document));
    }
    index
}

/// Applies a document and returns the names of the affected gateways.
fn affected_gateways(index: &mut Index, yaml: &str) -> Vec<String> {
    let affected = put(index, resource(yaml));
    affected.proxies.into_iter().map(|id| id.name).collect()
}

#[test]
fn policy_affects_gateways_matching_its_sources() {
    let mut index = base_index();
    let timeout = |source: &str| {
        format!(
            "{{type: Timeout, name: t, sources: [{{match: {{{source}}}}}], destinations: [{{match: {{kuma.io/service: '*'}}}}], \
             conf: {{connectTimeout: 3s}}}}"
        )
    };
    let timeout_a = timeout("kuma.io/service: '*', port: https");
    assert_eq!(affected_gateways(&mut index, &timeout_a), ["a"]);
    assert!(
        affected_gateways(&mut index, &timeout_a).is_empty(),
        "an identical write is not a change"
    );
    let policies = |index: &Index, name: &str| {
        let shared = view(index, name).group;
        shared.listeners[0].policies.of_kind::<Timeout>().len()
    };
    assert_eq!((policies(&index, "a"), policies(&index, "b")), (1, 0));

    let timeout_b = timeout("kuma.io/service: b");
    assert_eq!(
        affected_gateways(&mut index, &timeout_b),
        ["a", "b"],
        "the policy moves from one gateway to the other"
    );
    assert_eq!((policies(&index, "a"), policies(&index, "b")), (0, 1));
}

#[test]
fn ignored_inbound_is_not_indexed() {
    let mut index = base_index();
    let service = |state: &str| {
        format!(
            "{{type: Dataplane, name: blue-1, networking: {{address: 10.0.0.1, inbound: [{{port: 80, state: {state}, tags: \
             {{kuma.io/service: blue}}}}]}}}}"
        )
    };
    assert!(affected_gateways(&mut index, &service("Ignored")).is_empty());
    let has_service = |index: &Index| {
        view(index, "a")
            .group
            .upstreams
            .services
            .contains_key("blue")
    };
    assert!(!has_service(&index));
    assert_eq!(affected_gateways(&mut index, &service("NotReady")), ["a"]);
    assert!(has_service(&index));
}

#[test]
fn external_service_affects_its_users_and_permission_affects_whole_mesh() {
    let mut index = base_index();
    let external = "{type: ExternalService, name: x, tags: {kuma.io/service: green}, networking: {address: 'a.host:80'}}";
    assert_eq!(affected_gateways(&mut index, external), ["b"]);
    let permitted = |index: &Index| view(index, "b").group.upstreams.externals["green"].permitted;
    assert!(
        permitted(&index),
        "all traffic is allowed without a TrafficPermission"
    );

    let permission = "{type: TrafficPermission, name: p, sources: [{match: {kuma.io/service: a}}], destinations: [{match: \
                      {kuma.io/service: '*'}}]}";
    // With mTLS, every gateway checks whether its backends deny it.
    assert_eq!(affected_gateways(&mut index, permission), ["a", "b"]);
    assert!(!permitted(&index));
}

#[test]
fn secret_affects_its_users_and_ca_affects_whole_mesh() {
    let mut index = base_index();
    assert_eq!(
        affected_gateways(&mut index, "{type: Secret, name: cert, data: eA==}"),
        ["a"]
    );
    assert!(affected_gateways(&mut index, "{type: Secret, name: other, data: eA==}").is_empty());
    let ca = "{type: Secret, name: default.ca-builtin-cert-ca-1, data: eA==}";
    assert_eq!(affected_gateways(&mut index, ca), ["a", "b"]);
    // The CA key arrives after the first proxy, which is waiting for a certificate.
    let key = "{type: Secret, name: default.ca-builtin-key-ca-1, data: eA==}";
    assert_eq!(affected_gateways(&mut index, key), ["a", "b"]);
    let ca = view(&index, "b").group.ca.clone().unwrap();
    assert_eq!(&**ca.bytes(), b"x");
}

#[test]
fn ca_of_other_mesh_affects_cross_mesh_gateways() {
    let mut index = base_index();
    let other = "{type: Mesh, name: other, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}}";
    let ca = "{type: Secret, mesh: other, name: other.ca-builtin-cert-ca-1, data: eA==}";
    affected_gateways(&mut index, other);
    assert!(affected_gateways(&mut index, ca).is_empty());

    let cross_mesh = "{type: MeshGateway, name: b, selectors: [{match: {kuma.io/service: b}}], conf: {listeners: [{port: 80, \
                    protocol: HTTP, crossMesh: true}]}}";
    assert_eq!(affected_gateways(&mut index, cross_mesh), ["b"]);
    let renewed = "{type: Secret, mesh: other, name: other.ca-builtin-cert-ca-1, data: eQ==}";
    assert_eq!(affected_gateways(&mut index, renewed), ["b"]);
    affected_gateways(
        &mut index,
        "{type: Secret, name: default.ca-builtin-cert-ca-1, data: eA==}",
    );
    let all: Vec<_> = view(&index, "b")
        .group
        .all_cas
        .iter()
        .map(|ca| ca.bytes().to_vec())
        .collect();
    assert_eq!(
        all,
        [b"y".to_vec(), b"x".to_vec()],
        "the mesh's own CA comes last"
    );
}

#[test]
fn zone_egress_affects_only_meshes_that_enable_it() {
    let mut index = base_index();
    let egress = "{type: ZoneEgress, name: e, networking: {address: 127.0.0.9, port: 10002}}";
    assert!(affected_gateways(&mut index, egress).is_empty());
    let mesh = "{type: Mesh, name: default, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}, routing: \
                {zoneEgress: true}}";
    assert_eq!(affected_gateways(&mut index, mesh), ["a", "b"]);
    assert_eq!(view(&index, "a").group.upstreams.egresses.len(), 1);
    let affected = index.apply([(ResourceKey::new("ZoneEgress", "", "e"), None)]);
    assert_eq!(affected.proxies, BTreeSet::from([id("a"), id("b")]));
    let remote =
        "{type: ZoneEgress, name: e, zone: west, networking: {address: 127.0.0.9, port: 10002}}";
    assert!(
        affected_gateways(&mut index, remote).is_empty(),
        "an egress of another zone is ignored"
    );
}

/// A local instance causes the hostname to be generated, but it also routes to instances in other
/// zones.
#[test]
fn egress_is_affected_by_hostnames_of_local_instances() {
    let mut index = base_index();
    let mesh = "{type: Mesh, name: default, mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}, routing: \
                {zoneEgress: true}}";
    let egress = "{type: ZoneEgress, name: e, networking: {address: 10.0.0.9, port: 10002}}";
    let names = "{type: VirtualOutbound, name: v, selectors: [{match: {team: a}}], conf: {host: '{{.v}}.{{.s}}.x', port: '80', \
                 parameters: [{name: s, tagKey: kuma.io/service}, {name: v, tagKey: version}]}}";
    let west = ingress("w", "west", "192.0.2.1", "blue, version: v1", 1);
    for document in [mesh, egress, names, west.as_str()] {
        put(&mut index, resource(document));
    }
    let egress = crate::model::ProxyId::egress("e");
    let subset_count = |index: &Index| {
        let view = index.egress(&egress).unwrap();
        let services = view.meshes.iter().flat_map(|mesh| &mesh.services);
        services.map(|service| service.subsets.len()).sum::<usize>()
    };
    assert_eq!(subset_count(&index), 1);
    let instance = "{type: Dataplane, name: blue-1, networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: \
                    blue, version: v1, team: a}}]}}";
    let instance = resource(instance);
    let affected = index.apply([(instance.key.clone(), Some(Arc::new(instance)))]);
    assert!(affected.sidecars.contains(&egress), "{affected:?}");
    assert_eq!(subset_count(&index), 2);
}

/// Returns an ingress on port 1 that advertises instances of one service.
fn ingress(name: &str, zone: &str, address: &str, service: &str, instances: u32) -> String {
    format!(
        "{{type: ZoneIngress, name: {name}, zone: {zone}, networking: {{address: 10.0.0.1, port: 1, advertisedAddress: {address}, \
         advertisedPort: 1}}, availableServices: [{{mesh: default, instances: {instances}, tags: {{kuma.io/service: {service}}}}}]}}"
    )
}

#[test]
fn remote_service_affects_gateways_routing_to_it() {
    let mut index = base_index();
    let west = |instances| ingress("w", "west", "192.0.2.1", "green", instances);
    assert_eq!(
        affected_gateways(&mut index, &west(2)),
        ["a", "b"],
        "a new ingress address affects every service"
    );
    let instances = |index: &Index| {
        let shared = view(index, "b").group;
        let remote = shared.upstreams.remote_services.get("green");
        remote.map(|entry| {
            entry
                .remotes
                .iter()
                .map(|entry| entry.instances)
                .sum::<u32>()
        })
    };
    assert_eq!(instances(&index), Some(2));
    assert!(view(&index, "a").group.upstreams.remote_services.is_empty());
    assert_eq!(affected_gateways(&mut index, &west(3)), ["b"]);
    assert!(
        affected_gateways(&mut index, &west(3)).is_empty(),
        "an identical write is not a change"
    );
    assert_eq!(instances(&index), Some(3));

    // A replica at the same address reports the same instances.
    let second = ingress("x", "west", "192.0.2.1", "green", 3);
    assert!(affected_gateways(&mut index, &second).is_empty());
    let local = ingress("own", "east", "192.0.2.2", "green", 1);
    assert!(
        affected_gateways(&mut index, &local).is_empty(),
        "a local ingress is not an upstream"
    );
    let affected = index.apply([(ResourceKey::new("ZoneIngress", "", "w"), None)]);
    assert_eq!(
        affected.proxies,
        BTreeSet::from([id("b")]),
        "the remaining replica is used"
    );
    assert_eq!(
        (
            instances(&index),
            view(&index, "b").group.upstreams.remote_ingress_count
        ),
        (Some(3), 1)
    );
    assert!(!index.replace([]).is_empty());
    assert_eq!(index.problems().count(), 0);
}

/// A remote instance causes the hostname to be generated, but it also routes to local instances.
#[test]
fn ingress_is_affected_by_hostnames_of_remote_instances() {
    let mut index = base_index();
    let local = "{type: ZoneIngress, name: own, networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 192.0.2.9, \
               advertisedPort: 10001}}";
    let instance = "{type: Dataplane, name: blue-1, networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: \
                    blue, version: v1}}]}}";
    let names = "{type: VirtualOutbound, name: v, selectors: [{match: {team: a}}], conf: {host: '{{.v}}.{{.s}}.x', port: '80', \
                 parameters: [{name: s, tagKey: kuma.io/service}, {name: v, tagKey: version}]}}";
    for document in [local, instance, names] {
        put(&mut index, resource(document));
    }
    let local = crate::model::ProxyId::ingress("own");
    let subset_count = |index: &Index| {
        let view = index.ingress(&local).unwrap();
        let services = view.meshes.iter().flat_map(|mesh| &mesh.services);
        let blue = services.filter(|service| &*service.name == "blue");
        blue.map(|service| service.subsets.len()).sum::<usize>()
    };
    assert_eq!(subset_count(&index), 1);
    let west = resource(&ingress(
        "w",
        "west",
        "192.0.2.1",
        "blue, version: v1, team: a",
        1,
    ));
    let affected = index.apply([(west.key.clone(), Some(Arc::new(west)))]);
    assert!(affected.sidecars.contains(&local), "{affected:?}");
    assert_eq!(subset_count(&index), 2);
}

#[test]
fn gateways_with_same_tags_share_view_until_it_changes() {
    let mut index = base_index();
    let twin = "{type: Dataplane, name: c, networking: {address: 127.0.0.3, gateway: {type: BUILTIN, tags: {kuma.io/service: a}}}}";
    assert_eq!(affected_gateways(&mut index, twin), ["c"]);
    let shared_views = |index: &Index| [view(index, "a").group, view(index, "c").group];
    let [a, c] = shared_views(&index);
    assert!(Arc::ptr_eq(&a, &c));

    affected_gateways(&mut index, "{type: Secret, name: other, data: eA==}");
    assert!(Arc::ptr_eq(&a, &shared_views(&index)[0]));
    assert_eq!(
        affected_gateways(&mut index, "{type: Secret, name: cert, data: eA==}"),
        ["a", "c"]
    );
    assert!(!Arc::ptr_eq(&a, &shared_views(&index)[0]));

    let v6 = "{type: Dataplane, name: d, networking: {address: '::1', gateway: {type: BUILTIN, tags: {kuma.io/service: a}}}}";
    affected_gateways(&mut index, v6);
    assert!(view(&index, "d").group.upstreams.ipv6);
    assert!(!view(&index, "a").group.upstreams.ipv6);
}

#[test]
fn client_is_affected_by_its_outbound_destinations() {
    let mut index = base_index();
    let sidecars = |index: &mut Index, yaml: &str| -> Vec<String> {
        let resource = resource(yaml);
        let affected = index.apply([(resource.key.clone(), Some(Arc::new(resource)))]);
        affected.sidecars.into_iter().map(|id| id.name).collect()
    };
    let client = |name: &str, tags: &str| {
        format!(
            "{{type: Dataplane, name: {name}, networking: {{address: 127.0.1.1, gateway: {{tags: {{kuma.io/service: {name}}}}}, \
             outbound: [{{port: 1, tags: {{{tags}}}}}]}}}}"
        )
    };
    let first = client("one", "kuma.io/service: blue");
    assert_eq!(sidecars(&mut index, &first), ["one"]);
    let other = client("two", "kuma.io/service: xgw, kuma.io/mesh: beta");
    assert_eq!(sidecars(&mut index, &other), ["two"]);

    let service = |name: &str| {
        format!(
            "{{type: Dataplane, name: {name}-1, networking: {{address: 127.0.1.2, inbound: [{{port: 80, tags: {{kuma.io/service: \
             {name}}}}}]}}}}"
        )
    };
    assert_eq!(sidecars(&mut index, &service("blue")), ["blue-1", "one"]);
    assert_eq!(sidecars(&mut index, &service("green")), ["green-1"]);
    let outbound = index.sidecar(&id("one")).unwrap().outbound.unwrap();
    assert_eq!(outbound.upstreams.services["blue"].endpoints.len(), 1);
    assert_eq!(
        sidecars(&mut index, &ingress("w", "west", "192.0.2.1", "blue", 2)),
        ["one", "two"]
    );

    let route = "{type: TrafficRoute, name: r, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: \
                 blue}}], conf: {destination: {kuma.io/service: green}}}";
    assert_eq!(sidecars(&mut index, route), ["one", "two"]);
    let second = service("green").replace("port: 80", "port: 81");
    assert_eq!(sidecars(&mut index, &second), ["green-1", "one", "two"]);

    let gateway = "{type: MeshGateway, mesh: beta, name: g, selectors: [{match: {kuma.io/service: xgw}}], conf: {listeners: [{port: \
                   9080, protocol: HTTP, crossMesh: true}]}}";
    assert!(
        sidecars(&mut index, gateway).is_empty(),
        "the gateway has no proxies yet"
    );
    let proxy = "{type: Dataplane, mesh: beta, name: xgw-1, networking: {address: 127.0.0.9, gateway: {type: BUILTIN, tags: \
                 {kuma.io/service: xgw}}}}";
    assert_eq!(sidecars(&mut index, proxy), ["two"]);
    let cross_mesh = index
        .sidecar(&id("two"))
        .unwrap()
        .outbound
        .unwrap()
        .cross_mesh;
    let endpoints = &cross_mesh["beta"].upstreams.services["xgw"].endpoints;
    assert_eq!((endpoints.len(), endpoints[0].port), (1, 9080));
    let mesh_local = gateway.replace("crossMesh: true", "crossMesh: false");
    assert_eq!(sidecars(&mut index, &mesh_local), ["two"]);
}

#[test]
fn client_is_affected_by_cross_mesh_gateways_in_other_zones() {
    let mut index = base_index();
    let sidecars = |index: &mut Index, yaml: &str| -> Vec<String> {
        let resource = resource(yaml);
        let affected = index.apply([(resource.key.clone(), Some(Arc::new(resource)))]);
        affected.sidecars.into_iter().map(|id| id.name).collect()
    };
    let client = "{type: Dataplane, name: one, networking: {address: 127.0.1.1, gateway: {tags: {kuma.io/service: one}}, outbound: \
                  [{port: 1, tags: {kuma.io/service: xgw, kuma.io/mesh: beta}}]}}";
    assert_eq!(sidecars(&mut index, client), ["one"]);
    let west = |address: &str, service: &str| {
        let ingress = ingress("w", "west", address, service, 1);
        ingress.replace("mesh: default", "mesh: beta")
    };
    // The first remote ingress affects all clients.
    sidecars(&mut index, &west("192.0.2.1", "green"));
    assert!(sidecars(&mut index, &west("192.0.2.1", "blue")).is_empty());

    let cross_mesh_tags = "xgw, kuma.io/mesh: beta";
    for address in ["192.0.2.1", "192.0.2.2"] {
        assert_eq!(
            sidecars(&mut index, &west(address, cross_mesh_tags)),
            ["one"]
        );
        let cross_mesh = index
            .sidecar(&id("one"))
            .unwrap()
            .outbound
            .unwrap()
            .cross_mesh;
        let remotes = &cross_mesh["beta"].upstreams.remote_services["xgw"].remotes;
        assert_eq!(&*remotes[0].address, address);
    }
    assert_eq!(
        sidecars(&mut index, &west("192.0.2.2", "green")),
        ["one"],
        "the remote gateways were removed"
    );
}

#[test]
fn cross_mesh_client_uses_egress_only_if_both_meshes_enable_it() {
    let mesh = |name: &str, egress: bool| {
        resource(&format!(
            "{{type: Mesh, name: {name}, routing: {{zoneEgress: {egress}}}, \
             mtls: {{enabledBackend: ca-1, backends: [{{name: ca-1, type: builtin}}]}}}}"
        ))
    };
    let client = "{type: Dataplane, name: one, networking: {address: 127.0.1.1, gateway: {tags: {kuma.io/service: one}}, outbound: \
                  [{port: 1, tags: {kuma.io/service: xgw, kuma.io/mesh: beta}}]}}";
    let mut index = base_index();
    put(&mut index, resource(client));
    for of_client in [true, false] {
        put(&mut index, mesh("default", of_client));
        for of_gateway in [true, false] {
            let beta = mesh("beta", of_gateway);
            let affected = index.apply([(beta.key.clone(), Some(Arc::new(beta)))]);
            assert!(affected.sidecars.contains(&id("one")));
            let outbound = index.sidecar(&id("one")).unwrap().outbound.unwrap();
            let settings = &outbound.cross_mesh["beta"].upstreams.mesh;
            assert_eq!(settings.uses_zone_egress(), of_client && of_gateway);
        }
    }
}

#[test]
fn sidecar_is_affected_by_inbound_policies() {
    let mut index = base_index();
    let sidecars = |index: &mut Index, yaml: &str| {
        let resource = resource(yaml);
        let affected = index.apply([(resource.key.clone(), Some(Arc::new(resource)))]);
        affected
            .sidecars
            .into_iter()
            .map(|id| id.name)
            .collect::<Vec<_>>()
    };
    let backend = "{type: Dataplane, name: back, networking: {address: 127.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: \
                   blue}}]}}";
    assert_eq!(sidecars(&mut index, backend), ["back"]);
    assert!(
        sidecars(&mut index, backend).is_empty(),
        "an identical write is not a change"
    );
    let permission = "{type: TrafficPermission, name: p, sources: [{match: {kuma.io/service: a}}], destinations: [{match: \
                      {kuma.io/service: '*'}}]}";
    assert_eq!(sidecars(&mut index, permission), ["back"]);
    let view = index.sidecar(&id("back")).unwrap();
    assert_eq!(view.policies::<TrafficPermission>().count(), 1);
    let retry = "{type: Retry, name: r, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: \
                 '*'}}], conf: {http: {numRetries: 1}}}";
    assert!(
        sidecars(&mut index, retry).is_empty(),
        "a Retry applies only to clients"
    );
}

#[test]
fn instance_lookup_finds_owner_of_address() {
    let services = "
type: Dataplane
name: one
networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: blue}}, {port: 81, tags: {kuma.io/service: green}}]}
---
type: Dataplane
name: two
networking: {address: 10.0.0.2, inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: blue}}]}
---
type: Dataplane
name: named
networking: {address: app.example.com, inbound: [{port: 80, tags: {kuma.io/service: blue}}]}
---
type: Dataplane
name: out
networking: {address: 10.0.0.4, inbound: [{port: 80, state: NotReady, tags: {kuma.io/service: blue}}]}
---
type: ExternalService
name: outside
tags: {kuma.io/service: httpbin}
networking: {address: httpbin.org:443}
";
    let mut index = Index::new("");
    for document in services.split("\n---\n") {
        put(&mut index, resource(document));
    }
    index.set_host_addresses(
        [("app.example.com", [10, 0, 0, 3].into())]
            .into_iter()
            .collect(),
    );
    let owner = |service: &str, address: &str| {
        let found = index.instance("default", service, address.parse().unwrap())?;
        Some((found.resource.name, found.endpoint_count))
    };
    let found = |name: &str, count: usize| Some((name.to_owned(), count));
    assert_eq!(owner("blue", "10.0.0.2:80"), found("two", 3));
    assert_eq!(owner("blue", "10.0.0.3:80"), found("named", 3));
    assert_eq!(owner("green", "10.0.0.1:81"), found("one", 1));
    assert_eq!(owner("httpbin", "1.2.3.4:443"), found("outside", 1));
    let application = |name: &str, port| {
        let found = index.application_instance(&id(name), port)?;
        Some((found.service.to_string(), found.port))
    };
    assert_eq!(application("two", 8080), Some(("blue".to_owned(), 80)));
    assert_eq!(application("two", 80), None);
    assert_eq!(application("out", 80), None, "the inbound is not ready");
    for (service, address) in [
        ("green", "10.0.0.1:80"),
        ("blue", "10.0.0.4:80"),
        ("absent", "10.0.0.1:80"),
        ("httpbin", "1.2.3.4:80"),
    ] {
        assert_eq!(owner(service, address), None, "{service} at {address}");
    }
}
