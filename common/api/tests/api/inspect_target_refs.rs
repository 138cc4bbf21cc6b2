//! Inspection of targetRef policies, and the review of a held Kuma zone.

use serde_json::{Value, json};
use torii_api::inspect::adoption::review;
use torii_api_types::status::{ReportedProxy, ReportedZone, ZoneKind};

use crate::fixture::Fixture;
use crate::inspect::{inspect_fixture, store};

const POLICIES: &str = "\
{type: TrafficPermission, name: legacy, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: '*'}}]}
---
{type: MeshTrafficPermission, name: guard, spec: {targetRef: {kind: MeshService, name: backend}, from: [
  {targetRef: {kind: Mesh}, default: {action: Allow}},
  {targetRef: {kind: MeshService, name: edge-gateway}, default: {action: Deny}}]}}
---
{type: MeshTimeout, name: wide, spec: {to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1h, http: {requestTimeout: 9s}}}]}}
---
{type: MeshTimeout, name: narrow, spec: {targetRef: {kind: Dataplane, name: client}, to: [
  {targetRef: {kind: MeshService, name: backend}, default: {http: {requestTimeout: 2s}}}]}}
---
{type: MeshTimeout, name: elsewhere, labels: {kuma.io/origin: zone, kuma.io/zone: west}, spec: {to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}}
---
{type: MeshHTTPRoute, name: shop, spec: {targetRef: {kind: MeshGateway, name: edge}, to: [{targetRef: {kind: Mesh}, hostnames: [shop.test],
  rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [{kind: MeshService, name: backend}]}}]}]}}";

async fn get(fixture: &Fixture, path: &str) -> Value {
    let response = fixture.get(path).await;
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response.json()
}

/// Returns the string at `pointer` in each element of `list`.
fn each<'a>(list: &'a Value, pointer: &str) -> Vec<&'a str> {
    list.as_array()
        .unwrap()
        .iter()
        .filter_map(|item| item.pointer(pointer)?.as_str())
        .collect()
}

#[tokio::test]
async fn policy_lists_proxies_that_it_selects() {
    let fixture = inspect_fixture().await;
    store(&fixture, POLICIES).await;
    for (policy, expected) in [
        ("meshtrafficpermissions/guard", &["server"][..]),
        ("traffic-permissions/legacy", &["client"]),
        ("meshtimeouts/wide", &["client", "gateway", "server"]),
        ("meshtimeouts/narrow", &["client"]),
        ("meshtimeouts/elsewhere", &[]),
        ("meshhttproutes/shop", &["gateway"]),
        ("meshgatewayroutes/all", &[]),
    ] {
        let old = get(&fixture, &format!("/meshes/default/{policy}/dataplanes")).await;
        assert_eq!(each(&old["items"], "/dataplane/name"), expected, "{policy}");
        for spelling in ["_resources", "-resources"] {
            let path = format!("/meshes/default/{policy}/{spelling}/dataplanes");
            let new = get(&fixture, &path).await;
            assert_eq!(each(&new["items"], "/name"), expected, "{path}");
        }
    }
}

#[tokio::test]
async fn dataplane_lists_its_target_ref_policies() {
    let fixture = inspect_fixture().await;
    store(&fixture, POLICIES).await;
    let server = get(&fixture, "/meshes/default/dataplanes/server/policies").await;
    assert_eq!(each(&server["items"], "/type"), ["dataplane"]);
    let matched = &server["items"][0]["matchedPolicies"];
    assert_eq!(each(&matched["MeshTrafficPermission"], "/name"), ["guard"]);
    assert_eq!(each(&matched["MeshTimeout"], "/name"), ["wide"]);

    let gateway = get(&fixture, "/meshes/default/dataplanes/gateway/policies").await;
    assert_eq!(gateway["policies"]["MeshTimeout"]["name"], "wide");
    let destination = json!({"tags": {"kuma.io/service": "backend"}, "policies": {}});
    let route = json!({"route": "shop", "destinations": [destination]});
    assert_eq!(
        gateway["listeners"][0]["hosts"],
        json!([{"hostName": "shop.test", "routes": [route]}])
    );
}

#[tokio::test]
async fn each_value_names_policy_that_set_it() {
    let fixture = inspect_fixture().await;
    store(&fixture, POLICIES).await;
    let rows = async |proxy: &str| {
        let values = get(
            &fixture,
            &format!("/torii/proxies/default/{proxy}/policies"),
        )
        .await;
        let rows = values.as_array().unwrap().iter().map(|row| {
            let fields = ["part", "traffic", "value", "policy", "policyField"];
            fields.map(|field| row[field].as_str().unwrap()).join("|")
        });
        rows.collect::<Vec<_>>()
    };
    assert_eq!(
        rows("client").await,
        [
            "proxy|to all|9s|wide|spec.to[0].default.http.requestTimeout",
            "proxy|to all|1h|wide|spec.to[0].default.idleTimeout",
            "proxy|to kuma.io/service=backend|2s|narrow|spec.to[0].default.http.requestTimeout",
            "proxy|to kuma.io/service=backend|1h|wide|spec.to[0].default.idleTimeout",
        ]
    );
    assert_eq!(
        rows("server").await[..2],
        [
            "inbound :80|from all|Allow|guard|spec.from[0].default.action",
            "inbound :80|from kuma.io/service=edge-gateway|Deny|guard|spec.from[1].default.action",
        ]
    );
}

#[tokio::test]
async fn review_shrinks_as_resources_are_imported() {
    const ZONE: &str = "labels: {kuma.io/origin: zone, kuma.io/zone: old}";
    let fixture = inspect_fixture().await;
    let mut report = ReportedProxy {
        id: "shop/gw".to_owned(),
        ..ReportedProxy::default()
    };
    report.activity.certificate_backend = "ca".to_owned();
    let zone = ReportedZone {
        name: "old".to_owned(),
        kind: ZoneKind::Kuma,
        fence_reason: "held".to_owned(),
        kuma_proxies: vec![report],
        ..ReportedZone::default()
    };
    let gateway = format!(
        "{{type: Dataplane, mesh: shop, name: gw, {ZONE}, networking: {{address: 10.0.0.9, gateway: {{type: BUILTIN, tags: {{kuma.io/service: gw}}}}}}}}"
    );
    let mtls = |name: &str| {
        format!(
            "{{type: Mesh, name: shop, mtls: {{enabledBackend: {name}, backends: [{{name: {name}, type: builtin}}]}}}}"
        )
    };
    let steps: [(&str, &[&str]); 7] = [
        (&gateway, &["does not exist here"]),
        (
            "{type: Mesh, name: shop}",
            &["mTLS is turned off", "closes all its ports"],
        ),
        (
            &mtls("new"),
            &["ca is replaced by new", "closes all its ports"],
        ),
        (&mtls("ca"), &["closes all its ports"]),
        (
            "{type: MeshTrafficPermission, mesh: shop, name: deny, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}",
            &["closes all its ports"],
        ),
        (
            "{type: MeshGateway, mesh: shop, name: gw, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: 81, protocol: HTTP}]}}",
            &["no route for port 81"],
        ),
        (
            "{type: MeshHTTPRoute, mesh: shop, name: all, spec: {targetRef: {kind: MeshGateway, name: gw}, to: [{targetRef: {kind: Mesh}, rules: []}]}}",
            &[],
        ),
    ];
    for (resource, expected) in steps {
        store(&fixture, resource).await;
        let adoption = review(&fixture.api.store.view(), &zone);
        assert_eq!(
            adoption.unknown[0].contains("no MeshTrafficPermission"),
            resource.contains("mtls")
        );
        let changes = adoption.changes;
        assert_eq!(changes.len(), expected.len(), "{resource}: {changes:#?}");
        for (change, expected) in changes.iter().zip(expected) {
            assert!(change.reason.contains(expected), "{resource}: {change:?}");
        }
    }
}
