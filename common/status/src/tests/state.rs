//! Tests the state of a resource, and its conditions.

use torii_api_types::gateway_api::reason::REJECTED;
use torii_api_types::status::PolicyEffect;
use torii_api_types::status::ProxyState::{Acknowledged, Disconnected, Pending, Rejected};
use torii_api_types::status::ServedReason::{
    BackendUnavailable, ConfigurationError, NoEvidence, NoProxies, ProxyDisconnected,
    RejectedByEnvoy, RequestsFailing, TargetNotFound, ZoneUnavailable,
};
use torii_api_types::status::ServedState::{NotServed, Unknown};
use torii_resource::gateway_api::copy_name;
use torii_resource::gateway_api::status::{ACCEPTED, PROGRAMMED, SERVED, find};
use torii_resource::meta::label;
use torii_status_proto::status::v1 as wire;

use super::*;

const HEALTHY: (ServedState, ServedReason) = (ServedState::Served, ServedReason::Served);
const WAITING: (ServedState, ServedReason) = (ServedState::Pending, ServedReason::Pending);

/// Returns the status and reason of each parent's `torii.io/Served`, which `Programmed` must repeat.
fn conditions(tracker: &StatusTracker, id: &ApiObjectId) -> Vec<String> {
    let describe = |parent: &ParentStatus| {
        assert_eq!(find(&parent.conditions, CONFIGURED), None);
        let [served, programmed] = [SERVED, PROGRAMMED].map(|name| {
            let condition = find(&parent.conditions, name).unwrap();
            format!("{:?} {}", condition.status, condition.reason)
        });
        assert_eq!(served, programmed);
        served
    };
    tracker
        .objects()
        .get(id)
        .unwrap()
        .parents
        .iter()
        .map(describe)
        .collect()
}

#[test]
fn state_follows_selected_proxies() {
    const UNSEEN: (ServedState, ServedReason) = (Unknown, ProxyDisconnected);
    let edge = |name: &str, state| gateway("edge", name, state);
    let working = || edge("a", Acknowledged);
    let starting = || ReportedProxy {
        acknowledged: 0,
        ..edge("b", Pending)
    };
    let lost = |seconds_ago: u64| ReportedProxy {
        disconnected_since_unix_ms: NOW - seconds_ago * 1000,
        ..edge("b", Disconnected)
    };
    let lost_at = |acknowledged| ReportedProxy {
        acknowledged,
        ..lost(9)
    };
    let just_lost_with_revision = ReportedProxy {
        acknowledged: REVISION,
        ..lost(1)
    };
    for (mut proxies, expected, counts) in [
        (Vec::new(), (NotServed, NoProxies), (0, 0)),
        (vec![working()], HEALTHY, (1, 1)),
        (vec![working(), edge("b", Pending)], WAITING, (1, 2)),
        (
            vec![working(), edge("b", ProxyState::Unknown)],
            (Unknown, NoEvidence),
            (1, 2),
        ),
        // A rolling update changes no state while a replica works.
        (vec![working(), starting()], HEALTHY, (1, 2)),
        (vec![working(), just_lost_with_revision], HEALTHY, (1, 2)),
        (vec![working(), lost(1)], WAITING, (1, 2)),
        // A proxy behind a partition may still serve what it has acknowledged, but nothing newer.
        (vec![working(), lost_at(REVISION)], UNSEEN, (1, 2)),
        (vec![working(), lost_at(0)], UNSEEN, (1, 2)),
        (
            vec![working(), lost(9)],
            (NotServed, ProxyDisconnected),
            (1, 2),
        ),
        (vec![starting()], WAITING, (0, 1)),
        (vec![lost(1)], (NotServed, ProxyDisconnected), (0, 1)),
    ] {
        proxies.push(gateway("internal", "c", Disconnected));
        proxies.push(sidecar("web", "default/web", Acknowledged));
        let reports = Reports::new([zone("east", proxies), zone("west", Vec::new())]);
        for resource in routes().iter().chain(&gateways()) {
            let status = reports.evaluate(resource);
            assert_eq!(summary(&status), expected, "{status:?}");
            assert_eq!((status.acknowledged, status.expected), counts, "{status:?}");
        }
    }
}

#[test]
fn route_waits_for_replica_that_has_not_reconnected_after_election() {
    let mut absent = gateway("edge", "b", Disconnected);
    (absent.acknowledged, absent.activity.responses_sent) = (0, 0);
    absent.disconnected_since_unix_ms = NOW - 30_000;
    let reports = Reports::new([east_with_proxy(absent)]);
    for route in routes() {
        assert_eq!(summary(&reports.evaluate(&route)), WAITING);
    }
}

#[test]
fn resource_names_same_cause_as_status_while_proxy_may_still_connect() {
    let mut absent = gateway("edge", "a", Disconnected);
    absent.activity.responses_sent = 0;
    absent.disconnected_since_unix_ms = NOW - 30_000;
    absent.reason =
        "has not connected since the zone control plane started or elected its leader".to_owned();
    let reports = Reports::new([zone("east", vec![absent])]);
    let in_status = &reports.status().problems[0].reason;
    for resource in routes().iter().chain(&gateways()) {
        let status = reports.evaluate(resource);
        assert_eq!(summary(&status), WAITING);
        assert!(status.problems[0].reason.ends_with(in_status), "{status:?}");
    }
}

#[test]
fn failing_backend_fails_state_conditions_gateway_and_wait() {
    let gateways = gateways();
    for route in &routes() {
        for (code, reason) in [
            (ProblemCode::NoEndpoints, BackendUnavailable),
            (ProblemCode::BackendUnresolved, BackendUnavailable),
            (ProblemCode::EndpointsFailing, BackendUnavailable),
            (ProblemCode::RequestsFailing, RequestsFailing),
        ] {
            let mut reports = Reports::new([east_with_problem(error(code, &route.key))]);
            let id = reports.set_parents(route, vec![parent("edge")]);
            let mut tracker = reports.track(gateways.iter().chain([route]));
            assert_eq!(
                summary(&status_of(&mut tracker, route)),
                (NotServed, reason)
            );
            assert_eq!(reports.wait_for(route).state, NotServed);
            if let Some(id) = id {
                assert_eq!(conditions(&tracker, &id), [format!("False {reason:?}")]);
            }
            for edge in &gateways {
                let status = status_of(&mut tracker, edge);
                assert_eq!(summary(&status), (NotServed, BackendUnavailable));
                // The route may belong to another team.
                assert!(!status.message().contains("shop"), "{status:?}");
            }
        }
    }
}

#[test]
fn backend_of_route_that_gateway_does_not_accept_does_not_fail_gateway() {
    let gateways = gateways();
    let [.., route] = &routes();
    let mut reports = Reports::new([east_with_problem(error(
        ProblemCode::NoEndpoints,
        &route.key,
    ))]);
    let refused = ParentStatus {
        conditions: vec![ApiCondition::new(
            ACCEPTED,
            false,
            "NotAllowedByListeners",
            "",
        )],
        ..parent("edge")
    };
    reports.set_parents(route, vec![refused]);
    let mut tracker = reports.track(gateways.iter().chain([route]));
    for edge in &gateways {
        assert_eq!(summary(&status_of(&mut tracker, edge)), HEALTHY);
    }
}

#[test]
fn warning_changes_no_state_unless_its_code_is_unknown_or_awaits_evidence() {
    for route in &routes() {
        for (code, expected) in [
            ("EndpointsFailing", HEALTHY),
            ("BackendUnverified", WAITING),
            ("FromTheFuture", (NotServed, ConfigurationError)),
        ] {
            let warning = ReportedProblem::from(wire::Problem {
                code: code.to_owned(),
                ..wire::Problem::default()
            });
            let reports = Reports::new([east_with_problem(warning.about(&route.key))]);
            let status = reports.evaluate(route);
            assert_eq!(summary(&status), expected, "{status:?}");
            assert_eq!(status.problems[0].code.as_str(), code);
            assert_eq!(reports.wait_for(route).state, status.state);
        }
    }
}

#[test]
fn overloaded_proxy_fails_only_its_gateway_and_routes() {
    for (service, expected) in [
        ("edge", (NotServed, RequestsFailing)),
        ("internal", HEALTHY),
    ] {
        let proxy = gateway(service, "full", Acknowledged);
        let problem = error(ProblemCode::ProxyOverloaded, &proxy.key());
        let mut zone = east_with_proxy(proxy);
        zone.problems.push(problem);
        let reports = Reports::new([zone]);
        for resource in routes().iter().chain(&gateways()) {
            let status = reports.evaluate(resource);
            assert_eq!(summary(&status), expected, "{status:?}");
        }
    }
}

#[test]
fn rejection_is_main_cause_among_several() {
    let [edge, _] = &gateways();
    let mut zone = east_with_proxy(gateway("edge", "b", Rejected));
    zone.problems
        .push(error(ProblemCode::RequestsFailing, &edge.key));
    let status = Reports::new([zone]).evaluate(edge);
    assert_eq!(summary(&status), (NotServed, RejectedByEnvoy));
    assert!(
        status
            .message()
            .ends_with("bad regex; error: zone east: broken"),
        "{status:?}"
    );
}

#[test]
fn disconnected_zone_is_listed_first_without_its_last_problems() {
    for route in &routes() {
        for (seconds_ago, expected) in [(1, WAITING), (9, (Unknown, ZoneUnavailable))] {
            let mut west = disconnected_west(seconds_ago);
            west.problems
                .push(error(ProblemCode::NoEndpoints, &route.key));
            let status = Reports::new([east(), west]).evaluate(route);
            assert_eq!(summary(&status), expected, "{status:?}");
            let zones: Vec<_> = status
                .zones
                .iter()
                .map(|zone| (zone.zone.as_str(), zone.state))
                .collect();
            assert_eq!(zones, [("west", expected.0), ("east", ServedState::Served)]);
        }
    }
}

#[test]
fn missing_gateway_is_error_unless_unreported_zone_may_have_it() {
    for resource in routes().iter().chain(&gateways()) {
        for (zone, state, errors) in [
            (zone("west", Vec::new()), NotServed, 1),
            (kuma_west(), Unknown, 0),
            (disconnected_west(61), Unknown, 0),
        ] {
            let mut tracker = Reports::new([zone]).track([resource]);
            assert_eq!(
                status_of(&mut tracker, resource).state,
                state,
                "{}",
                resource.key
            );
            assert_eq!(
                tracker.derived_problems().count(),
                errors,
                "{}",
                resource.key
            );
        }
    }
}

#[test]
fn mesh_http_route_needs_gateway_only_if_it_targets_one() {
    for (target, errors) in [
        ("kind: MeshGateway, name: edge", 0),
        ("kind: MeshGateway, name: egde", 1),
        ("kind: MeshGateway, name: edge, tags: {port: other}", 1),
        ("kind: Mesh", 0),
    ] {
        let route = parse(&format!(
            "{{type: MeshHTTPRoute, name: r, spec: {{targetRef: {{{target}}}}}}}"
        ));
        let tracker = Reports::new([east()]).track([&route]);
        assert_eq!(tracker.derived_problems().count(), errors, "{target}");
    }
}

#[test]
fn route_without_matching_listener_fails_only_if_no_gateway_has_one() {
    for route in &routes()[..2] {
        for (other_proxies, state) in [(0, ServedState::Served), (1, NotServed)] {
            let mut zone = east_with_proxy(gateway("edge", "b", Acknowledged));
            zone.problems.push(ReportedProblem {
                other_proxies,
                ..ReportedProblem::warning(ProblemCode::NoMatchingListener, "").about(&route.key)
            });
            assert_eq!(Reports::new([zone]).evaluate(route).state, state);
        }
    }
}

#[test]
fn each_parent_has_its_own_conditions() {
    let [.., route] = &routes();
    let internal = |state| east_with_proxy(gateway("internal", "b", state));
    let mut failing = internal(Acknowledged);
    failing.problems.push(ReportedProblem {
        proxy: "default/b".to_owned(),
        ..error(ProblemCode::RequestsFailing, &route.key)
    });
    let mut other_listener = parent("edge");
    other_listener.parent_ref.section_name = Some("taken".to_owned());
    other_listener.conditions = vec![ApiCondition::new(CONFIGURED, false, REJECTED, "")];
    for (zone, second, expected) in [
        (east(), parent("internal"), "False NoProxies"),
        (internal(Pending), parent("internal"), "Unknown Pending"),
        (
            internal(Disconnected),
            parent("internal"),
            "False ProxyDisconnected",
        ),
        (failing, parent("internal"), "False RequestsFailing"),
        (east(), other_listener, "False RejectedByEnvoy"),
    ] {
        let mut reports = Reports::new([zone]);
        let id = reports
            .set_parents(route, vec![parent("edge"), second])
            .unwrap();
        assert_eq!(
            conditions(&reports.track([route]), &id),
            ["True Served", expected]
        );
    }
}

#[test]
fn local_and_global_routes_of_one_name_have_separate_states() {
    let [.., route] = &routes();
    let mut copy = route.clone();
    copy.key.name = copy_name(&route.key.name);
    copy.labels.extend([
        (label::ORIGIN, "global"),
        (label::DISPLAY_NAME, "shop"),
        (label::NAMESPACE, "team"),
    ]);
    for local in [true, false] {
        let problem = ReportedProblem {
            local,
            ..error(ProblemCode::NoEndpoints, &route.key)
        };
        let mut reports = Reports::new([east_with_problem(problem)]);
        assert_eq!(summary(&reports.evaluate(route)) == HEALTHY, local);

        reports.role = ControlPlaneRole::Zone;
        let mut tracker = reports.track([route, &copy]);
        let served =
            [route, &copy].map(|resource| summary(&status_of(&mut tracker, resource)) == HEALTHY);
        assert_eq!(served, [!local, local]);
    }
}

#[test]
fn pending_becomes_unknown_after_time_limit_and_recovers() {
    for route in &routes() {
        let mut tracker = Reports::new([east()]).track([route]);
        for (seconds, revision, expected, errors) in [
            (0, 41, WAITING, 0),
            (89, 41, WAITING, 0),
            (90, 41, (Unknown, NoEvidence), 1),
            (900, 41, (Unknown, NoEvidence), 1),
            (901, REVISION, HEALTHY, 0),
        ] {
            let mut reports = Reports::new([ReportedZone { revision, ..east() }]);
            reports.now += seconds * 1000;
            tracker.update(reports.evidence());
            assert_eq!(
                summary(&status_of(&mut tracker, route)),
                expected,
                "{seconds} s"
            );
            assert_eq!(tracker.derived_problems().count(), errors, "{seconds} s");
        }
    }
}

#[test]
fn policy_is_served_only_if_it_changes_proxy() {
    let policy = &parse(TIMEOUT);
    for (proxies, has_typo, expected) in [
        (0, false, (Unknown, NoProxies)),
        (0, true, (NotServed, TargetNotFound)),
        (1, false, HEALTHY),
        (1, true, HEALTHY),
    ] {
        let effect = |proxies: u32| PolicyEffect {
            routes: 3 * proxies,
            proxies,
        };
        let mut reports = Reports::new([east(), zone("west", east().proxies)]);
        for zone in &mut reports.zones {
            zone.policy_effects
                .insert(policy.key.clone(), effect(proxies));
            let typo = ReportedProblem::warning(ProblemCode::TargetNotFound, "").about(&policy.key);
            zone.problems.extend(has_typo.then_some(typo));
        }
        let status = reports.evaluate(policy);
        assert_eq!(
            (summary(&status), status.effect),
            (expected, Some(effect(2 * proxies)))
        );
        // A policy is often applied before its target.
        let change = reports.wait_for(policy);
        assert!(change.done);
        assert_eq!(change.served_by.is_empty(), proxies == 0);
        assert_eq!(change.state == NotServed, status.state == NotServed);
    }
}

#[test]
fn policy_of_namespace_follows_only_proxies_that_it_can_configure() {
    let in_namespace = |namespace: &str, proxy| ReportedProxy {
        namespace: namespace.to_owned(),
        ..proxy
    };
    let policy = |kind: &str, spec: &str| {
        let mut policy = stored(
            ResourceKey::new(kind, "default", "mine.team"),
            spec.as_bytes(),
        );
        policy.labels.insert("k8s.kuma.io/namespace", "team");
        policy
            .labels
            .insert("kuma.io/policy-role", "workload-owner");
        policy
    };
    let of_route = r#"{"targetRef":{"kind":"HTTPRoute","name":"shop","namespace":"team"}}"#;
    for policy in [
        policy("MeshTrafficPermission", "{}"),
        policy("MeshTimeout", "{}"),
        policy("MeshTimeout", of_route),
    ] {
        for (namespace, name, counts) in [("team", "edge", true), ("bank", "merger", false)] {
            let proxies = [
                sidecar("web", "default/web", Rejected),
                gateway(name, "b", Rejected),
            ]
            .map(|proxy| in_namespace(namespace, proxy));
            let mut reports = Reports::new([zone("east", proxies.into())]);
            reports.set_parents(&routes()[2], vec![parent("edge")]);
            let status = reports.evaluate(&policy);
            let has_error = status.message().contains("bad regex");
            assert_eq!(has_error, counts, "{}, {namespace}: {status:?}", policy.key);
        }
    }
}
