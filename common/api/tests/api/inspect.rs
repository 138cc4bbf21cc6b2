//! Answers that a real `kumactl inspect` got from its Kuma, against ours: the same facts in the same places.

use std::sync::Arc;

use serde_json::{Value, json};
use torii_api::inspect::{InsightSnapshot, InsightSource, routes};
use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone};
use torii_resource::format::universal;
use torii_resource::policy::AttachmentPoint;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, Stamp};

use crate::replay::{lines, recordings, seed, timeless};
use crate::rig::{Rig, request};

/// Kinds whose effect is compared.
const POLICIES: [&str; 7] = [
    "/timeouts/",
    "/retries/",
    "/circuit-breakers/",
    "/health-checks/",
    "/rate-limits/",
    "/traffic-logs/",
    "/fault-injections/",
];

/// The recorded site: a gateway in each of two connected zones.
struct Site;

impl InsightSnapshot for Site {
    fn zones(&self) -> Vec<ReportedZone> {
        let zone = |name: &str| ReportedZone {
            name: name.to_owned(),
            connected: Some(true),
            kind: "torii".to_owned(),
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

/// Online by Kuma's rule (control-plane-api §6.2).
fn is_online(insight: &Value) -> bool {
    let subscriptions = insight["subscriptions"].as_array();
    subscriptions
        .into_iter()
        .flatten()
        .any(|one| one["connectTime"].is_string() && one.get("disconnectTime").is_none())
}

/// Facts of an item that are not of the recorded run alone.
fn facts(item: &Value) -> Value {
    let mut facts = json!({"name": item["name"], "mesh": item["mesh"], "type": item["type"]});
    let fields: &[&str] = match item["type"].as_str() {
        Some("DataplaneOverview") => &["labels", "dataplane"],
        Some("ZoneOverview") => &["zone"],
        Some("ServiceInsight") => &["status", "dataplanes", "serviceType", "zones"],
        Some("MeshInsight") => &["dataplanes", "dataplanesByType"],
        _ => &["dataplane"],
    };
    for field in fields {
        facts[*field] = item[*field].clone();
    }
    for field in ["dataplaneInsight", "zoneInsight"] {
        facts[field] = is_online(&item[field]).into();
    }
    facts
}

#[tokio::test]
async fn kumactl_inspect_finds_the_facts_that_its_kuma_gave() {
    let Some(folder) = recordings() else { return };
    let mut before = lines(folder.join("rest/rest.jsonl"));
    for command in lines(folder.join("kumactl/get.jsonl")) {
        before.extend(command["http"].as_array().unwrap().iter().cloned());
    }
    let own = routes().with(InsightSource(Arc::new(Site)));
    let rig = Rig::global().await.with_routes(own);
    seed(&rig, &before, "global").await;
    for command in lines(folder.join("kumactl/apply.jsonl")) {
        for exchange in command["http"].as_array().unwrap() {
            let path = exchange["path"].as_str().unwrap();
            let policy = POLICIES.iter().any(|kind| path.contains(kind));
            if exchange["to"] == "global" && exchange["method"] == "PUT" && policy {
                rig.put(path, exchange["request_body"].as_str().unwrap())
                    .await;
            }
        }
    }
    let mut compared = 0;
    for command in lines(folder.join("kumactl/inspect.jsonl")) {
        for exchange in command["http"].as_array().unwrap() {
            let path = exchange["path"].as_str().unwrap();
            let governs =
                POLICIES.iter().any(|kind| path.contains(kind)) || path.ends_with("/policies");
            if exchange["to"] == "global" && governs && exchange["status"] == 200 {
                let answer = rig.get(path).await;
                let recorded = exchange["response_body"].as_str().unwrap();
                let recorded: Value = serde_json::from_str(recorded).unwrap();
                assert_eq!(timeless(&answer.json()), timeless(&recorded), "{path}");
                compared += 1;
                continue;
            }
            let lists = ["_overview", "-insights", "meshgateways/edge-gateway/"];
            if exchange["to"] != "global" || !lists.iter().any(|list| path.contains(list)) {
                continue;
            }
            let answer = rig.send(request("GET", path, None, &[])).await;
            assert_eq!(answer.status, 200, "{path}: {}", answer.text());
            let recorded: Value =
                serde_json::from_str(exchange["response_body"].as_str().unwrap()).unwrap();
            let ours = answer.json();
            for item in recorded["items"].as_array().unwrap() {
                // What other commands had written before.
                if ["demo", "ext", "north"]
                    .iter()
                    .any(|other| item["name"] == **other)
                {
                    continue;
                }
                let ours = ours["items"].as_array().unwrap().iter().map(facts);
                let ours: Vec<_> = ours.collect();
                assert!(
                    ours.contains(&facts(item)),
                    "{path}: {:#}\n{ours:#?}",
                    facts(item)
                );
                compared += 1;
            }
        }
    }
    assert!(compared > 30, "only {compared} items were compared");
}

/// A global whose zone has this gateway.
struct Lost(ReportedZone);

impl InsightSnapshot for Lost {
    fn zones(&self) -> Vec<ReportedZone> {
        vec![self.0.clone()]
    }
}

#[tokio::test]
async fn nobody_is_online_of_whom_nothing_is_heard() {
    let dataplane = json!({
        "networking": {
            "address": "10.0.0.1",
            "gateway": {"type": "BUILTIN", "tags": {"kuma.io/service": "edge"}},
        },
    });
    for (connected, state, online) in [
        (Some(true), ProxyState::Acknowledged, true),
        (Some(true), ProxyState::Rejected, true),
        (Some(true), ProxyState::Missing, false),
        (Some(false), ProxyState::Unknown, false),
        // The zone itself says it, while its global is away.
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
        let own = routes().with(InsightSource(Arc::new(Lost(zone))));
        let rig = Rig::zone().await.with_routes(own);
        let mut document = dataplane.clone();
        document["type"] = "Dataplane".into();
        document["mesh"] = "default".into();
        document["name"] = "gw-east".into();
        let path = "/meshes/default/dataplanes/gw-east";
        let written = rig.put(path, &document.to_string()).await;
        assert_eq!(written.status, 201, "{}", written.text());
        let shown = rig.get(&format!("{path}/_overview")).await.json();
        assert_eq!(is_online(&shown["dataplaneInsight"]), online, "{shown:#}");
        let mesh = rig.get("/mesh-insights/default").await.json();
        let counted = usize::from(online);
        assert_eq!(
            mesh["dataplanes"]["online"].as_u64().unwrap_or(0),
            counted as u64
        );
        let zones = rig.get("/zones/_overview").await.json();
        let insight = &zones["items"][0]["zoneInsight"];
        assert_eq!(is_online(insight), connected == Some(true), "{zones:#}");
    }
}

#[tokio::test]
async fn a_proxy_that_has_gone_was_connected_until_then_and_not_in_1970() {
    let gone = ReportedProxy {
        connected_since_unix_ms: 0,
        away_since_unix_ms: 1_800_000_000_000,
        ..gateway("east", ProxyState::Missing)
    };
    let zone = ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        proxies: vec![gone],
        ..ReportedZone::default()
    };
    let own = routes().with(InsightSource(Arc::new(Lost(zone))));
    let rig = Rig::global().await.with_routes(own);
    let proxy = "{type: Dataplane, mesh: default, name: gw-east, labels: {kuma.io/zone: east}, networking: {address: 10.0.0.4}}";
    store(&rig, proxy).await;
    let shown = rig
        .get("/meshes/default/dataplanes/gw-east/_overview")
        .await;
    let shown = &shown.json()["dataplaneInsight"]["subscriptions"][0];
    for field in ["connectTime", "disconnectTime"] {
        assert_eq!(shown[field], "2027-01-15T08:00:00Z", "{shown:#}");
    }
}

/// A gateway, two applications and one that only asks: what `deploy/examples/policies` are for.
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
name: asking
networking:
  address: 10.0.0.2
  inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: edge-gateway}}]
  outbound: [{port: 10001, tags: {kuma.io/service: backend}}]
---
type: Dataplane
name: asked
networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: backend, kuma.io/protocol: http}}]}";

async fn store(rig: &Rig, text: &str) {
    for document in universal::parse(text, "test").unwrap() {
        let parsed = document.resource;
        let resource = Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        rig.store(resource, &[]).await;
    }
}

async fn inspected() -> Rig {
    let rig = Rig::global().await;
    let rig = rig.with_routes(routes().with(InsightSource(Arc::new(Site))));
    store(&rig, PROXIES).await;
    rig
}

#[tokio::test]
async fn an_inbound_that_is_ignored_makes_no_service_worse() {
    let rig = inspected().await;
    for (state, status) in [("Ignored", "online"), ("NotReady", "partially_degraded")] {
        let proxy = format!(
            "{{type: Dataplane, mesh: default, name: gw-east, labels: {{kuma.io/zone: east}}, networking: {{address: 10.0.0.4, inbound: \
             [{{port: 80, tags: {{kuma.io/service: web}}}}, {{port: 81, state: {state}, tags: {{kuma.io/service: web}}}}]}}}}"
        );
        store(&rig, &proxy).await;
        let shown = rig.get("/meshes/default/service-insights/web").await;
        assert_eq!(shown.json()["status"], status);
    }
}

#[tokio::test]
async fn every_kind_of_policies_is_shown_at_the_proxies_that_it_governs() {
    let rig = inspected().await;
    let folder = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../deploy/examples/policies"
    );
    for file in std::fs::read_dir(folder).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        store(&rig, &text).await;
    }
    for kind in KINDS {
        let descriptor = &kind.descriptor;
        let Some(policy) = kind.policy else { continue };
        // It gives names, at which Kuma shows nothing.
        if descriptor.name == "VirtualOutbound" {
            continue;
        }
        let view = rig.api.store.view();
        let mut examples = view.list_in(descriptor.name, "default");
        let example = examples.next().expect(descriptor.name);
        let path = format!(
            "/meshes/default/{}/{}/dataplanes",
            descriptor.plural, example.key.name
        );
        let shown = rig.get(&path).await.json();
        let shown: Vec<&str> = shown["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|item| item["dataplane"]["name"].as_str().unwrap())
            .collect();
        for side in policy.governs {
            let proxies: &[&str] = match side {
                AttachmentPoint::Listener => &["gateway"],
                AttachmentPoint::Sidecar => &["asking", "asked"],
                AttachmentPoint::Client => &["asking"],
                AttachmentPoint::Gateway | AttachmentPoint::External => continue,
            };
            assert!(
                proxies.iter().any(|proxy| shown.contains(proxy)),
                "{} governs {side:?}, and is shown only at {shown:?}: name it in inspect/tables.rs",
                descriptor.name
            );
        }
    }
}

#[tokio::test]
async fn policies_of_an_application_are_shown_where_kuma_shows_them() {
    let rig = inspected().await;
    let all = "sources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: '*'}}]";
    for kind in [
        "FaultInjection",
        "RateLimit",
        "Retry",
        "Timeout",
        "TrafficPermission",
    ] {
        store(&rig, &format!("type: {kind}\nname: one\n{all}")).await;
    }
    store(&rig, &format!("type: RateLimit\nname: two\n{all}")).await;
    store(
        &rig,
        "type: TrafficTrace\nname: one\nselectors: [{match: {kuma.io/service: '*'}}]",
    )
    .await;
    let shown = rig
        .get("/meshes/default/dataplanes/asking/policies")
        .await
        .json();
    let items = shown["items"].as_array().unwrap().iter().map(|item| {
        let matched = item["matchedPolicies"].as_object().unwrap().iter();
        let matched = matched
            .map(|(kind, policies)| format!("{kind} {}", policies.as_array().unwrap().len()));
        let place = ["type", "name", "service"].map(|field| item[field].as_str().unwrap_or("-"));
        (place.join(" "), matched.collect::<Vec<_>>().join(", "))
    });
    let expected = [
        ("dataplane - -", "TrafficTrace 1"),
        (
            "inbound 10.0.0.2:80:8080 edge-gateway",
            "FaultInjection 1, RateLimit 2, TrafficPermission 1",
        ),
        ("outbound 127.0.0.1:10001 backend", "RateLimit 1, Timeout 1"),
        ("service backend backend", "Retry 1"),
    ];
    let expected = expected.map(|(place, policies)| (place.to_owned(), policies.to_owned()));
    assert_eq!(items.collect::<Vec<_>>(), expected, "{shown:#}");

    let places = rig
        .get("/meshes/default/fault-injections/one/dataplanes")
        .await
        .json();
    let asked = places["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|item| item["dataplane"]["name"] == "asked");
    assert_eq!(
        asked.unwrap()["attachments"],
        json!([{"type": "inbound", "name": "10.0.0.3:80:80", "service": "backend"}])
    );
}

/// `kumactl` 2.4 asks for them with the policies, and fails without an answer.
#[tokio::test]
async fn a_proxy_has_no_rules_of_newer_policies() {
    let rig = inspected().await;
    let rules = rig.get("/meshes/default/dataplanes/gateway/rules").await;
    assert_eq!(rules.status, 200, "{}", rules.text());
    assert_eq!(rules.json(), json!({"total": 0, "items": []}));
    let nobody = rig.get("/meshes/default/dataplanes/nobody/rules").await;
    assert_eq!(nobody.json()["status"], 404);
}

#[tokio::test]
async fn a_route_is_shown_at_the_gateways_that_serve_it() {
    let rig = inspected().await;
    let served = "{type: MeshGatewayRoute, mesh: default, name: moved, selectors: [{match: {kuma.io/service: edge-gateway}}], conf: \
                  {http: {rules: [{matches: [{path: {match: PREFIX, value: /old}}], filters: [{redirect: {hostname: new.test, statusCode: 301}}]}]}}}";
    store(&rig, served).await;
    store(
        &rig,
        &served
            .replace("moved", "other")
            .replace("edge-gateway", "nobody"),
    )
    .await;
    store(&rig, &served.replace("moved", "tcp").replace("http: {rules: [{matches: [{path: {match: PREFIX, value: /old}}], filters: [{redirect: {hostname: new.test, statusCode: 301}}]}]}", "tcp: {rules: [{backends: [{destination: {kuma.io/service: backend}}]}]}")).await;
    let gateway = json!([{"dataplane": {"mesh": "default", "name": "gateway"}}]);
    for (route, proxies) in [
        ("all", gateway.clone()),
        ("moved", gateway),
        ("other", json!([])),
        ("tcp", json!([])),
    ] {
        let path = format!("/meshes/default/meshgatewayroutes/{route}/dataplanes");
        let shown = rig.get(&path).await.json();
        assert_eq!(shown["items"], proxies, "{route}");
    }
}
