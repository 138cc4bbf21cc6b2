use torii_resource::format::universal;

use super::*;
use crate::hostname_table::ConflictReason;

/// Returns one line per target in the hostname table of `mesh`.
fn table_lines(sources: &HostnameSources, mesh: &str) -> Vec<String> {
    let table = sources.hostname_table(mesh);
    let lines = table.names().iter().flat_map(|(name, hostname)| {
        hostname.ports.iter().map(move |(port, target)| {
            let aliases = hostname.aliases.iter().map(|alias| format!(" = {alias}"));
            format!(
                "{name}:{port} {}{}",
                target.provider,
                aliases.collect::<String>()
            )
        })
    });
    lines.collect()
}

fn resources(documents: &str) -> Vec<Resource> {
    let documents = universal::parse(documents, "test").unwrap();
    let resources = documents.into_iter().map(|document| Resource {
        key: document.resource.key,
        labels: document.resource.labels,
        spec: document.resource.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    resources.collect()
}

fn parse_sources(documents: &str) -> HostnameSources {
    HostnameSources::from_resources(&resources(documents))
}

const RESOURCES: &str = "
type: Dataplane
mesh: default
name: web-1
networking:
  address: 10.0.0.1
  inbound:
  - {port: 8080, tags: {kuma.io/service: Web_a, version: v1}}
---
type: ExternalService
mesh: default
name: pay
tags: {kuma.io/service: payments, kuma.io/protocol: http}
networking: {address: 'pay.example.com:443'}
---
type: MeshGateway
mesh: other
name: xgw
selectors: [{match: {kuma.io/service: gw}}]
conf:
  listeners:
  - {port: 8080, protocol: HTTP, hostname: Default.Mesh, crossMesh: true}
  - {port: 8081, protocol: HTTP, crossMesh: true}
  - {port: 8082, protocol: HTTP}
---
type: VirtualOutbound
mesh: default
name: by-version
selectors: [{match: {kuma.io/service: '*'}}]
conf:
  host: '{{.version}}.{{.service}}.virtual'
  port: '81'
  parameters: [{name: service, tagKey: kuma.io/service}, {name: version}]
";

#[test]
fn table_lists_all_hostname_kinds_with_ports() {
    let sources = parse_sources(RESOURCES);
    assert_eq!(
        table_lines(&sources, "default"),
        [
            "default.mesh:8080 MeshGateway other/xgw",
            &format!(
                "internal.xgw.other.mesh:8081 MeshGateway other/xgw = internal.{}.other.mesh",
                torii_resource::name::hashed("other", "xgw", &[])
            ),
            "pay.example.com:80 ExternalService pay",
            "pay.example.com:443 ExternalService pay",
            "payments.mesh:80 ExternalService pay",
            "payments.mesh:443 ExternalService pay",
            "v1.web_a.virtual:81 VirtualOutbound by-version",
            "web_a.mesh:80 service Web_a = web.a.mesh",
        ]
    );
    // An empty mesh has only the cross-mesh hostnames.
    assert_eq!(table_lines(&sources, "empty").len(), 2);
    let names = sources.names();
    assert_eq!(names.len(), 6);
    assert!(names.contains("web_a.mesh") && !names.contains("web.a.mesh"));
}

#[test]
fn ignored_inbound_defines_no_hostname() {
    let names = |state: &str| {
        let document = format!(
            "{{type: Dataplane, mesh: default, name: a, networking: {{address: 10.0.0.1, \
             inbound: [{{port: 80, state: {state}, tags: {{kuma.io/service: web}}}}]}}}}"
        );
        parse_sources(&document).names().len()
    };
    assert_eq!((names("NotReady"), names("Ignored")), (1, 0));
}

#[test]
fn cross_mesh_gateway_cannot_take_service_hostname() {
    let hijacked = RESOURCES
        .replace("Default.Mesh", "web_a.mesh")
        .replace("port: 8080, protocol", "port: 80, protocol");
    let sources = parse_sources(&hijacked);
    let table = sources.hostname_table("default");
    let target = &table.names()["web_a.mesh"].ports[&80];
    assert_eq!(
        target.provider,
        HostnameProvider::Service(Arc::from("Web_a"))
    );
    let [conflict] = table.conflicts() else {
        panic!("{:?}", table.conflicts())
    };
    assert_eq!(
        conflict.reason,
        ConflictReason::Taken(target.provider.clone())
    );
    assert_eq!(conflict.provider.to_string(), "MeshGateway other/xgw");
    // In a mesh without that service, the hostname resolves to the gateway.
    let other_table = sources.hostname_table("empty");
    let target = &other_table.names()["web_a.mesh"].ports[&80];
    assert_eq!(target.provider, conflict.provider);
}

#[test]
fn cross_mesh_gateway_cannot_take_service_alias() {
    let sources = parse_sources(&RESOURCES.replace("Default.Mesh", "web.a.mesh"));
    let table = sources.hostname_table("default");
    assert!(!table.names().contains_key("web.a.mesh"));
    assert_eq!(*table.names()["web_a.mesh"].aliases[0], *"web.a.mesh");
    let [conflict] = table.conflicts() else {
        panic!("{:?}", table.conflicts())
    };
    assert_eq!(conflict.provider.to_string(), "MeshGateway other/xgw");
    assert!(
        sources
            .hostname_table("empty")
            .names()
            .contains_key("web.a.mesh")
    );
}

#[test]
fn exact_service_name_wins_and_collisions_are_reported() {
    let mut sources = HostnameSources::default();
    for service in ["Backend", "backend", "a_b", "a.b"] {
        sources.add_instance("default", &service_tags(service), 80);
    }
    assert_eq!(
        table_lines(&sources, "default"),
        [
            "a.b.mesh:80 service a.b",
            "a_b.mesh:80 service a_b",
            "backend.mesh:80 service backend"
        ]
    );
    let table = sources.hostname_table("default");
    let losers: Vec<_> = table
        .conflicts()
        .iter()
        .map(|conflict| conflict.provider.to_string())
        .collect();
    assert_eq!(losers, ["service Backend", "service a_b"]);
}

#[test]
fn hostname_generated_for_two_services_is_reported() {
    let constant = RESOURCES.replace("{{.version}}.{{.service}}.virtual", "all.virtual");
    let mut sources = parse_sources(&constant);
    let mut other = service_tags("other");
    other.insert("version".to_owned(), "v1".to_owned());
    sources.add_instance("default", &other, 80);
    let table = sources.hostname_table("default");
    assert!(!table.conflicts().is_empty());
    for conflict in table.conflicts() {
        assert_eq!(conflict.reason, ConflictReason::Ambiguous);
        assert_eq!(conflict.provider.to_string(), "VirtualOutbound by-version");
    }
}

#[test]
fn invalid_dns_name_is_reported_without_affecting_others() {
    let mut sources = parse_sources(RESOURCES);
    let long = "x".repeat(64);
    sources.add_instance("default", &service_tags(&long), 80);
    let table = sources.hostname_table("default");
    assert_eq!(table.names().len(), 6);
    assert_eq!(table.conflicts()[0].reason, ConflictReason::InvalidDnsName);
    assert!(!sources.names().iter().any(|name| name.contains(&long)));
}

#[test]
fn sources_are_independent_of_resource_order() {
    let mut documents = resources(RESOURCES);
    let forward = HostnameSources::from_resources(&documents);
    documents.reverse();
    assert_eq!(forward, HostnameSources::from_resources(&documents));
}

#[test]
fn virtual_outbound_without_hostnames_is_reported() {
    let conflict_messages = |document: &str| -> Vec<String> {
        let table = parse_sources(document).hostname_table("default");
        table
            .conflicts()
            .iter()
            .map(|conflict| format!("{}: {}", conflict.provider, conflict.reason))
            .collect()
    };
    assert!(
        conflict_messages(RESOURCES).is_empty(),
        "one service has the tag"
    );
    let other = RESOURCES.replace("{name: version}", "{name: version, tagKey: release}");
    let [message] = &conflict_messages(&other)[..] else {
        panic!()
    };
    assert!(
        message.starts_with("VirtualOutbound by-version: generates no hostname for any selected service, for example "),
        "{message}"
    );
    assert!(message.contains("tag release is missing"), "{message}");
    let other = RESOURCES.replace("{{.version}}", "{{.version | lower}}");
    assert!(conflict_messages(&other)[0].contains("use only plain parameters"));
}

/// While a service is being replaced, clients should get a connection error rather than NXDOMAIN.
#[test]
fn virtual_outbound_hostname_lingers_after_last_instance() {
    let by_service = RESOURCES.replace("{{.version}}.{{.service}}", "{{.service}}");
    let rules = by_service
        .split("---")
        .filter(|document| !document.contains("Dataplane"));
    let mut sources = parse_sources(&rules.collect::<Vec<_>>().join("---"));
    let before = table_lines(&sources, "default");
    let lease = |name: &str| crate::VipLease {
        name: Arc::from(name),
        unused_since: None,
        lingers: false,
        origin: HostnameOrigin::default(),
    };
    let mut leases = VipLeases::default();
    for (host, name) in [(2, "web_a.virtual"), (3, "elsewhere.example.com")] {
        leases.put([240, 1, 1, host].into(), Some(lease(name)));
        sources.add_lingering(&Arc::from(name), &leases);
    }
    let after = table_lines(&sources, "default");
    let new: Vec<_> = after.iter().filter(|line| !before.contains(line)).collect();
    assert_eq!(new, ["web_a.virtual:81 service web_a (removed)"]);
    assert!(
        !table_lines(&sources, "other")
            .iter()
            .any(|line| line.contains("virtual")),
        "the hostname belongs to another mesh"
    );
    // This lease is not marked as unused yet.
    leases.put([240, 1, 1, 1].into(), Some(lease("web_b.virtual")));
    for service in ["web_b", "web_c"] {
        sources.add_removed_service(&Arc::from(service), &leases);
    }
    let now = table_lines(&sources, "default");
    let new: Vec<_> = now.iter().filter(|line| !after.contains(line)).collect();
    assert_eq!(new, ["web_b.virtual:81 service web_b (removed)"]);
}

#[test]
fn localhost_is_never_mesh_hostname() {
    let documents = RESOURCES
        .replace("pay.example.com", "localhost")
        .replace("Default.Mesh", "LocalHost")
        .replace(".virtual", ".localhost");
    let sources = parse_sources(&documents);
    let names = sources.names();
    let after = table_lines(&sources, "default");
    let all = format!("{names:?} {after:?}");
    assert!(!all.contains("localhost"), "{all}");
    assert!(names.contains("payments.mesh"));
    // For an ExternalService, localhost is only its address, so no conflict is reported.
    let table = sources.hostname_table("default");
    let losers: Vec<_> = table
        .conflicts()
        .iter()
        .map(|conflict| conflict.provider.to_string())
        .collect();
    assert_eq!(
        losers,
        ["VirtualOutbound by-version", "MeshGateway other/xgw"]
    );
}

/// Returns the sources of ExternalServices, given their names and addresses from oldest to newest.
fn external_sources(services: &[(&str, &str)]) -> HostnameSources {
    let all = services.iter().zip(1..).flat_map(|((name, address), age)| {
        let mut all = resources(&format!(
            "{{type: ExternalService, name: {name}, tags: {{kuma.io/service: {name}}}, networking: {{address: '{address}'}}}}"
        ));
        all[0].created.revision = torii_resource::Revision(age);
        all
    });
    HostnameSources::from_resources(&all.collect::<Vec<_>>())
}

#[test]
fn port_80_of_external_host_stays_with_oldest_service() {
    let owner = |second: &str| {
        let sources = external_sources(&[("partner", "api.example:8000"), ("admin", second)]);
        let table = sources.hostname_table("default");
        assert_eq!(table.conflicts(), [], "{second}");
        table.names()["api.example"].ports[&80].provider.to_string()
    };
    assert_eq!(owner("api.example:8001"), "ExternalService partner");
    assert_eq!(owner("api.example:443"), "ExternalService partner");
    assert_eq!(owner("api.example:80"), "ExternalService admin");
}

#[test]
fn newer_external_service_loses_declared_address_with_conflict() {
    for address in ["api.example:8000", "10.9.0.80:8000"] {
        let sources = external_sources(&[("partner", address), ("admin", address)]);
        let table = sources.hostname_table("default");
        let [conflict] = table.conflicts() else {
            panic!("{table:?}");
        };
        assert_eq!(conflict.provider.to_string(), "ExternalService admin");
        assert_eq!(conflict.port, 8000);
    }
}

#[test]
fn external_hostname_is_balanced_if_its_service_has_another_host() {
    let balanced = |service: &str, address: &str| {
        let sources = parse_sources(&format!(
            "{{type: ExternalService, name: a, tags: {{kuma.io/service: db}}, networking: {{address: 'a.example:80'}}}}\n---\n\
             {{type: ExternalService, name: b, tags: {{kuma.io/service: {service}}}, networking: {{address: '{address}'}}}}"
        ));
        let found = sources.balanced_hostnames("default").into_iter();
        found
            .map(|(_, host, _)| host.to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(balanced("db", "b.example:80"), ["a.example", "b.example"]);
    assert_eq!(balanced("db", "10.0.0.1:80"), ["a.example"]);
    assert!(balanced("db", "a.example:81").is_empty());
    assert!(balanced("web", "b.example:80").is_empty());
}

#[test]
fn generated_gateway_hostname_works_with_and_without_hash() {
    let hashed = torii_resource::name::hashed("shop", "gw", &[]);
    let expected = ["gw", &hashed].map(|name| format!("internal.{name}.shop.mesh"));
    // As stored under a Torii and under a Kuma global control plane.
    for name in ["gw", &hashed] {
        let sources = parse_sources(&format!(
            "{{type: MeshGateway, mesh: shop, name: {name}, labels: {{kuma.io/display-name: gw}}, \
             selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{listeners: [{{port: 80, protocol: HTTP, crossMesh: true}}]}}}}"
        ));
        let table = sources.hostname_table("default");
        let (primary, resolved) = table.names().first_key_value().unwrap();
        let names: BTreeSet<_> = [primary]
            .into_iter()
            .chain(&resolved.aliases)
            .map(ToString::to_string)
            .collect();
        assert_eq!(names, expected.clone().into());
    }
}
