use std::sync::{Arc, Mutex};

use axum::http::{StatusCode, Uri};

use super::*;
use crate::cluster::stub_client;
use crate::gateway_api::forwarder::read_document;
use crate::gateway_api::order::{ChangeGate, may_protect};
use crate::policy_ports::PortTarget;
use crate::resource_sync::ClusterOrigin;
use crate::writer::ControlPlaneWriter;

const ROUTE: &str = "parentRefs: [{ name: edge }]";
const ON_ROUTE: &str = "targetRefs: [{ kind: HTTPRoute, name: web }]";

fn kind(name: &str) -> Kind {
    Kind::from_resource_type(name).unwrap()
}

fn authorization() -> Kind {
    kind("AuthorizationPolicy")
}

/// Returns a client of an API server that answers each path with a status code and a body.
fn api_server(
    answer: impl Fn(&str) -> (StatusCode, Value) + Clone + Send + Sync + 'static,
) -> kube::Client {
    stub_client(axum::Router::new().fallback(move |uri: Uri| {
        let (code, body) = answer(uri.path());
        std::future::ready((code, body.to_string()))
    }))
}

fn failure(code: StatusCode) -> (StatusCode, Value) {
    let reason = code.canonical_reason().unwrap().replace(' ', "");
    (
        code,
        json!({ "status": "Failure", "code": code.as_u16(), "reason": reason }),
    )
}

async fn document(cache: &ClusterCache, key: &WatchedKey) -> Value {
    let client = api_server(|path| {
        let object = if path.contains("secrets") {
            json!({ "type": "Opaque", "data": { "one": "MQ==", "two": "Mg==" } })
        } else {
            json!({ "data": { "one": "1", "two": "2" } })
        };
        (StatusCode::OK, object)
    });
    let origin = ClusterOrigin {
        namespace: "system".to_owned(),
        cluster: "c".to_owned(),
    };
    let document = read_document(key.resource().unwrap(), cache, &client, &origin);
    document.await.unwrap().unwrap()
}

#[test]
fn policy_goes_to_each_control_plane_that_has_one_of_its_targets() {
    for (spec, expected) in [
        ("{}", [true, false]),
        ("targetRefs: [{ kind: Gateway, name: edge }]", [true, false]),
        (
            "targetRefs: [{ kind: Gateway, name: missing }]",
            [true, false],
        ),
        (
            "targetRefs: [{ kind: Gateway, name: world }]",
            [false, true],
        ),
        (
            "targetRefs: [{ kind: MeshHTTPRoute, name: web }]",
            [false, true],
        ),
        (
            "targetRefs: [{ kind: Gateway, name: world }, { kind: Gateway, name: missing }]",
            [true, true],
        ),
        (ON_ROUTE, [false, true]),
    ] {
        let forwarded = [SyncTarget::Zone, SyncTarget::Global].map(|target| {
            let mut cache = cluster(target);
            put(&mut cache, authorization(), "a/policy", spec);
            // Removing this reference must not remove that of the policy.
            let filter =
                "{ extensionRef: { group: torii.io, kind: AuthorizationPolicy, name: policy } }";
            let route = format!(
                "{{ parentRefs: [{{ name: world }}], rules: [{{ filters: [{filter}] }}] }}"
            );
            put(&mut cache, Kind::HttpRoute, "a/web", &route);
            let policy = key(authorization(), "a/policy");
            assert!(target == SyncTarget::Zone || cache.is_forwarded(&policy));
            put(
                &mut cache,
                Kind::HttpRoute,
                "a/web",
                "parentRefs: [{ name: world }]",
            );
            cache.is_forwarded(&policy)
        });
        assert_eq!(forwarded, expected, "{spec}");

        let mut alone = ClusterCache::new(SyncTarget::Zone, false);
        put(&mut alone, authorization(), "a/policy", spec);
        assert!(alone.is_forwarded(&key(authorization(), "a/policy")));
    }
}

#[test]
fn authorization_services_and_their_grants_are_selected() {
    let mut cache = cluster(SyncTarget::Zone);
    put(&mut cache, Kind::ReferenceGrant, "auth/grant", "{}");
    let policy = "external: { backendRef: { name: one, namespace: auth } }";
    put(&mut cache, authorization(), "a/policy", policy);
    let route = "{ parentRefs: [{ name: edge }], rules: [{ filters: [{ externalAuth: { backendRef: { name: two } } }] }] }";
    put(&mut cache, Kind::HttpRoute, "a/web", route);
    for name in [
        "BackendService auth/one",
        "BackendService a/two",
        "ReferenceGrant auth/grant",
    ] {
        assert!(selected(&cache).contains(&name.to_owned()), "{name}");
    }
}

#[tokio::test]
async fn only_the_entries_that_policies_read_are_forwarded() {
    for (data, cached, field) in [
        (Kind::OpaqueSecret, Kind::OpaqueSecret, "secretRef"),
        (Kind::ConfigMapData, Kind::ConfigMap, "configMapRef"),
    ] {
        let mut cache = cluster(SyncTarget::Zone);
        let data = key(data, "a/data");
        let version = |text: &str| CachedObject::Unread(text.to_owned());
        put_core(&mut cache, key(cached, "a/data"), version("1"));
        put(
            &mut cache,
            authorization(),
            "b/other",
            &format!("{field}: {{ name: data, namespace: a }}"),
        );
        assert!(!cache.is_forwarded(&data));
        for (entry, expected) in [
            ("key: one", "{ one: '1' }"),
            ("key: two", "{ two: '2' }"),
            ("", "{ one: '1', two: '2' }"),
        ] {
            cache.take_changes();
            put(
                &mut cache,
                authorization(),
                "a/policy",
                &format!("{field}: {{ name: data, {entry} }}"),
            );
            assert!(cache.is_forwarded(&data) && cache.take_changes().resources.contains(&data));
            assert_eq!(
                document(&cache, &data).await["spec"]["data"],
                yaml::<Value>(expected)
            );
        }
        put_core(&mut cache, key(cached, "a/data"), version("2"));
        assert!(cache.take_changes().resources.contains(&data));
        put(&mut cache, authorization(), "a/policy", "{}");
        assert!(!cache.is_forwarded(&data));
    }
}

#[tokio::test]
async fn tenant_label_depends_only_on_namespace_and_spec() {
    let acme = "listeners: [{ tls: { options: { torii.io/acme: letsencrypt } } }]";
    let host = "rules: [{ filters: [{ requestMirror: { backendRef: { kind: Host, name: a } } }] }]";
    for (kind, id, spec, is_tenant) in [
        (kind("HTTPRoute"), "a/x", host, true),
        (kind("HTTPRoute"), "system/x", host, false),
        (authorization(), "a/x", "{}", true),
        (authorization(), "system/x", "{}", false),
        (kind("ACMECertificate"), "a/x", "{}", true),
        (Kind::Gateway, "a/x", acme, true),
        (Kind::ListenerSet, "a/x", acme, true),
        (Kind::Gateway, "system/x", acme, false),
        (Kind::Gateway, "a/x", "{}", false),
    ] {
        let mut cache = cluster(SyncTarget::Zone);
        let forged = json!({ "metadata": { "labels": { "torii.io/tenant": "no" } } });
        put_with(&mut cache, kind, id, spec, forged);
        let labels = document(&cache, &key(kind, id)).await["labels"].take();
        assert_eq!(
            labels["torii.io/tenant"],
            json!(is_tenant.then_some("true")),
            "{kind:?} {id}"
        );
    }
}

#[tokio::test]
async fn budget_annotation_of_gateway_is_forwarded() {
    let mut cache = cluster(SyncTarget::Zone);
    let extra = json!({ "metadata": { "annotations": { "torii.io/budget-regex": "1Mi" } } });
    put_with(
        &mut cache,
        Kind::Gateway,
        "a/edge",
        "gatewayClassName: torii",
        extra,
    );
    let forwarded = document(&cache, &key(Kind::Gateway, "a/edge")).await;
    assert_eq!(forwarded["labels"]["torii.io/budget-regex"], "1Mi");
}

#[tokio::test]
async fn only_a_class_can_allow_external_names() {
    let label = torii_resource::gateway_api::label::ALLOW_EXTERNAL_NAME;
    let mut cache = cluster(SyncTarget::Zone);
    for (kind, id, spec, expected) in [
        (
            Kind::GatewayClass,
            "torii",
            "controllerName: torii.io/gateway-controller",
            json!("true"),
        ),
        (
            Kind::Gateway,
            "a/edge",
            "gatewayClassName: torii",
            Value::Null,
        ),
    ] {
        let extra = json!({ "metadata": { "labels": { label: "true" } } });
        put_with(&mut cache, kind, id, spec, extra);
        assert_eq!(
            document(&cache, &key(kind, id)).await["labels"][label],
            expected
        );
    }
}

#[test]
fn field_beside_the_spec_makes_a_policy_invalid() {
    let parse = |extra| {
        let mut cache = cluster(SyncTarget::Zone);
        put_with(
            &mut cache,
            authorization(),
            "a/x",
            "sourceIPs: { allow: [192.0.2.1] }",
            extra,
        );
        let spec = cache
            .spec(&key(authorization(), "a/x"))
            .unwrap()
            .to_string();
        torii_resource::edge::PolicySpec::parse("AuthorizationPolicy", spec.as_bytes())
    };
    parse(json!({ "status": {} })).unwrap();
    let error = parse(json!({ "external": {} })).unwrap_err().to_string();
    assert!(error.contains("external (outside spec)"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn route_and_policy_wait_for_the_watch_of_the_other() {
    // The kinds that have a CRD, with the object that each has. The role allows no others.
    let objects = Arc::new(Mutex::new(
        json!({ "authorizationpolicies": "policy", "httproutes": "web", "gateways": "edge" }),
    ));
    let served = Arc::clone(&objects);
    let client = api_server(move |path| {
        let last = path.rsplit('/').next().unwrap();
        let object = served.lock().unwrap()[last.split('.').next().unwrap()].clone();
        match (path.contains("customresourcedefinitions"), object.as_str()) {
            (true, None) => failure(StatusCode::NOT_FOUND),
            (true, Some(_)) => (StatusCode::OK, json!({ "metadata": {} })),
            (false, None | Some("forbidden")) => failure(StatusCode::FORBIDDEN),
            (false, Some(name)) => {
                let item =
                    json!({ "metadata": { "namespace": "a", "name": name, "generation": 1 } });
                let items = Vec::from_iter((!name.is_empty()).then_some(item));
                (
                    StatusCode::OK,
                    json!({ "metadata": { "resourceVersion": "1" }, "items": items }),
                )
            }
        }
    });
    let set = |plural: &str, name: &str| objects.lock().unwrap()[plural] = name.into();
    let mut gate = ChangeGate::new();
    let mut writer = ControlPlaneWriter::new(Kind::write_order());
    let mut round = async |cache: &mut ClusterCache| {
        tokio::time::advance(std::time::Duration::from_secs(5)).await;
        cache.select();
        let changed = cache.take_changes().resources;
        gate.hold(&changed, cache, &writer);
        let released = gate.release(&client, cache).await;
        for resource in changed
            .iter()
            .chain(&released)
            .filter_map(WatchedKey::resource)
        {
            writer.enqueue(resource);
        }
        let desired = |key: &ResourceKey| gate.restrict(key, desired_state(key, cache), cache);
        let (written, deleted) = writer.accept_all(tokio::time::Instant::now(), 1, desired);
        written
            .into_iter()
            .chain(deleted)
            .map(|key| key.name)
            .collect::<Vec<_>>()
    };
    let mut cache = cluster(SyncTarget::Zone);
    let nothing = [""; 0];
    for gateway in ["a/world", "a/other"] {
        cache.apply(ClusterEvent::Deleted(key(Kind::Gateway, gateway)));
    }
    put(&mut cache, Kind::HttpRoute, "a/web", ROUTE);
    assert_eq!(round(&mut cache).await, nothing);
    set("authorizationpolicies", "forbidden");
    assert_eq!(round(&mut cache).await, nothing);
    set("authorizationpolicies", "policy");
    put(&mut cache, authorization(), "a/policy", ON_ROUTE);
    assert_eq!(round(&mut cache).await, ["policy.a", "web.a"]);

    // Both are deleted, and the watch of routes is late.
    set("httproutes", "");
    let route = key(Kind::HttpRoute, "a/web");
    let policy = key(authorization(), "a/policy");
    cache.apply(ClusterEvent::Deleted(policy.clone()));
    assert_eq!(round(&mut cache).await, nothing);
    cache.apply(ClusterEvent::Deleted(route.clone()));
    assert_eq!(round(&mut cache).await, ["web.a", "policy.a"]);

    let policy = policy.resource().unwrap();
    assert!(may_protect(&policy, &route.resource().unwrap()));
    assert!(!may_protect(
        &policy,
        &ResourceKey::new("HTTPRoute", "", "web.b")
    ));
}

#[test]
fn policy_status_has_ancestors_or_conditions_and_keeps_those_of_the_global() {
    let mut cache = cluster(SyncTarget::Zone);
    let policy = key(authorization(), "a/x");
    let spec = "targetRefs: [{ kind: Gateway, name: edge }, { kind: Gateway, name: world }]";
    let world = json!({ "ancestorRef": { "kind": "Gateway", "namespace": "a", "name": "world" }, "controllerName": CONTROLLER });
    let old = json!({ "type": "Accepted", "status": "True", "observedGeneration": 1 });
    let before = json!({ "status": { "ancestors": [world], "conditions": [old] } });
    put_with(&mut cache, authorization(), "a/x", spec, before);
    let conditions =
        "conditions: [{ type: Accepted, status: Unknown, reason: Pending, message: keys }]";
    let status = |fields: &str| {
        let reports = report(
            authorization(),
            "a/x",
            &format!("{{ observedGeneration: 1, {fields} }}"),
        );
        patch(&reports, &cache, &policy).unwrap()
    };
    assert_eq!(status(conditions)["conditions"][0]["status"], "Unknown");

    let names = ["world".to_owned()]
        .into_iter()
        .chain((0..20).map(|number| format!("g{number}")));
    let parents = names.map(|name| {
        format!("{{ parentRef: {{ namespace: a, name: {name} }}, gateway: '', {conditions} }}")
    });
    let status = status(&format!(
        "parents: [{}]",
        Vec::from_iter(parents).join(", ")
    ));
    let ancestors = status["ancestors"].as_array().unwrap();
    assert_eq!((ancestors.len(), &ancestors[0]), (16, &world));
    assert_eq!(ancestors[1]["controllerName"], CONTROLLER);
    assert_eq!(status["conditions"], json!([]));
}

#[test]
fn affected_conditions_displace_no_others_and_disappear() {
    let mut cache = cluster(SyncTarget::Zone);
    let set = key(Kind::ListenerSet, "a/set");
    let condition = |name: &str, reason: &str| json!({ "type": name, "status": "True", "reason": reason, "message": "" });
    let affected = |name: &str| condition(&format!("torii.io/{name}Affected"), "Affected");
    let mut before: Vec<_> = (0..6)
        .map(|number| condition(&format!("a.io/{number}"), "Ok"))
        .collect();
    before.push(affected("Gone"));
    let before = json!({ "status": { "conditions": before } });
    put_with(
        &mut cache,
        Kind::ListenerSet,
        "a/set",
        "parentRef: { name: edge }",
        before,
    );
    let conditions = [
        affected("One"),
        affected("Two"),
        condition("Programmed", "Programmed"),
    ];
    let status = json!({ "observedGeneration": 1, "conditions": conditions }).to_string();
    let status = patch(&report(Kind::ListenerSet, "a/set", &status), &cache, &set).unwrap();
    let types: Vec<_> = status["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|condition| &condition["type"])
        .collect();
    assert_eq!(
        json!([types[0], types[6], types[7]]),
        json!(["Programmed", "a.io/5", "torii.io/OneAffected"])
    );
    assert_eq!(types.len(), 8);
}

#[test]
fn http3_opens_udp_ports_of_https_listeners() {
    let spec = "{ gatewayClassName: torii, listeners: [{ name: a, port: 80, protocol: HTTP },
        { name: b, port: 443, protocol: HTTPS }, { name: c, port: 8443, protocol: HTTPS }] }";
    let udp = |cache: &mut ClusterCache, id: &str| {
        let gateway = key(Kind::Gateway, id);
        assert!(cache.take_changes().definitions.contains(&gateway));
        let ports = cache.definition(&gateway).unwrap().ports.into_iter();
        ports
            .filter_map(|port| port.is_udp.then_some(port.number))
            .collect::<Vec<_>>()
    };
    let mut cache = cluster(SyncTarget::Zone);
    put(&mut cache, Kind::Gateway, "a/edge", spec);
    for (section, rest, expected) in [
        ("", "http3: {}", vec![443, 8443]),
        ("sectionName: c", "http3: {}", vec![8443]),
        ("", "", vec![]),
    ] {
        let policy =
            format!("{{ targetRefs: [{{ kind: Gateway, name: edge, {section} }}], {rest} }}");
        put(&mut cache, kind("ClientTrafficPolicy"), "a/x", &policy);
        assert_eq!(udp(&mut cache, "a/edge"), expected, "{policy}");
    }

    // A policy of the global control plane reaches only the copies of its Gateways.
    let labels = json!({ "kuma.io/origin": "global", "k8s.kuma.io/namespace": "a" });
    put_with(
        &mut cache,
        Kind::Gateway,
        "a/copy",
        spec,
        json!({ "metadata": { "labels": labels } }),
    );
    for (name, expected) in [("edge", vec![]), ("copy", vec![443, 8443])] {
        let spec = json!({ "targetRefs": [{ "kind": "Gateway", "name": name }], "http3": {} });
        let policy = json!({ "type": "ClientTrafficPolicy", "labels": labels, "spec": spec });
        let resource = ResourceKey::new("ClientTrafficPolicy", "", "x.a_global");
        cache.set_global(&resource, Vec::new(), PortTarget::of_resource(&policy));
        assert_eq!(udp(&mut cache, &format!("a/{name}")), expected);
    }
    cache.clear_global();
    assert_eq!(udp(&mut cache, "a/copy"), [0; 0]);
}

#[test]
fn only_global_policy_with_failover_opens_its_port() {
    let mut cache = cluster(SyncTarget::Zone);
    let labels = |origin| json!({ "kuma.io/origin": origin, "k8s.kuma.io/namespace": "a" });
    put_with(
        &mut cache,
        Kind::Gateway,
        "a/copy",
        "{ gatewayClassName: torii, listeners: [{ name: b, port: 443, protocol: HTTPS }] }",
        json!({ "metadata": { "labels": labels("global") } }),
    );
    for (origin, failover, expected) in [
        ("global", json!({}), vec![15_443]),
        ("global", json!({ "port": 9443 }), vec![9443]),
        ("global", json!(null), vec![]),
        ("zone", json!({}), vec![]),
    ] {
        let targets = json!([{ "kind": "Gateway", "name": "copy" }]);
        let spec = json!({ "targetRefs": targets, "failover": failover });
        let policy =
            json!({ "type": "GlobalTrafficPolicy", "labels": labels(origin), "spec": spec });
        let resource = ResourceKey::new("GlobalTrafficPolicy", "", "x.a_global");
        cache.set_global(&resource, Vec::new(), PortTarget::of_resource(&policy));
        let definition = cache.definition(&key(Kind::Gateway, "a/copy")).unwrap();
        assert_eq!(
            Vec::from_iter(definition.failover_ports),
            expected,
            "{policy}"
        );
        assert_eq!(definition.ports.len(), 1);
    }
}
