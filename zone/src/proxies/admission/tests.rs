//! Tests of proxy authentication and Dataplane registration.

mod deregistration;
mod ingress;
mod takeover;
mod without_writes;

use std::sync::Arc;
use std::time::Duration;

use axum::http::Request;
use axum::http::request::Parts;
use tonic::{Code, Status};

use torii_ads::{Admission as _, DisconnectReason, FirstRequest, ProxyStream};
use torii_api::authn::authn_layer::{Authenticator, AuthnRejection};
use torii_proto::envoy::google::protobuf::{Struct, Value, value::Kind};
use torii_resource::Resource;
use torii_resource::format::universal;
use torii_testing::eventually;

use super::parse_resource;
use crate::proxies::attestation::MAX_TOKENS_PER_MESH;
use crate::testing::{
    TestZone, expired_token, forged_token, gateway, id, resource, service_token, tags_token, token,
    zone_service_token,
};

/// The request headers and first message of an ADS stream.
struct Call {
    head: Parts,
    first: FirstRequest,
}

fn call(name: &str, token: Option<&str>, submitted: Option<&str>) -> Call {
    let mut head = Request::new(());
    if let Some(token) = token {
        let token = token.parse().unwrap();
        head.headers_mut().insert("authorization", token);
    }
    let metadata = submitted.map(|text| {
        let text = Kind::StringValue(text.to_owned());
        let value = Value { kind: Some(text) };
        Struct {
            fields: [("dataplane.resource".to_owned(), value)].into(),
        }
    });
    let first = FirstRequest {
        node_id: format!("default.{name}"),
        metadata,
        envoy_version: String::new(),
    };
    Call {
        head: head.into_parts().0,
        first,
    }
}

async fn admit(zone: &TestZone, call: &Call) -> Result<ProxyStream, Code> {
    let status_code = |rejection: Box<AuthnRejection>| {
        let status = Status::from_header_map(rejection.response.headers());
        status.unwrap().code()
    };
    let token = Authenticator::authenticate(&zone.admission, &call.head).map_err(status_code)?;
    let admitted = zone.admission.admit((token, None), &call.first).await;
    admitted.map_err(|status| status.code())
}

async fn register(
    zone: &TestZone,
    name: &str,
    token: &str,
    service: &str,
) -> Result<ProxyStream, Code> {
    admit(
        zone,
        &call(name, Some(token), Some(&gateway(name, service))),
    )
    .await
}

/// Applies a gateway Dataplane as an operator.
async fn apply(zone: &TestZone, name: &str, service: &str) {
    apply_text(zone, &gateway(name, service)).await;
}

async fn apply_text(zone: &TestZone, text: &str) {
    zone.commit(
        vec![torii_api::resources::system_change::create(resource(text))],
        None,
    )
    .await;
}

fn stored(zone: &TestZone, name: &str) -> Option<Arc<Resource>> {
    zone.store.view().get(&id(name).key()).cloned()
}

#[tokio::test]
async fn proxy_of_a_gateway_needs_a_token_for_that_gateway() {
    const SERVICE: &str = "edge_shop_gateway";
    let zone = TestZone::synced().await;
    let mut dataplane: serde_json::Value = serde_json::from_str(&gateway("gw", SERVICE)).unwrap();
    dataplane["networking"]["gateway"]["tags"]["torii.io/gateway"] = "shop/edge".into();
    apply_text(&zone, &dataplane.to_string()).await;
    let for_gateway = |name| tags_token([("kuma.io/service", SERVICE), ("torii.io/gateway", name)]);
    for refused in [
        token("gw"),
        service_token(SERVICE),
        for_gateway("bank/edge"),
    ] {
        let admitted = admit(&zone, &call("gw", Some(&refused), None)).await;
        assert_eq!(admitted.err(), Some(Code::Unauthenticated));
    }
    let admitted = admit(&zone, &call("gw", Some(&for_gateway("shop/edge")), None)).await;
    assert_eq!(admitted.err(), None);
}

#[tokio::test]
async fn proxy_names_its_gateway_in_a_form_that_kuma_dp_accepts() {
    const SERVICE: &str = "edge_shop_gateway";
    let zone = TestZone::synced().await;
    let mut dataplane: serde_json::Value = serde_json::from_str(&gateway("gw", SERVICE)).unwrap();
    dataplane["networking"]["gateway"]["tags"]["torii.io/gateway"] = "edge.shop".into();
    let dataplane = dataplane.to_string();
    for (listed, expected) in [
        ("bank/edge", Some(Code::Unauthenticated)),
        ("shop/edge", None),
    ] {
        let token = tags_token([("kuma.io/service", SERVICE), ("torii.io/gateway", listed)]);
        let admitted = admit(&zone, &call("gw", Some(&token), Some(&dataplane))).await;
        assert_eq!(admitted.err(), expected, "{listed}");
    }
}

#[tokio::test]
async fn excluded_proxy_cannot_register_or_reconnect_and_is_reported() {
    let zone = TestZone::synced().await;
    let rejected = Some(Code::InvalidArgument);
    let _running = register(&zone, "running", &service_token("old"), "old")
        .await
        .unwrap();
    apply(&zone, "applied", "old").await;
    zone.set_constraints("restrictions: [{tags: {kuma.io/service: old}}]")
        .await;

    for name in ["new", "running"] {
        let admitted = register(&zone, name, &service_token("old"), "old").await;
        assert_eq!(admitted.err(), rejected, "{name}");
    }
    assert!(stored(&zone, "new").is_none());
    let applied = call("applied", Some(&token("applied")), None);
    assert_eq!(admit(&zone, &applied).await.err(), rejected);
    let allowed = register(&zone, "new", &service_token("edge"), "edge").await;
    assert_eq!(allowed.err(), None);

    // Admitting a proxy waits for the engine, which has then seen the earlier changes.
    let reported = || {
        let status = zone.admission.engine.status().borrow().clone();
        let problems = status
            .problems
            .iter()
            .filter(|problem| problem.reason.contains("restrictions[0]"));
        problems
            .map(|problem| problem.resource.clone().unwrap().name)
            .collect::<Vec<_>>()
    };
    assert_eq!(reported(), ["applied", "running"]);
    zone.set_constraints("").await;
    assert_eq!(admit(&zone, &applied).await.err(), None);
    assert_eq!(reported(), [""; 0]);
    zone.shutdown().await;
}

/// Covers the token rules of control-plane-api §12.2.
#[tokio::test]
async fn token_must_match_proxy_name_or_service() {
    let zone = TestZone::synced().await;
    let rows: [(&str, Option<String>, Option<Code>); 7] = [
        ("token for this proxy", Some(token("gw")), None),
        ("token for this service", Some(service_token("edge")), None),
        ("none", None, Some(Code::Unauthenticated)),
        (
            "token for another proxy",
            Some(token("other")),
            Some(Code::Unauthenticated),
        ),
        (
            "token for another service",
            Some(service_token("x")),
            Some(Code::Unauthenticated),
        ),
        (
            "token signed with another key",
            Some(forged_token("gw")),
            Some(Code::Unauthenticated),
        ),
        (
            "expired",
            Some(expired_token("gw")),
            Some(Code::Unauthenticated),
        ),
    ];
    for (case, token, expected) in rows {
        let call = call("gw", token.as_deref(), Some(&gateway("gw", "edge")));
        assert_eq!(admit(&zone, &call).await.err(), expected, "{case}");
    }
    zone.shutdown().await;
}

/// The zone sets `kuma.io/zone` on the Dataplane, regardless of what the proxy submits.
#[tokio::test]
async fn zone_tagged_token_is_valid_only_in_that_zone() {
    let zone = TestZone::synced().await;
    let with_zone_tag = |name: &str, zone: &str| {
        let tags = format!("\"kuma.io/zone\":\"{zone}\",\"kuma.io/service\"");
        gateway(name, "edge").replace("\"kuma.io/service\"", &tags)
    };
    for (name, token_zone, text, expected) in [
        (
            "a",
            "west",
            with_zone_tag("a", "west"),
            Some(Code::Unauthenticated),
        ),
        (
            "b",
            "west",
            gateway("b", "edge"),
            Some(Code::Unauthenticated),
        ),
        ("c", "east", with_zone_tag("c", "east"), None),
        ("d", "east", gateway("d", "edge"), None),
    ] {
        let token = zone_service_token("edge", token_zone);
        let admitted = admit(&zone, &call(name, Some(&token), Some(&text))).await;
        assert_eq!(admitted.err(), expected, "{name}");
        assert_eq!(stored(&zone, name).is_some(), expected.is_none(), "{name}");
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn rejects_dataplane_that_does_not_match_node_id() {
    let zone = TestZone::synced().await;
    let other = gateway("other", "edge");
    let call = call("gw", Some(&token("gw")), Some(&other));
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::InvalidArgument));
    assert!(stored(&zone, "gw").is_none() && stored(&zone, "other").is_none());
    zone.shutdown().await;
}

#[tokio::test]
async fn proxy_without_submitted_dataplane_needs_stored_one() {
    let zone = TestZone::synced().await;
    let call = call("gw", Some(&token("gw")), None);
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::NotFound));
    assert!(
        !zone.admission.snapshots.is_connected(&id("gw")),
        "a rejected proxy must not hold a cache entry"
    );
    apply(&zone, "gw", "edge").await;
    assert!(admit(&zone, &call).await.is_ok());
    zone.shutdown().await;
}

/// The purpose of the override check in control-plane-api §12.3.
#[tokio::test]
async fn replacing_dataplane_requires_token_for_stored_one() {
    let zone = TestZone::synced().await;
    apply(&zone, "gw", "payments").await;
    let result = register(&zone, "gw", &service_token("edge"), "edge").await;
    assert_eq!(result.err(), Some(Code::Unauthenticated));
    assert!(register(&zone, "gw", &token("gw"), "edge").await.is_ok());
    zone.shutdown().await;
}

/// Closes a stream the way Envoy does on a graceful shutdown.
fn stop_gracefully(zone: &TestZone, stream: ProxyStream) {
    disconnect(zone, stream, DisconnectReason::Stopped);
}

fn revoke(zone: &TestZone, stream: ProxyStream) {
    disconnect(zone, stream, DisconnectReason::Revoked(String::new()));
}

fn disconnect(zone: &TestZone, stream: ProxyStream, reason: DisconnectReason) {
    let reporter = zone
        .admission
        .status_table
        .open(stream.key.clone(), String::new());
    reporter.set_disconnect_reason(reason);
    drop((reporter, stream));
}

#[tokio::test]
async fn attestation_watcher_is_notified_when_mesh_has_no_tokens() {
    let zone = TestZone::synced().await;
    let mut tokens = zone.admission.attestation_tokens.subscribe();
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert!(tokens.has_changed().unwrap());
    assert!(tokens.borrow_and_update().contains_key("default"));
    drop(stream);
    eventually("the tokens change", async || tokens.has_changed().unwrap()).await;
    assert!(tokens.borrow_and_update().is_empty());
    zone.shutdown().await;
}

/// The global may have rejected every token so far and has not yet seen the replacement.
#[tokio::test]
async fn attestation_watcher_gets_replacement_token_when_proxy_disconnects() {
    let zone = TestZone::synced().await;
    let mut streams = Vec::new();
    for number in 0..=MAX_TOKENS_PER_MESH {
        let name = format!("gw-{number}");
        streams.push(register(&zone, &name, &token(&name), "edge").await.unwrap());
    }
    let tokens = zone.admission.attestation_tokens.subscribe();
    drop(streams.remove(0));
    eventually("the tokens change", async || tokens.has_changed().unwrap()).await;
    drop(streams);
    zone.shutdown().await;
}

const APPLICATION: &str = "{type: Dataplane, mesh: default, name: app, networking: {address: 127.0.0.1, inbound: [{port: \
    8080, servicePort: 80, tags: {kuma.io/service: app}}]}}";

#[tokio::test]
async fn stream_ends_when_token_is_revoked() {
    let zone = TestZone::synced().await;
    let token = token("gw");
    let stream = register(&zone, "gw", &token, "edge").await.unwrap();
    let other = register(&zone, "gw", &crate::testing::token("gw"), "edge")
        .await
        .unwrap();
    let family = torii_auth::TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let id = torii_auth::token::id(&token).unwrap();
    let list = torii_api::resources::system_change::create_secret(family.revocations(), &id);
    let ended = tokio::spawn(stream.revoked);
    let mut other_ended = tokio::spawn(other.revoked);
    zone.commit(vec![list], None).await;
    let status = ended.await.unwrap();
    assert_eq!(status.code(), Code::Unauthenticated);
    assert!(status.message().contains("revoked"), "{}", status.message());
    let source = std::error::Error::source(&status).unwrap();
    assert!(source.is::<torii_ads::AccessRevoked>());
    assert!(futures::poll!(&mut other_ended).is_pending());
    other_ended.abort();
    zone.shutdown().await;
}

proptest::proptest! {
    #[test]
    fn parse_resource_does_not_panic_on_arbitrary_text(text in ".{0,400}") {
        let _ = parse_resource(&text, &id("a"));
    }

    #[test]
    fn parse_resource_does_not_panic_on_mutated_dataplane(at in 0_usize..200, byte in 0_u8..128) {
        let mut text = gateway("a", "edge").into_bytes();
        let at = at % text.len();
        text[at] = byte;
        let _ = parse_resource(&String::from_utf8(text).unwrap(), &id("a"));
    }
}

#[tokio::test]
async fn name_only_token_cannot_self_register() {
    let mut zone = TestZone::synced().await;
    zone.admission.allow_name_only_tokens = false;
    let by_name = register(&zone, "gw", &token("gw"), "edge").await;
    assert_eq!(by_name.err(), Some(Code::Unauthenticated));
    assert!(stored(&zone, "gw").is_none());
    let by_service = register(&zone, "gw", &service_token("edge"), "edge").await;
    assert!(by_service.is_ok());
    // An operator created this Dataplane and thereby chose its service.
    apply(&zone, "written", "edge").await;
    let call = call("written", Some(&token("written")), None);
    assert!(admit(&zone, &call).await.is_ok());
    zone.shutdown().await;
}

#[tokio::test]
async fn token_of_pod_cannot_register_outside_its_namespace() {
    let zone = TestZone::synced().await;
    let token = tags_token([("k8s.kuma.io/namespace", "tenant")]);
    for (labels, inbounds) in [
        ("", ""),
        ("", "{port: 80, tags: {k8s.kuma.io/namespace: tenant}}"),
        (
            "k8s.kuma.io/namespace: bank",
            "{port: 80, tags: {k8s.kuma.io/namespace: tenant}}",
        ),
    ] {
        let text = format!(
            "{{type: Dataplane, name: a, labels: {{{labels}}}, networking: {{address: 10.0.0.1, inbound: [{inbounds}]}}}}"
        );
        let admitted = admit(&zone, &call("a", Some(&token), Some(&text))).await;
        assert_eq!(admitted.err(), Some(Code::Unauthenticated), "{text}");
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn duplicate_name_is_rejected_and_operator_edit_survives_reconnect() {
    let zone = TestZone::synced().await;
    let first = gateway("gw", "edge");
    let submit = async |text: &str| admit(&zone, &call("gw", Some(&token("gw")), Some(text))).await;
    let stream = submit(&first).await.unwrap();
    let second = first.replace("127.0.0.1", "127.0.0.2");
    assert_eq!(submit(&second).await.err(), Some(Code::AlreadyExists));

    let before = stored(&zone, "gw").unwrap();
    let edited = gateway("gw", "edge").replace("\"BUILTIN\",", "\"BUILTIN\", ");
    let edited = edited.replace("\"edge\"", "\"edge\",\"site\":\"a\"");
    let edited = universal::parse(&edited, "test")
        .unwrap()
        .remove(0)
        .resource;
    let change = torii_store::Change {
        key: edited.key,
        expect: torii_store::KeyPrecondition::Modified(before.modified.revision),
        op: torii_store::Op::Put {
            labels: edited.labels,
            spec: edited.spec.clone(),
            created: None,
        },
    };
    zone.commit(vec![change], None).await;
    let reconnected = submit(&first).await.unwrap();
    assert_eq!(stored(&zone, "gw").unwrap().spec, edited.spec);

    drop(stream);
    stop_gracefully(&zone, reconnected);
    eventually("the Dataplane is deleted", async || {
        stored(&zone, "gw").is_none()
    })
    .await;
    assert!(submit(&second).await.is_ok());
    zone.shutdown().await;
}

/// The proxy was also started with the original file, which it submits on every stream.
#[tokio::test]
async fn edit_of_operator_created_dataplane_survives_reconnect() {
    let zone = TestZone::synced().await;
    apply(&zone, "gw", "edge").await;
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let edited = gateway("gw", "edge").replace("\"edge\"", "\"edge\",\"site\":\"a\"");
    let edited = resource(&edited);
    let change =
        torii_api::resources::system_change::copy(edited.clone(), stored(&zone, "gw").as_deref());
    zone.commit(vec![change.unwrap()], None).await;
    let reconnected = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert_eq!(stored(&zone, "gw").unwrap().spec, edited.spec);
    for stream in [stream, reconnected] {
        stop_gracefully(&zone, stream);
    }
    zone.wait_for_deregistration("gw").await;
    assert!(stored(&zone, "gw").is_some());
    zone.shutdown().await;
}

/// Both Envoys would listen on the same ports, and the kernel would split connections between them.
#[tokio::test]
async fn second_process_with_same_dataplane_is_rejected() {
    let zone = TestZone::synced().await;
    let text = gateway("gw", "edge");
    let start = async |instance: &str, replace: &str| {
        let mut call = call("gw", Some(&token("gw")), Some(&text));
        let metadata = [("torii.process", instance), ("torii.replace", replace)]
            .into_iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(key, text)| (key.to_owned(), Kind::StringValue(text.to_owned())))
            .map(|(key, kind)| (key, Value { kind: Some(kind) }));
        let metadata = Kind::StructValue(Struct {
            fields: metadata.collect(),
        });
        let fields = &mut call.first.metadata.as_mut().unwrap().fields;
        fields.insert(
            "dynamicMetadata".to_owned(),
            Value {
                kind: Some(metadata),
            },
        );
        admit(&zone, &call).await
    };
    let first = start("1 on a", "").await.unwrap();
    let reconnected = start("1 on a", "").await.unwrap();
    assert_eq!(start("2 on a", "").await.err(), Some(Code::AlreadyExists));
    let reason = &zone.admission.rejections.problems()[0].reason;
    assert!(
        reason.contains("1 on a") && reason.contains("2 on a"),
        "{reason}"
    );

    drop(first);
    assert_eq!(start("2 on a", "").await.err(), Some(Code::AlreadyExists));
    let mut replaced = reconnected.desired.clone();
    let second = start("2 on a", "5").await.unwrap();
    replaced.mark_unchanged();
    assert!(
        replaced.changed().await.is_err(),
        "the replaced stream must close"
    );
    assert_eq!(start("1 on a", "").await.err(), Some(Code::AlreadyExists));
    drop((reconnected, second));
    assert!(start("1 on a", "").await.is_ok());
    zone.shutdown().await;
}

/// Otherwise the proxy would keep serving stale configuration without appearing in status.
#[tokio::test]
async fn proxy_registers_again_after_dataplane_is_deleted() {
    let zone = TestZone::synced().await;
    let text = gateway("gw", "edge");
    let submit = async || admit(&zone, &call("gw", Some(&token("gw")), Some(&text))).await;
    let mut stream = submit().await.unwrap();
    let deleted = torii_store::Change {
        key: id("gw").key(),
        expect: torii_store::KeyPrecondition::Any,
        op: torii_store::Op::Delete,
    };
    zone.commit(vec![deleted], None).await;
    let closed = async { while stream.desired.changed().await.is_ok() {} };
    let ended = tokio::time::timeout(Duration::from_secs(30), closed).await;
    assert!(ended.is_ok(), "the stream did not close");
    let reconnected = submit().await.unwrap();
    drop(stream);
    zone.wait_for_engine().await;
    assert!(stored(&zone, "gw").is_some());
    assert!(
        reconnected.desired.has_changed().is_ok(),
        "the new stream must stay open"
    );
    zone.shutdown().await;
}
