use torii_resource::format::universal;

use super::*;
use crate::hostname_table::ConflictReason;

/// Targets of a mesh's names, a line each.
fn lines(sources: &HostnameSources, mesh: &str) -> Vec<String> {
    let directory = sources.directory(mesh);
    let names = directory.names().iter();
    let lines = names.flat_map(|(name, known)| {
        known.ports.iter().map(move |(port, lead)| {
            let aliases = known.aliases.iter().map(|alias| format!(" = {alias}"));
            format!(
                "{name}:{port} {}{}",
                lead.provider,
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

fn of(documents: &str) -> HostnameSources {
    HostnameSources::of(&resources(documents))
}

const SITE: &str = "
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
fn every_kind_of_name_is_there_with_its_ports() {
    let sources = of(SITE);
    assert_eq!(
        lines(&sources, "default"),
        [
            "default.mesh:8080 MeshGateway other/xgw",
            "internal.xgw.other.mesh:8081 MeshGateway other/xgw",
            "pay.example.com:80 ExternalService pay",
            "pay.example.com:443 ExternalService pay",
            "payments.mesh:80 ExternalService pay",
            "payments.mesh:443 ExternalService pay",
            "v1.web_a.virtual:81 VirtualOutbound by-version",
            "web_a.mesh:80 service Web_a = web.a.mesh",
        ]
    );
    // A mesh without anything has the names that are open to all.
    assert_eq!(lines(&sources, "empty").len(), 2);
    let names = sources.names();
    assert_eq!(names.len(), 6);
    assert!(names.contains("web_a.mesh") && !names.contains("web.a.mesh"));
}

#[test]
fn an_inbound_that_is_ignored_gives_no_name() {
    let names = |state: &str| {
        let document = format!(
            "{{type: Dataplane, mesh: default, name: a, networking: {{address: 10.0.0.1, \
             inbound: [{{port: 80, state: {state}, tags: {{kuma.io/service: web}}}}]}}}}"
        );
        of(&document).names().len()
    };
    assert_eq!((names("NotReady"), names("Ignored")), (1, 0));
}

#[test]
fn no_mesh_takes_the_name_of_anothers_service() {
    let thief = SITE
        .replace("Default.Mesh", "web_a.mesh")
        .replace("port: 8080, protocol", "port: 80, protocol");
    let sources = of(&thief);
    let directory = sources.directory("default");
    let lead = &directory.names()["web_a.mesh"].ports[&80];
    assert_eq!(lead.provider, HostnameProvider::Service(Arc::from("Web_a")));
    let [loss] = directory.losses() else {
        panic!("{:?}", directory.losses())
    };
    assert_eq!(loss.reason, ConflictReason::Taken(lead.provider.clone()));
    assert_eq!(loss.provider.to_string(), "MeshGateway other/xgw");
    // Whoever has no such service gets there.
    let elsewhere = sources.directory("empty");
    let lead = &elsewhere.names()["web_a.mesh"].ports[&80];
    assert_eq!(lead.provider, loss.provider);
}

#[test]
fn no_mesh_takes_the_alias_of_anothers_service() {
    let sources = of(&SITE.replace("Default.Mesh", "web.a.mesh"));
    let directory = sources.directory("default");
    assert!(!directory.names().contains_key("web.a.mesh"));
    assert_eq!(*directory.names()["web_a.mesh"].aliases[0], *"web.a.mesh");
    let [loss] = directory.losses() else {
        panic!("{:?}", directory.losses())
    };
    assert_eq!(loss.provider.to_string(), "MeshGateway other/xgw");
    assert!(
        sources
            .directory("empty")
            .names()
            .contains_key("web.a.mesh")
    );
}

#[test]
fn of_services_that_are_spelt_alike_the_exact_one_has_the_name_and_the_others_are_told() {
    let mut sources = HostnameSources::default();
    for service in ["Backend", "backend", "a_b", "a.b"] {
        sources.instance("default", &of_service(service), 80);
    }
    assert_eq!(
        lines(&sources, "default"),
        [
            "a.b.mesh:80 service a.b",
            "a_b.mesh:80 service a_b",
            "backend.mesh:80 service backend"
        ]
    );
    let directory = sources.directory("default");
    let losers = directory.losses().iter();
    let losers: Vec<_> = losers.map(|loss| loss.provider.to_string()).collect();
    assert_eq!(losers, ["service Backend", "service a_b"]);
}

#[test]
fn whoever_gives_one_name_to_two_services_is_told_so() {
    let constant = SITE.replace("{{.version}}.{{.service}}.virtual", "all.virtual");
    let mut sources = of(&constant);
    let mut other = of_service("other");
    other.insert("version".to_owned(), "v1".to_owned());
    sources.instance("default", &other, 80);
    let directory = sources.directory("default");
    assert!(!directory.losses().is_empty());
    for loss in directory.losses() {
        assert_eq!(loss.reason, ConflictReason::Shared);
        assert_eq!(loss.provider.to_string(), "VirtualOutbound by-version");
    }
}

#[test]
fn what_dns_cannot_carry_is_told_and_costs_nothing_else() {
    let mut sources = of(SITE);
    let long = "x".repeat(64);
    sources.instance("default", &of_service(&long), 80);
    let directory = sources.directory("default");
    assert_eq!(directory.names().len(), 6);
    assert_eq!(directory.losses()[0].reason, ConflictReason::NoName);
    assert!(!sources.names().iter().any(|name| name.contains(&long)));
}

#[test]
fn the_order_of_resources_makes_no_difference() {
    let mut documents = resources(SITE);
    let one = HostnameSources::of(&documents);
    documents.reverse();
    assert_eq!(one, HostnameSources::of(&documents));
}

#[test]
fn a_virtual_outbound_without_any_name_is_told() {
    let lost = |document: &str| -> Vec<String> {
        let directory = of(document).directory("default");
        let losses = directory.losses().iter();
        losses
            .map(|loss| format!("{}: {}", loss.provider, loss.reason))
            .collect()
    };
    assert!(lost(SITE).is_empty(), "one service has the tag");
    let other = SITE.replace("{name: version}", "{name: version, tagKey: release}");
    let [told] = &lost(&other)[..] else { panic!() };
    assert!(
        told.starts_with("VirtualOutbound by-version: it gives no name to anything, as to "),
        "{told}"
    );
    assert!(told.contains("no tag release"), "{told}");
    let other = SITE.replace("{{.version}}", "{{.version | lower}}");
    assert!(lost(&other)[0].contains("names of parameters"));
}

/// Applications that ask while a service is replaced are to be refused, not to learn that there is no such name.
#[test]
fn the_name_of_a_virtual_outbound_leads_to_nobody_after_its_last_instance() {
    let by_service = SITE.replace("{{.version}}.{{.service}}", "{{.service}}");
    let rules = by_service
        .split("---")
        .filter(|one| !one.contains("Dataplane"));
    let mut sources = of(&rules.collect::<Vec<_>>().join("---"));
    let before = lines(&sources, "default");
    let lease = |name: &str| crate::VipLease {
        name: Arc::from(name),
        unused_since: None,
        lingers: false,
        origin: HostnameOrigin::default(),
    };
    let mut leases = VipLeases::default();
    for (host, name) in [(2, "web_a.virtual"), (3, "elsewhere.example.com")] {
        leases.put([240, 1, 1, host].into(), Some(lease(name)));
        sources.departed(&Arc::from(name), &leases);
    }
    let told = lines(&sources, "default");
    let new: Vec<_> = told.iter().filter(|line| !before.contains(line)).collect();
    assert_eq!(
        new,
        ["web_a.virtual:81 service web_a, which nobody has any more"]
    );
    assert!(
        !lines(&sources, "other")
            .iter()
            .any(|line| line.contains("virtual")),
        "it is another mesh's"
    );
    // Nobody has said yet that it is not used any more.
    leases.put([240, 1, 1, 1].into(), Some(lease("web_b.virtual")));
    for service in ["web_b", "web_c"] {
        sources.just_departed(&Arc::from(service), &leases);
    }
    let now = lines(&sources, "default");
    let new: Vec<_> = now.iter().filter(|line| !told.contains(line)).collect();
    assert_eq!(
        new,
        ["web_b.virtual:81 service web_b, which nobody has any more"]
    );
}

#[test]
fn localhost_is_never_a_name_of_the_mesh() {
    let site = SITE
        .replace("pay.example.com", "localhost")
        .replace("Default.Mesh", "LocalHost")
        .replace(".virtual", ".localhost");
    let sources = of(&site);
    let (names, told) = (sources.names(), lines(&sources, "default"));
    let all = format!("{names:?} {told:?}");
    assert!(!all.contains("localhost"), "{all}");
    assert!(names.contains("payments.mesh"));
    // An ExternalService has only said where it is.
    let directory = sources.directory("default");
    let losers = directory.losses().iter();
    let losers: Vec<_> = losers.map(|loss| loss.provider.to_string()).collect();
    assert_eq!(
        losers,
        ["VirtualOutbound by-version", "MeshGateway other/xgw"]
    );
}
