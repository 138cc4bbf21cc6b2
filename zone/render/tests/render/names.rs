//! Configuration of a proxy to which the kernel leads its application's connections: names, and the listeners behind them.

use std::net::Ipv6Addr;

use serde_json::{Value, json};

use torii_render::{DataplaneFeatures, DnsMode, Rendered, TypeUrl};

use crate::sidecar::rendered_for;
use crate::support::{self, of_type};

const WEB: &str = "type: Dataplane
name: web
networking:
  address: 10.0.0.1
  inbound: [{port: 80, tags: {kuma.io/service: web, kuma.io/protocol: http}}]
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
";
const SITE: &str = "type: Dataplane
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

/// Names have IPv6 addresses, too.
const RANGES: &str = r#"type: Config
name: torii-address-ranges
config: '[{"network":"240.0.0.0/8"},{"network":"fd00:240::/64"}]'
"#;

fn socket() -> DataplaneFeatures {
    DataplaneFeatures {
        resolver: Some(DnsMode::Socket("/w/kuma-mesh-metric-config.sock".into())),
        ..DataplaneFeatures::default()
    }
}

fn clean(program: &DataplaneFeatures, documents: &[&str]) -> Rendered {
    let rendered = rendered_for(program, documents);
    assert_eq!(
        (rendered.errors.len(), rendered.notes.len()),
        (0, 0),
        "{rendered:?}"
    );
    rendered
}

/// The document that the program reads.
fn document(rendered: &Rendered) -> Value {
    let listener = of_type(&rendered.parts, TypeUrl::Listener)["_kuma:dynamicconfig"].take();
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

/// The address of a name.
fn address(document: &Value, name: &str) -> String {
    let mut records = document["records"].as_array().unwrap().iter();
    let record = records.find(|record| record["name"] == name);
    let record = record.unwrap_or_else(|| panic!("{name} is not in {document}"));
    record["ips"][0].as_str().unwrap().to_owned()
}

/// The session that sends it knows it by that name.
#[test]
fn the_names_come_in_a_table_of_a_known_name() {
    let parts = torii_render::lasting_sidecar(&clean(&socket(), &[WEB, SITE]).parts);
    let table = parts
        .get(TypeUrl::Route, torii_render::NAMES_TABLE)
        .unwrap();
    assert!(String::from_utf8_lossy(&table.body).contains("web.mesh"));
}

#[test]
fn each_name_has_an_address_and_the_address_a_listener() {
    let rendered = clean(&socket(), &[WEB, SITE]);
    let document = document(&rendered);
    let names = document["records"].as_array().unwrap().iter();
    let names: Vec<_> = names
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
    assert_eq!(document["ttl"], 30);
    let mut listeners = of_type(&rendered.parts, TypeUrl::Listener);
    let backend = address(&document, "my_backend.mesh");
    assert_eq!(backend, address(&document, "my.backend.mesh"));
    let listener = listeners[&format!("outbound:{backend}:80")].take();
    assert_eq!(listener["bindToPort"], false);
    let gateway = address(&document, "default.mesh");
    let listener = listeners[&format!("outbound:{gateway}:9080")].take();
    let proxy = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    let cluster = proxy["cluster"].as_str().unwrap();
    assert!(
        cluster.starts_with("xgw-") && cluster.ends_with("_beta"),
        "{cluster}"
    );
    let cluster = &of_type(&rendered.parts, TypeUrl::Cluster)[cluster];
    assert_eq!(
        cluster["transportSocket"]["typedConfig"]["sni"],
        "xgw{mesh=beta}"
    );
}

#[test]
fn whoever_may_reach_a_few_services_knows_no_other_names() {
    let few = WEB.replace("15001}", "15001, reachableServices: [xgw]}");
    let rendered = clean(&socket(), &[&few, SITE]);
    let document = document(&rendered);
    assert_eq!(document["records"].as_array().unwrap().len(), 1);
    address(&document, "default.mesh");
    let listeners = rendered.parts.of_type(TypeUrl::Listener);
    let outbound = listeners.filter(|part| part.name.starts_with("outbound:24"));
    assert_eq!(outbound.count(), 1);
}

#[test]
fn ipv6_addresses_lead_where_ipv4_addresses_do_and_only_where_ipv6_is_redirected() {
    let both = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    for (web, is_redirected) in [(WEB, false), (both.as_str(), true)] {
        let rendered = clean(&socket(), &[web, SITE, RANGES]);
        let v4 = address(&document(&rendered), "my_backend.mesh");
        let v6: Ipv6Addr = format!("fd00:240::{v4}").parse().unwrap();
        let text = document(&rendered).to_string();
        assert_eq!(text.contains(&format!("\"{v6}\"")), is_redirected, "{text}");
        let listeners = of_type(&rendered.parts, TypeUrl::Listener);
        let chains = |address: &str| {
            let listener = listeners.get(&format!("outbound:{address}:80"));
            // Names in it have the address too.
            listener.map(|listener| {
                listener["filterChains"]
                    .to_string()
                    .replace(address, "HERE")
            })
        };
        let (of_v4, of_v6) = (chains(&v4), chains(&format!("[{v6}]")));
        assert!(of_v4.is_some());
        assert_eq!(of_v6, of_v4.filter(|_| is_redirected));
    }
}

#[test]
fn an_ipv6_address_that_names_have_no_more_leads_there_for_a_while_and_is_not_told() {
    let both = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    let former = RANGES.replace("::/64\"", "::/64\",\"until\":\"2999-01-01T00:00:00Z\"");
    let rendered = clean(&socket(), &[&both, SITE, &former]);
    let document = document(&rendered);
    let v4 = address(&document, "my_backend.mesh");
    let v6: Ipv6Addr = format!("fd00:240::{v4}").parse().unwrap();
    let listeners = of_type(&rendered.parts, TypeUrl::Listener);
    assert!(listeners.contains_key(&format!("outbound:[{v6}]:80")));
    assert!(!document.to_string().contains("fd00:240:"), "{document}");
}

#[test]
fn without_names_the_program_is_told_so() {
    let none = WEB.replace("15001}", "15001, reachableServices: [nobody]}");
    let rendered = clean(&socket(), &[&none, SITE]);
    assert_eq!(document(&rendered), json!({"records": [], "ttl": 30}));
}

#[test]
fn a_proxy_without_redirection_has_no_names() {
    let line = WEB
        .lines()
        .find(|line| line.contains("transparentProxying"));
    let plain = WEB.replace(line.unwrap(), "");
    let rendered = clean(&socket(), &[&plain, SITE]);
    let listeners = rendered.parts.of_type(TypeUrl::Listener);
    let names: Vec<_> = listeners.map(|part| part.name.as_str()).collect();
    assert_eq!(names, ["inbound:10.0.0.1:80"]);
}

#[test]
fn nobody_gets_past_the_permissions_by_another_address() {
    let both = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    let first_chains = |documents: &[&str]| {
        let rendered = clean(&socket(), documents);
        let listeners = of_type(&rendered.parts, TypeUrl::Listener);
        ["ipv4", "ipv6"].map(|family| {
            let chain = &listeners[&format!("inbound:passthrough:{family}")]["filterChains"][0];
            let cluster = &chain["filters"][0]["typedConfig"]["cluster"];
            json!([chain["filterChainMatch"]["destinationPort"], cluster])
        })
    };
    let closed = |port: u32| {
        let chain = json!([port, "outbound:nowhere"]);
        [chain.clone(), chain]
    };
    assert_eq!(first_chains(&[&both, SITE]), closed(80));
    // The application's own port is a way past it, too.
    let own = both.replace("port: 80,", "port: 80, servicePort: 70,");
    assert_eq!(first_chains(&[&own, SITE]), closed(70));
    let open = SITE.replace("type: builtin}", "type: builtin, mode: PERMISSIVE}");
    assert_eq!(
        first_chains(&[&both, &open]),
        [
            json!([null, "inbound:passthrough:ipv4"]),
            json!([null, "inbound:passthrough:ipv6"])
        ]
    );
}

#[test]
fn envoy_takes_all_of_it_for_every_program() {
    let Some(envoy) = support::envoy() else {
        return;
    };
    // Many names: Envoy refuses long answers that it was not told to expect.
    let services = (0..200).map(|number| {
        format!(
            "---\ntype: Dataplane\nname: many-{number}\nnetworking: {{address: 10.0.1.{number}, \
             inbound: [{{port: 80, tags: {{kuma.io/service: service-number-{number}}}}}]}}\n"
        )
    });
    let many = format!("{SITE}{}", services.collect::<String>());
    let both = WEB.replace("15001}", "15001, ipFamilyMode: DualStack}");
    let closed = many.replacen(
        "name: default\n",
        "name: default\nnetworking: {outbound: {passthrough: false}}\n",
        1,
    );
    let port = DataplaneFeatures {
        resolver: Some(DnsMode::Port(15_054)),
        ..DataplaneFeatures::default()
    };
    for program in [socket(), port, DataplaneFeatures::default()] {
        for documents in [
            &[WEB, many.as_str()][..],
            &[both.as_str(), closed.as_str()],
            &[both.as_str(), many.as_str(), RANGES],
        ] {
            let rendered = clean(&program, documents);
            assert_eq!(
                support::refusal(&envoy, support::bootstrap(&rendered.parts)),
                None
            );
        }
    }
}
