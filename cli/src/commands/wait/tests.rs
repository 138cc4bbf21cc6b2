//! Tests the rows of the exit code table in `docs/reference/exit-codes.md` that depend on the status.
//! Exit code 1 occurs before waiting and is covered by `cli/tests/e2e/bad_input.rs`.

use torii_api_types::status::{
    ControlPlaneRole, ProblemCode, ReportedGateway, ReportedListener, ReportedProblem,
    ReportedProxy, ReportedProxyType, ReportedZone, Severity, ZoneKind,
};
use torii_client::DocumentOutcome;
use torii_client::context::ControlPlaneTarget;
use torii_resource::format::universal;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{Outcome, ResourceKey};
use torii_testing::stub_server::{StubReply, StubServer};

use super::*;

/// Selects the first of the two listeners of `edge`.
const ROUTE: &str = "{type: MeshGatewayRoute, name: shop, selectors: [{match: {kuma.io/service: edge, listener: '0'}}],
    conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: shop}}]}]}}}";
const SECRET: &str = "{type: Secret, name: site-1, data: YQ==}";
const PERMISSION: &str =
    "{type: TrafficPermission, name: web, sources: [{match: {kuma.io/service: cart}}],
    destinations: [{match: {kuma.io/service: web}}]}";

fn tags(service: &str) -> Tags {
    Tags::from([(SERVICE.to_owned(), service.to_owned())])
}

/// Returns a gateway whose listener N has the Secret `site-N`.
fn gateway(service: &str, name: &str, state: ProxyState) -> ReportedProxy {
    let listener = |index: u8| {
        let mut tags = tags(service);
        tags.insert("listener".to_owned(), index.to_string());
        let secrets = vec![format!("site-{index}")];
        ReportedListener { tags, secrets }
    };
    ReportedProxy {
        r#type: ReportedProxyType::BuiltinGateway,
        gateway: Some(ReportedGateway {
            name: service.to_owned(),
            listeners: vec![listener(0), listener(1)],
        }),
        ..sidecar(service, &format!("default/{name}"), state)
    }
}

fn sidecar(service: &str, id: &str, state: ProxyState) -> ReportedProxy {
    ReportedProxy {
        id: id.to_owned(),
        state,
        tags: vec![tags(service)],
        sent: 42,
        acknowledged: 41,
        ..ReportedProxy::default()
    }
}

/// Returns a zone with a working gateway of `edge`.
fn east() -> ReportedZone {
    ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        kind: ZoneKind::Torii,
        epoch: 1,
        revision: 42,
        proxies: vec![gateway("edge", "a", ProxyState::Acknowledged)],
        ..ReportedZone::default()
    }
}

fn with_proxy(proxy: ReportedProxy) -> ReportedZone {
    let mut zone = east();
    zone.proxies.push(proxy);
    zone
}

fn with_error(code: ProblemCode, resource: &str, field: &str) -> ReportedZone {
    let (kind, name) = resource.split_once(' ').unwrap();
    let (mesh, name) = name.split_once('/').unwrap_or(("", name));
    let mut zone = east();
    zone.problems.push(ReportedProblem {
        severity: Severity::Error,
        code,
        resource: Some(ResourceKey::new(kind, mesh, name)),
        listener: (0..2).find(|index| field.starts_with(&format!("conf.listeners[{index}]"))),
        field: field.to_owned(),
        ..ReportedProblem::default()
    });
    zone
}

fn west(connected: bool, kind: &str) -> ReportedZone {
    ReportedZone {
        name: "west".to_owned(),
        connected: Some(connected),
        kind: ZoneKind::from_name(kind),
        ..ReportedZone::default()
    }
}

/// Judges a write with this outcome that takes the zones from `before` to `after`.
fn judge(
    (yaml, outcome): (&str, Outcome),
    before: &[ReportedZone],
    after: &[ReportedZone],
) -> WaitOutcome {
    let status = |zones: &[ReportedZone]| {
        let status = Status {
            zones: zones.to_vec(),
            ..Status::default()
        };
        status.evaluate([])
    };
    let resource = universal::parse(yaml, "test").unwrap().remove(0).resource;
    let outcome = DocumentOutcome {
        kind: resource.key.kind.to_string(),
        mesh: resource.key.mesh.clone(),
        name: resource.key.name.clone(),
        outcome,
        before: None,
        after: None,
    };
    let scope = ResourceScope::from_parsed(&resource);
    let target = WaitTarget::new(Baseline(status(before)), [scope], &[outcome]);
    let propagation = PropagationStatus {
        revision: 42,
        epoch: 1,
        zones: after.to_vec(),
        ..PropagationStatus::default()
    };
    let timeout = DurationArg(Duration::from_secs(30));
    target.evaluate(&propagation, &status(after), timeout)
}

/// Returns whether an update fails in a zone that was in the same state before.
fn fails_in(yaml: &str, zone: ReportedZone) -> bool {
    let zones = [zone];
    !judge((yaml, Outcome::Updated), &zones, &zones)
        .errors
        .is_empty()
}

#[test]
fn only_selected_proxies_are_judged() {
    use ProxyState::{Disconnected, Pending, Rejected};
    let rows = [
        (ROUTE, gateway("edge", "b", Disconnected), true),
        (ROUTE, gateway("edge", "b", Rejected), true),
        (ROUTE, gateway("edge", "b", Pending), true),
        (ROUTE, gateway("internal", "b", Disconnected), false),
        (ROUTE, gateway("internal", "b", Rejected), false),
        (ROUTE, sidecar("web", "default/web", Disconnected), false),
        (ROUTE, sidecar("edge", "other/web", Disconnected), false),
        (SECRET, gateway("edge", "b", Disconnected), true),
        (
            PERMISSION,
            sidecar("web", "default/web", Disconnected),
            true,
        ),
        (
            PERMISSION,
            sidecar("cart", "default/cart", Disconnected),
            false,
        ),
        (PERMISSION, sidecar("web", "other/web", Disconnected), false),
    ];
    for (yaml, proxy, fails) in rows {
        assert_eq!(
            fails_in(yaml, with_proxy(proxy.clone())),
            fails,
            "{yaml}: {proxy:?}"
        );
    }
}

#[test]
fn unchanged_policy_does_not_need_lost_sidecar() {
    let zones = [with_proxy(sidecar(
        "web",
        "default/web",
        ProxyState::Disconnected,
    ))];
    assert_eq!(
        judge((PERMISSION, Outcome::Unchanged), &zones, &zones).errors,
        []
    );
}

#[test]
fn unselected_proxy_that_rejects_the_change_fails() {
    let zone = |state| [with_proxy(sidecar("cart", "default/cart", state))];
    let (before, after) = (zone(ProxyState::Acknowledged), zone(ProxyState::Rejected));
    assert_eq!(
        judge((PERMISSION, Outcome::Updated), &before, &after)
            .errors
            .len(),
        1
    );
}

#[test]
fn existing_error_fails_only_changes_that_depend_on_it() {
    use ProblemCode::{
        CaUnavailable, EndpointsFailing as Traffic, InvalidConfiguration as Configuration,
    };
    let (edge, backend) = ("MeshGateway default/edge", "conf.tcp.rules[0].backends[0]");
    let rows = [
        (
            ROUTE,
            Traffic,
            "MeshGatewayRoute default/shop",
            backend,
            true,
        ),
        (
            ROUTE,
            Traffic,
            "MeshGatewayRoute default/cart",
            backend,
            false,
        ),
        (ROUTE, Configuration, edge, "conf.listeners[0].tls", true),
        (ROUTE, Configuration, edge, "conf.listeners[1].tls", false),
        (
            ROUTE,
            Configuration,
            "MeshGateway other/edge",
            "conf.listeners[0]",
            false,
        ),
        (ROUTE, Configuration, "Secret default/site-0", "", true),
        (ROUTE, Configuration, "Secret default/site-1", "", false),
        (ROUTE, CaUnavailable, "Mesh default", "mtls", true),
        (
            ROUTE,
            Configuration,
            "Dataplane default/a",
            "networking.address",
            true,
        ),
        (SECRET, Configuration, "Secret default/site-1", "", true),
        (
            SECRET,
            Configuration,
            edge,
            "conf.listeners[1].tls.certificates[0]",
            true,
        ),
        (
            SECRET,
            Configuration,
            edge,
            "conf.listeners[0].tls.certificates[0]",
            false,
        ),
    ];
    for (yaml, category, resource, field, fails) in rows {
        let zone = with_error(category, resource, field);
        assert_eq!(fails_in(yaml, zone), fails, "{yaml}: {resource} {field}");
    }
}

#[test]
fn new_error_in_another_resource_fails_unless_route_is_deleted() {
    let broken = [with_error(
        ProblemCode::InvalidConfiguration,
        "MeshGatewayRoute default/cart",
        "conf",
    )];
    let outcome = |write| judge(write, &[east()], &broken);
    assert_eq!(outcome((PERMISSION, Outcome::Updated)).errors.len(), 1);
    assert_eq!(outcome((PERMISSION, Outcome::Deleted)).errors.len(), 1);
    let deleted = outcome((ROUTE, Outcome::Deleted));
    assert_eq!((deleted.errors.len(), deleted.warnings.len()), (0, 1));
}

#[test]
fn route_without_gateway_fails_and_may_recover() {
    let only_sidecar = ReportedZone {
        proxies: vec![sidecar("web", "default/web", ProxyState::Acknowledged)],
        ..east()
    };
    for zones in [vec![only_sidecar], vec![west(true, "kuma")], Vec::new()] {
        let outcome = judge((ROUTE, Outcome::Created), &zones, &zones);
        assert!(
            outcome.errors[0].reason.contains("no gateway serves"),
            "{outcome:?}"
        );
        assert!(outcome.may_recover());
    }
}

#[test]
fn zone_state_decides_between_error_and_warning() {
    let behind = ReportedZone {
        revision: 41,
        ..west(true, "torii")
    };
    let rows = [
        (
            west(false, "torii"),
            west(false, "torii"),
            "warning: zone west: is not connected; skipped",
        ),
        (
            west(true, "kuma"),
            west(true, "kuma"),
            "warning: zone west: is a Kuma zone",
        ),
        (
            west(true, "torii"),
            west(false, "torii"),
            "error: zone west: disconnected during the wait",
        ),
        (
            behind.clone(),
            behind,
            "error: zone west: is at revision 41 after 30s",
        ),
    ];
    for (before, after, expected) in rows {
        let outcome = judge(
            (ROUTE, Outcome::Updated),
            &[east(), before],
            &[east(), after],
        );
        let problems = outcome.errors.iter().chain(&outcome.warnings);
        let lines: Vec<_> = problems
            .map(|problem| issue::line(problem, false))
            .collect();
        assert!(
            matches!(&lines[..], [line] if line.starts_with(expected)),
            "{lines:?}"
        );
    }
}

#[test]
fn success_message_names_only_first_selected_proxies() {
    let zones = [with_proxy(sidecar(
        "web",
        "default/web",
        ProxyState::Acknowledged,
    ))];
    let served = judge((ROUTE, Outcome::Updated), &zones, &zones).served;
    assert_eq!(
        success_message(42, &served),
        "revision 42 is served by: east default/a\n"
    );
    assert!(success_message(42, &vec![String::new(); 20]).ends_with(" and 12 more\n"));
}

/// For example, the token can expire during the wait.
#[tokio::test]
async fn failed_watch_exits_with_not_served() {
    let body = r#"{"title":"Access Denied","detail":"the token has expired"}"#;
    let node = StubServer::http(&[StubReply::respond(401, body)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![node.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let timeout = DurationArg(Duration::from_secs(30));
    let target = WaitTarget::deletion(Baseline::default(), Vec::new());
    let waited = wait(&client.unwrap(), 42, &target, timeout, Terminal::detect()).await;
    let result = waited.finish(false);
    assert_eq!(result.unwrap_err().exit().code(), 3);
}

#[tokio::test]
async fn baseline_rejects_zone_context() {
    let status = Status {
        role: ControlPlaneRole::Zone,
        name: "east".to_owned(),
        ..Status::default()
    };
    let status = serde_json::to_string(&status).unwrap();
    let zone = StubServer::http(&[StubReply::respond(200, &status)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![zone.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let failure = Baseline::fetch(&client.unwrap()).await.unwrap_err();
    assert_eq!(failure.exit().code(), 2);
    assert!(failure.to_string().contains("zone east"), "{failure}");
}
