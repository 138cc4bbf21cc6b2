//! Admission of proxies: which token lets them in, and with which Dataplane.

mod departure;
mod ingress;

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

use super::parse_resource;
use crate::proxies::attestation::ENOUGH;
use crate::testing::{
    TestZone, expired, forged, gateway, id, resource, token, token_of_service, token_of_service_in,
};

/// A call: its head, and the first message.
struct Call {
    head: Parts,
    first: FirstRequest,
}

fn call(name: &str, token: Option<&str>, brought: Option<&str>) -> Call {
    let mut head = Request::new(());
    if let Some(token) = token {
        let token = token.parse().unwrap();
        head.headers_mut().insert("authorization", token);
    }
    let metadata = brought.map(|text| {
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
    let refused = |refusal: Box<AuthnRejection>| {
        let status = Status::from_header_map(refusal.answer.headers());
        status.unwrap().code()
    };
    let token = Authenticator::prove(&zone.door, &call.head).map_err(refused)?;
    let admitted = zone.door.admit(token, &call.first).await;
    admitted.map_err(|status| status.code())
}

async fn brings(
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

/// An operator writes the Dataplane of a gateway.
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

/// control-plane-api §12.2.
#[tokio::test]
async fn the_matrix_of_tokens() {
    let zone = TestZone::following().await;
    let rows: [(&str, Option<String>, Option<Code>); 7] = [
        ("its own", Some(token("gw")), None),
        ("its service's", Some(token_of_service("edge")), None),
        ("none", None, Some(Code::Unauthenticated)),
        (
            "another proxy's",
            Some(token("other")),
            Some(Code::Unauthenticated),
        ),
        (
            "another service's",
            Some(token_of_service("x")),
            Some(Code::Unauthenticated),
        ),
        (
            "of another key",
            Some(forged("gw")),
            Some(Code::Unauthenticated),
        ),
        ("expired", Some(expired("gw")), Some(Code::Unauthenticated)),
    ];
    for (what, token, expected) in rows {
        let call = call("gw", token.as_deref(), Some(&gateway("gw", "edge")));
        assert_eq!(admit(&zone, &call).await.err(), expected, "{what}");
    }
    zone.end().await;
}

/// Zones write `kuma.io/zone` into the Dataplane themselves, whatever the proxy says.
#[tokio::test]
async fn a_token_for_proxies_of_one_zone_is_good_there_and_nowhere_else() {
    let zone = TestZone::following().await;
    let said = |name: &str, zone: &str| {
        let tags = format!("\"kuma.io/zone\":\"{zone}\",\"kuma.io/service\"");
        gateway(name, "edge").replace("\"kuma.io/service\"", &tags)
    };
    for (name, of, text, expected) in [
        ("a", "west", said("a", "west"), Some(Code::Unauthenticated)),
        (
            "b",
            "west",
            gateway("b", "edge"),
            Some(Code::Unauthenticated),
        ),
        ("c", "east", said("c", "east"), None),
        ("d", "east", gateway("d", "edge"), None),
    ] {
        let token = token_of_service_in("edge", of);
        let admitted = admit(&zone, &call(name, Some(&token), Some(&text))).await;
        assert_eq!(admitted.err(), expected, "{name}");
        assert_eq!(stored(&zone, name).is_some(), expected.is_none(), "{name}");
    }
    zone.end().await;
}

#[tokio::test]
async fn a_dataplane_that_is_not_the_nodes_is_refused() {
    let zone = TestZone::following().await;
    let other = gateway("other", "edge");
    let call = call("gw", Some(&token("gw")), Some(&other));
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::InvalidArgument));
    assert!(stored(&zone, "gw").is_none() && stored(&zone, "other").is_none());
    zone.end().await;
}

#[tokio::test]
async fn a_proxy_without_a_dataplane_needs_a_stored_one() {
    let zone = TestZone::following().await;
    let call = call("gw", Some(&token("gw")), None);
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::NotFound));
    assert!(
        !zone.door.slots.wanted(&id("gw")),
        "who is refused holds nothing"
    );
    apply(&zone, "gw", "edge").await;
    assert!(admit(&zone, &call).await.is_ok());
    zone.end().await;
}

/// control-plane-api §12.3: the intent of the override check.
#[tokio::test]
async fn who_replaces_a_stored_dataplane_must_be_allowed_to_be_that_one() {
    let zone = TestZone::following().await;
    apply(&zone, "gw", "payments").await;
    let taken = brings(&zone, "gw", &token_of_service("edge"), "edge").await;
    assert_eq!(taken.err(), Some(Code::Unauthenticated));
    assert!(brings(&zone, "gw", &token("gw"), "edge").await.is_ok());
    zone.end().await;
}

/// An Envoy ends its stream as it does when it is told to stop.
fn stops(zone: &TestZone, stream: ProxyStream) {
    let reporter = zone.door.reports.open(stream.key.clone(), String::new());
    reporter.ends(DisconnectReason::Stopped);
    drop((reporter, stream));
}

#[tokio::test]
async fn whoever_shows_tokens_hears_when_a_mesh_has_none_any_more() {
    let zone = TestZone::following().await;
    let mut tokens = zone.door.vouchers.follow();
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert!(tokens.has_changed().unwrap());
    assert!(tokens.borrow_and_update().contains_key("default"));
    drop(stream);
    zone.until(|| tokens.has_changed().unwrap()).await;
    assert!(tokens.borrow_and_update().is_empty());
    zone.end().await;
}

/// The global may have refused all that it was shown, and has not seen the one that moves up.
#[tokio::test]
async fn whoever_shows_tokens_hears_of_another_one_when_a_proxy_leaves() {
    let zone = TestZone::following().await;
    let mut streams = Vec::new();
    for number in 0..=ENOUGH {
        let name = format!("gw-{number}");
        streams.push(brings(&zone, &name, &token(&name), "edge").await.unwrap());
    }
    let tokens = zone.door.vouchers.follow();
    drop(streams.remove(0));
    zone.until(|| tokens.has_changed().unwrap()).await;
    drop(streams);
    zone.end().await;
}

const APPLICATION: &str = "{type: Dataplane, mesh: default, name: app, networking: {address: 127.0.0.1, inbound: [{port: \
    8080, servicePort: 80, tags: {kuma.io/service: app}}]}}";

#[tokio::test]
async fn a_stream_ends_with_its_token() {
    let zone = TestZone::following().await;
    let token = token("gw");
    let stream = brings(&zone, "gw", &token, "edge").await.unwrap();
    let other = brings(&zone, "gw", &crate::testing::token("gw"), "edge")
        .await
        .unwrap();
    let family = torii_auth::TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let id = torii_auth::token::id(&token).unwrap();
    let list = torii_api::resources::system_change::create_secret(family.revocations(), &id);
    let ended = tokio::spawn(stream.ended);
    let mut stays = tokio::spawn(other.ended);
    zone.commit(vec![list], None).await;
    let status = ended.await.unwrap();
    assert_eq!(status.code(), Code::Unauthenticated);
    assert!(status.message().contains("revoked"), "{}", status.message());
    assert!(futures::poll!(&mut stays).is_pending());
    stays.abort();
    zone.end().await;
}

proptest::proptest! {
    #[test]
    fn no_text_of_a_proxy_breaks_the_reader(text in ".{0,400}") {
        let _ = parse_resource(&text, &id("a"));
    }

    #[test]
    fn no_changed_dataplane_breaks_the_reader(at in 0_usize..200, byte in 0_u8..128) {
        let mut text = gateway("a", "edge").into_bytes();
        let at = at % text.len();
        text[at] = byte;
        let _ = parse_resource(&String::from_utf8(text).unwrap(), &id("a"));
    }
}

#[tokio::test]
async fn a_name_alone_is_no_leave_to_be_any_service() {
    let mut zone = TestZone::following().await;
    zone.door.by_name = false;
    let by_name = brings(&zone, "gw", &token("gw"), "edge").await;
    assert_eq!(by_name.err(), Some(Code::Unauthenticated));
    assert!(stored(&zone, "gw").is_none());
    let of_service = brings(&zone, "gw", &token_of_service("edge"), "edge").await;
    assert!(of_service.is_ok());
    // An operator wrote this one: he said which service it is.
    apply(&zone, "written", "edge").await;
    let call = call("written", Some(&token("written")), None);
    assert!(admit(&zone, &call).await.is_ok());
    zone.end().await;
}

#[tokio::test]
async fn the_first_of_two_proxies_with_one_name_stays_and_an_operators_later_word_too() {
    let zone = TestZone::following().await;
    let first = gateway("gw", "edge");
    let bring = async |text: &str| admit(&zone, &call("gw", Some(&token("gw")), Some(text))).await;
    let stream = bring(&first).await.unwrap();
    let second = first.replace("127.0.0.1", "127.0.0.2");
    assert_eq!(bring(&second).await.err(), Some(Code::AlreadyExists));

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
    let again = bring(&first).await.unwrap();
    assert_eq!(stored(&zone, "gw").unwrap().spec, edited.spec);

    drop(stream);
    stops(&zone, again);
    zone.until(|| stored(&zone, "gw").is_none()).await;
    assert!(bring(&second).await.is_ok());
    zone.end().await;
}

/// The operator has started the proxy with the file, too, which it brings with every stream.
#[tokio::test]
async fn an_operators_later_word_on_what_he_wrote_himself_stays() {
    let zone = TestZone::following().await;
    apply(&zone, "gw", "edge").await;
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let edited = gateway("gw", "edge").replace("\"edge\"", "\"edge\",\"site\":\"a\"");
    let edited = resource(&edited);
    let change =
        torii_api::resources::system_change::copy(edited.clone(), stored(&zone, "gw").as_deref());
    zone.commit(vec![change.unwrap()], None).await;
    let again = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert_eq!(stored(&zone, "gw").unwrap().spec, edited.spec);
    for stream in [stream, again] {
        stops(&zone, stream);
    }
    zone.farewell("gw").await;
    assert!(stored(&zone, "gw").is_some());
    zone.end().await;
}

/// Envoys of both would listen on the same ports: the kernel shares them out between the two.
#[tokio::test]
async fn a_second_process_with_the_same_file_is_refused_while_the_first_one_runs() {
    let zone = TestZone::following().await;
    let text = gateway("gw", "edge");
    let started = async |process: &str, replace: &str| {
        let mut call = call("gw", Some(&token("gw")), Some(&text));
        let said = [("torii.process", process), ("torii.replace", replace)];
        let said = said.into_iter().filter(|(_, text)| !text.is_empty());
        let said = said.map(|(key, text)| (key.to_owned(), Kind::StringValue(text.to_owned())));
        let said = said.map(|(key, kind)| (key, Value { kind: Some(kind) }));
        let said = Kind::StructValue(Struct {
            fields: said.collect(),
        });
        let fields = &mut call.first.metadata.as_mut().unwrap().fields;
        fields.insert("dynamicMetadata".to_owned(), Value { kind: Some(said) });
        admit(&zone, &call).await
    };
    let first = started("1 on a", "").await.unwrap();
    let again = started("1 on a", "").await.unwrap();
    assert_eq!(started("2 on a", "").await.err(), Some(Code::AlreadyExists));
    let told = &zone.door.rivals.problems()[0].reason;
    assert!(told.contains("1 on a") && told.contains("2 on a"), "{told}");

    drop(first);
    assert_eq!(started("2 on a", "").await.err(), Some(Code::AlreadyExists));
    let mut replaced = again.desired.clone();
    let second = started("2 on a", "5").await.unwrap();
    replaced.mark_unchanged();
    assert!(replaced.changed().await.is_err(), "its stream ends");
    assert_eq!(started("1 on a", "").await.err(), Some(Code::AlreadyExists));
    drop((again, second));
    assert!(started("1 on a", "").await.is_ok());
    zone.end().await;
}

/// Proxies would serve on with what they have, and nobody would know of them.
#[tokio::test]
async fn a_proxy_whose_dataplane_is_deleted_while_it_runs_brings_it_again() {
    let zone = TestZone::following().await;
    let text = gateway("gw", "edge");
    let bring = async || admit(&zone, &call("gw", Some(&token("gw")), Some(&text))).await;
    let mut stream = bring().await.unwrap();
    let deleted = torii_store::Change {
        key: id("gw").key(),
        expect: torii_store::KeyPrecondition::Any,
        op: torii_store::Op::Delete,
    };
    zone.commit(vec![deleted], None).await;
    let ends = async { while stream.desired.changed().await.is_ok() {} };
    let ended = tokio::time::timeout(Duration::from_secs(30), ends).await;
    assert!(ended.is_ok(), "it goes on");
    let again = bring().await.unwrap();
    drop(stream);
    zone.settled().await;
    assert!(stored(&zone, "gw").is_some());
    assert!(again.desired.has_changed().is_ok(), "it is served");
    zone.end().await;
}
