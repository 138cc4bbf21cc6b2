//! Compares the inspect endpoints with the responses that a real `kumactl inspect` got from Kuma.

use std::sync::Arc;

use serde_json::{Value, json};
use torii_api::inspect::{InsightSnapshot, InsightSource, routes};
use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone, ZoneKind};
use torii_resource::format::universal;
use torii_resource::policy::AttachmentPoint;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, Stamp};

use crate::fixture::{Fixture, request};
use crate::replay::{read_jsonl, recordings, seed, without_timestamps};

/// Policy kinds whose matching is compared.
const POLICIES: [&str; 7] = [
    "/timeouts/",
    "/retries/",
    "/circuit-breakers/",
    "/health-checks/",
    "/rate-limits/",
    "/traffic-logs/",
    "/fault-injections/",
];

/// The recorded deployment: two connected zones with one gateway each.
struct RecordedZones;

impl InsightSnapshot for RecordedZones {
    fn zones(&self) -> Vec<ReportedZone> {
        let zone = |name: &str| ReportedZone {
            name: name.to_owned(),
            connected: Some(true),
            kind: ZoneKind::Torii,
            connected_at_unix_ms: 1_800_000_000_000,
            proxies: vec![gateway(name, ProxyState::Acknowledged)],
            ..ReportedZone::default()
        };
        let north = ReportedZone {
            name: "north".to_owned(),
            ..ReportedZone::default()
        };
        vec![zone("east"), north, zone("west")]
    }
}

fn gateway(zone: &str, state: ProxyState) -> ReportedProxy {
    ReportedProxy {
        id: format!("default/gw-{zone}"),
        state,
        envoy_version: "1.40.0".to_owned(),
        connected_since_unix_ms: 1_800_000_000_000,
        ..ReportedProxy::default()
    }
}

/// Returns whether an insight is online by Kuma's rule (control-plane-api §6.2).
fn is_online(insight: &Value) -> bool {
    let subscriptions = insight["subscriptions"].as_array();
    subscriptions.into_iter().flatten().any(|subscription| {
        subscription["connectTime"].is_string() && subscription.get("disconnectTime").is_none()
    })
}

/// Returns the fields of an item that do not vary between runs.
fn stable_fields(item: &Value) -> Value {
    let mut stable = json!({"name": item["name"], "mesh": item["mesh"], "type": item["type"]});
    let fields: &[&str] = match item["type"].as_str() {
        Some("DataplaneOverview") => &["labels", "dataplane"],
        Some("ZoneOverview") => &["zone"],
        Some("ServiceInsight") => &["status", "dataplanes", "serviceType", "zones"],
        Some("MeshInsight") => &["dataplanes", "dataplanesByType"],
        _ => &["dataplane"],
    };
    for field in fields {
        stable[*field] = item[*field].clone();
    }
    for field in ["dataplaneInsight", "zoneInsight"] {
        stable[field] = is_online(&item[field]).into();
    }
    stable
}

#[tokio::test]
#[ignore = "needs Kuma recordings"]
async fn inspect_matches_recorded_kuma_responses() {
    let dir = recordings();
    let mut seed_exchanges = read_jsonl(dir.join("rest/rest.jsonl"));
    for command in read_jsonl(dir.join("kumactl/get.jsonl")) {
        seed_exchanges.extend(command["http"].as_array().unwrap().iter().cloned());
    }
    let extra = routes().with_extension(InsightSource(Arc::new(RecordedZones)));
    let fixture = Fixture::global().await.with_routes(extra);
    seed(&fixture, &seed_exchanges, "global").await;
    for command in read_jsonl(dir.join("kumactl/apply.jsonl")) {
        for exchange in command["http"].as_array().unwrap() {
            let path = exchange["path"].as_str().unwrap();
            let policy = POLICIES.iter().any(|kind| path.contains(kind));
            if exchange["to"] == "global" && exchange["method"] == "PUT" && policy {
                fixture
                    .put(path, exchange["request_body"].as_str().unwrap())
                    .await;
            }
        }
    }
    let mut compared = 0;
    for command in read_jsonl(dir.join("kumactl/inspect.jsonl")) {
        for exchange in command["http"].as_array().unwrap() {
            let path = exchange["path"].as_str().unwrap();
            let is_policy =
                POLICIES.iter().any(|kind| path.contains(kind)) || path.ends_with("/policies");
            if exchange["to"] == "global" && is_policy && exchange["status"] == 200 {
                let response = fixture.get(path).await;
                let recorded = exchange["response_body"].as_str().unwrap();
                let recorded: Value = serde_json::from_str(recorded).unwrap();
                assert_eq!(
                    without_timestamps(&response.json()),
                    without_timestamps(&recorded),
                    "{path}"
                );
                compared += 1;
                continue;
            }
            let lists = ["_overview", "-insights", "meshgateways/edge-gateway/"];
            if exchange["to"] != "global" || !lists.iter().any(|list| path.contains(list)) {
                continue;
            }
            let response = fixture.send(request("GET", path, None, &[])).await;
            assert_eq!(response.status, 200, "{path}: {}", response.text());
            let recorded: Value =
                serde_json::from_str(exchange["response_body"].as_str().unwrap()).unwrap();
            let actual = response.json();
            for item in recorded["items"].as_array().unwrap() {
                // Created by other commands earlier in the recording.
                if ["demo", "ext", "north"]
                    .iter()
                    .any(|other| item["name"] == **other)
                {
                    continue;
                }
                let actual: Vec<_> = actual["items"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(stable_fields)
                    .collect();
                assert!(
                    actual.contains(&stable_fields(item)),
                    "{path}: {:#}\n{actual:#?}",
                    stable_fields(item)
                );
                compared += 1;
            }
        }
    }
    assert!(compared > 30, "only {compared} items were compared");
}

/// Reports a single zone.
struct SingleZone(ReportedZone);

impl InsightSnapshot for SingleZone {
    fn zones(&self) -> Vec<ReportedZone> {
        vec![self.0.clone()]
    }
}

#[tokio::test]
async fn proxy_is_online_only_while_reported_connected() {
    let dataplane = json!({
        "networking": {
            "address": "10.0.0.1",
            "gateway": {"type": "BUILTIN", "tags": {"kuma.io/service": "edge"}},
        },
    });
    for (connected, state, online) in [
        (Some(true), ProxyState::Acknowledged, true),
        (Some(true), ProxyState::Rejected, true),
        (Some(true), ProxyState::Disconnected, false),
        (Some(false), ProxyState::Unknown, false),
        // A zone reports its own proxy while it is disconnected from the global control plane.
        (Some(false), ProxyState::Acknowledged, true),
        (None, ProxyState::Unknown, false),
    ] {
        let zone = ReportedZone {
            name: "east".to_owned(),
            connected,
            connected_at_unix_ms: 1_800_000_000_000,
            proxies: vec![gateway("east", state)],
            ..ReportedZone::default()
        };
        let extra = routes().with_extension(InsightSource(Arc::new(SingleZone(zone))));
        let fixture = Fixture::zone().await.with_routes(extra);
        let mut document = dataplane.clone();
        document["type"] = "Dataplane".into();
        document["mesh"] = "default".into();
        document["name"] = "gw-east".into();
        let path = "/meshes/default/dataplanes/gw-east";
        let written = fixture.put(path, &document.to_string()).await;
        assert_eq!(written.status, 201, "{}", written.text());
        let body = fixture.get(&format!("{path}/_overview")).await.json();
        assert_eq!(is_online(&body["dataplaneInsight"]), online, "{body:#}");
        let mesh = fixture.get("/mesh-insights/default").await.json();
        let expected_online = usize::from(online);
        assert_eq!(
            mesh["dataplanes"]["online"].as_u64().unwrap_or(0),
            expected_online as u64
        );
        let zones = fixture.get("/zones/_overview").await.json();
        let insight = &zones["items"][0]["zoneInsight"];
        assert_eq!(is_online(insight), connected == Some(true), "{zones:#}");
    }
}

#[tokio::test]
async fn disconnected_proxy_connect_time_falls_back_to_disconnect_time() {
    let disconnected = ReportedProxy {
        connected_since_unix_ms: 0,
        disconnected_since_unix_ms: 1_800_000_000_000,
        ..gateway("east", ProxyState::Disconnected)
    };
    let zone = ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        proxies: vec![disconnected],
        ..ReportedZone::default()
    };
    let extra = routes().with_extension(InsightSource(Arc::new(SingleZone(zone))));
    let fixture = Fixture::global().await.with_routes(extra);
    let proxy = "{type: Dataplane, mesh: default, name: gw-east, labels: {kuma.io/zone: east}, networking: {address: 10.0.0.4}}";
    store(&fixture, proxy).await;
    let body = fixture
        .get("/meshes/default/dataplanes/gw-east/_overview")
        .await;
    let body = &body.json()["dataplaneInsight"]["subscriptions"][0];
    for field in ["connectTime", "disconnectTime"] {
        assert_eq!(body[field], "2027-01-15T08:00:00Z", "{body:#}");
    }
}

/// A gateway, a client and a server that the policies in `deploy/examples/policies` select.
const PROXIES: &str = "type: Dataplane
name: gateway
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: all
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: backend, kuma.io/protocol: http}}]}]}}
---
type: Dataplane
name: client
networking:
  address: 10.0.0.2
  inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: edge-gateway}}]
  outbound: [{port: 10001, tags: {kuma.io/service: backend}}]
---
type: Dataplane
name: server
networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: backend, kuma.io/protocol: http}}]}";

pub(crate) async fn store(fixture: &Fixture, text: &str) {
    for document in universal::parse(text, "test").unwrap() {
        let parsed = document.resource;
        let resource = Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        fixture.store(resource, &[]).await;
    }
}

pub(crate) async fn inspect_fixture() -> Fixture {
    let fixture = Fixture::global().await;
    let fixture =
        fixture.with_routes(routes().with_extension(InsightSource(Arc::new(RecordedZones))));
    store(&fixture, PROXIES).await;
    fixture
}

#[tokio::test]
async fn ignored_inbound_does_not_degrade_service() {
    let fixture = inspect_fixture().await;
    for (state, status) in [("Ignored", "online"), ("NotReady", "partially_degraded")] {
        let proxy = format!(
            "{{type: Dataplane, mesh: default, name: gw-east, labels: {{kuma.io/zone: east}}, networking: {{address: 10.0.0.4, inbound: \
             [{{port: 80, tags: {{kuma.io/service: web}}}}, {{port: 81, state: {state}, tags: {{kuma.io/service: web}}}}]}}}}"
        );
        store(&fixture, &proxy).await;
        let body = fixture.get("/meshes/default/service-insights/web").await;
        assert_eq!(body.json()["status"], status);
    }
}

#[tokio::test]
async fn every_policy_kind_is_shown_for_matching_proxies() {
    let fixture = inspect_fixture().await;
    let dir = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../deploy/examples/policies"
    );
    for file in std::fs::read_dir(dir).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        store(&fixture, &text).await;
    }
    for kind in KINDS {
        let descriptor = &kind.descriptor;
        let Some(policy) = kind.policy else { continue };
        // VirtualOutbound only defines hostnames, and Kuma shows no attachment for it.
        if descriptor.name == "VirtualOutbound" {
            continue;
        }
        let view = fixture.api.store.view();
        let mut examples = view.list_in(descriptor.name, "default");
        let example = examples.next().expect(descriptor.name);
        let path = format!(
            "/meshes/default/{}/{}/dataplanes",
            descriptor.plural, example.key.name
        );
        let matched = fixture.get(&path).await.json();
        let matched: Vec<&str> = matched["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|item| item["dataplane"]["name"].as_str().unwrap())
            .collect();
        for point in policy.attachment_points {
            let proxies: &[&str] = match point {
                AttachmentPoint::Listener => &["gateway"],
                AttachmentPoint::Sidecar => &["client", "server"],
                AttachmentPoint::Client => &["client"],
                AttachmentPoint::Gateway | AttachmentPoint::External => continue,
            };
            assert!(
                proxies.iter().any(|proxy| matched.contains(proxy)),
                "{} applies to {point:?} but is shown only for {matched:?}; add it to inspect/tables.rs",
                descriptor.name
            );
        }
    }
}

#[tokio::test]
async fn sidecar_policies_use_kuma_attachment_points() {
    let fixture = inspect_fixture().await;
    let all = "sources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: '*'}}]";
    for kind in [
        "FaultInjection",
        "RateLimit",
        "Retry",
        "Timeout",
        "TrafficPermission",
    ] {
        store(&fixture, &format!("type: {kind}\nname: one\n{all}")).await;
    }
    store(&fixture, &format!("type: RateLimit\nname: two\n{all}")).await;
    store(
        &fixture,
        "type: TrafficTrace\nname: one\nselectors: [{match: {kuma.io/service: '*'}}]",
    )
    .await;
    let body = fixture
        .get("/meshes/default/dataplanes/client/policies")
        .await
        .json();
    let items = body["items"].as_array().unwrap().iter().map(|item| {
        let matched = item["matchedPolicies"]
            .as_object()
            .unwrap()
            .iter()
            .map(|(kind, policies)| format!("{kind} {}", policies.as_array().unwrap().len()));
        let point = ["type", "name", "service"].map(|field| item[field].as_str().unwrap_or("-"));
        (point.join(" "), matched.collect::<Vec<_>>().join(", "))
    });
    let expected = [
        ("dataplane - -", "TrafficTrace 1"),
        (
            "inbound 10.0.0.2:80:8080 edge-gateway",
            "FaultInjection 1, RateLimit 2, TrafficPermission 1",
        ),
        ("outbound 127.0.0.1:10001 backend", "RateLimit 1, Timeout 1"),
        ("service backend backend", "Retry 1"),
    ]
    .map(|(point, policies)| (point.to_owned(), policies.to_owned()));
    assert_eq!(items.collect::<Vec<_>>(), expected, "{body:#}");

    let dataplanes = fixture
        .get("/meshes/default/fault-injections/one/dataplanes")
        .await
        .json();
    let server = dataplanes["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|item| item["dataplane"]["name"] == "server");
    assert_eq!(
        server.unwrap()["attachments"],
        json!([{"type": "inbound", "name": "10.0.0.3:80:80", "service": "backend"}])
    );
}

/// `kumactl` 2.4 requests the rules together with the policies, and fails without a response.
#[tokio::test]
async fn rules_endpoint_returns_empty_list() {
    let fixture = inspect_fixture().await;
    let rules = fixture
        .get("/meshes/default/dataplanes/gateway/rules")
        .await;
    assert_eq!(rules.status, 200, "{}", rules.text());
    assert_eq!(rules.json(), json!({"total": 0, "items": []}));
    let missing = fixture
        .get("/meshes/default/dataplanes/missing/rules")
        .await;
    assert_eq!(missing.json()["status"], 404);
}

#[tokio::test]
async fn route_lists_gateways_that_serve_it() {
    let fixture = inspect_fixture().await;
    let served = "{type: MeshGatewayRoute, mesh: default, name: moved, selectors: [{match: {kuma.io/service: edge-gateway}}], conf: \
                  {http: {rules: [{matches: [{path: {match: PREFIX, value: /old}}], filters: [{redirect: {hostname: new.test, statusCode: 301}}]}]}}}";
    store(&fixture, served).await;
    store(
        &fixture,
        &served
            .replace("moved", "other")
            .replace("edge-gateway", "unmatched"),
    )
    .await;
    store(&fixture, &served.replace("moved", "tcp").replace("http: {rules: [{matches: [{path: {match: PREFIX, value: /old}}], filters: [{redirect: {hostname: new.test, statusCode: 301}}]}]}", "tcp: {rules: [{backends: [{destination: {kuma.io/service: backend}}]}]}")).await;
    let gateway = json!([{"dataplane": {"mesh": "default", "name": "gateway"}}]);
    for (route, proxies) in [
        ("all", gateway.clone()),
        ("moved", gateway),
        ("other", json!([])),
        ("tcp", json!([])),
    ] {
        let path = format!("/meshes/default/meshgatewayroutes/{route}/dataplanes");
        let body = fixture.get(&path).await.json();
        assert_eq!(body["items"], proxies, "{route}");
    }
}
