//! Forwarding of Gateway API objects, and their status.

mod edge_policies;
pub(crate) mod fixture;
mod scale;

use std::time::Duration;

use torii_auth::tls::Ca;

use self::fixture::{gateway, route, route_field, service};
use crate::fixture::{Fixture, condition};

const PARENTS: &str = "get httproute web -o jsonpath={.status.parents[*].parentRef.name}";
const PATCH_PARENTS: &str =
    "patch httproute web --subresource=status --type=json --patch-file=/dev/stdin";

#[test]
#[ignore = "needs Kubernetes, Go"]
fn kinds_are_picked_up_when_their_crds_are_installed() {
    let fixture = Fixture::running(40);
    let apply_kuma_kind = |name: &str, port| {
        fixture.apply(&crate::fixture::gateway(name, port, ""));
        let accepted = condition(&format!("meshgateway {name}"), "Accepted", "status");
        fixture.wait_for_output(&accepted, "True");
    };
    apply_kuma_kind("without", 8081);

    // The standard channel of 1.5 has no TCPRoute.
    fixture.install_gateway_api("v1.5.1");
    fixture.apply_class("torii");
    let listener = "{ name: tcp, port: 9000, protocol: TCP }";
    fixture.apply(&(gateway("edge", "torii", listener) + &route("default/web", "edge")));
    fixture.wait_for_output(&route_field("web", "Accepted", "status"), "True");
    apply_kuma_kind("older", 8082);

    fixture.install_gateway_api("v1.7.1");
    fixture.apply(
        "---
{ apiVersion: gateway.networking.k8s.io/v1, kind: TCPRoute, metadata: { name: db },
  spec: { parentRefs: [{ name: edge }], rules: [{ backendRefs: [{ name: db, port: 1 }] }] } }",
    );
    let attached = "get gateway edge -o jsonpath={.status.listeners[*].attachedRoutes}";
    fixture.wait_for_output(attached, "1 1");
    apply_kuma_kind("newer", 8083);
}

#[test]
#[ignore = "needs Kubernetes, Go"]
fn route_status_follows_parents_and_keeps_entries_of_other_controllers() {
    let mut fixture = Fixture::with_gateway_api(41);
    fixture.apply_class("torii-global");
    let gateways = [
        ("second", "torii"),
        ("world", "torii-global"),
        ("foreign", "other"),
    ];
    fixture.apply(
        &gateways
            .map(|(name, class)| gateway(name, class, ""))
            .concat(),
    );
    for (parent, expected) in [
        ("edge", "edge"),
        ("second", "second"),
        ("none", ""),
        ("edge", "edge"),
    ] {
        fixture.apply(&route("default/web", parent));
        fixture.wait_for_output(PARENTS, expected);
    }
    fixture.stop("kube-10");
    fixture.apply(&route("default/web", "none"));
    fixture.start_controllers();
    fixture.wait_for_output(PARENTS, "");
    fixture.wait_for(
        || fixture.zone("get httproutes", ""),
        |list| !list.contains("web"),
    );

    // The zone's controller, the global's and another one each own an entry. The other one's is
    // rewritten after each edit, while Torii's writes are in flight.
    let foreign = |operation: &str, edit: u32| {
        format!(
            "[{{ op: {operation}, path: /status/parents/0, value: {{ parentRef: {{ name: foreign }}, controllerName: example.com/other,
               conditions: [{{ type: Accepted, status: 'True', reason: Accepted, message: edit-{edit}, lastTransitionTime: '2020-01-01T00:00:00Z' }}] }} }}]"
        )
    };
    fixture.kubectl(PATCH_PARENTS, &foreign("add", 0)).unwrap();
    let message = "get httproute web -o jsonpath={.status.parents[0].conditions[0].message}";
    for edit in 1..=50 {
        let route = route("default/web", "edge foreign world");
        fixture.apply(&route.replace("/plain", &format!("/{edit}")));
        assert_eq!(fixture.run(message), format!("edit-{}", edit - 1));
        fixture
            .kubectl(PATCH_PARENTS, &foreign("replace", edit))
            .unwrap();
    }
    let generation = fixture.run("get httproute web -o jsonpath={.metadata.generation}");
    let observed = route_field("web", "Accepted", "observedGeneration");
    fixture.wait_for_output(&observed, &format!("{generation} {generation}"));
    assert_eq!(fixture.run(message), "edit-50");
    assert_eq!(fixture.run(PARENTS).split(' ').count(), 3);
}

#[test]
#[ignore = "needs Kubernetes, Envoy, Go"]
fn zone_follows_namespace_labels_services_and_secrets() {
    let mut fixture = Fixture::with_gateway_api(42);
    fixture.start_gateway_proxy();
    fixture.run("create namespace team");
    fixture.apply(&route("team/web", "edge"));
    let accepted = route_field("web -n team", "Accepted", "reason");
    for (label, reason, code) in [
        ("other=yes", "NotAllowedByListeners", 404),
        ("routes=yes", "Accepted", 302),
        ("routes-", "NotAllowedByListeners", 404),
        ("routes=yes", "Accepted", 302),
    ] {
        fixture.run(&format!("label namespace team {label}"));
        fixture.wait_for_output(&accepted, reason);
        fixture.wait_for_response("web", "/plain", code);
    }
    fixture.wait_for_output(
        &route_field("web -n team", "torii.io/Served", "reason"),
        "BackendUnavailable",
    );

    let resolved = route_field("web -n team", "ResolvedRefs", "reason");
    fixture.wait_for_output(&resolved, "BackendNotFound");
    fixture.wait_for_response("web", "/backend", 500);
    fixture.apply(&(service("team/web", 1) + &service("team/unused", 2)));
    fixture.wait_for_output(&resolved, "ResolvedRefs");
    for condition in ["torii.io/Served", "Programmed"] {
        fixture.wait_for_output(&route_field("web -n team", condition, "status"), "True");
    }
    let services = || fixture.zone("get backendservices -o json", "");
    let stored = fixture.wait_for(services, |list| list.contains("192.0.2.1"));
    assert!(!stored.contains("unused"), "{stored}");
    // A change that is made directly in the zone is undone.
    fixture.zone("delete backendservice web.team", "").unwrap();
    fixture.wait_for(services, |list| list.contains("192.0.2.1"));

    let now = torii_runtime::clock::now();
    let day = Duration::from_secs(86_400);
    let ca = Ca::generate("ca", now).unwrap();
    let site = ca.issue("site", ["web.test"], day, now).unwrap();
    std::fs::write(fixture.path("site.crt"), site.certificate_pem).unwrap();
    std::fs::write(fixture.path("site.key"), site.key_pem).unwrap();
    fixture.run("create secret tls site -n team --cert=site.crt --key=site.key");
    let https = "{ name: https, port: 8443, protocol: HTTPS, tls: { certificateRefs: [{ name: site, namespace: team }] } }";
    fixture.apply(&gateway("edge", "torii", https));
    let resolved = "get gateway edge -o jsonpath={.status.listeners[1].conditions[?(@.type=='ResolvedRefs')].reason}";
    let secrets = || fixture.zone("get tlssecrets", "");
    fixture.wait_for_output(resolved, "RefNotPermitted");
    assert!(!secrets().unwrap().contains("site"));
    fixture.apply(
        "---
{ apiVersion: gateway.networking.k8s.io/v1, kind: ReferenceGrant, metadata: { name: site, namespace: team },
  spec: { from: [{ group: gateway.networking.k8s.io, kind: Gateway, namespace: default }], to: [{ group: '', kind: Secret }] } }",
    );
    fixture.wait_for_output(resolved, "ResolvedRefs");
    fixture.run("delete referencegrant site -n team");
    fixture.wait_for(secrets, |list| !list.contains("site"));
}
