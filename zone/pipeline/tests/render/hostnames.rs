//! Tests the configuration of a transparent proxy: the DNS table and the VIP listeners.

use std::net::Ipv6Addr;

use serde_json::{Value, json};

use torii_render::{DataplaneFeatures, DnsMode, Rendered, TypeUrl};

use crate::sidecar::rendered_for;
use crate::support::{self, resources_as_json};

const WEB: &str = "type: Dataplane
name: web
networking:
  address: 10.0.0.1
  inbound: [{port: 80, tags: {kuma.io/service: web, kuma.io/protocol: http}}]
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
";
const RESOURCES: &str = "type: Dataplane
name: backend
networking:
  address: 10.0.0.2
  inbound: [{port: 80, tags: {kuma.io/service: my_backend, kuma.io/protocol: http}}]
---
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Mesh
name: beta
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: beta
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf: {listeners: [{port: 9080, protocol: HTTP, crossMesh: true, hostname: Default.mesh}]}
---
type: Dataplane
mesh: beta
name: xgw-1
networking: {address: 10.0.0.3, gateway: {type: BUILTIN, tags: {kuma.io/service: xgw}}}
";

/// VIP CIDRs that include an IPv6 CIDR.
const VIP_CIDRS: &str = r#"type: Config
name: torii-address-ranges
config: '[{"network":"240.0.0.0/8"},{"network":"fd00:240::/64"}]'
"#;

fn socket_features() -> DataplaneFeatures {
    DataplaneFeatures {
        dns: Some(DnsMode::Socket("/w/kuma-mesh-metric-config.sock".into())),
        ..DataplaneFeatures::default()
    }
}

fn render_without_errors(features: &DataplaneFeatures, documents: &[&str]) -> Rendered {
    let rendered = rendered_for(features, documents);
    assert_eq!(
        (rendered.errors.len(), rendered.notes.len()),
        (0, 0),
        "{rendered:?}"
    );
    rendered
}

/// Returns the DNS table that the data plane agent reads.
fn dns_table(rendered: &Rendered) -> Value {
    let listener =
        resources_as_json(&rendered.resources, TypeUrl::Listener)["_kuma:dynamicconfig"].take();
    let manager = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    let routes = &manager["routeConfig"]["virtualHosts"][0]["routes"];
    let tag = &routes[0]["match"]["headers"][0]["stringMatch"]["exact"];
    assert_eq!(
        routes[1]["responseHeadersToAdd"][0]["header"]["value"],
        *tag
    );
    let body = routes[1]["directResponse"]["body"]["inlineString"].as_str();
    serde_json::from_str(body.unwrap()).unwrap()
}

/// Returns the VIP of a hostname.
fn vip_for(table: &Value, name: &str) -> String {
    let record = table["records"]
        .as_array()
        .unwrap()
        .iter()
        .find(|record| record["name"] == name)
        .unwrap_or_else(|| panic!("{name} is not in {table}"));
    record["ips"][0].as_str().unwrap().to_owned()
}

/// The xDS session recognizes the DNS table by this name.
#[test]
fn dns_table_uses_well_known_route_config_name() {
    let snapshot = torii_render::split_sidecar_listeners(
        &render_without_errors(&socket_features(), &[WEB, RESOURCES]).resources,
    );
    let table = snapshot
        .get(TypeUrl::Route, torii_render::DNS_TABLE_ROUTE_CONFIG)
        .unwrap();
    assert!(String::from_utf8_lossy(&table.body).contains("web.mesh"));
}

#[test]
fn each_hostname_has_vip_and_listener() {
    let rendered = render_without_errors(&socket_features(), &[WEB, RESOURCES]);
    let table = dns_table(&rendered);
    let names: Vec<_> = table["records"]
        .as_array()
        .unwrap()
        .iter()
        .map(|record| record["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "default.mesh",
            "my.backend.mesh",
            "my_backend.mesh",
            "web.mesh"
        ]
    );
    assert_eq!(table["ttl"], 30);
    let mut listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let backend = vip_for(&table, "my_backend.mesh");
    assert_eq!(backend, vip_for(&table, "my.backend.mesh"));
    let listener = listeners[&format!("outbound:{backend}:80")].take();
    assert_eq!(listener["bindToPort"], false);
    let gateway = vip_for(&table, "default.mesh");
    let listener = listeners[&format!("outbound:{gateway}:9080")].take();
    let proxy = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    let cluster = proxy["cluster"].as_str().unwrap();
    assert!(
        cluster.starts_with("xgw-") && cluster.ends_with("_beta"),
        "{cluster}"
    );
    let cluster = &resources_as_json(&rendered.resources, TypeUrl::Cluster)[cluster];
    assert_eq!(
        cluster["transportSocket"]["typedConfig"]["sni"],
        "xgw{mesh=beta}"
    );
}

#[test]
fn reachable_services_limit_hostnames() {
    let restricted = WEB.replace("15001}", "15001, reachableServices: [xgw]}");
    let rendered = render_without_errors(&socket_features(), &[&restricted, RESOURCES]);
    let table = dns_table(&rendered);
    assert_eq!(table["records"].as_array().unwrap().len(), 1);
    vip_for(&table, "default.mesh");
    let listeners = rendered.resources.of_type(TypeUrl::Listener);
    let outbound = listeners.filter(|resource| resource.name.starts_with("outbound:24"));
    assert_eq!(outbound.count(), 1);
}

#[test]
fn ipv6_vips_mirror_ipv4_only_in_dual_stack_mode() {
    let dual_stack = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    for (web, is_redirected) in [(WEB, false), (dual_stack.as_str(), true)] {
        let rendered = render_without_errors(&socket_features(), &[web, RESOURCES, VIP_CIDRS]);
        let v4 = vip_for(&dns_table(&rendered), "my_backend.mesh");
        let v6: Ipv6Addr = format!("fd00:240::{v4}").parse().unwrap();
        let text = dns_table(&rendered).to_string();
        assert_eq!(text.contains(&format!("\"{v6}\"")), is_redirected, "{text}");
        let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
        let chains = |address: &str| {
            let listener = listeners.get(&format!("outbound:{address}:80"));
            // Names inside the listener contain the address too.
            listener.map(|listener| {
                listener["filterChains"]
                    .to_string()
                    .replace(address, "HERE")
            })
        };
        let v4_chains = chains(&v4);
        let v6_chains = chains(&format!("[{v6}]"));
        assert!(v4_chains.is_some());
        assert_eq!(v6_chains, v4_chains.filter(|_| is_redirected));
    }
}

#[test]
fn previous_ipv6_vip_is_routed_but_not_advertised() {
    let dual_stack = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    let previous = VIP_CIDRS.replace("::/64\"", "::/64\",\"until\":\"2999-01-01T00:00:00Z\"");
    let rendered = render_without_errors(&socket_features(), &[&dual_stack, RESOURCES, &previous]);
    let table = dns_table(&rendered);
    let v4 = vip_for(&table, "my_backend.mesh");
    let v6: Ipv6Addr = format!("fd00:240::{v4}").parse().unwrap();
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    assert!(listeners.contains_key(&format!("outbound:[{v6}]:80")));
    assert!(!table.to_string().contains("fd00:240:"), "{table}");
}

#[test]
fn dns_table_is_empty_without_hostnames() {
    let unreachable = WEB.replace("15001}", "15001, reachableServices: [unused]}");
    let rendered = render_without_errors(&socket_features(), &[&unreachable, RESOURCES]);
    assert_eq!(dns_table(&rendered), json!({"records": [], "ttl": 30}));
}

#[test]
fn non_transparent_proxy_has_no_hostnames() {
    let line = WEB
        .lines()
        .find(|line| line.contains("transparentProxying"));
    let plain = WEB.replace(line.unwrap(), "");
    let rendered = render_without_errors(&socket_features(), &[&plain, RESOURCES]);
    let listeners = rendered.resources.of_type(TypeUrl::Listener);
    let names: Vec<_> = listeners.map(|resource| resource.name.as_str()).collect();
    assert_eq!(names, ["inbound:10.0.0.1:80"]);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_config_for_every_dns_mode() {
    let envoy = support::envoy();
    // Use many hostnames, because Envoy rejects direct responses that exceed the configured size
    // limit.
    let services = (0..200).map(|number| {
        format!(
            "---\ntype: Dataplane\nname: many-{number}\nnetworking: {{address: 10.0.1.{number}, \
             inbound: [{{port: 80, tags: {{kuma.io/service: service-number-{number}}}}}]}}\n"
        )
    });
    let many = format!("{RESOURCES}{}", services.collect::<String>());
    let dual_stack = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    let closed = many.replacen(
        "name: default\n",
        "name: default\nnetworking: {outbound: {passthrough: false}}\n",
        1,
    );
    let port = DataplaneFeatures {
        dns: Some(DnsMode::Port(15_054)),
        ..DataplaneFeatures::default()
    };
    for features in [socket_features(), port, DataplaneFeatures::default()] {
        for documents in [
            &[WEB, many.as_str()][..],
            &[dual_stack.as_str(), closed.as_str()],
            &[dual_stack.as_str(), many.as_str(), VIP_CIDRS],
        ] {
            let rendered = render_without_errors(&features, documents);
            assert_eq!(
                support::validation_error(&envoy, support::bootstrap(&rendered.resources)),
                None
            );
        }
    }
}
