//! The states of edge policies, and `--wait` for them.

use torii_api_types::gateway_api::unknown;
use torii_api_types::status::ProxyState::{Acknowledged, Disconnected, Pending};
use torii_resource::gateway_api::status::{ACCEPTED, ISSUED, KEYS_CURRENT, PROGRAMMED};

use super::*;

fn policy() -> Resource {
    let spec = br#"{"targetRefs":[{"kind":"HTTPRoute","name":"shop"}]}"#;
    stored(
        ResourceKey::new("AuthenticationPolicy", "", "jwt.team"),
        spec,
    )
}

fn with_ancestor(zone: ReportedZone, gateway: &str, conditions: Vec<ApiCondition>) -> Reports {
    let mut reports = Reports::new([zone]);
    let ancestor = ParentStatus {
        gateway: gateway.to_owned(),
        conditions,
        ..parent("edge")
    };
    reports.set_parents(&policy(), vec![ancestor]);
    reports
}

#[test]
fn policy_needs_only_the_proxies_of_its_ancestors() {
    let mut of_mesh = gateway("kuma", "b", Disconnected);
    of_mesh.tags[0].remove(GATEWAY_TAG);
    for (ancestor, proxy, done) in [
        ("team/edge", gateway("edge", "b", Acknowledged), true),
        ("team/edge", gateway("edge", "b", Pending), false),
        ("team/edge", gateway("edge", "b", Disconnected), false),
        ("team/edge", gateway("internal", "b", Disconnected), true),
        ("team/edge", of_mesh.clone(), true),
        ("kuma.io/default", of_mesh, false),
    ] {
        let reports = with_ancestor(
            east_with_proxy(proxy),
            ancestor,
            vec![ApiCondition::ok(PROGRAMMED)],
        );
        let status = reports.wait_for(&policy());
        assert_eq!(status.done, done, "{ancestor}: {status:?}");
        assert_eq!(
            reports.evaluate(&policy()).state == ServedState::Served,
            done
        );
    }
}

#[test]
fn policy_is_not_programmed_while_a_cut_off_proxy_may_lack_it() {
    let lost = |acknowledged| ReportedProxy {
        acknowledged,
        ..gateway("edge", "b", Disconnected)
    };
    for (proxy, expected) in [
        (gateway("edge", "b", Acknowledged), "True"),
        (gateway("internal", "b", Disconnected), "True"),
        (lost(REVISION - 1), "False"),
        (lost(0), "Unknown"),
    ] {
        let conditions = vec![ApiCondition::ok(PROGRAMMED)];
        let reports = with_ancestor(east_with_proxy(proxy), "team/edge", conditions);
        let tracker = reports.track([&policy()]);
        let published = tracker.objects().values().next().unwrap();
        let programmed = &published.parents[0].conditions[0];
        assert_eq!(
            format!("{:?}", programmed.status),
            expected,
            "{programmed:?}"
        );
    }
}

#[test]
fn conditions_decide_whether_a_wait_ends_and_how() {
    use ServedState::{NotServed, Served};
    let fault = |r#type, reason| ApiCondition::new(r#type, false, reason, "the cause");
    for (gateway, condition, expected) in [
        (
            "team/edge",
            unknown(ACCEPTED, "Pending", "the cause"),
            (ServedState::Pending, false, false),
        ),
        (
            "team/edge",
            unknown(ISSUED, "Pending", "the cause"),
            (ServedState::Pending, false, false),
        ),
        (
            "team/edge",
            fault(ACCEPTED, "Invalid"),
            (NotServed, false, true),
        ),
        (
            "team/edge",
            fault(PROGRAMMED, "Rejected"),
            (NotServed, false, true),
        ),
        (
            "team/edge",
            fault(KEYS_CURRENT, "FetchFailed"),
            (Served, true, true),
        ),
        (
            "team/edge",
            fault(ISSUED, "ExpiresSoon"),
            (NotServed, false, true),
        ),
        (
            "team/edge",
            fault(ISSUED, "RenewalFailed"),
            (Served, true, true),
        ),
        (
            "",
            fault(ACCEPTED, "TargetNotFound"),
            (NotServed, false, false),
        ),
    ] {
        let reports = with_ancestor(east(), gateway, vec![condition]);
        let status = reports.wait_for(&policy());
        assert_eq!(
            (status.state, status.done, status.settled),
            expected,
            "{status:?}"
        );
        assert!(
            status.problems[0].reason.contains("the cause"),
            "{status:?}"
        );
        assert_eq!(reports.evaluate(&policy()).state, expected.0);
    }
}

#[test]
fn kuma_zone_does_not_confirm_target_of_restriction() {
    let [route, ..] = routes();
    let reports = Reports::new([kuma_west()]);
    let change = reports.write(&[(&route, WriteKind::Changed)]);

    for (problem, is_sent) in [
        (
            ReportedProblem::error(ProblemCode::PolicyNotApplied, "Kuma"),
            false,
        ),
        (
            ReportedProblem::warning(ProblemCode::PolicyNotApplied, "Kuma"),
            true,
        ),
    ] {
        let mut problem = problem.about(&ResourceKey::new("ClientTrafficPolicy", "", "shop.team"));
        problem.related.push(route.key.clone());
        let mut status = reports.status();
        status.problems.push(problem);
        let evidence = Evidence::new(status, StatusMap::new(), BTreeMap::new(), NOW);
        let result = change.evaluate(&evidence, &[], |_| true);
        let is_skipped = result
            .problems
            .iter()
            .any(|problem| problem.reason.ends_with("skipped"));
        assert_eq!(is_skipped, !is_sent, "{result:?}");
        assert!(is_sent || !result.done, "{result:?}");
    }
}

#[test]
fn kuma_zone_does_not_confirm_resource_that_is_not_synced() {
    let mut disabled = parse(TIMEOUT);
    disabled
        .labels
        .extend([(torii_resource::meta::label::KDS_SYNC, "disabled")]);
    let for_gateway = stored(
        disabled.key.clone(),
        br#"{"targetRef":{"kind":"Gateway","name":"edge"}}"#,
    );
    let torii_only = stored(ResourceKey::new("RolloutStrategy", "", "slow"), b"{}");
    for resource in [disabled, for_gateway, torii_only] {
        let status = Reports::new([kuma_west()]).wait_for(&resource);
        assert!(!status.done, "{status:?}");
    }
}

#[test]
fn error_of_another_namespace_does_not_fail_a_wait() {
    let secret = parse("{type: OpaqueSecret, name: keys.bank, spec: {data: {}}}");
    for (route, is_related, is_caused) in [
        ("app.shop", false, false),
        ("app.shop", true, true),
        ("app.bank", false, true),
    ] {
        let mut problem = error(
            ProblemCode::InvalidMtls,
            &ResourceKey::new("HTTPRoute", "", route),
        );
        problem
            .related
            .extend(is_related.then(|| secret.key.clone()));
        let reports = Reports::new([east_with_problem(problem)]);
        let written = vec![(reports.scope(&secret), WriteKind::Changed)];
        let revision = secret.modified.revision.0;
        let status = reports.propagation(&Change::new(revision, written, Some(&[]), false));
        let mut errors = status.problems.iter().filter(|problem| problem.is_error());
        let is_blamed = errors.any(|problem| problem.code == ProblemCode::InvalidMtls);
        assert_eq!(is_blamed, is_caused, "{route}: {status:?}");
    }
}

#[test]
fn rejected_listener_does_not_fail_the_wait_for_a_key() {
    let secret = parse("{type: OpaqueSecret, name: keys.bank, spec: {data: {}}}");
    for (kind, is_done) in [
        ("listener.v3.Listener", true),
        ("route.v3.RouteConfiguration", false),
    ] {
        let mut proxy = gateway("edge", "b", ProxyState::Rejected);
        proxy.rejections[0].type_url = format!("type.googleapis.com/envoy.config.{kind}");
        let reports = Reports::new([east_with_proxy(proxy)]);
        let written = vec![(reports.scope(&secret), WriteKind::Changed)];
        let revision = secret.modified.revision.0;
        let status = reports.propagation(&Change::new(revision, written, Some(&[]), false));
        assert_eq!(status.done, is_done, "{kind}: {status:?}");
    }
}

/// Another team's listener can take the port of a `Host` at any time.
#[test]
fn error_of_a_host_fails_only_a_wait_for_a_resource_that_names_it() {
    let route = parse("{type: HTTPRoute, name: app.bank, spec: {parentRefs: [{name: edge}]}}");
    let code = ProblemCode::InvalidConfiguration;
    for (host, is_caused) in [("127.0.0.7", false), ("127.0.0.1", true)] {
        let problem = error(code.clone(), &ResourceKey::new("Host", "", "127.0.0.1"));
        let reports = Reports::new([east_with_problem(problem)]);
        let written = vec![(reports.scope(&route), WriteKind::Changed)];
        let change = Change::new(route.modified.revision.0, written, Some(&[]), false);
        let status = reports.propagation(&change.with_hosts([host.to_owned()].into()));
        let mut errors = status.problems.iter().filter(|problem| problem.is_error());
        let is_blamed = errors.any(|problem| problem.code == code);
        assert_eq!(is_blamed, is_caused, "{status:?}");
    }
}
