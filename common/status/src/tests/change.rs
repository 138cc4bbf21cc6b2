//! Tests the rows of the table for `--wait` in `docs/reference/exit-codes.md`.

use torii_api_types::status::ProxyState::{Acknowledged, Disconnected, Pending, Rejected};

use super::*;
use crate::WriteKind::{Changed, Deleted, Unchanged};

const SECRET: &str = "{type: Secret, name: site-1, data: YQ==}";

fn lines(status: &PropagationStatus) -> Vec<String> {
    status
        .problems
        .iter()
        .map(|problem| format!("{}: {problem}", problem.severity.as_str()))
        .collect()
}

#[test]
fn route_needs_only_proxies_of_its_gateway() {
    for route in &routes() {
        for (proxy, done) in [
            (gateway("edge", "b", Disconnected), false),
            (gateway("edge", "b", Pending), false),
            (gateway("internal", "b", Disconnected), true),
            (gateway("internal", "b", Rejected), true),
            (sidecar("web", "default/web", Acknowledged), true),
            (sidecar("web", "default/web", Disconnected), true),
            (sidecar("edge", "other/web", Disconnected), true),
        ] {
            let status = Reports::new([east_with_proxy(proxy)]).wait_for(route);
            assert_eq!(status.done, done, "{}: {status:?}", route.key);
            assert_eq!(status.served_by, ["east default/a"]);
        }
    }
}

#[test]
fn policy_or_secret_needs_only_proxies_that_it_selects() {
    let tls = "{type: MeshTLS, mesh: default, name: strict, spec: {}}";
    for (yaml, write, proxy, done) in [
        (SECRET, Changed, gateway("edge", "b", Disconnected), false),
        (
            PERMISSION,
            Changed,
            sidecar("web", "default/web", Disconnected),
            false,
        ),
        (
            PERMISSION,
            Unchanged,
            sidecar("web", "default/web", Disconnected),
            true,
        ),
        (
            PERMISSION,
            Changed,
            sidecar("cart", "default/cart", Disconnected),
            true,
        ),
        (
            PERMISSION,
            Changed,
            sidecar("web", "other/web", Disconnected),
            true,
        ),
        // Only a security policy needs a sidecar that was already failing.
        (tls, Changed, sidecar("web", "default/web", Rejected), false),
        (
            TIMEOUT,
            Changed,
            sidecar("web", "default/web", Rejected),
            true,
        ),
    ] {
        let reports = Reports::new([east_with_proxy(proxy)]);
        let status = reports.propagation(&reports.write(&[(&parse(yaml), write)]));
        assert_eq!(status.done, done, "{yaml}: {status:?}");
    }
}

#[test]
fn new_rejection_fails_change_even_on_unselected_proxy() {
    let rejected = |proxy| Reports::new([east_with_proxy(proxy)]);
    let write = |resource: &Resource| Reports::new([east()]).write(&[(resource, Changed)]);
    for route in &routes() {
        let status = rejected(gateway("edge", "b", Rejected)).propagation(&write(route));
        assert!(
            status.rejected && status.settled && !status.done,
            "{status:?}"
        );
    }
    let status =
        rejected(sidecar("cart", "default/cart", Rejected)).propagation(&write(&parse(PERMISSION)));
    assert_eq!(status.state, ServedState::NotServed);
}

#[test]
fn older_rejection_fails_only_routes_that_may_use_it() {
    for (port, done) in [(8080, false), (9000, true)] {
        let mut proxy = gateway("edge", "b", Rejected);
        proxy.rejections[0].type_url =
            "type.googleapis.com/envoy.config.listener.v3.Listener".to_owned();
        proxy.rejections[0].resources = vec![format!("edge:HTTP:{port}")];
        let reports = Reports::new([east_with_proxy(proxy)]);
        assert_eq!(
            routes().map(|route| reports.wait_for(&route).done),
            [done, done, true]
        );
    }
    let reports = Reports::new([east_with_proxy(gateway("edge", "b", Rejected))]);
    // The zone tells an HTTPRoute in its conditions whether a rejection concerns it.
    assert_eq!(
        routes().map(|route| reports.wait_for(&route).done),
        [false, false, true]
    );
}

#[test]
fn older_error_fails_only_changes_that_depend_on_it() {
    let invalid = |kind: &str, mesh: &str, name: &str, listener| ReportedProblem {
        listener,
        ..error(
            ProblemCode::InvalidConfiguration,
            &ResourceKey::new(kind, mesh, name),
        )
    };
    let no_ca = error(
        ProblemCode::CaUnavailable,
        &ResourceKey::new("Mesh", "", "default"),
    );
    for (problem, fails_route, fails_secret) in [
        (
            invalid("MeshGatewayRoute", "default", "cart", None),
            false,
            false,
        ),
        (
            invalid("MeshGateway", "default", "edge", Some(0)),
            true,
            false,
        ),
        (
            invalid("MeshGateway", "default", "edge", Some(1)),
            false,
            true,
        ),
        (
            invalid("MeshGateway", "other", "edge", Some(0)),
            false,
            false,
        ),
        (invalid("Secret", "default", "site-0", None), true, false),
        (invalid("Secret", "default", "site-1", None), false, true),
        (invalid("Dataplane", "default", "a", None), true, false),
        (no_ca, true, true),
    ] {
        let reports = Reports::new([east_with_problem(problem.clone())]);
        for route in &routes()[..2] {
            assert_eq!(
                !reports.wait_for(route).done,
                fails_route,
                "{}: {problem:?}",
                route.key
            );
        }
        assert_eq!(
            !reports.wait_for(&parse(SECRET)).done,
            fails_secret,
            "{problem:?}"
        );
    }
}

#[test]
fn older_error_of_other_listener_is_warning_unless_nothing_changed() {
    let [mesh_gateway, api_gateway] = &gateways();
    let [first, second, api_route] = &routes();
    // These select all listeners.
    let [route, policy] = &["MeshHTTPRoute", "MeshTimeout"].map(|kind| {
        parse(&format!("{{type: {kind}, mesh: default, name: all, spec: {{targetRef: {{kind: MeshGateway, name: edge}}}}}}"))
    });
    for (resource, edge) in [
        (first, mesh_gateway),
        (second, mesh_gateway),
        (route, mesh_gateway),
        (policy, mesh_gateway),
        (api_route, api_gateway),
    ] {
        let problem = ReportedProblem {
            listener: Some(1),
            ..error(ProblemCode::ListenerWithoutRoutes, &edge.key)
        };
        let reports = Reports::new([east_with_problem(problem)]);
        let with_gateway =
            |write| reports.propagation(&reports.write(&[(resource, write), (edge, Unchanged)]));
        for status in [reports.wait_for(resource), with_gateway(Changed)] {
            assert!(status.done, "{}: {status:?}", resource.key);
            assert_eq!(
                lines(&status),
                [format!("warning: zone east: {}: broken", edge.key)]
            );
        }
        assert!(!with_gateway(Unchanged).done, "{}", resource.key);
    }
}

#[test]
fn new_error_in_other_resource_fails_change_that_can_cause_it() {
    use ProblemCode::{InvalidConfiguration, NoEndpoints, RequestsFailing};
    let cart = ResourceKey::new("MeshGatewayRoute", "default", "cart");
    let [route, ..] = &routes();
    let policy = &parse(PERMISSION);
    for (write, code, done) in [
        ((policy, Changed), InvalidConfiguration, false),
        ((policy, Deleted), InvalidConfiguration, false),
        ((policy, Changed), NoEndpoints, false),
        ((policy, Changed), RequestsFailing, true),
        ((route, Changed), NoEndpoints, true),
        ((route, Deleted), InvalidConfiguration, true),
    ] {
        let change = Reports::new([east()]).write(&[write]);
        let after = Reports::new([east_with_problem(error(code, &cart))]);
        let status = after.propagation(&change);
        assert_eq!(
            (status.done, status.problems.len()),
            (done, 1),
            "{write:?}: {status:?}"
        );
        assert!(change.evaluate(&after.evidence(), &[], |_| false).done);
    }
}

#[test]
fn wait_continues_while_reports_of_proxy_are_missing() {
    let problem = ReportedProblem {
        proxy: "default/a".to_owned(),
        ..error(
            ProblemCode::ReportInvalid,
            &ResourceKey::new("Dataplane", "default", "a"),
        )
    };
    for route in &routes() {
        let status = Reports::new([east_with_problem(problem.clone())]).wait_for(route);
        assert!(!status.done && !status.settled, "{}: {status:?}", route.key);
    }
}

#[test]
fn route_without_reporting_gateway_fails_and_may_recover() {
    let only_sidecar = || zone("east", vec![sidecar("web", "default/web", Acknowledged)]);
    let mut empty_west = disconnected_west(61);
    empty_west.proxies.clear();
    for route in &routes() {
        for zones in [
            vec![only_sidecar()],
            vec![only_sidecar(), empty_west.clone()],
            Vec::new(),
        ] {
            let status = Reports::new(zones).wait_for(route);
            assert!(!status.done && !status.settled, "{}: {status:?}", route.key);
            assert_eq!(status.problems[0].code, ProblemCode::NoProxies);
        }
    }
}

#[test]
fn zone_state_decides_between_skipping_waiting_and_failing() {
    let west = || zone("west", Vec::new());
    let behind = ReportedZone {
        revision: 41,
        ..west()
    };
    let rows = [
        (
            disconnected_west(61),
            disconnected_west(61),
            true,
            "error: zone west: is not connected",
        ),
        (
            kuma_west(),
            kuma_west(),
            true,
            "warning: zone west: is a Kuma zone",
        ),
        (
            disconnected_west(59),
            disconnected_west(59),
            false,
            "error: zone west: disconnected less than a minute ago",
        ),
        (
            west(),
            disconnected_west(1),
            false,
            "error: zone west: disconnected less than a minute ago",
        ),
        (
            west(),
            disconnected_west(61),
            true,
            "error: zone west: disconnected during the wait",
        ),
        (west(), behind, false, "error: zone west: is at revision 41"),
    ];
    for (before, after, settled, expected) in rows {
        let before = Reports::new([east(), before]);
        let after = Reports::new([east(), after]);
        for route in &routes() {
            let status = after.propagation(&before.write(&[(route, Changed)]));
            let lines = lines(&status);
            assert!(
                matches!(&lines[..], [line] if line.starts_with(expected)),
                "{lines:?}"
            );
            assert_eq!(
                (status.done, status.settled),
                (expected.starts_with("warning"), settled),
                "{expected}"
            );
        }
    }
}

#[test]
fn disconnected_zone_without_targeted_gateway_is_skipped() {
    let mut west = disconnected_west(61);
    west.proxies.clear();
    let reports = Reports::new([east(), west]);
    for route in &routes() {
        assert!(
            reports
                .propagation(&reports.write(&[(route, Changed)]))
                .done
        );
    }
}

#[test]
fn require_all_zones_fails_instead_of_skipping() {
    for (west, by_default) in [
        (disconnected_west(61), ServedState::Unknown),
        (kuma_west(), ServedState::Served),
    ] {
        let reports = Reports::new([east(), west]);
        for route in &routes() {
            let states = [false, true].map(|required| {
                let resources = vec![(reports.scope(route), Changed)];
                reports
                    .propagation(&Change::new(REVISION, resources, None, required))
                    .state
            });
            assert_eq!(states, [by_default, ServedState::Unknown]);
        }
    }
}

#[test]
fn revision_without_resources_needs_every_proxy_of_connected_zones() {
    let web = |state| sidecar("web", "default/web", state);
    let on_next_revision = ReportedProxy {
        acknowledged: REVISION,
        ..web(Pending)
    };
    for (zones, done) in [
        (vec![east(), disconnected_west(61)], true),
        (vec![east(), kuma_west()], true),
        (vec![east_with_proxy(on_next_revision)], true),
        (vec![east_with_proxy(web(Disconnected))], false),
        (vec![east_with_proxy(web(Rejected))], false),
        (
            vec![ReportedZone {
                revision: 41,
                ..east()
            }],
            false,
        ),
        (
            vec![ReportedZone {
                epoch: 0,
                revision: 99,
                ..east()
            }],
            false,
        ),
        (vec![zone("east", Vec::new())], false),
        (vec![kuma_west()], true),
        (Vec::new(), false),
    ] {
        let status =
            Reports::new(zones).propagation(&Change::new(REVISION, Vec::new(), None, false));
        assert_eq!(status.done, done, "{status:?}");
    }
}

#[test]
fn route_that_turns_off_another_fails_unless_written_with_gateway() {
    let [gateway, _] = gateways();
    let [old, new, _] = routes();
    let after = Reports::new([east_with_problem(error(
        ProblemCode::NoMatchingListener,
        &old.key,
    ))]);
    for (written, done) in [
        (vec![(&new, Changed)], false),
        (vec![(&new, Changed), (&gateway, Unchanged)], true),
    ] {
        let status = after.propagation(&Reports::new([east()]).write(&written));
        assert_eq!(status.done, done, "{status:?}");
    }
}

#[test]
fn change_for_only_kuma_zones_is_done_once_they_accept_it() {
    let rejecting = |kind: &str| ReportedZone {
        problems: vec![error(
            ProblemCode::SyncRejected,
            &ResourceKey::new(kind, "", ""),
        )],
        ..kuma_west()
    };
    let behind = ReportedZone {
        revision: 41,
        ..kuma_west()
    };
    for (west, done, settled) in [
        (kuma_west(), true, true),
        (behind, false, false),
        (rejecting("MeshTimeout"), false, true),
        (rejecting("MeshRetry"), true, true),
    ] {
        let reports = Reports::new([west]);
        let status = reports.propagation(&reports.write(&[(&parse(TIMEOUT), Changed)]));
        assert_eq!((status.done, status.settled), (done, settled), "{status:?}");
    }
    let reports = Reports::new([kuma_west()]);
    for route in &routes() {
        let is_kuma_kind = reports.scope(route).object.is_none();
        assert_eq!(reports.wait_for(route).done, is_kuma_kind, "{}", route.key);
    }
}

#[test]
fn difference_in_kuma_zone_fails_only_write_of_that_resource() {
    let differing = parse(TIMEOUT);
    let other = parse(SECRET);
    let problem = ReportedProblem::warning(ProblemCode::DiffersInKumaZone, "differs");
    let reports = Reports::new([
        east_with_problem(problem.about(&differing.key)),
        kuma_west(),
    ]);
    for (resources, done) in [
        (&[(&differing, Changed)][..], false),
        (&[(&differing, Unchanged)], false),
        (&[(&differing, Unchanged), (&other, Changed)], true),
        (&[(&differing, Deleted)], true),
        (&[(&other, Changed)], true),
    ] {
        let status = reports.propagation(&reports.write(resources));
        assert_eq!((status.done, status.settled), (done, true), "{status:?}");
    }
}

#[test]
fn change_is_served_with_warning_while_proxy_waits_for_dns() {
    for route in &routes() {
        let mut proxy = gateway("edge", "b", Acknowledged);
        proxy.pending_reason.push_str("partner");
        let status = Reports::new([east_with_proxy(proxy)]).wait_for(route);
        assert!(status.done, "{status:?}");
        assert!(lines(&status).concat().contains("DNS lookup"), "{status:?}");
    }
}

#[test]
fn expired_ca_does_not_block_rotation_to_valid_one() {
    let ca = parse("{type: Secret, name: ca, data: YQ==}");
    for (is_next_valid, state, done) in [
        (true, Acknowledged, true),
        (true, Pending, false),
        (false, Acknowledged, false),
    ] {
        let mut zone = east_with_problem(error(ProblemCode::CredentialInvalid, &ca.key));
        zone.proxies.push(sidecar("web", "default/web", state));
        let reports = Reports::new([zone]);
        let scopes = vec![(reports.scope(&ca).into_mesh_ca(), Changed)];
        let change = Change::new(REVISION, scopes, None, false).with_valid_next_ca(is_next_valid);
        let status = reports.propagation(&change);
        assert_eq!(status.done, done, "{status:?}");
    }
}
