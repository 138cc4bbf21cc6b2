//! Tests which generated hostnames and cluster IPs a sidecar gets in each `meshServices.mode`.

use std::net::Ipv4Addr;
use std::sync::Arc;

use torii_resource::{Resource, ResourceKey};
use torii_vip::{HostnameOrigin, VipLease, service_lease_name};

use super::dependencies::resource;
use crate::index::Index;
use crate::model::ProxyId;
use crate::view::OutboundView;

fn put(index: &mut Index, resource: Resource) -> Vec<String> {
    let affected = index.apply([(resource.key.clone(), Some(Arc::new(resource)))]);
    affected.sidecars.into_iter().map(|id| id.name).collect()
}

fn lease(name: Arc<str>, host: u8) -> Resource {
    let lease = VipLease {
        name,
        unused_since: None,
        lingers: false,
        origin: HostnameOrigin::default(),
    };
    lease.to_resource(Ipv4Addr::new(240, 1, 1, host))
}

fn mesh(mode: &str) -> Resource {
    resource(&format!(
        "{{type: Mesh, name: default, meshServices: {{mode: {mode}}}}}"
    ))
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn view(index: &Index, name: &str) -> OutboundView {
    index.sidecar(&id(name)).unwrap().outbound.unwrap()
}

/// Returns each `HOSTNAME:PORT` that a sidecar reaches.
fn reachable(index: &Index, name: &str) -> String {
    let view = view(index, name);
    let all = view.hostnames.values().flat_map(|vip| {
        vip.names.iter().flat_map(|name| {
            vip.ports
                .iter()
                .map(move |(port, _)| format!("{name}:{port}"))
        })
    });
    all.collect::<Vec<_>>().join(" ")
}

/// Returns a mesh with the service tag `blue`, and three clients.
fn fixture() -> Index {
    let mut index = Index::new("east");
    for (name, limit) in [
        ("any", ""),
        ("tagged", "reachableServices: [blue]"),
        (
            "listed",
            "reachableBackends: {refs: [{kind: MeshService, name: shop, port: 81}]}",
        ),
    ] {
        let client = format!(
            "{{type: Dataplane, name: {name}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: {{kuma.io/service: blue}}}}], \
             transparentProxying: {{redirectPortInbound: 1, redirectPortOutbound: 2, {limit}}}}}}}"
        );
        put(&mut index, resource(&client));
    }
    put(&mut index, lease("blue.mesh".into(), 1));
    index
}

#[test]
fn hostnames_follow_mode_and_reachable_backends() {
    let mut index = fixture();
    let generator = "{type: HostnameGenerator, name: g, spec: {selector: {meshService: {}}, template: '{{.Name}}.{{.Zone}}'}}";
    let service =
        resource("{type: MeshService, name: shop, spec: {ports: [{port: 81}, {port: 80}]}}");
    put(&mut index, resource(generator));
    put(&mut index, service.clone());
    let reason = index.unresolved_reason(&id("any"), "shop.east").unwrap();
    assert!(reason.to_string().contains("has no VIP yet"), "{reason}");
    let affected = put(&mut index, lease(service_lease_name(&service).unwrap(), 2));
    assert_eq!(affected, ["any", "listed"]);

    let everywhere = [
        "shop.east:80 shop.east:81 blue.mesh:80",
        "blue.mesh:80",
        "shop.east:81 blue.mesh:80",
    ];
    for (mode, expected) in [
        ("Disabled", everywhere),
        (
            "Exclusive",
            ["shop.east:80 shop.east:81", "blue.mesh:80", "shop.east:81"],
        ),
        (
            "ReachableBackends",
            ["blue.mesh:80", "blue.mesh:80", "shop.east:81 blue.mesh:80"],
        ),
        ("Everywhere", everywhere),
    ] {
        put(&mut index, mesh(mode));
        assert_eq!(
            ["any", "tagged", "listed"].map(|name| reachable(&index, name)),
            expected,
            "{mode}"
        );
    }

    index.apply([(ResourceKey::new("HostnameGenerator", "", "g"), None)]);
    assert_eq!(reachable(&index, "any"), "blue.mesh:80");
    assert_eq!(
        view(&index, "any").hostnames.len(),
        2,
        "the VIP still routes"
    );
    index.apply([(service.key, None)]);
    assert_eq!(view(&index, "any").hostnames.len(), 1);
}

#[test]
fn sidecar_is_affected_only_by_services_that_its_routes_match() {
    let mut index = fixture();
    let service = |port: u16| {
        resource(&format!(
            "{{type: MeshService, name: real, spec: {{ports: [{{port: {port}}}]}}}}"
        ))
    };
    let route = "{type: MeshTCPRoute, name: r, spec: {targetRef: {kind: Mesh}, to: [{targetRef: {kind: MeshService, name: blue}, \
                 rules: [{default: {backendRefs: [{kind: MeshService, name: real, port: 1}]}}]}]}}";
    put(&mut index, service(1));
    put(&mut index, resource(route));
    assert!(put(&mut index, service(2)).contains(&"tagged".to_owned()));
    let other = resource("{type: MeshService, name: other, spec: {ports: [{port: 1}]}}");
    assert!(!put(&mut index, other).contains(&"tagged".to_owned()));
}

#[test]
fn cluster_ip_routes_to_generated_mesh_service() {
    let mut index = fixture();
    let target = |index: &Index, name: &str| {
        let addresses = view(index, name).addresses;
        addresses[&"10.96.0.3:80".parse::<std::net::SocketAddr>().unwrap()]
            .service
            .to_string()
    };
    let kubernetes = "{type: KubernetesService, name: shop.sales, spec: {clusterIPs: [10.96.0.3], ports: [{port: 80, service: blue}], \
                      meshServices: [{mesh: default, name: shop, namespace: sales, labels: {}, spec: {}}]}}";
    put(&mut index, resource(kubernetes));
    put(&mut index, mesh("Exclusive"));
    assert_eq!(target(&index, "any"), "blue");
    let service = "{type: MeshService, name: shop.sales, labels: {kuma.io/display-name: shop, k8s.kuma.io/namespace: sales}, \
                   spec: {ports: [{port: 80}]}}";
    assert!(put(&mut index, resource(service)).contains(&"any".to_owned()));
    assert_eq!(target(&index, "any"), "default_shop_sales__msvc_80");
    assert_eq!(target(&index, "tagged"), "blue");
    put(&mut index, mesh("ReachableBackends"));
    assert_eq!(target(&index, "any"), "blue");
}
