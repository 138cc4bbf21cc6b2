//! The zones and the summed status of edge policies.

use torii_api_types::status::ProblemCode;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::gateway_api::ParentRef;
use torii_resource::gateway_api::status::ParentStatus;
use torii_resource::http_match::{HttpMatch, PathMatch};
use torii_resource::kinds::MeshGateway;

use super::*;
use crate::gateway_api::placement::Moved;

async fn with_two_gateways() -> Fixture {
    let global = Fixture::new().await;
    let https = json!({ "listeners": listeners(json!([{ "name": "tls" }])) });
    global
        .create("Gateway", "edge.shop", Some("east"), https)
        .await;
    global
        .create("Gateway", "other.shop", Some("west"), json!({}))
        .await;
    global
}

fn target(kind: &str, name: &str) -> Value {
    json!([{ "kind": kind, "name": name }])
}

#[tokio::test]
async fn policies_and_their_data_reach_only_the_zones_of_their_targets() {
    let global = with_two_gateways().await;
    let filter = json!({ "extensionRef": { "group": "torii.io", "kind": "ErrorPagePolicy", "name": "pages" } });
    let named = json!({ "parentRefs": [{ "name": "other" }], "rules": [{ "filters": [filter] }] });
    let secret = json!({ "secretRef": { "name": "keys" } });
    for (kind, name, spec) in [
        (
            "HTTPRoute",
            "a.shop",
            json!({ "parentRefs": [{ "name": "edge" }] }),
        ),
        ("HTTPRoute", "b.shop", named),
        (
            "AuthenticationPolicy",
            "invalid.shop",
            json!({ "targetRefs": target("HTTPRoute", "a"), "apiKey": secret, "typo": 1 }),
        ),
        (
            "BodyLimitPolicy",
            "lost.shop",
            json!({ "targetRefs": target("HTTPRoute", "gone") }),
        ),
        (
            "ErrorPagePolicy",
            "pages.shop",
            json!({ "pages": [{ "body": { "configMapRef": { "name": "html" } } }] }),
        ),
        (
            "ACMECertificate",
            "order.shop",
            json!({ "secretName": "tls", "externalAccount": { "secretRef": { "name": "mac" } } }),
        ),
        ("ACMEStatus", "order.shop", json!({})),
        ("ConfigMapData", "html.shop", json!({})),
        ("OpaqueSecret", "keys.shop", json!({})),
        ("OpaqueSecret", "keys.bank", json!({})),
        ("OpaqueSecret", "mac.shop", json!({})),
    ] {
        global.create(kind, name, None, spec).await;
    }
    let east = ["a", "edge", "invalid", "keys", "order", "order"];
    assert_eq!(
        global.placed("east"),
        east.map(|name| format!("{name}.shop"))
    );
    let west = ["b", "html", "other", "pages"];
    assert_eq!(
        global.placed("west"),
        west.map(|name| format!("{name}.shop"))
    );
    assert_eq!(global.placed("north"), [""; 0]);

    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn retained_matches_bring_their_policy_to_their_gateway() {
    for (gateway, zone) in [("edge.shop", "east"), ("other.shop", "west")] {
        let global = with_two_gateways().await;
        let policy = json!({ "targetRefs": target("Gateway", "edge") });
        global
            .create("BodyLimitPolicy", "small.shop", None, policy)
            .await;
        let mut placement = GatewayPlacement::new(&global.summed.store.view());

        let matcher = HttpMatch {
            path: PathMatch::Prefix("/old".to_owned()),
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
        };
        let requests = json!({
            "port": { "gateway": ResourceKey::new("Gateway", "", gateway), "number": 80, "protocol": "HTTP" },
            "hostname": "*",
            "routeHostname": "*",
            "kind": "HttpRoute",
            "match": matcher,
        });
        let spec = json!({
            "policyKind": "BodyLimitPolicy",
            "policyName": "small.shop",
            "matches": [{ "requests": requests, "since": 0, "awaitsTarget": false }],
        });
        global
            .create("RetainedMatches", "lost.shop", None, spec)
            .await;
        assert!(global.placed(zone).contains(&"small.shop".to_owned()));

        let view = global.summed.store.view();
        let key = ResourceKey::new("RetainedMatches", "", "lost.shop");
        let stored = &**view.get(&key).unwrap();
        let moved = [
            key.clone(),
            ResourceKey::new("BodyLimitPolicy", "", "small.shop"),
        ];
        assert_eq!(
            placement.update(&view, &[&key].into()),
            Moved::Only(moved.into())
        );
        for other in ["east", "west"] {
            assert_eq!(placement.includes(other, stored), other == zone);
        }
        global.summed.store.shutdown().await;
    }
}

#[tokio::test]
async fn ancestors_are_summed_and_a_missing_target_is_an_error() {
    let global = Fixture::new().await;
    global.create("Gateway", "edge.shop", None, json!({})).await;
    let targets =
        json!([{ "kind": "Gateway", "name": "edge" }, { "kind": "HTTPRoute", "name": "gone" }]);
    global
        .create(
            "BodyLimitPolicy",
            "small.shop",
            None,
            json!({ "targetRefs": targets }),
        )
        .await;
    global.connect("east", "torii").await;
    global.connect("west", "torii").await;
    let id = ApiObjectId {
        kind: "BodyLimitPolicy".into(),
        name: NamespacedName::new("shop", "small"),
        global: true,
    };
    let report = |zone| {
        let status = ObjectStatus {
            parents: vec![ParentStatus {
                parent_ref: ParentRef::default(),
                gateway: "shop/edge".to_owned(),
                conditions: vec![ApiCondition::ok(ACCEPTED), ApiCondition::ok(PROGRAMMED)],
            }],
            ..ObjectStatus::default()
        };
        let view = global.summed.store.view();
        let objects = StatusMap::unit(id.clone(), Arc::new(status));
        let report = ZoneReport {
            sequence: 1,
            epoch: view.epoch(),
            revision: view.revision().0,
            gateway_api: Some(next_report(
                &mut None,
                &objects,
                usize::MAX,
                ReportForm::Shared,
            )),
            ..ZoneReport::default()
        };
        global.summed.shared.apply_report(zone, report);
    };
    let reasons = || {
        let status = Arc::clone(&global.summed.report().objects[&id]);
        let last = status
            .parents
            .iter()
            .filter_map(|parent| parent.conditions.last());
        last.map(|condition| condition.reason.clone())
            .collect::<Vec<_>>()
    };
    report("east");
    assert_eq!(reasons(), ["ZoneUnavailable", "TargetNotFound"]);
    report("west");
    assert_eq!(reasons(), ["Programmed", "TargetNotFound"]);
    let mut problems = global.summed.report().problems;
    problems.retain(|problem| problem.is_about(&id.key()));
    let found: Vec<_> = problems
        .iter()
        .map(|problem| (problem.is_error(), &problem.code))
        .collect();
    assert_eq!(found, [(true, &ProblemCode::TargetNotFound)]);
    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn status_names_the_kuma_zone_that_does_not_get_a_restricted_gateway() {
    let global = Fixture::new().await;
    let gateways = ["edge", "open"]
        .map(|name| Resource::new::<MeshGateway>("default", name, &kuma::MeshGateway::default()));
    let proposal = Proposal {
        changes: gateways.map(create).into(),
        ..Proposal::default()
    };
    global.summed.store.propose(proposal).await.unwrap();
    let certificates = json!({"caRef": {"name": "ca"}});
    let balancer = json!({"trustedSources": ["10.0.0.0/8"]});
    for (name, field, value) in [
        ("edge", "clientCertificate", certificates),
        ("open", "clientAddress", balancer),
    ] {
        let spec = json!({ "targetRefs": target("MeshGateway", name), field: value });
        global
            .create("ClientTrafficPolicy", &format!("{name}.shop"), None, spec)
            .await;
    }
    assert_eq!(global.placed("east"), ["edge.shop", "open.shop"]);
    let store = &global.summed.store;
    let placement = GatewayPlacement::new(&store.view());
    let withheld: Vec<_> = placement.protected().iter().map(|key| &key.name).collect();
    assert_eq!(withheld, ["edge"]);
    global.connect("old", "kuma").await;
    let problems = global.summed.report().problems;
    for (effect, is_error) in [
        ("does not receive MeshGateway default/edge", true),
        ("serves MeshGateway default/open without it", false),
    ] {
        let expected = format!("zone old cannot enforce edge policies, and therefore {effect}");
        let found = problems
            .iter()
            .find(|problem| problem.reason.starts_with(&expected));
        assert_eq!(
            found.map(|problem| problem.is_error()),
            Some(is_error),
            "{problems:?}"
        );
    }
    store.shutdown().await;
}

#[tokio::test]
async fn grant_follows_policy_to_zone_without_gateway() {
    let global = Fixture::new().await;
    let gateway = Resource::new::<MeshGateway>("default", "edge", &kuma::MeshGateway::default());
    let proposal = Proposal {
        changes: vec![create(gateway)],
        ..Proposal::default()
    };
    global.summed.store.propose(proposal).await.unwrap();
    for namespace in ["shop", "bank"] {
        let from =
            json!({ "group": "torii.io", "kind": "AuthenticationPolicy", "namespace": namespace });
        let spec = json!({ "from": [from], "to": [{ "group": "", "kind": "Service" }] });
        let name = format!("from-{namespace}.keys");
        global.create("ReferenceGrant", &name, None, spec).await;
    }
    assert_eq!(global.placed("east"), [""; 0]);
    let mut placement = GatewayPlacement::new(&global.summed.store.view());

    let spec = json!({ "targetRefs": target("MeshGateway", "edge") });
    global
        .create("AuthenticationPolicy", "login.shop", None, spec)
        .await;

    assert_eq!(global.placed("east"), ["from-shop.keys", "login.shop"]);
    let policy = ResourceKey::new("AuthenticationPolicy", "", "login.shop");
    let grant = ResourceKey::new("ReferenceGrant", "", "from-shop.keys");
    match placement.update(&global.summed.store.view(), &[&policy].into()) {
        Moved::All => {}
        Moved::Only(keys) => assert!(keys.contains(&grant), "{keys:?}"),
    }
    global.summed.store.shutdown().await;
}
