//! No request fails or is misrouted while a gateway grows past the thresholds for matcher trees and
//! scoped routes, or shrinks below them.

use std::sync::Arc;

use serde_json::json;

use torii_local::{HttpProbe, LocalDeployment, wait_until};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service};

use super::{BackgroundClient, GATEWAY, NO_ROUTE, many_hosts, marker_at, route, wait_for_markers};
use crate::{DEADLINE, with_mesh_gateway};

const SERVICE: &str = "demo-app_kuma-demo_svc_5000";
const HOST: &str = "shop.example.org";

/// Returns a route for [`HOST`] with these matches, which sets `marker` in a response header.
fn shop_route(marker: &str, matches: &str) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: {marker}, selectors: [{{match: {{kuma.io/service: edge-gateway}}}}], conf: \
         {{http: {{hostnames: [{HOST}], rules: [{{matches: [{matches}], filters: [{{responseHeader: {{set: [{{name: x-mark, value: \
         {marker}}}]}}}}], backends: [{{destination: {{kuma.io/service: {SERVICE}}}}}]}}]}}}}}}\n---\n"
    )
}

/// Returns enough routes for a matcher tree. They need a header that no request has.
fn many_paths() -> String {
    let matches = (0..100).map(|n| {
        format!("{{path: {{match: PREFIX, value: /api/{n}}}, headers: [{{name: x-canary, match: PRESENT}}]}}")
    });
    shop_route("many-paths", &matches.collect::<Vec<_>>().join(", "))
}

/// Waits until Envoy has or lacks a matcher tree, and until its listener is or is not scoped.
async fn wait_for_form(deployment: &LocalDeployment, tree: bool, scoped: bool) {
    for (query, field, expected) in [
        ("dynamic_route_configs", "prefix_match_map", tree),
        ("dynamic_listeners&mask=active_state", "scoped_rds", scoped),
    ] {
        let path = format!("/config_dump?resource={query}");
        wait_until(&format!("{field} is {expected}"), DEADLINE, || async {
            let dump = deployment
                .envoy_admin("east", &path)
                .await
                .map_err(|error| error.to_string())?;
            (dump.contains(field) == expected).then_some(()).ok_or(dump)
        })
        .await
        .unwrap();
    }
}

/// Waits until each host and path has its marker, and then starts a client for each.
async fn start_clients<const N: usize>(
    deployment: &Arc<LocalDeployment>,
    cases: [((&'static str, &'static str), &'static str); N],
) -> [BackgroundClient; N] {
    for (target, marker) in cases {
        wait_until(&format!("{target:?} is served"), DEADLINE, || async {
            let actual = marker_at(deployment, deployment.probe(), target).await?;
            (actual == marker).then_some(()).ok_or(actual)
        })
        .await
        .unwrap();
    }
    cases.map(|(target, marker)| BackgroundClient::start(deployment, target, marker))
}

/// Returns Envoy's count of replaced listeners.
async fn replaced_listeners(deployment: &LocalDeployment) -> String {
    let path = "/stats?filter=listener_manager.listener_modified";
    deployment.envoy_admin("east", path).await.unwrap()
}

/// Runs `switch`, which replaces the listener, and checks that a connection to the old listener
/// follows a later change.
async fn check_old_connection(
    deployment: &LocalDeployment,
    marker: &str,
    switch: impl AsyncFnOnce(),
) {
    let target = ("changing.example.org", "");
    let old = HttpProbe::new();
    marker_at(deployment, &old, target).await.unwrap();
    switch().await;
    let changed = route("changing", target.0, marker);
    deployment.apply_and_wait(&changed).await.unwrap();
    // Envoy acknowledges a change before its worker has it. The worker applies changes in order, so
    // it has this one once it serves a later one.
    let later = route("later", "later.example.org", marker);
    deployment.apply_and_wait(&later).await.unwrap();
    wait_for_markers(deployment, marker, &[("later.example.org", marker)]).await;
    // A draining listener closes the connection after this response, so there is one attempt.
    assert_eq!(marker_at(deployment, &old, target).await.unwrap(), marker);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn requests_succeed_while_gateway_crosses_thresholds() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = Arc::new(LocalDeployment::start(options).await.unwrap());
    let apply = async |yaml: &str| drop(deployment.apply_and_wait(yaml).await.unwrap());
    let delete = async |name: &str| {
        let command = ["delete", "meshgatewayroute", name, "--wait=60s"];
        deployment.torii(&command, "").await.unwrap();
    };
    delete("edge-gateway-route").await;
    let resources = [
        GATEWAY.to_owned(),
        route("wild", "'*.example.com'", "wild"),
        route("changing", "changing.example.org", "first"),
        shop_route("api", "{path: {match: PREFIX, value: /api}}"),
        shop_route("regex", "{path: {match: REGEX, value: '.*[.]png'}}"),
    ];
    apply(&resources.concat()).await;
    let cases = [
        ((HOST, "api/71/items?page=2"), "api"),
        (("Shop.Example.org:8080", "logo.png"), "regex"),
        ((HOST, "apis"), NO_ROUTE),
        (("a.example.com", ""), "wild"),
    ];
    let clients = start_clients(&deployment, cases).await;

    // The second round switches to scoped routes while a scoped listener still drains.
    for round in 0..2 {
        let before = replaced_listeners(&deployment).await;
        apply(&many_paths()).await;
        wait_for_form(&deployment, true, false).await;
        assert_eq!(replaced_listeners(&deployment).await, before);

        check_old_connection(&deployment, &format!("grown-{round}"), async || {
            apply(&many_hosts()).await;
            wait_for_form(&deployment, true, true).await;
        })
        .await;

        let before = replaced_listeners(&deployment).await;
        delete("many-paths").await;
        wait_for_form(&deployment, false, true).await;
        assert_eq!(replaced_listeners(&deployment).await, before);

        check_old_connection(&deployment, &format!("shrunk-{round}"), async || {
            delete("many-hosts").await;
            wait_for_form(&deployment, false, false).await;
        })
        .await;
    }
    for client in clients {
        client.finish().await;
    }
    Arc::into_inner(deployment).unwrap().stop().await;
}

/// Returns a route for the prefixes `/api/N` that need a header that no request has.
fn canaries(name: &str, numbers: std::ops::Range<usize>) -> String {
    let matches = numbers.map(|n| {
        format!("{{path: {{match: PREFIX, value: /api/{n}}}, headers: [{{name: x-canary, match: PRESENT}}]}}")
    });
    shop_route(name, &Vec::from_iter(matches).join(", "))
}

/// Waits until the Envoy of `proxy` has or lacks a table for a path prefix of [`HOST`].
async fn wait_for_table(deployment: &LocalDeployment, proxy: &str, prefix: &str, expected: bool) {
    let path = "/config_dump?resource=dynamic_scoped_route_configs";
    wait_until(
        &format!("{prefix} has a table: {expected}"),
        DEADLINE,
        || async {
            let dump = deployment
                .proxy_admin(proxy, path)
                .await
                .map_err(|error| error.to_string())?;
            let has_table = dump.contains(&format!("#{HOST}#{prefix}#"));
            (has_table == expected).then_some(()).ok_or(dump)
        },
    )
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn requests_succeed_while_host_is_split_by_path() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = Arc::new(LocalDeployment::start(options).await.unwrap());
    let apply = async |yaml: &str| drop(deployment.apply_and_wait(yaml).await.unwrap());
    let delete = async |name: &str| {
        let command = ["delete", "meshgatewayroute", name, "--wait=60s"];
        deployment.torii(&command, "").await.unwrap();
    };
    delete("edge-gateway-route").await;
    let resources = [
        GATEWAY.to_owned(),
        canaries("half", 0..500),
        shop_route("api", "{path: {match: PREFIX, value: /api}}"),
        shop_route("deep", "{path: {match: PREFIX, value: /api/777/items}}"),
        shop_route("regex", "{path: {match: REGEX, value: '.*[.]png'}}"),
    ];
    apply(&resources.concat()).await;
    let cases = [
        ((HOST, "api/777/items?page=2"), "deep"),
        (("Shop.Example.org:8080", "api/777/other"), "api"),
        ((HOST, "logo.png"), "regex"),
        ((HOST, "apis"), NO_ROUTE),
    ];
    let clients = start_clients(&deployment, cases).await;

    let proxy = deployment.gateway("east").unwrap().name();
    apply(&canaries("rest", 500..1000)).await;
    wait_for_table(&deployment, proxy, "/api/7", true).await;
    // From here on, the host's tables change without a drain. The route `deep` moves between them.
    let before = replaced_listeners(&deployment).await;
    for _ in 0..3 {
        apply(&canaries("nested", 77_700..77_730)).await;
        wait_for_table(&deployment, proxy, "/api/777", true).await;
        delete("nested").await;
        wait_for_table(&deployment, proxy, "/api/777", false).await;
    }
    delete("rest").await;
    wait_for_table(&deployment, proxy, "/api/7", false).await;
    apply(&canaries("rest", 500..1000)).await;
    wait_for_table(&deployment, proxy, "/api/7", true).await;
    assert_eq!(replaced_listeners(&deployment).await, before);

    apply(&[canaries("half", 0..1), canaries("rest", 1..2)].concat()).await;
    wait_for_form(&deployment, false, false).await;
    for client in clients {
        client.finish().await;
    }
    Arc::into_inner(deployment).unwrap().stop().await;
}

/// Returns an HTTPRoute of the Gateway `edge` for [`HOST`], which sets its name as the marker. A canary
/// needs a header that no request has.
fn http_route(name: &str, prefixes: &[String], is_canary: bool) -> String {
    let mut route = RouteApi::HTTPRoute.route(&RouteSpec {
        name,
        gateway: "edge",
        hostname: HOST,
        prefix: "/",
        backend: "app",
    });
    let headers = Vec::from_iter(is_canary.then(|| json!({"name": "x-canary", "value": "1"})));
    let matches = prefixes
        .iter()
        .map(|prefix| json!({"path": {"value": prefix}, "headers": headers}));
    let rule = &mut route["spec"]["rules"][0];
    rule["matches"] = matches.collect();
    rule["filters"] = json!([{"type": "ResponseHeaderModifier",
        "responseHeaderModifier": {"set": [{"name": "x-mark", "value": name}]}}]);
    format!("{route}\n---\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn requests_succeed_while_host_of_gateway_api_changes_form() {
    let options = with_mesh_gateway()
        .nodes(1)
        .zones(&["east"])
        .without_gateways();
    let deployment = Arc::new(LocalDeployment::start(options).await.unwrap());
    let (address, port) = deployment.layout().app_address(0);
    let resources = format!(
        "{}\n---\n{}\n---\n{}{}",
        external_service("app", &format!("{address}:{port}")),
        RouteApi::HTTPRoute.gateway("edge", false),
        http_route("api", &["/api".to_owned()], false),
        http_route("deep", &["/api/777/items".to_owned()], false),
    );
    deployment.apply(&resources).await.unwrap();
    let dataplane = RouteApi::HTTPRoute.dataplane("edge", address).to_string();
    let _proxy = deployment.proxy("east", "edge", &dataplane).await.unwrap();
    let cases = [
        ((HOST, "api/777/items?page=2"), "deep"),
        (("Shop.Example.org:8080", "api/777/other"), "api"),
        ((HOST, "apis"), NO_ROUTE),
    ];
    let clients = start_clients(&deployment, cases).await;

    // Twenty routes with 50 matches each split the host. With 10 it has a matcher tree, and with 1 a list.
    for (matches, is_split) in [(50, true), (10, false), (50, true), (1, false)] {
        let routes = (0..20).map(|route| {
            let numbers = (0..matches).map(|number| route * 50 + number);
            let prefixes: Vec<_> = numbers.map(|number| format!("/api/{number}")).collect();
            http_route(&format!("canary-{route}"), &prefixes, true)
        });
        let routes = String::from_iter(routes);
        deployment.apply_and_wait(&routes).await.unwrap();
        wait_for_table(&deployment, "edge", "/api/7", is_split).await;
    }
    let path = "/stats?filter=listener_manager.listener_modified";
    let replaced = deployment.proxy_admin("edge", path).await.unwrap();
    assert_eq!(replaced.trim(), "listener_manager.listener_modified: 0");
    for client in clients {
        client.finish().await;
    }
    Arc::into_inner(deployment).unwrap().stop().await;
}
